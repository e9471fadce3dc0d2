//! A core's shards of one kind, and their pending requests. The server's `coordination/shards.rs` drives them.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::rc::Rc;

use futures::channel::{mpsc, oneshot};
use thalweg_coordinator::{AppendToken, ReplyKind, ReplyTo, ReplyToken, Shard};
use thalweg_protocol::error::ErrorCode;
use thalweg_raft_types::GroupId;
use thalweg_reactor::Signal;

use super::Answer;
use super::alarm::Alarm;
use super::answer::Replied;

/// The receiver of an append's result.
pub(super) type Fate = oneshot::Receiver<Result<(), ErrorCode>>;

/// An append in flight.
pub struct PendingAppend {
    pub(super) token: AppendToken,
    pub(super) fate: Fate,
    /// The requests before this one had arrived when the append began, so its commit is their proof of leadership.
    pub(super) next_request: ReplyToken,
}

/// The shards of one kind. Owned by one core.
pub struct Coordinators<S: Shard> {
    shards: RefCell<HashMap<GroupId, Rc<Hosted<S>>>>,
    /// The earliest deadline of these shards.
    pub alarm: Alarm,
}

impl<S: Shard> Default for Coordinators<S> {
    fn default() -> Self {
        Self { shards: RefCell::default(), alarm: Alarm::default() }
    }
}

/// A shard on the core that owns its partition.
pub struct Hosted<S: Shard> {
    /// The partition's Raft group.
    pub group: GroupId,
    pub shard: RefCell<S>,
    pub loaded: Cell<bool>,
    /// Raised when loading has finished or failed, and after the shard has caught up with forks.
    pub ready: Signal,
    /// Raised when the shard has taken the result of an append.
    pub appended: Signal,
    /// A request waits for `ready`.
    pub(super) is_awaited: Cell<bool>,
    /// Appends in flight, in token order.
    pub(super) appends: mpsc::UnboundedSender<PendingAppend>,
    waiting: RefCell<HashMap<ReplyToken, oneshot::Sender<Replied<S::Response>>>>,
    next_token: Cell<u64>,
}

impl<S: Shard> Coordinators<S> {
    pub fn get(&self, group: GroupId) -> Option<Rc<Hosted<S>>> {
        self.shards.borrow().get(&group).cloned()
    }

    /// Registers a shard before it is loaded. Also returns the queue of its appends.
    pub fn host(&self, group: GroupId, shard: S) -> (Rc<Hosted<S>>, mpsc::UnboundedReceiver<PendingAppend>) {
        let (appends, queue) = mpsc::unbounded();
        let hosted = Rc::new(Hosted {
            group,
            shard: RefCell::new(shard),
            loaded: Cell::new(false),
            ready: Signal::default(),
            appended: Signal::default(),
            is_awaited: Cell::new(false),
            appends,
            waiting: RefCell::default(),
            next_token: Cell::new(0),
        });
        self.shards.borrow_mut().insert(group, Rc::clone(&hosted));
        (hosted, queue)
    }

    pub fn remove(&self, group: GroupId) -> Option<Rc<Hosted<S>>> {
        self.shards.borrow_mut().remove(&group)
    }

    /// Removes exactly this instance. The partition may have a newer shard by now.
    pub fn forget(&self, hosted: &Rc<Hosted<S>>) {
        self.shards.borrow_mut().retain(|_, other| !Rc::ptr_eq(other, hosted));
    }

    pub fn all(&self) -> Vec<Rc<Hosted<S>>> {
        self.shards.borrow().values().cloned().collect()
    }
}

impl<S: Shard> Hosted<S> {
    /// Returns the address for a request, and the receiver of its reply.
    pub fn expect<K: ReplyKind<Response = S::Response>>(&self) -> (ReplyTo<K>, Answer<K>) {
        let token = ReplyToken(self.next_token.get());
        self.next_token.set(token.0 + 1);
        let (sender, receiver) = oneshot::channel();
        self.waiting.borrow_mut().insert(token, sender);
        (token.into(), Answer::new(receiver))
    }

    /// Queues an append that has just begun. The shard gets its result after those of the earlier ones.
    pub fn queue_append(&self, token: AppendToken, fate: oneshot::Receiver<Result<(), ErrorCode>>) {
        let next_request = ReplyToken(self.next_token.get());
        let _unloaded = self.appends.unbounded_send(PendingAppend { token, fate, next_request });
    }

    /// Takes the sender of a request's response.
    pub(super) fn take_sender(&self, token: ReplyToken) -> Option<oneshot::Sender<Replied<S::Response>>> {
        self.waiting.borrow_mut().remove(&token)
    }
}
