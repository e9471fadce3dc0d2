//! The memory for producers that a partition has turned away or is verifying. Any client can invent them, so they
//! count towards the node's budget for producers, and expire.

use super::turned_away::{REMEMBERED, TurnedAway};
use super::{Host, Partition};

/// Each partition may have this many, also while the budget is full.
const FREE_NEWCOMERS: usize = 16;

impl Partition {
    pub(super) fn has_room_for_newcomer(&self, core: &impl Host) -> bool {
        self.newcomers() < FREE_NEWCOMERS || core.has_room_for_producer()
    }

    /// Call it after adding or renewing one.
    pub(super) fn note_newcomer(&mut self) {
        self.listing.newcomer_seen_at = Some(self.log.borrow().instant());
        self.count_newcomers(self.newcomers());
    }

    /// Forgets them all once none has come for a while. A batch whose verification is that old is retried.
    pub(crate) fn review_newcomers(&mut self) {
        let now = self.log.borrow().instant();
        if self.newcomers() == 0 {
            // The tables keep their capacity.
            self.turned_away = TurnedAway::default();
            self.verifications.shrink();
        } else if self.listing.newcomer_seen_at.is_none_or(|at| now >= at + REMEMBERED) {
            self.turned_away = TurnedAway::default();
            self.verifications.forget();
        }
        self.count_newcomers(self.newcomers());
    }

    fn newcomers(&self) -> usize {
        self.turned_away.len() + self.verifications.len()
    }
}
