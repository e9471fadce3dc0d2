//! The log's waiters: tasks that wait for a durable sequence, and the writer and the filler, which wait for work.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::task::{Context, Poll, Waker};

use thalweg_protocol::Few;

use crate::types::WalSequence;

/// Wakes one task. A ring is kept until the task next waits.
#[derive(Default)]
pub(crate) struct Bell {
    rung: Cell<bool>,
    sleeper: RefCell<Option<Waker>>,
}

impl Bell {
    pub(crate) fn ring(&self) {
        self.rung.set(true);
        if let Some(sleeper) = self.sleeper.take() {
            sleeper.wake();
        }
    }

    pub(crate) fn poll_rung(&self, context: &Context<'_>) -> Poll<()> {
        if self.rung.replace(false) {
            return Poll::Ready(());
        }
        match &mut *self.sleeper.borrow_mut() {
            Some(sleeper) => sleeper.clone_from(context.waker()),
            none => *none = Some(context.waker().clone()),
        }
        Poll::Pending
    }

    pub(crate) async fn rung(&self) {
        std::future::poll_fn(|context| self.poll_rung(context)).await;
    }
}

/// Tasks that wait until the durable sequence is above theirs.
#[derive(Default)]
pub(crate) struct Waiters {
    wakers: BTreeMap<(WalSequence, u64), Waker>,
    next_id: u64,
}

impl Waiters {
    pub(crate) fn new_id(&mut self) -> u64 {
        self.next_id += 1;
        self.next_id
    }

    pub(crate) fn register(&mut self, after: WalSequence, id: u64, waker: &Waker) {
        self.wakers.insert((after, id), waker.clone());
    }

    pub(crate) fn forget(&mut self, after: WalSequence, id: u64) {
        self.wakers.remove(&(after, id));
    }

    /// Removes and returns the waiters whose sequence is below `durable`.
    pub(crate) fn satisfied(&mut self, durable: WalSequence) -> Few<Waker> {
        let mut satisfied = Few::new();
        while let Some(first) = self.wakers.first_entry().filter(|first| first.key().0 < durable) {
            satisfied.push(first.remove());
        }
        satisfied
    }

    pub(crate) fn all(&mut self) -> Vec<Waker> {
        std::mem::take(&mut self.wakers).into_values().collect()
    }
}
