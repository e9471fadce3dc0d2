//! The memory for producers that a partition has turned away or is verifying. Any client can invent them, so they
//! count towards the node's budget for producers, and expire.

use super::turned_away::REMEMBERED;
use super::{Host, Partition};

/// Each partition may have this many, also while the budget is full.
const FREE_NEWCOMERS: usize = 16;

impl Partition {
    pub(super) fn has_room_for_newcomer(&self, core: &impl Host) -> bool {
        self.newcomers() < FREE_NEWCOMERS || core.has_room_for_producer()
    }

    /// Call it after adding one.
    pub(super) fn note_newcomer(&mut self) {
        self.count_newcomers(self.newcomers());
    }

    /// A producer goes between one and two times [`REMEMBERED`] after its last batch.
    pub(crate) fn review_newcomers(&mut self) {
        let now = self.log.borrow().instant();
        if now >= *self.listing.swept_at.get_or_insert(now) + REMEMBERED {
            self.listing.swept_at = Some(now);
            self.turned_away.sweep(now);
            self.verifications.sweep();
        }

        self.turned_away.shrink();
        self.verifications.shrink();
        self.count_newcomers(self.newcomers());
    }

    fn newcomers(&self) -> usize {
        self.turned_away.len() + self.verifications.len()
    }
}

/// Whether a table has more spare room than its entries pay for.
pub(super) const fn is_sparse(len: usize, capacity: usize) -> bool {
    capacity > 3 * len
}
