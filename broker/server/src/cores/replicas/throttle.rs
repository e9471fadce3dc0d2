//! The rate limiters of lagging replicas, and the appends that wait for them.

use std::cell::{Cell, RefCell};
use std::collections::{HashMap, VecDeque};
use std::time::Instant;

use thalweg_model::limits::HELD_APPENDS_MAX_BYTES;
use thalweg_raft::PeerMessage;
use thalweg_raft_types::{GroupId, RaftIndex};

use super::byte_rate::ByteRate;

/// The rate limiters that all cores of a node share.
pub(crate) struct Recovery {
    pub(crate) begun: Instant,
    pub(crate) given: ByteRate,
    pub(crate) taken: ByteRate,
    pub(crate) given_throttled: ByteRate,
    pub(crate) taken_throttled: ByteRate,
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
    by_group: RefCell<HashMap<GroupId, DeferredAppends>>,
    /// Of all groups.
    size_bytes: Cell<usize>,
}

#[derive(Default)]
struct DeferredAppends {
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
        self.by_group.borrow_mut().insert(group, DeferredAppends { waiting: VecDeque::new(), bytes: 0, last });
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

pub(crate) fn data_bytes(message: &PeerMessage) -> usize {
    message.entries.iter().map(|entry| entry.data.len()).sum()
}
