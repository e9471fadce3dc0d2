//! Wakes tasks on one core. They wait for an increasing counter to exceed a value.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::task::{Poll, Waker};

/// Owned by one core. Raising it never runs anything; it only makes waiters ready.
#[derive(Default)]
pub struct Signal {
    raised: Cell<u64>,
    waiting: RefCell<Vec<Waker>>,
}

impl Signal {
    /// The number of raises so far. Pass it to [`Self::wait`] as `seen`.
    pub fn count(&self) -> u64 {
        self.raised.get()
    }

    pub fn raise(&self) {
        self.raised.set(self.raised.get() + 1);
        self.waiting.borrow_mut().drain(..).for_each(Waker::wake);
    }

    /// Resolves when the count exceeds `seen`, and returns the count.
    pub async fn wait(&self, seen: u64) -> u64 {
        poll_fn(|context| {
            if self.raised.get() > seen {
                return Poll::Ready(self.raised.get());
            }
            let mut waiting = self.waiting.borrow_mut();
            if !waiting.iter().any(|waker| waker.will_wake(context.waker())) {
                waiting.push(context.waker().clone());
            }
            Poll::Pending
        })
        .await
    }
}
