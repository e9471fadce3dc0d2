//! A partition's part in the remote store.

use thalweg_model::metadata::Origin;
use thalweg_protocol::{KafkaOffset, PartitionIndex, TimestampMs};
use thalweg_raft_types::{RaftIndex, Term};
use thalweg_storage::log::{ListShape, LogPoint, PartitionLog, Tiering};

use super::Partition;
use crate::orders::remote::{Policy, Standing};

/// A restored log begins at this index, which leaves indexes for the segments that it downloads.
const RESTORED_INDEX: RaftIndex = RaftIndex(1 << 32);

/// The start of every replica of a partition. A restored one begins after the records that the store has.
pub(crate) fn first_point(origin: Option<&Origin>, index: PartitionIndex) -> LogPoint {
    let restored = |origin: &Origin| {
        let term = origin.start_term();
        Some(LogPoint { index: RESTORED_INDEX, term, next_offset: KafkaOffset(*origin.ends.get(index.0 as usize)?) })
    };
    origin.and_then(restored).unwrap_or_default()
}

/// Whether this is a restored partition's log without any entry.
pub(crate) fn is_unseeded(log: &PartitionLog) -> bool {
    log.descriptor().start.index == RESTORED_INDEX && log.last_index() == RESTORED_INDEX && !log.remote().is_restored
}

impl Partition {
    /// Whether a restored partition lacks its remote segments. It serves no client until it has them.
    pub(crate) fn awaits_seed(&self) -> bool {
        let log = self.log.borrow();
        if log.remote().is_restored {
            return false;
        }
        // The second is for a replica that its topic's settings have not reached yet.
        let end = self
            .origin
            .map(|(_, end)| end)
            .or((log.descriptor().start.index == RESTORED_INDEX).then(|| log.next_offset()));
        end.is_some_and(|end| log.log_start_offset() == end && log.next_offset() == end)
    }

    /// The term in which this replica may upload.
    pub(crate) fn uploads_in(&self) -> Option<Term> {
        self.term().filter(|_| self.serves() && self.is_attached && !self.log.borrow().is_rewinding())
    }

    /// `lost` has the folders whose objects are gone.
    pub(crate) fn standing(&self, lost: &[u64], now: TimestampMs) -> Option<Standing> {
        let (term, config, log) = (self.uploads_in()?, &self.config, self.log.borrow());
        let (list, (lag_ms, lag_bytes)) = (log.remote(), config.remote_copy_lag());
        let (log_start, local_start) = (log.log_start_offset(), log.local_start_offset());
        let remote_end = list.end().max(log_start);
        let policy = Policy {
            is_tiered: config.remote_storage_enable,
            is_copy_disabled: config.remote_copy_disable,
            deletes_on_disable: config.remote_delete_on_disable,
            is_backed_up: config.backup_enable,
            is_eager: lag_ms == 0 || lag_bytes == 0,
            segment_bytes: config.segment_bytes,
            is_compacted: config.cleanup_policy.compact,
            has_erasure_deadline: config.cleanup_policy.compact && config.max_compaction_lag_ms < i64::MAX,
        };
        let due = || log.sealed_end(remote_end, now, lag_ms, lag_bytes).max(log.locally_expired_end(now));
        let mut local = list.segments().after(local_start).take_while(|_| !lost.is_empty());
        Some(Standing {
            group: self.group,
            incarnation: self.incarnation(),
            term,
            topic_id: log.descriptor().topic_id,
            partition: log.descriptor().partition,
            policy,
            log_start,
            is_start_pending: log.pending_log_start().is_some(),
            local_start,
            end: log.committed_offset(),
            local_bytes: log.bytes_from(KafkaOffset::ZERO),
            remote_end,
            remote_bytes: list.size_bytes(),
            segments: list.segments().segment_count() as usize,
            shape: ListShape::of(list.segments(), lost),
            list_index: list.applied(),
            waiting_bytes: log.bytes_from(remote_end),
            due_end: if policy.is_tiered { due() } else { KafkaOffset::ZERO },
            compacted_end: log.rewritten_up_to().filter(|_| config.cleanup_policy.compact).unwrap_or_default(),
            compaction_reach: log.compaction_reach(),
            rewrites: log.rewrites(),
            is_compaction_due: policy.has_erasure_deadline && log.is_compaction_due(),
            compaction_passes: log.compaction_passes(),
            purged_end: if policy.is_compacted { log.purged_up_to() } else { KafkaOffset::ZERO },
            is_tiering: list.tiering == Tiering::On,
            may_have_sole_copies: list.may_have_sole_copies(),
            lost_from: local.find(|it| lost.contains(&it.object().owner)).map(|it| it.base_offset().max(local_start)),
            seed: self.origin.map(|(seed, _)| (seed, self.awaits_seed())),
        })
    }
}
