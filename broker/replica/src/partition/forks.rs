//! A partition's part in forks: its leader's epoch, and the transactions that a fork has left open.

use bytes::Bytes;
use thalweg_coordinator::transaction::OpenTransaction;
use thalweg_model::metadata::{ForkNumber, Forks};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::records::{BatchHeader, ProduceRejection};
use thalweg_protocol::transaction::EndRequest;
use thalweg_protocol::{KafkaOffset, LeaderEpoch, ProducerId};
use thalweg_storage::io::PlantedBug;

use super::Partition;

/// The transaction version of a marker that the partition's own leader has decided. It is stored nowhere.
const DECIDED_BY_LEADER: i8 = -1;

#[derive(Default)]
pub(super) struct ForkState {
    pub(super) all: Forks,
    /// The last fork of a transaction coordinator after which this replica has checked its open transactions.
    checked: ForkNumber,
    /// The check in progress covers the transactions that began before this offset.
    checked_end: KafkaOffset,
}

/// An open transaction whose coordinator may never send the right marker.
pub(crate) struct Doubt {
    pub(crate) open: OpenTransaction,
    /// Ends this transaction, and no later one of its producer.
    pub(crate) end: EndRequest,
    /// It began before the partition's own fork, which may have lost its marker.
    pub(crate) is_inherited: bool,
}

impl Partition {
    /// The largest epoch up to `asked`, and the offset up to which a reader of `asked` has this log's records.
    pub fn end_offset_for_epoch(&self, asked: LeaderEpoch) -> (LeaderEpoch, KafkaOffset) {
        let log = self.log.borrow();
        let (epoch, end) = log.end_offset_for_epoch(asked);
        if epoch == asked || self.forks.all.above(asked).next().is_none() {
            return (epoch, end);
        }

        let above = log.epochs().into_iter().map(|(epoch, _)| epoch).find(|epoch| *epoch > asked);
        let left_at = above.and_then(|above| self.forks.all.offset_of_missing(asked, epoch..above));
        // A position before the log's start would make its consumer reset, and perhaps skip records.
        (epoch, left_at.map_or(end, |offset| offset.max(log.log_start_offset()).min(end)))
    }

    /// The highest offset that a consumer may commit with this epoch. `None` unless a fork has ended the epoch.
    pub fn commit_limit(&self, epoch: LeaderEpoch) -> Option<KafkaOffset> {
        let highest_fork = self.forks.all.above(epoch).map(|fork| fork.offset).max()?;
        let (_, end) = self.end_offset_for_epoch(epoch);

        // An epoch that goes on after the forks is a source's, whose readers can be ahead of the copy.
        (KafkaOffset::ZERO..=highest_fork.max(self.log_start_offset())).contains(&end).then_some(end)
    }

    /// The last fork that this replica knows.
    pub fn last_fork(&self) -> ForkNumber {
        self.forks.all.last_number()
    }

    /// The first epoch of the partition's history, if this leader's is lower.
    pub(crate) fn epoch_to_reach(&self) -> Option<LeaderEpoch> {
        self.forks.all.last().map(|fork| fork.epoch).filter(|epoch| self.leads() && self.leader_epoch() < *epoch)
    }

    /// Refuses a producer's batch until the leader has followed the last fork. The producer retries.
    pub(super) fn check_forked(&self, records: &Bytes) -> Result<(), ProduceRejection> {
        if self.forks.all.is_empty() {
            return Ok(());
        }

        let why = if self.epoch_to_reach().is_some() {
            "the partition has forked, and is electing its first leader"
        } else if BatchHeader::parse(records).is_ok_and(|header| self.has_inherited(header.producer_id)) {
            "the partition has forked, and is ending the producer's open transaction"
        } else {
            return Ok(());
        };
        Err(ProduceRejection::new(ErrorCode::LeaderNotAvailable, why))
    }

    /// A coordinator's marker may belong to a later transaction than an inherited one, so only the leader ends that.
    pub(super) fn check_marker_after_fork(&self, end: &EndRequest) -> Result<(), ErrorCode> {
        let is_allowed = if end.transaction_version == DECIDED_BY_LEADER {
            self.first_offset_of(end.producer).is_some_and(|first| first < self.forks.checked_end)
                || self.has_inherited(end.producer)
        } else {
            !self.has_inherited(end.producer)
        };
        if is_allowed { Ok(()) } else { Err(ErrorCode::NotLeaderOrFollower) }
    }

    /// Whether the producer has an open transaction from before the last fork.
    pub(super) fn has_inherited(&self, producer: ProducerId) -> bool {
        let Some(fork) = self.forks.all.last() else { return false };
        self.first_offset_of(producer).is_some_and(|first| first < fork.kept_end)
            && !PlantedBug::InheritedTransactions.is_planted()
    }

    /// The start of a producer's open transaction. A link ends the mirrored ones, for as long as it exists.
    fn first_offset_of(&self, producer: ProducerId) -> Option<KafkaOffset> {
        let log = self.log.borrow();
        let entry = log.producers().get(producer)?;
        let is_for_link = self.is_mirror() || entry.is_mirrored() && self.mirror.is_some();
        entry.transaction_first_offset.filter(|_| !is_for_link)
    }

    /// The inherited transactions. After a fork of a coordinator, which may have forgotten any, it is all open ones.
    pub(crate) fn begin_check(&mut self, coordinators_fork: ForkNumber) -> Vec<Doubt> {
        let doubts_all = self.forks.checked < coordinators_fork;
        self.forks.checked_end = if doubts_all { self.log.borrow().next_offset() } else { KafkaOffset::ZERO };

        let log = self.log.borrow();
        let mut doubts = Vec::new();
        for (producer, _) in log.open_transactions() {
            let Some(entry) = log.producers().get(producer) else { continue };
            let is_inherited = self.has_inherited(producer);
            if !is_inherited && (!doubts_all || self.first_offset_of(producer).is_none()) {
                continue;
            }

            let open = OpenTransaction {
                producer_id: producer.0,
                producer_epoch: entry.epoch.0,
                topic: log.descriptor().topic.clone(),
                partition: log.descriptor().partition.0,
            };
            // With the epochs that the partition has, the marker fences nobody.
            let end = EndRequest {
                producer,
                epoch: entry.epoch,
                coordinator_epoch: entry.coordinator_epoch.max(0),
                transaction_version: DECIDED_BY_LEADER,
            };
            doubts.push(Doubt { open, end, is_inherited });
        }
        doubts
    }

    /// Every transaction of the check has ended, or has a coordinator that will end it.
    pub(crate) fn finish_check(&mut self, coordinators_fork: ForkNumber) {
        self.forks.checked = coordinators_fork;
    }

    /// Whether a leader may have something to do because of a fork.
    pub(crate) fn may_need_check(&self, coordinators_fork: ForkNumber) -> bool {
        self.serves() && (!self.forks.all.is_empty() || self.forks.checked < coordinators_fork)
    }
}
