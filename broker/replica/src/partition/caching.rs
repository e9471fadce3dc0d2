//! Write caching on a leader (docs/internals/adr/0034): which batches are acknowledged and served before their commit.
//!
//! A cached batch is *exposed* once all voters have received it and every earlier entry is committed or exposed. The high
//! watermark covers exposed batches. Any other entry, such as a transaction's batch, therefore holds the cached ones
//! after it back until it is committed.

use std::collections::VecDeque;

use thalweg_coordinator::MonotonicMs;
use thalweg_protocol::KafkaOffset;
use thalweg_protocol::records::BatchHeader;
use thalweg_raft_types::RaftIndex;

use super::Partition;

/// A leader's uncommitted cached batches, within one term.
#[derive(Default)]
pub(super) struct Cached {
    /// In order.
    runs: VecDeque<Run>,
    /// The last entry that all voters have received.
    received: RaftIndex,
    exposed: RaftIndex,
}

/// Consecutive batches that were appended in the same millisecond.
struct Run {
    first: RaftIndex,
    last: RaftIndex,
    appended: MonotonicMs,
}

impl Cached {
    #[inline]
    pub(super) fn push(&mut self, index: RaftIndex, now: MonotonicMs) {
        match self.runs.back_mut() {
            Some(run) if run.last.next() == index && run.appended == now => run.last = index,
            _ => self.runs.push_back(Run { first: index, last: index, appended: now }),
        }
    }

    /// Returns the last exposed entry, if that is uncommitted.
    fn advance(&mut self, commit: RaftIndex) -> Option<RaftIndex> {
        self.runs.drain(..self.runs.partition_point(|run| run.last <= commit));
        let mut end = self.exposed.max(commit);
        for run in self.runs.range(self.runs.partition_point(|run| run.last <= end)..) {
            if run.first > end.next() || self.received <= end {
                break;
            }
            end = run.last.min(self.received);
        }
        self.exposed = end;
        (end > commit).then_some(end)
    }
}

impl Partition {
    /// Whether a client's batch may be acknowledged before it is durable.
    pub(super) fn may_cache(&self, header: &BatchHeader, now: MonotonicMs) -> bool {
        if !self.config.write_caching || header.attributes.is_transactional() {
            return false;
        }
        let log = self.log.borrow();
        let records = log.next_offset().since(log.committed_offset()) + i64::from(header.records_count);
        let age_ms = self.cached.runs.front().map_or(0, |oldest| now.since(oldest.appended));
        records < self.config.flush_messages && age_ms < self.config.flush_ms
    }

    /// Takes Raft's report that all voters have the log up to `index`.
    #[inline]
    pub fn note_received(&mut self, index: RaftIndex) {
        let before = self.high_watermark();
        self.cached.received = index;
        self.expose();
        self.follow_high_watermark(before);
    }

    pub(super) fn expose(&mut self) {
        if self.cached.runs.is_empty() {
            return;
        }
        let commit = self.log.borrow().last_committed();
        if let Some(index) = self.cached.advance(commit).filter(|_| self.serves()) {
            self.log.borrow_mut().expose(index);
            // An earlier batch that is not cached must first be durable on that many replicas.
            if self.voters >= self.config.min_insync_replicas && self.replication.replicated >= commit {
                self.replication.replicated = self.replication.replicated.max(index);
            }
        }
    }

    /// Share groups get only committed records. They could not detect a truncation, and would skip the records that
    /// take the lost offsets.
    #[inline]
    pub fn end_for_share_groups(&self, read_committed: bool) -> KafkaOffset {
        if read_committed { self.last_stable_offset().min(self.committed_offset()) } else { self.committed_offset() }
    }

    /// Called when the role changes. The next leader decides about the exposed batches.
    #[inline]
    pub(super) fn forget_cached(&mut self) {
        self.cached = Cached::default();
        self.log.borrow_mut().forget_exposed();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exposure_waits_for_receipts_and_for_the_commit_of_entries_that_are_not_cached() {
        let mut cached = Cached::default();
        [2, 3, 4, 6, 7].into_iter().for_each(|index| cached.push(RaftIndex(index), MonotonicMs(index as i64 / 2)));
        let mut exposed = |received, commit| {
            cached.received = RaftIndex(received);
            cached.advance(RaftIndex(commit)).map(|index| index.0)
        };
        assert_eq!(exposed(2, 0), None, "entry 1 is not committed");
        assert_eq!(exposed(2, 1), Some(2));
        assert_eq!(exposed(7, 1), Some(4), "entry 5 is not committed");
        assert_eq!(exposed(7, 4), None);
        assert_eq!(exposed(7, 5), Some(7));
        assert_eq!(exposed(7, 7), None);
        assert!(cached.runs.is_empty());
    }
}
