//! Chooses a connection's core: first the core with the fewest connections, later the owner of its partitions.
//!
//! A request for another core costs two hops, each about half a durable write. A connection therefore moves if it
//! produces to or fetches from the partitions of only one other core. It moves between two requests, with its socket
//! and any bytes received after the last request.

use std::cell::Cell;

use thalweg_model::CoreId;

/// The number of consecutive requests for a single other core that triggers a connection's first move. Each move
/// doubles the threshold, so a client that alternates between cores moves less and less often.
const STREAK_BEFORE_MOVE: u32 = 16;

/// Tracks a connection's requests to decide which core should serve it.
pub(crate) struct Placement {
    me: CoreId,
    moves: u32,
    streak: Cell<(CoreId, u32)>,
    destination: Cell<Option<CoreId>>,
}

impl Placement {
    pub(crate) fn new(me: CoreId, moves: u32) -> Self {
        Self { me, moves, streak: Cell::new((me, 0)), destination: Cell::new(None) }
    }

    /// The connection's current core.
    pub(crate) fn here(&self) -> CoreId {
        self.me
    }

    /// Records a request for partitions on these cores.
    pub(crate) fn note(&self, owners: impl Iterator<Item = CoreId>) {
        let Some(owner) = only(owners) else { return self.streak.set((self.me, 0)) };
        let (core, streak) = self.streak.get();
        let streak = if owner == core { streak.saturating_add(1) } else { 1 };
        self.streak.set((owner, streak));
        if owner != self.me && streak >= STREAK_BEFORE_MOVE << self.moves.min(16) {
            self.destination.set(Some(owner));
        }
    }

    /// Records a fetch that opens a session, which lists all partitions that the connection will read. Returns whether
    /// the connection moves.
    pub(crate) fn settle(&self, owners: impl Iterator<Item = CoreId>) -> bool {
        let Some(owner) = only(owners) else { return false };
        let moves = owner != self.me && self.moves == 0;
        if moves {
            self.destination.set(Some(owner));
        }
        moves
    }

    /// The core to move to before the next request.
    pub(crate) fn destination(&self) -> Option<CoreId> {
        self.destination.get()
    }

    /// The number of moves, including the pending one.
    pub(crate) fn moves_after(&self) -> u32 {
        self.moves + 1
    }
}

/// Returns the core if `owners` yields exactly one.
fn only(mut owners: impl Iterator<Item = CoreId>) -> Option<CoreId> {
    owners.next().filter(|_| owners.next().is_none())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn asked(placement: &Placement, owners: &[usize], times: u32) -> Option<CoreId> {
        (0..times).for_each(|_| placement.note(owners.iter().copied().map(CoreId)));
        placement.destination()
    }

    #[test]
    fn a_connection_that_asks_one_other_core_only_moves_there() {
        let placement = Placement::new(CoreId(0), 0);
        assert_eq!(asked(&placement, &[1], STREAK_BEFORE_MOVE - 1), None);
        assert_eq!(asked(&placement, &[1], 1), Some(CoreId(1)));
    }

    #[test]
    fn one_that_asks_several_or_its_own_stays() {
        let placement = Placement::new(CoreId(0), 0);
        for owners in [&[0][..], &[0, 1], &[]] {
            assert_eq!(asked(&placement, &[1], STREAK_BEFORE_MOVE - 1), None);
            assert_eq!(asked(&placement, owners, 100), None);
        }
    }

    #[test]
    fn each_move_asks_for_a_longer_streak() {
        let placement = Placement::new(CoreId(0), 3);
        assert_eq!(asked(&placement, &[1], STREAK_BEFORE_MOVE * 8 - 1), None);
        assert_eq!(asked(&placement, &[1], 1), Some(CoreId(1)));
    }

    #[test]
    fn a_consumer_moves_once_before_it_has_a_session() {
        assert!(Placement::new(CoreId(0), 0).settle([CoreId(1)].into_iter()));
        assert!(!Placement::new(CoreId(0), 1).settle([CoreId(1)].into_iter()));
        assert!(!Placement::new(CoreId(0), 0).settle([CoreId(0)].into_iter()));
        assert!(!Placement::new(CoreId(0), 0).settle([CoreId(0), CoreId(1)].into_iter()));
    }
}
