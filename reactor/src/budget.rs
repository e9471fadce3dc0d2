//! A budget of bytes on one core: a semaphore that serves waiting tasks in FIFO order.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;

use futures::channel::oneshot;

/// Owned by one core; clones share it.
#[derive(Clone)]
pub struct Budget {
    inner: Rc<Inner>,
}

struct Inner {
    total: Cell<usize>,
    /// Above the total only after that was lowered.
    used: Cell<usize>,
    /// See [`Budget::take_peak`].
    peak: Cell<usize>,
    waiting: RefCell<VecDeque<(usize, oneshot::Sender<Permit>)>>,
}

/// Bytes taken from a budget. Dropping the permit returns them.
pub struct Permit {
    budget: Rc<Inner>,
    bytes: usize,
}

impl Budget {
    pub fn new(total: usize) -> Self {
        let inner =
            Inner { total: Cell::new(total), used: Cell::new(0), peak: Cell::new(0), waiting: RefCell::default() };
        Self { inner: Rc::new(inner) }
    }

    pub fn total_bytes(&self) -> usize {
        self.inner.total.get()
    }

    pub fn used_bytes(&self) -> usize {
        self.inner.used.get()
    }

    /// Permits that exceed a lower total stay valid.
    pub fn set_total(&self, total: usize) {
        self.inner.total.set(total);
        self.inner.serve_waiting();
    }

    /// The highest demand after the last call, granted or not.
    pub fn take_peak(&self) -> usize {
        self.inner.peak.take().max(self.inner.used.get())
    }

    /// Whether a task is waiting for bytes.
    pub fn is_awaited(&self) -> bool {
        self.inner.waiting.borrow().iter().any(|(_, sender)| !sender.is_canceled())
    }

    /// Takes `bytes` if they are free and no task is waiting.
    pub fn try_take(&self, bytes: usize) -> Option<Permit> {
        self.inner.grant(bytes)
    }

    /// Waits for `bytes`. A request larger than the budget takes the whole budget, and so runs alone.
    pub async fn take(&self, bytes: usize) -> Permit {
        let bytes = bytes.min(self.inner.total.get());
        if let Some(permit) = self.inner.grant(bytes) {
            return permit;
        }
        let (sender, receiver) = oneshot::channel();
        self.inner.enqueue(bytes, sender);
        match receiver.await {
            Ok(permit) => permit,
            // Unreachable: the budget holds the sender, and lives as long as `self`.
            Err(_) => Permit { budget: Rc::clone(&self.inner), bytes: 0 },
        }
    }
}

impl Inner {
    fn grant(self: &Rc<Self>, bytes: usize) -> Option<Permit> {
        let demand = self.used.get().saturating_add(bytes);
        self.peak.update(|peak| peak.max(demand));
        if !self.waiting.borrow().is_empty() || bytes > self.free() {
            return None;
        }
        self.used.set(demand);
        Some(Permit { budget: Rc::clone(self), bytes })
    }

    /// Drops the cancelled waiters before the queue grows, because a permit may be held for long.
    fn enqueue(&self, bytes: usize, sender: oneshot::Sender<Permit>) {
        let mut waiting = self.waiting.borrow_mut();
        if waiting.len() == waiting.capacity() {
            waiting.retain(|(_, sender)| !sender.is_canceled());
            let left = waiting.len();
            waiting.reserve(left);
        }
        waiting.push_back((bytes, sender));
    }

    fn free(&self) -> usize {
        self.total.get().saturating_sub(self.used.get())
    }

    fn serve_waiting(self: &Rc<Self>) {
        loop {
            // Skip cancelled waiters. Each would drop its permit here and deepen the recursion.
            while self.waiting.borrow().front().is_some_and(|(_, sender)| sender.is_canceled()) {
                self.waiting.borrow_mut().pop_front();
            }
            // The total may have fallen below a waiter's need, which then runs alone.
            let fits = |bytes: usize| bytes.min(self.total.get()) <= self.free();
            if !self.waiting.borrow().front().is_some_and(|(bytes, _)| fits(*bytes)) {
                return;
            }

            let Some((bytes, sender)) = self.waiting.borrow_mut().pop_front() else { return };
            self.used.update(|used| used + bytes);
            // If the receiver is gone, the permit is dropped here, which serves the next waiter.
            drop(sender.send(Permit { budget: Rc::clone(self), bytes }));
        }
    }
}

impl Permit {
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds memory that is in use already, even beyond the budget. Others then wait until it is returned.
    pub fn overdraw(&mut self, bytes: usize) {
        self.budget.used.update(|used| used + bytes);
        self.bytes += bytes;
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        assert!(self.budget.used.get() >= self.bytes, "a permit was returned twice");
        self.budget.used.update(|used| used - self.bytes);
        self.budget.serve_waiting();
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn cancelled_waiters_do_not_pile_up() {
        let budget = Budget::new(1);
        let _held = budget.try_take(1);
        (0..1000).for_each(|_| assert!(budget.take(1).now_or_never().is_none()));
        assert!(budget.inner.waiting.borrow().len() <= 8);
    }

    #[test]
    fn waiters_follow_a_change_of_the_total() {
        let budget = Budget::new(10);
        let first = budget.try_take(10);
        let mut second = Box::pin(budget.take(10));
        assert!((&mut second).now_or_never().is_none());
        assert_eq!([budget.take_peak(), budget.take_peak()], [20, 10]);

        budget.set_total(20);
        assert!(second.now_or_never().is_some());

        let mut large = Box::pin(budget.take(20));
        assert!((&mut large).now_or_never().is_none());
        budget.set_total(5);
        assert!((&mut large).now_or_never().is_none());
        drop(first);
        assert!(large.now_or_never().is_some());
    }
}
