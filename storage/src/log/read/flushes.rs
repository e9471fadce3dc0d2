//! The order in which a core's entries were flushed, which is the order of their eviction.

use std::cell::RefCell;
use std::collections::{BTreeSet, VecDeque};

use super::cache::Use;
use crate::types::{GroupId, RaftIndex};

/// One flush of a log, up to `index`.
#[derive(Clone, Copy)]
pub(crate) struct Flush {
    pub(crate) group: GroupId,
    pub(crate) index: RaftIndex,
    /// On the read cache's clock.
    pub(crate) at: Use,
}

/// Owned by one core. May include logs that were removed, and entries that were evicted.
#[derive(Default)]
pub(crate) struct Flushes {
    order: RefCell<VecDeque<Flush>>,
    /// The logs flushed since the last eviction.
    recent: RefCell<BTreeSet<GroupId>>,
}

impl Flushes {
    pub(in crate::log) fn push(&self, flush: Flush) {
        self.order.borrow_mut().push_back(flush);
        self.recent.borrow_mut().insert(flush.group);
    }

    /// The list's own memory. It counts as tail memory, which also bounds the list.
    pub(in crate::log) fn size_bytes(&self) -> usize {
        self.order.borrow().len() * size_of::<Flush>()
    }

    pub(crate) fn take_recent(&self) -> BTreeSet<GroupId> {
        self.recent.take()
    }

    pub(crate) fn oldest(&self) -> Option<Flush> {
        self.order.borrow().front().copied()
    }

    pub(crate) fn forget_oldest(&self) {
        self.order.borrow_mut().pop_front();
    }
}
