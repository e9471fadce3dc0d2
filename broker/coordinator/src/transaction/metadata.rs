//! The metadata of a transactional id, and its transitions.

use std::collections::BTreeSet;
use std::sync::Arc;

use thalweg_model::metadata::ForkNumber;
use thalweg_model::state_memory::{Kind, StateCharge, StateMemory};
use thalweg_protocol::{ProducerEpoch, ProducerId, StrBytes, TimestampMs};

use super::delayed::Connection;
use super::effect::{NO_EPOCH, Producer, TopicPartition};
use super::forks::EpochsWithoutAborts;
use super::state::State;
use super::version::TransactionVersion;
use crate::MonotonicMs;

/// The highest epoch that a producer receives. The one above it is reserved for fencing.
const EPOCH_EXHAUSTED: ProducerEpoch = ProducerEpoch(i16::MAX - 1);

/// The value of a `__transaction_state` record: Kafka's `TransactionLogValue`, plus two fields.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Metadata {
    pub(super) producer: Producer,
    /// The producer id before the last transition. It identifies a retried EndTxn after an id rotation.
    pub(super) previous_id: ProducerId,
    /// The producer id that applies after all markers are written, or -1 if the id stays.
    pub(super) next_id: ProducerId,
    /// The epoch before the last bump that the producer requested (KIP-360). It identifies a retry. Records of version
    /// 0 omit it.
    pub(super) last_epoch: ProducerEpoch,
    pub(super) timeout_ms: i32,
    pub(super) state: State,
    pub(super) partitions: BTreeSet<TopicPartition>,
    /// The start of the transaction.
    pub(super) started_at: TimestampMs,
    pub(super) updated_at: TimestampMs,
    /// The client's transaction version at its last change.
    pub(super) client_version: TransactionVersion,
    /// No fork up to this one has outdated the state, or broken its transaction.
    pub(super) checked_fork: ForkNumber,
}

impl Metadata {
    /// The metadata before the first InitProducerId is written.
    pub(super) fn new(id: ProducerId, timeout_ms: i32, now: TimestampMs) -> Self {
        Self {
            producer: Producer { id, epoch: NO_EPOCH },
            previous_id: ProducerId::NONE,
            next_id: ProducerId::NONE,
            last_epoch: NO_EPOCH,
            timeout_ms,
            state: State::Empty,
            partitions: BTreeSet::new(),
            started_at: TimestampMs::NONE,
            updated_at: now,
            client_version: TransactionVersion::V0,
            checked_fork: ForkNumber::NONE,
        }
    }

    pub(super) fn checked_against(self, fork: ForkNumber) -> Self {
        Self { checked_fork: self.checked_fork.max(fork), ..self }
    }

    pub(super) fn is_epoch_exhausted(&self) -> bool {
        is_exhausted(self.producer.epoch)
    }

    /// A copy in `state`, as the base of a transition.
    fn to(&self, state: State, now: TimestampMs) -> Self {
        Self { state, previous_id: self.producer.id, updated_at: now, ..self.clone() }
    }

    /// The metadata after InitProducerId. `previous` is the producer named in the request, and has no epoch if the
    /// request named none.
    pub(super) fn initialised(
        &self,
        producer: Producer,
        previous: Producer,
        timeout_ms: i32,
        now: TimestampMs,
    ) -> Self {
        debug_assert!(self.state.is_idle(), "a transaction is still open: {self:?}");
        Self {
            producer,
            previous_id: previous.id,
            last_epoch: previous.epoch,
            timeout_ms,
            partitions: BTreeSet::new(),
            started_at: TimestampMs::NONE,
            ..self.to(State::Empty, now)
        }
    }

    /// Adds partitions. The first addition starts a transaction.
    pub(super) fn with_partitions(
        &self,
        added: impl Iterator<Item = TopicPartition>,
        client_version: TransactionVersion,
        now: TimestampMs,
    ) -> Self {
        let started_at = if self.state.is_idle() { now } else { self.started_at };
        let mut next = Self { started_at, client_version, ..self.to(State::Ongoing, now) };
        next.partitions.extend(added);
        next
    }

