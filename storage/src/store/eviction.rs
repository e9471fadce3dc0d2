//! Keeps a core's flushed entries and read windows within the sum of their two budgets (ADR 0010).
//!
//! Tails borrow the part of the read cache's budget that holds no windows. When both budgets are full, the oldest flush
//! or the least recently used window goes, whichever is older.

use super::{Inner, Store};
use crate::error::StorageError;
use crate::log::PartitionLog;
use crate::types::GroupId;

impl Store {
    /// The memory that both caches may use together.
    pub fn caches_limit_bytes(&self) -> usize {
        self.limits().tail_cache_bytes.saturating_add(self.inner.shared.windows.budget_bytes.get())
    }

    /// The read cache takes the difference, because tails can borrow from it. It keeps half of its own budget.
    pub fn set_caches_limit(&self, limit_bytes: usize) {
        let shared = &self.inner.shared;
        let budget_bytes =
            limit_bytes.saturating_sub(shared.limits.tail_cache_bytes).max(shared.limits.read_cache_bytes / 2);
        if shared.windows.budget_bytes.replace(budget_bytes) > budget_bytes {
            shared.eviction_wanted.raise();
        }
    }

    /// The bytes that have entered the caches after the last call.
    pub fn take_cache_inflow_bytes(&self) -> usize {
        self.inner.shared.memory.cache_inflow_bytes.take()
    }

    /// A task of its own, because reads also fill the budgets while a checkpoint runs.
    pub(super) async fn run_eviction(&self) -> Result<(), StorageError> {
        while !self.inner.closing.get() {
            self.inner.shared.eviction_wanted.wait().await;
            self.inner.evict();
        }
        Ok(())
    }
}

impl Inner {
    pub(super) fn evict(&self) {
        let shared = &self.shared;
        for group in shared.flushes.take_recent() {
            self.with_log(group, PartitionLog::pack_long_tail);
        }
        while shared.is_above_cache_budgets() {
            if shared.lent_bytes() == 0 {
                return shared.windows.trim(0);
            }
            let Some(oldest) = shared.flushes.oldest() else { return };
            if !shared.windows.evict_unused_since(oldest.at) {
                shared.flushes.forget_oldest();
                self.with_log(oldest.group, |log| log.evict_up_to(oldest.index));
            }
        }
    }

    fn with_log(&self, group: GroupId, act: impl FnOnce(&mut PartitionLog)) {
        if let Some(log) = self.logs.borrow().get(&group) {
            act(&mut log.borrow_mut());
        }
    }
}
