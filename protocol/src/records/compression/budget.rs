//! The memory that all threads of a process may hold for large windows and large decompressed batches.
//!
//! A thread waits for its share, so a core must never need one. A thread holds one share at a time.

use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};

/// A window or a batch up to this size is not charged. It covers the defaults of all known producers.
pub(super) const UNCHARGED_MAX_BYTES: usize = 8 << 20;

static BUDGET: Budget = Budget::new();

/// Sets the budget. Without one, as in a client, nothing waits.
pub fn set_memory_budget(total_bytes: usize) {
    BUDGET.lock().total_bytes = Some(total_bytes);
}

pub(super) fn is_set() -> bool {
    BUDGET.lock().total_bytes.is_some()
}

/// Waits for the bytes, in the order of arrival. A need above the budget takes all of it, and so runs alone.
pub(super) fn charge(bytes: usize) -> Option<Charge> {
    if bytes <= UNCHARGED_MAX_BYTES { None } else { BUDGET.take(bytes) }
}

struct Budget {
    state: Mutex<State>,
    changed: Condvar,
}

struct State {
    total_bytes: Option<usize>,
    used_bytes: usize,
    next_ticket: u64,
    served_ticket: u64,
}

/// Bytes of the budget. A drop returns them.
pub(in crate::records) struct Charge {
    budget: &'static Budget,
    bytes: usize,
}

impl Budget {
    const fn new() -> Self {
        let state = State { total_bytes: None, used_bytes: 0, next_ticket: 0, served_ticket: 0 };
        Self { state: Mutex::new(state), changed: Condvar::new() }
    }

    fn take(&'static self, bytes: usize) -> Option<Charge> {
        let mut state = self.lock();
        let total_bytes = state.total_bytes?;
        let bytes = bytes.min(total_bytes);
        let ticket = state.next_ticket;
        state.next_ticket += 1;

        let must_wait = |state: &mut State| state.served_ticket != ticket || state.used_bytes > total_bytes - bytes;
        let mut state = self.changed.wait_while(state, must_wait).unwrap_or_else(PoisonError::into_inner);
        state.served_ticket += 1;
        state.used_bytes += bytes;
        self.changed.notify_all();
        Some(Charge { budget: self, bytes })
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.budget.lock().used_bytes -= self.bytes;
        self.budget.changed.notify_all();
    }
}

impl std::fmt::Debug for Charge {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Charge({})", self.bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn threads_stay_within_the_budget_and_a_larger_need_runs_alone() {
        static SHARED: Budget = Budget::new();
        assert!(SHARED.take(1).is_none(), "no budget is set");
        SHARED.lock().total_bytes = Some(100);

        std::thread::scope(|scope| {
            for need in [30, 40, 50, 60, 500] {
                scope.spawn(move || {
                    for _ in 0..200 {
                        let _charge = SHARED.take(need);
                        std::thread::yield_now();
                        assert!((need.min(100)..=100).contains(&SHARED.lock().used_bytes));
                    }
                });
            }
        });
        assert_eq!(SHARED.lock().used_bytes, 0);
    }
}
