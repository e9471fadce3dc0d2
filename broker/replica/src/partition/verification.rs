//! Producers that wait for their coordinator to verify that this partition is in their transaction (KIP-890; Kafka's
//! `VerificationStateEntry`).
//!
//! A guard identifies one verification. The coordinator's response is valid only for batches with that guard, and only
//! until a marker is written. Otherwise a response from before an abort could admit a batch and leave a hanging
//! transaction.

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use thalweg_coordinator::Guard;
use thalweg_protocol::transaction::EndRequest;
use thalweg_protocol::{ProducerEpoch, ProducerId};
use thalweg_storage::log::producers::Claim;

use super::newcomers::is_sparse;

/// Maximum pending verifications per partition. The oldest is evicted first and must be repeated.
const WAITING_MAX: usize = 10_000;

/// Shared by all partitions of the process. A request keeps its guard while its partition is reopened, on this core or
/// on another.
static NEXT_GUARD: AtomicU64 = AtomicU64::new(0);

#[derive(Clone, Copy, Debug)]
struct Waiting {
    guard: Guard,
    epoch: ProducerEpoch,
    lowest_sequence: i32,
    epoch_per_transaction: bool,
    /// No batch has come since the last sweep.
    is_idle: bool,
}

/// The producer's fields of a transactional batch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Beginning {
    pub producer: ProducerId,
    pub epoch: ProducerEpoch,
    pub sequence: i32,
    /// The client uses transactions V2.
    pub epoch_per_transaction: bool,
}

/// The pending verifications of one partition.
#[derive(Debug)]
pub(super) struct Verifications {
    waiting: HashMap<ProducerId, Waiting>,
    /// The oldest first.
    order: BTreeMap<Guard, ProducerId>,
    /// Guards below this one are older than the partition's opening, the last leadership change, or an expired guard.
    first: u64,
}

impl Default for Verifications {
    fn default() -> Self {
        Self { waiting: HashMap::new(), order: BTreeMap::new(), first: NEXT_GUARD.load(Relaxed) }
    }
}

impl Verifications {
    /// Starts a verification. The pending batches of one producer share a guard.
    pub(super) fn begin(&mut self, beginning: Beginning) -> Guard {
        let Beginning { producer, epoch, sequence, epoch_per_transaction } = beginning;
        if let Some(waiting) = self.waiting.get_mut(&producer) {
            waiting.is_idle = false;
            if epoch > waiting.epoch {
                (waiting.epoch, waiting.lowest_sequence) = (epoch, sequence);
            } else if epoch == waiting.epoch {
                waiting.lowest_sequence = waiting.lowest_sequence.min(sequence);
            }
            return waiting.guard;
        }
        if self.waiting.len() >= WAITING_MAX
            && let Some((_, oldest)) = self.order.pop_first()
        {
            self.waiting.remove(&oldest);
        }
        let guard = Guard(NEXT_GUARD.fetch_add(1, Relaxed));
        self.order.insert(guard, producer);
        self.waiting.insert(
            producer,
            Waiting { guard, epoch, lowest_sequence: sequence, epoch_per_transaction, is_idle: false },
        );
        guard
    }

    pub(super) fn has(&self, producer: ProducerId) -> bool {
        self.waiting.contains_key(&producer)
    }

    pub(super) fn len(&self) -> usize {
        self.waiting.len()
    }

    /// Discards the verifications that have had no batch since the last call.
    pub(super) fn sweep(&mut self) {
        for (_, idle) in self.waiting.extract_if(|_, waiting| std::mem::replace(&mut waiting.is_idle, true)) {
            self.order.remove(&idle.guard);
            self.first = self.first.max(idle.guard.0 + 1);
        }
    }

    pub(super) fn shrink(&mut self) {
        if is_sparse(self.waiting.len(), self.waiting.capacity()) {
            self.waiting.shrink_to_fit();
        }
    }

    /// The verification state for a producer's batch with this guard.
    pub(super) fn claim(&self, producer: ProducerId, guard: Option<Guard>) -> Claim {
        let Some(waiting) = self.waiting.get(&producer) else { return Claim { verified: false, ..Claim::EXEMPT } };
        Claim {
            verified: guard == Some(waiting.guard),
            lowest_sequence: Some(waiting.lowest_sequence),
            epoch_per_transaction: waiting.epoch_per_transaction,
        }
    }

    /// Discards all verifications and lowest sequences after a leadership change. Guards are never reused.
    pub(super) fn forget(&mut self) {
        self.waiting.clear();
        self.order.clear();
        self.first = NEXT_GUARD.load(Relaxed);
    }

    /// Whether a reopening, a leadership change or its age has invalidated this guard.
    pub(super) fn is_forgotten(&self, guard: Option<Guard>) -> bool {
        guard.is_some_and(|guard| guard.0 < self.first && !self.order.contains_key(&guard))
    }

