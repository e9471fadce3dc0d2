//! Rate limits for lagging replicas, which leave drive and network bandwidth for clients.
//!
//! `thalweg.recovery.bytes.per.second` applies to the sender and, for shipments, also to the receiver. Kafka's
//! reassignment throttles also apply to the replicas that a topic lists: `leader.replication.throttled.rate` and
//! `follower.replication.throttled.rate`. A follower enforces the latter by deferring appends whose entries are already
//! committed. In-sync replicas are not throttled.

use std::cell::{Cell, RefCell};
use std::collections::{HashMap, VecDeque};
use std::time::{Duration, Instant};

use thalweg_model::limits::HELD_APPENDS_MAX_BYTES;
use thalweg_raft::{PeerMessage, PeerMessageKind};
use thalweg_raft_types::{GroupId, RaftIndex};
use thalweg_replica::replication::messages;

use super::byte_rate::ByteRate;
use crate::cores::Core;

/// The deferred appends of a core get the budget of its unwritten records, divided by this.
const HELD_SHARE: usize = 2;

/// The rate limiters that all cores of a node share.
pub struct Recovery {
    begun: Instant,
    given: ByteRate,
    taken: ByteRate,
    given_throttled: ByteRate,
    taken_throttled: ByteRate,
}

impl Default for Recovery {
    fn default() -> Self {
        Self {
            begun: Instant::now(),
            given: ByteRate::default(),
            taken: ByteRate::default(),
            given_throttled: ByteRate::default(),
            taken_throttled: ByteRate::default(),
        }
    }
}

/// The deferred appends of throttled groups, in arrival order. One task per group passes them to Raft.
#[derive(Default)]
pub(crate) struct HeldAppends {
    by_group: RefCell<HashMap<GroupId, Held>>,
    /// Of all groups.
    size_bytes: Cell<usize>,
}

#[derive(Default)]
struct Held {
    waiting: VecDeque<PeerMessage>,
    bytes: usize,
    /// The index of the last deferred entry.
    last: RaftIndex,
}

impl HeldAppends {
    pub(crate) fn size_bytes(&self) -> usize {
        self.size_bytes.get()
    }

    pub(crate) fn contains(&self, group: GroupId) -> bool {
        self.by_group.borrow().contains_key(&group)
    }

    /// Opens a group's queue. Its task keeps the first append, whose entries end at `last`.
    pub(crate) fn begin(&self, group: GroupId, last: RaftIndex, first: &PeerMessage) {
        self.size_bytes.update(|all| all + data_bytes(first));
        self.by_group.borrow_mut().insert(group, Held { waiting: VecDeque::new(), bytes: 0, last });
    }

    /// Adds to an open queue. Drops retransmissions, and appends above the limit. Raft resends the latter.
    pub(crate) fn push(&self, group: GroupId, last: RaftIndex, message: PeerMessage) {
        let mut by_group = self.by_group.borrow_mut();
        let Some(held) = by_group.get_mut(&group) else { return };

        let bytes = data_bytes(&message);
        if last > held.last && held.bytes + bytes <= HELD_APPENDS_MAX_BYTES {
            self.size_bytes.update(|all| all + bytes);
            held.bytes += bytes;
            held.last = last;
            held.waiting.push_back(message);
        }
    }

    /// Takes the next append, which counts until it is delivered. Closes an empty queue.
    pub(crate) fn pop(&self, group: GroupId) -> Option<PeerMessage> {
        let mut by_group = self.by_group.borrow_mut();
        let held = by_group.get_mut(&group)?;
        let Some(next) = held.waiting.pop_front() else {
            by_group.remove(&group);
            return None;
        };

        held.bytes -= data_bytes(&next);
        Some(next)
    }

    pub(crate) fn note_delivered(&self, message: &PeerMessage) {
        self.size_bytes.update(|all| all - data_bytes(message));
    }
}

fn data_bytes(message: &PeerMessage) -> usize {
    message.entries.iter().map(|entry| entry.data.len()).sum()
}

impl Core {
    /// Waits until `bytes` may be sent to a lagging replica.
    pub(super) async fn pace_giving(&self, group: GroupId, bytes: usize) {
        let (config, recovery) = (self.config(), &self.shared.recovery);
        let now = recovery.begun.elapsed();
        let mut wait = recovery.given.take(now, bytes, config.recovery_bytes_per_second);
        if self.with_partition(group, |partition| partition.is_leader_throttled()) == Some(true) {
            wait = wait.max(recovery.given_throttled.take(now, bytes, config.leader_throttled_bytes_per_second));
        }
        pause(wait).await;
    }

    /// Waits until `bytes` of a shipment may be requested.
    pub(super) async fn pace_taking(&self, group: GroupId, bytes: usize) {
        let (config, recovery) = (self.config(), &self.shared.recovery);
        let wait = recovery.taken.take(recovery.begun.elapsed(), bytes, config.recovery_bytes_per_second);
        pause(wait.max(self.follower_throttle(group, bytes))).await;
    }

    fn is_throttled_follower(&self, group: GroupId) -> bool {
        // A restarted node would otherwise catch up at full speed until it learns which replicas are listed.
        let is_unknown = group != GroupId::CONTROLLER && !self.replicas.is_reconciled();
        is_unknown || self.with_partition(group, |partition| partition.is_follower_throttled()) == Some(true)
    }

    fn follower_throttle(&self, group: GroupId, bytes: usize) -> Duration {
        if !self.is_throttled_follower(group) {
            return Duration::ZERO;
        }
        let (rate, recovery) = (self.config().follower_throttled_bytes_per_second, &self.shared.recovery);
        recovery.taken_throttled.take(recovery.begun.elapsed(), bytes, rate)
    }

    /// Defers an append while this follower is throttled. Returns any message that Raft should process now.
    pub(super) fn hold_append(&self, group: GroupId, message: PeerMessage) -> Option<PeerMessage> {
        let last = message.entries.last().filter(|_| message.kind == PeerMessageKind::Append).map(|entry| entry.index);
        let Some(last) = last else { return Some(message) };
        let held = &self.replicas.held_appends;
        let has_room = || held.size_bytes() < self.store.limits().unflushed_bytes / HELD_SHARE;
        if held.contains(group) {
            if has_room() {
                held.push(group, last, message);
            }
            return None;
        }

        // A follower that keeps up receives entries before they are committed.
        if last > message.commit {
            return Some(message);
        }
        if !has_room() && self.is_throttled_follower(group) {
            return None;
        }
        let wait = self.follower_throttle(group, data_bytes(&message));
        if wait.is_zero() {
            return Some(message);
        }

        held.begin(group, last, &message);
        let core = self.clone();
        thalweg_reactor::spawn(async move { core.deliver_deferred(group, message, wait).await }).detach();
        None
    }

    async fn deliver_deferred(&self, group: GroupId, mut message: PeerMessage, mut wait: Duration) {
        loop {
            pause(wait).await;
            if self.shared.is_stopping() {
                return;
            }
            self.replicas.held_appends.note_delivered(&message);
            if let Err(error) = messages::receive(self, group, message) {
                tracing::debug!(%group, %error, "Raft rejected a deferred append");
            }

            let Some(next) = self.replicas.held_appends.pop(group) else { return };
            wait = self.follower_throttle(group, data_bytes(&next));
            message = next;
        }
    }
}

async fn pause(wait: Duration) {
    if !wait.is_zero() {
        thalweg_reactor::sleep(wait).await;
    }
}
