//! A core's share-partitions, and their pending requests. The server's `coordination/share.rs` drives them.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::rc::{Rc, Weak};

use futures::channel::oneshot;
use thalweg_coordinator::MonotonicMs;
use thalweg_coordinator::share::StateKey;
use thalweg_coordinator::share::partition::{GivenUp, KeptState, ShareLimits, SharePartition, StateChange};
use thalweg_model::limits::DEAD_LETTERS_MEMORY_BYTES;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::{LeaderEpoch, StrBytes};
use thalweg_raft_types::GroupId;
use thalweg_reactor::{Budget, Signal};

use super::alarm::Alarm;

/// The changes of one write, each with the sender for its result.
pub type Changes = Vec<(StateChange, oneshot::Sender<Result<(), ErrorCode>>)>;

/// Keyed by the partition's Raft group and the share group's id. Owned by one core.
pub struct SharePartitions {
    hosted: RefCell<HashMap<(GroupId, StrBytes), Rc<Hosted>>>,
    /// The earliest end of an acquisition lock or of a delay.
    pub alarm: Alarm,
    /// The budget for dead letters in flight.
    pub letters_memory: Budget,
}

impl Default for SharePartitions {
    fn default() -> Self {
        Self {
            hosted: RefCell::default(),
            alarm: Alarm::default(),
            letters_memory: Budget::new(DEAD_LETTERS_MEMORY_BYTES),
        }
    }
}

/// A share-partition on the core that owns the partition.
pub struct Hosted {
    pub key: StateKey,
    /// The partition's Raft group.
    pub group: GroupId,
    state: RefCell<State>,
    pub state_epoch: Cell<i32>,
    /// The leader epoch at loading. Writes carry it, so that a later leader fences them.
    pub leader_epoch: Cell<i32>,
    /// Raised when loading has finished or failed.
    pub ready: Signal,
    /// The changes for the next write. Only one write is in flight, which keeps them in order.
    queue: RefCell<Changes>,
    writing: Cell<bool>,
    /// Records stored as archiving that wait for their dead letters. `burying` is set while a task writes those.
    given_up: RefCell<Vec<GivenUp>>,
    burying: Cell<bool>,
    /// Fetches that wait for records.
    watchers: RefCell<Vec<Weak<Signal>>>,
}

enum State {
    Loading,
    Here(SharePartition),
    /// Evicted. Holders of a reference must look the share-partition up again.
    Gone(ErrorCode),
}

impl SharePartitions {
    pub fn get(&self, group: GroupId, share_group: &StrBytes) -> Option<Rc<Hosted>> {
        self.hosted.borrow().get(&(group, share_group.clone())).cloned()
    }

    pub fn count(&self) -> usize {
        self.hosted.borrow().len()
    }

    /// Registers a share-partition before it is loaded.
    pub fn host(&self, group: GroupId, key: StateKey) -> Rc<Hosted> {
        let hosted = Rc::new(Hosted {
            group,
            state: RefCell::new(State::Loading),
            state_epoch: Cell::new(0),
            leader_epoch: Cell::new(LeaderEpoch::NONE.0),
            ready: Signal::default(),
            queue: RefCell::default(),
            writing: Cell::new(false),
            given_up: RefCell::default(),
            burying: Cell::new(false),
            watchers: RefCell::default(),
            key,
        });
        self.hosted.borrow_mut().insert((group, hosted.key.group.clone()), Rc::clone(&hosted));
        hosted
    }

    pub fn all(&self) -> Vec<Rc<Hosted>> {
        self.hosted.borrow().values().cloned().collect()
    }

    /// Evicts the share-partitions that match `gone`, and fails their waiting requests with `code`.
    pub fn remove(&self, code: ErrorCode, gone: impl Fn(&Hosted) -> bool) {
        let removed: Vec<Rc<Hosted>> = {
            let mut hosted = self.hosted.borrow_mut();
            let keys: Vec<_> = hosted.iter().filter(|(_, it)| gone(it)).map(|(key, _)| key.clone()).collect();
            keys.iter().filter_map(|key| hosted.remove(key)).collect()
        };
        removed.iter().for_each(|hosted| hosted.end(code));
    }
}

