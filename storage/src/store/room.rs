//! The budget for unflushed entries. Producers wait at three quarters of it, and followers refuse appends at the whole.
//! The difference keeps two full nodes from waiting for each other.
//!
//! A stalled log holds entries that wait for a follower, or for a drive that takes no writes. Once the budget is half
//! used it takes no more, and the other logs get some room beyond the budget. One large batch can exceed that room too,
//! so a core's own stalled proposals never make it refuse other leaders: those may be waiting in the same way.

use std::cell::{Cell, RefCell};

use thalweg_raft_types::Limit;

use super::{Inner, Store};
use crate::log::PartitionLog;
use crate::types::{GroupMap, RaftIndex};

/// Beside stalled logs, the others may hold this part of the limit.
const WORKING_SHARE: usize = 4;

/// The findings of the last tick. Empty unless the budget is half used.
#[derive(Default)]
pub(super) struct Stalls {
    /// The commit index of each log with entries that it cannot flush, and whether the tick before saw the same.
    waiting: RefCell<GroupMap<(RaftIndex, bool)>>,
    bytes: Cell<usize>,
    /// The part of `bytes` in the logs that this core leads.
    led_bytes: Cell<usize>,
}

impl Store {
    /// Whether leaders may take batches from producers.
    pub fn has_room_for_producers(&self) -> bool {
        self.inner.has_room(self.inner.shared.limits.unflushed_bytes / 4 * 3, 0)
    }

    /// Whether followers may take batches from their leaders.
    pub fn has_room_for_leaders(&self) -> bool {
        self.inner.has_room(self.inner.shared.limits.unflushed_bytes, self.inner.stalls.led_bytes.get())
    }

    /// Whether memory is short, and this log has committed nothing for a second or more.
    pub fn is_stalled(&self, log: &PartitionLog) -> bool {
        self.inner.stalls.waiting.borrow().get(&log.group()) == Some(&(log.commit_index(), true))
    }
}

impl Inner {
    /// Stalled logs may fill twice the limit, besides `exempt_bytes`.
    fn has_room(&self, limit: usize, exempt_bytes: usize) -> bool {
        let used = self.shared.memory.unflushed_bytes.get();
        Limit::UnflushedBytes.count_if(|| used >= limit);
        if used < limit {
            return true;
        }
        let working = used.saturating_sub(self.stalls.bytes.get());
        working < limit / WORKING_SHARE && used.saturating_sub(exempt_bytes) < 2 * limit
    }

    /// Called once per tick.
    pub(super) fn find_stalls(&self) {
        let before = self.stalls.waiting.take();
        self.stalls.bytes.set(0);
        self.stalls.led_bytes.set(0);
        if self.shared.memory.unflushed_bytes.get() < self.shared.limits.unflushed_bytes / 2 {
            return;
        }
        for (group, log) in self.logs.borrow().iter() {
            let mut log = log.borrow_mut();
            let (commit, bytes) = (log.commit_index(), log.unflushable_bytes());
            if bytes > 0 {
                // A log that waits for this node's drive only needs time.
                let is_written = !log.has_unlogged() && log.unlogged.bytes_in_wal(self.wal.durable()) == 0;
                let is_stalled = is_written && before.get(group).is_some_and(|(earlier, _)| *earlier == commit);
                self.stalls.waiting.borrow_mut().insert(*group, (commit, is_stalled));
                self.stalls.bytes.update(|sum| sum + if is_stalled { bytes } else { 0 });
                self.stalls.led_bytes.update(|sum| sum + if is_stalled && log.is_led_here { bytes } else { 0 });
            }
        }
        self.shared.changed.raise();
    }
}