    /// The metadata after a decision. `next_id` replaces a producer id whose epochs are exhausted.
    pub(super) fn decided(
        &self,
        commit: bool,
        client_version: TransactionVersion,
        next_id: ProducerId,
        now: TimestampMs,
    ) -> Self {
        // A producer may abort a transaction that has no partitions: it begins and ends now.
        let started_at = if self.state.is_idle() { now } else { self.started_at };
        let mut next = Self { started_at, client_version, next_id, ..self.to(State::prepared(commit), now) };
        if client_version.bumps_epochs() {
            next.producer.epoch = bumped(self.producer.epoch);
            next.last_epoch = self.producer.epoch;
        }
        next
    }

    /// The metadata after all markers are written.
    pub(super) fn completed(&self, commit: bool, now: TimestampMs) -> Self {
        Self {
            producer: self.after_completion(),
            next_id: ProducerId::NONE,
            partitions: BTreeSet::new(),
            ..self.to(State::completed(commit), now)
        }
    }

    /// The producer id and epoch after the transaction completes.
    pub(super) fn after_completion(&self) -> Producer {
        if self.client_version.bumps_epochs() && self.next_id != ProducerId::NONE {
            Producer { id: self.next_id, epoch: ProducerEpoch(0) }
        } else {
            self.producer
        }
    }
}

/// The memory of a transactional id, including its table entries.
pub(super) fn size_of_id(id: &str) -> usize {
    size_of::<Transaction>() + 256 + id.len()
}

/// The memory of one partition in a transaction. Assumes that maps are half full.
pub(super) fn size_of_partition(partition: &TopicPartition) -> usize {
    2 * size_of::<TopicPartition>() + partition.topic.len()
}

/// Whether no producer may get an epoch after this one.
pub(super) fn is_exhausted(epoch: ProducerEpoch) -> bool {
    epoch >= EPOCH_EXHAUSTED
}

/// The next epoch. Saturating is safe, because no producer ever receives `i16::MAX`.
pub(super) fn bumped(epoch: ProducerEpoch) -> ProducerEpoch {
    ProducerEpoch(epoch.0.saturating_add(1))
}

/// A transactional id in memory.
#[derive(Debug)]
pub(super) struct Transaction {
    pub(super) id: StrBytes,
    /// The durable metadata. In a decided transaction, `partitions` holds only those that still lack a marker.
    pub(super) current: Metadata,
    /// The timeout of an ongoing transaction.
    pub(super) deadline: Option<MonotonicMs>,
    /// The target state of the append or markers in flight. It blocks all other changes.
    pub(super) pending: Option<State>,
    /// The epoch was bumped to fence a producer, but the append failed. No client saw that epoch, so a retry reuses it.
    pub(super) failed_fence: bool,
    /// Partitions whose markers are in flight.
    pub(super) marking: BTreeSet<TopicPartition>,
    /// The completion record is in flight.
    pub(super) completing: bool,
    /// A previous coordinator added partitions, possibly with a newer image than this node has.
    pub(super) inherited: bool,
    /// A newer coordinator or producer fenced the markers. Work on the transaction stops until the shard is reloaded.
    pub(super) abandoned: bool,
    pub(super) without_aborts: EpochsWithoutAborts,
    /// The newest connection of a producer that keeps its epoch.
    pub(super) newest_connection: Option<Connection>,
    charge: StateCharge,
}

impl Transaction {
    pub(super) fn new(id: StrBytes, current: Metadata) -> Self {
        Self {
            id,
            without_aborts: EpochsWithoutAborts::of(&current),
            current,
            deadline: None,
            pending: None,
            failed_fence: false,
            marking: BTreeSet::new(),
            completing: false,
            inherited: false,
            abandoned: false,
            newest_connection: None,
            charge: StateCharge::default(),
        }
    }

    /// Updates the memory accounting.
    pub(super) fn weigh(&mut self, memory: &Arc<StateMemory>) {
        let partitions = self.current.partitions.iter().map(size_of_partition);
        self.charge.set(memory, Kind::Transactions, size_of_id(&self.id) + partitions.sum::<usize>());
    }
}
