//! The replicas of a core that periodic work must visit. A partition enters itself, so an idle one costs nothing.
//!
//! **Invariant:** a partition that is not listed as active is [at rest](Partition::is_at_rest), unless its Raft group
//! has a ready or the store lists its log as tidied.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::time::Instant;

use thalweg_raft_types::{GroupId, RaftIndex};

use super::Partition;

/// Shared by the partitions of one core.
#[derive(Default)]
pub struct Roster {
    active: RefCell<BTreeSet<GroupId>>,
    /// The partitions for which [`Partition::take_work`] has anything.
    pub(super) worked: RefCell<BTreeSet<GroupId>>,
    producers: Cell<usize>,
    /// The partitions that have turned away producers, or are verifying some.
    with_newcomers: RefCell<BTreeSet<GroupId>>,
    newcomers: Cell<usize>,
}

/// One partition's part of the roster.
#[derive(Default)]
pub(super) struct Listing {
    is_active: bool,
    /// The log's last entry at the previous visit, if the partition has had one.
    visited_at: Option<RaftIndex>,
    producers: usize,
    newcomers: usize,
    /// The last expiry of newcomers.
    pub(super) swept_at: Option<Instant>,
}

impl Roster {
    /// In order.
    pub(crate) fn active(&self) -> Vec<GroupId> {
        self.active.borrow().iter().copied().collect()
    }

    /// The caller must take the work of each.
    pub fn take_worked(&self) -> impl Iterator<Item = GroupId> + use<> {
        self.worked.take().into_iter()
    }

    /// The producers of all partitions, as of their last visits.
    pub fn producers(&self) -> usize {
        self.producers.get()
    }

    /// The producers that partitions have turned away or are verifying. Some may have ended since the last review.
    pub fn newcomers(&self) -> usize {
        self.newcomers.get()
    }

    pub(crate) fn with_newcomers(&self) -> Vec<GroupId> {
        self.with_newcomers.borrow().iter().copied().collect()
    }
}

impl Partition {
    /// Asks for visits until the partition is at rest.
    ///
    /// Housekeeping visits only active partitions. Every change that gives it work without a Raft ready must call this.
    #[inline]
    pub(crate) fn activate(&mut self) {
        if !std::mem::replace(&mut self.listing.is_active, true) {
            self.roster.active.borrow_mut().insert(self.group);
        }
    }

    /// Returns whether that was the last visit for now. A partition that gets records between two visits stays active.
    pub(crate) fn end_visit(&mut self) -> bool {
        let producers = self.log.borrow().producers().len();
        self.count_producers(producers);

        let last = self.log.borrow().last_index();
        let has_grown = self.listing.visited_at.replace(last).is_some_and(|before| before != last);
        if has_grown || !self.is_at_rest() {
            return false;
        }
        self.listing.is_active = false;
        self.roster.active.borrow_mut().remove(&self.group);
        true
    }

    /// Whether the passing of time alone gives a visit nothing to do.
    fn is_at_rest(&self) -> bool {
        let has_leaders_work = || !self.is_replication_at_rest() || self.log.borrow().may_move_start();
        !(self.is_recovering || self.leads() && has_leaders_work())
    }

    /// Whether the partition needs a visit that it will not get. The simulation checks this.
    pub fn is_neglected(&self) -> bool {
        let is_counted = self.listing.producers == self.log.borrow().producers().len();
        !(self.listing.is_active || self.is_at_rest() && is_counted)
    }

    pub(super) fn leave_roster(&mut self) {
        self.count_producers(0);
        self.count_newcomers(0);
        self.roster.active.borrow_mut().remove(&self.group);
        self.roster.worked.borrow_mut().remove(&self.group);
    }

    pub(super) fn count_newcomers(&mut self, count: usize) {
        let before = std::mem::replace(&mut self.listing.newcomers, count);
        self.roster.newcomers.update(|sum| sum - before + count);
        if count == 0 {
            self.roster.with_newcomers.borrow_mut().remove(&self.group);
        } else if before == 0 {
            self.roster.with_newcomers.borrow_mut().insert(self.group);
        }
    }

    fn count_producers(&mut self, count: usize) {
        let before = std::mem::replace(&mut self.listing.producers, count);
        self.roster.producers.update(|sum| sum - before + count);
    }
}
