//! The fetches that a partition notifies of its next change. A watch fires once, and a fetch renews it when it looks at
//! the partition again.

use std::future::poll_fn;
use std::rc::{self, Rc};
use std::sync::{self, Arc, Mutex, MutexGuard, PoisonError};
use std::task::Poll;

use futures::task::AtomicWaker;
use rustc_hash::FxHashMap;
use thalweg_protocol::Few;
use thalweg_reactor::Signal;

/// The partitions of one fetch session that have changed, by their slots in the session.
///
/// The partitions' cores write to it directly (ADR 0036). A change is therefore listed before
/// its producer is answered.
#[derive(Default, Debug)]
pub struct Changes {
    slots: Mutex<Few<usize>>,
    waiting: AtomicWaker,
}

impl Changes {
    /// Empties the list. It may name a slot twice, or a slot that another partition has taken since.
    #[inline]
    pub fn take(&self) -> Few<usize> {
        std::mem::take(&mut self.lock())
    }

    /// Resolves when the list is not empty. For one task at a time.
    pub async fn wait(&self) {
        poll_fn(|context| {
            self.waiting.register(context.waker());
            if self.lock().is_empty() { Poll::Pending } else { Poll::Ready(()) }
        })
        .await;
    }

    #[inline]
    pub fn push(&self, slot: usize) {
        self.lock().push(slot);
        self.waiting.wake();
    }

    fn lock(&self) -> MutexGuard<'_, Few<usize>> {
        self.slots.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The watches on one partition.
#[derive(Default)]
pub struct Watchers {
    /// Share fetches.
    signals: Vec<rc::Weak<Signal>>,
    /// Each list with the partition's slot, by the list's address. The weak reference keeps that address unique.
    sessions: FxHashMap<usize, (sync::Weak<Changes>, usize)>,
}

impl Watchers {
    #[inline]
    pub fn add_signal(&mut self, signal: &Rc<Signal>) {
        // Most watchers are stale by now: their fetch found data elsewhere or timed out.
        if self.signals.len() == self.signals.capacity() {
            self.signals.retain(|watcher| watcher.strong_count() > 0);
        }
        self.signals.push(Rc::downgrade(signal));
    }

    /// Replaces any earlier watch of this session.
    pub fn add(&mut self, changes: &Arc<Changes>, slot: usize) {
        if self.sessions.len() == self.sessions.capacity() {
            self.sessions.retain(|_, (changes, _)| changes.strong_count() > 0);
            // The spare room keeps the next sweep away.
            self.sessions.reserve(self.sessions.len());
        }
        self.sessions.insert(Arc::as_ptr(changes).addr(), (Arc::downgrade(changes), slot));
    }

    #[inline]
    pub fn remove(&mut self, changes: &Arc<Changes>) {
        self.sessions.remove(&Arc::as_ptr(changes).addr());
    }

    pub fn wake(&mut self) {
        for signal in self.signals.drain(..).filter_map(|watcher| watcher.upgrade()) {
            signal.raise();
        }
        if self.sessions.is_empty() {
            return;
        }
        for (_, (changes, slot)) in self.sessions.drain() {
            changes.upgrade().inspect(|changes| changes.push(slot));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_has_one_watch_that_fires_once() {
        let (mut watchers, changes) = (Watchers::default(), Arc::<Changes>::default());
        (0..3).for_each(|slot| watchers.add(&changes, slot));
        watchers.wake();
        watchers.wake();
        assert_eq!(*changes.take(), [2]);
        watchers.add(&changes, 0);
        watchers.remove(&changes);
        watchers.wake();
        assert!(changes.take().is_empty());
    }

    #[test]
    fn an_idle_partition_drops_the_watches_of_ended_fetches() {
        let mut watchers = Watchers::default();
        (0..1000).for_each(|_| watchers.add(&Arc::default(), 0));
        assert!(watchers.sessions.capacity() < 16);
    }
}
