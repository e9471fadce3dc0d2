//! Synchronisation between the tasks of one core: a signal, and a gate that works as a FIFO mutex.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::{Poll, Waker};

use thalweg_protocol::Few;

/// Wakes the waiting tasks. A signal raised while no task waits is kept for the next wait.
#[derive(Default)]
pub(crate) struct Signal {
    raised: Cell<bool>,
    waiting: RefCell<Few<Waker>>,
}

impl Signal {
    pub(crate) fn raise(&self) {
        self.raised.set(true);
        for waker in self.waiting.take() {
            waker.wake();
        }
    }

    pub(crate) async fn wait(&self) {
        poll_fn(|context| {
            if self.raised.replace(false) {
                return Poll::Ready(());
            }
            let mut waiting = self.waiting.borrow_mut();
            // A task that also waits for a timer polls this repeatedly. Register its waker only once.
            if !waiting.iter().any(|waker| waker.will_wake(context.waker())) {
                waiting.push(context.waker().clone());
            }
            Poll::Pending
        })
        .await;
    }
}

/// Lets one task at a time through, in the order of their arrival.
#[derive(Clone, Default)]
pub(crate) struct Gate {
    inner: Rc<GateState>,
}

#[derive(Default)]
struct GateState {
    next_ticket: Cell<u64>,
    /// Tickets in order of arrival. The first one holds the gate.
    queue: RefCell<VecDeque<(u64, Option<Waker>)>>,
}

/// A task's place in the queue. Once [`Gate::pass`] has returned it, it holds the gate until it is dropped.
pub(crate) struct GateGuard {
    gate: Rc<GateState>,
    ticket: u64,
}

impl Gate {
    pub(crate) fn has_waiters(&self) -> bool {
        self.inner.queue.borrow().len() > 1
    }

    pub(crate) async fn pass(&self) -> GateGuard {
        let ticket = self.inner.next_ticket.replace(self.inner.next_ticket.get() + 1);
        self.inner.queue.borrow_mut().push_back((ticket, None));
        let guard = GateGuard { gate: Rc::clone(&self.inner), ticket };
        poll_fn(|context| {
            let mut queue = self.inner.queue.borrow_mut();
            let Some((_, waker)) = queue.iter_mut().skip(1).find(|(waiting, _)| *waiting == ticket) else {
                return Poll::Ready(());
            };
            *waker = Some(context.waker().clone());
            Poll::Pending
        })
        .await;
        guard
    }
}

impl Drop for GateGuard {
    fn drop(&mut self) {
        let mut queue = self.gate.queue.borrow_mut();
        queue.retain(|(ticket, _)| *ticket != self.ticket);
        let next = queue.front_mut().and_then(|(_, waker)| waker.take());
        drop(queue);
        next.into_iter().for_each(Waker::wake);
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use futures::executor::block_on;

    use super::*;

    #[test]
    fn a_signal_raised_early_is_not_lost() {
        let signal = Signal::default();
        signal.raise();
        block_on(signal.wait());
        assert!(signal.wait().now_or_never().is_none());
    }

    #[test]
    fn a_gate_admits_one_task_at_a_time_in_order() {
        let gate = Gate::default();
        let first = block_on(gate.pass());
        let mut second = Box::pin(gate.pass());
        assert!((&mut second).now_or_never().is_none());
        drop(first);
        assert!(gate.pass().now_or_never().is_none(), "a later task does not overtake");
        assert!((&mut second).now_or_never().is_some());
    }
}