    /// Like [`Self::end`], after a marker. With an epoch per transaction, a marker has the next transaction's epoch. A
    /// repeated one must not fail that transaction.
    pub(super) fn end_with_marker(&mut self, end: &EndRequest) {
        let is_next = |waiting: &Waiting| waiting.epoch_per_transaction && waiting.epoch >= end.epoch;
        if !end.raises_epoch() || !self.waiting.get(&end.producer).is_some_and(is_next) {
            self.end(end.producer);
        }
    }

    /// Invalidates the producer's guard after its transaction has opened or ended on this partition.
    pub(super) fn end(&mut self, producer: ProducerId) {
        if let Some(waiting) = self.waiting.remove(&producer) {
            self.order.remove(&waiting.guard);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn beginning(producer: i64, epoch: i16, sequence: i32) -> Beginning {
        let (producer, epoch) = (ProducerId(producer), ProducerEpoch(epoch));
        Beginning { producer, epoch, sequence, epoch_per_transaction: false }
    }

    #[test]
    fn an_answer_of_before_a_marker_does_not_count() {
        let mut verifications = Verifications::default();
        let guard = verifications.begin(beginning(1, 0, 0));
        assert!(verifications.claim(ProducerId(1), Some(guard)).verified);
        assert!(!verifications.claim(ProducerId(1), None).verified);
        verifications.end(ProducerId(1));
        assert!(!verifications.claim(ProducerId(1), Some(guard)).verified);
        let later = verifications.begin(beginning(1, 0, 0));
        assert!(!verifications.claim(ProducerId(1), Some(guard)).verified, "another transaction waits");
        assert!(verifications.claim(ProducerId(1), Some(later)).verified);
    }

    #[test]
    fn a_repeated_marker_does_not_invalidate_the_next_transaction() {
        for (transaction_version, epoch, survives) in [(2, 5, true), (2, 6, false), (1, 5, false)] {
            let (mut verifications, producer) = (Verifications::default(), ProducerId(1));
            let guard = verifications.begin(Beginning { epoch_per_transaction: true, ..beginning(1, 5, 0) });
            let epoch = ProducerEpoch(epoch);
            verifications.end_with_marker(&EndRequest { producer, epoch, coordinator_epoch: 0, transaction_version });
            assert_eq!(verifications.claim(producer, Some(guard)).verified, survives);
        }
    }

    #[test]
    fn the_lowest_sequence_of_the_newest_epoch_goes_first() {
        let mut verifications = Verifications::default();
        let lowest = |verifications: &Verifications| verifications.claim(ProducerId(1), None).lowest_sequence;
        let guard = verifications.begin(beginning(1, 3, 8));
        assert_eq!(verifications.begin(beginning(1, 3, 5)), guard);
        assert_eq!(lowest(&verifications), Some(5));
        verifications.begin(beginning(1, 3, 9));
        verifications.begin(beginning(1, 2, 0));
        assert_eq!(lowest(&verifications), Some(5));
        verifications.begin(beginning(1, 4, 7));
        assert_eq!(lowest(&verifications), Some(7));
    }

    #[test]
    fn another_leader_makes_everything_old() {
        let mut verifications = Verifications::default();
        let guard = verifications.begin(beginning(1, 0, 100));
        assert!(!verifications.is_forgotten(Some(guard)));
        verifications.forget();
        assert!(verifications.is_forgotten(Some(guard)) && !verifications.is_forgotten(None));
        assert_eq!(verifications.claim(ProducerId(1), Some(guard)).lowest_sequence, None);
        assert_ne!(verifications.begin(beginning(1, 0, 5000)), guard);
    }

    #[test]
    fn a_guard_is_invalid_after_the_partition_is_reopened() {
        let old = Verifications::default().begin(beginning(1, 0, 0));
        let mut reopened = Verifications::default();
        let guard = reopened.begin(beginning(1, 0, 0));
        assert!(reopened.is_forgotten(Some(old)) && !reopened.claim(ProducerId(1), Some(old)).verified);
        assert!(!reopened.is_forgotten(Some(guard)) && reopened.claim(ProducerId(1), Some(guard)).verified);
    }

    #[test]
    fn a_verification_expires_unless_its_producer_returns() {
        let mut verifications = Verifications::default();
        let [busy, idle] = [1, 2].map(|producer| Some(verifications.begin(beginning(producer, 0, 0))));
        verifications.sweep();
        verifications.begin(beginning(1, 0, 0));
        verifications.sweep();

        assert_eq!([busy, idle].map(|guard| verifications.is_forgotten(guard)), [false, true]);
        assert!(verifications.claim(ProducerId(1), busy).verified);
        assert_eq!(verifications.len(), 1);
    }

    #[test]
    fn only_so_many_wait() {
        let mut verifications = Verifications::default();
        let first = verifications.begin(beginning(0, 0, 0));
        for producer in 1..=WAITING_MAX as i64 {
            verifications.begin(beginning(producer, 0, 0));
        }
        assert!(!verifications.claim(ProducerId(0), Some(first)).verified);
        assert!(verifications.claim(ProducerId(1), None).lowest_sequence.is_some());
        assert_eq!((verifications.waiting.len(), verifications.order.len()), (WAITING_MAX, WAITING_MAX));
    }
}