impl Hosted {
    pub fn is_loading(&self) -> bool {
        matches!(*self.state.borrow(), State::Loading)
    }

    /// Finishes loading with the stored state.
    pub fn begin(&self, kept: &KeptState, limits: ShareLimits, now: MonotonicMs) {
        let mut state = self.state.borrow_mut();
        if matches!(*state, State::Loading) {
            self.state_epoch.set(kept.state_epoch);
            *state = State::Here(SharePartition::new(kept, limits, now));
        }
        drop(state);
        self.ready.raise();
    }

    fn end(&self, code: ErrorCode) {
        *self.state.borrow_mut() = State::Gone(code);
        self.ready.raise();
        self.wake();
    }

    /// Whether eviction is safe: there are no locks, delays, pending dead letters or writes in flight.
    pub fn is_idle(&self) -> bool {
        let is_free = |partition: &SharePartition| partition.next_deadline().is_none() && !partition.has_given_up();
        let free = matches!(&*self.state.borrow(), State::Here(partition) if is_free(partition));
        free && !self.writing.get()
    }

    /// The earliest end of its acquisition locks and delays.
    pub fn next_deadline(&self) -> Option<MonotonicMs> {
        self.with(|partition| partition.next_deadline()).ok().flatten()
    }

    /// Runs `act` on the share-partition.
    pub fn with<R>(&self, act: impl FnOnce(&mut SharePartition) -> R) -> Result<R, ErrorCode> {
        match &mut *self.state.borrow_mut() {
            State::Here(partition) => Ok(act(partition)),
            State::Loading => Err(ErrorCode::CoordinatorLoadInProgress),
            State::Gone(code) => Err(*code),
        }
    }

    /// Registers `signal` to be raised when records that were read before may have become available.
    pub fn watch(&self, signal: &Rc<Signal>) {
        let mut watchers = self.watchers.borrow_mut();
        if watchers.len() == watchers.capacity() {
            watchers.retain(|watcher| watcher.strong_count() > 0);
        }
        watchers.push(Rc::downgrade(signal));
    }

    pub fn wake(&self) {
        for signal in self.watchers.borrow_mut().drain(..).filter_map(|watcher| watcher.upgrade()) {
            signal.raise();
        }
    }

    /// Queues a change. The flag is true if the caller must start the writer task.
    pub fn enqueue(&self, change: StateChange) -> (oneshot::Receiver<Result<(), ErrorCode>>, bool) {
        let (sender, receiver) = oneshot::channel();
        self.queue.borrow_mut().push((change, sender));
        (receiver, !self.writing.replace(true))
    }

    /// Queues records for the dead-letter queue. Returns true if the caller must start the writer task.
    pub fn give_up(&self, given_up: Vec<GivenUp>) -> bool {
        self.given_up.borrow_mut().extend(given_up);
        !self.given_up.borrow().is_empty() && !self.burying.replace(true)
    }

    /// The next records for the dead-letter queue. The writer task must exit on `None`.
    pub fn next_given_up(&self) -> Option<Vec<GivenUp>> {
        let given_up = std::mem::take(&mut *self.given_up.borrow_mut());
        self.burying.set(!given_up.is_empty());
        self.burying.get().then_some(given_up)
    }

    /// The changes for the next write. The writer task must exit on `None`.
    pub fn next_changes(&self) -> Option<Changes> {
        let changes = std::mem::take(&mut *self.queue.borrow_mut());
        if changes.is_empty() {
            self.writing.set(false);
            return None;
        }
        Some(changes)
    }
}

/// Merges several changes into one.
pub fn joined(changes: &Changes) -> StateChange {
    let begin = KeptState { start_offset: i64::MIN, ..KeptState::default() };
    let kept = changes.iter().fold(begin, |kept, (change, _)| kept.merged(change));
    StateChange {
        start_offset: kept.start_offset,
        delivery_complete_count: kept.delivery_complete_count,
        batches: kept.batches,
    }
}
