//! Deterministic election timeouts.
//!
//! The library draws timeouts from the thread's random source, so its runs cannot be repeated. This crate overwrites
//! them with a pure function of seed, node, group, term and attempt. Unlike a stream of random numbers, the result
//! depends neither on the order of events nor on when the library draws.

use thalweg_raft_types::GroupId;

#[derive(Clone, Copy, Debug)]
pub(crate) struct ElectionTimeouts {
    seed: u64,
    ticks: usize,
}

impl ElectionTimeouts {
    pub(crate) fn new(seed: u64, raft_id: u64, election_ticks: usize) -> Self {
        Self { seed: mix(seed ^ mix(raft_id)), ticks: election_ticks }
    }

    /// In `ticks..2 * ticks`, which is the range that the library accepts.
    pub(crate) fn ticks(&self, group: GroupId, term: u64, attempt: u64) -> usize {
        let drawn = mix(self.seed ^ mix(group.0 ^ mix(term ^ mix(attempt))));
        self.ticks + usize::try_from(drawn % self.ticks as u64).unwrap_or(0)
    }
}

/// The finalizer of SplitMix64 (Steele, Lea, Flood 2014).
pub(crate) fn mix(value: u64) -> u64 {
    let mut z = value.wrapping_add(0x9e37_79b9_7f4a_7c15);
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeouts_fill_their_range_and_repeat() {
        let timeouts = ElectionTimeouts::new(7, 1, 10);
        let drawn: Vec<_> = (0..1000).map(|group| timeouts.ticks(GroupId(group), 3, 0)).collect();
        assert!(drawn.iter().all(|ticks| (10..20).contains(ticks)));
        assert!((10..20).all(|ticks| drawn.contains(&ticks)));
        let again: Vec<_> =
            (0..1000).map(|group| ElectionTimeouts::new(7, 1, 10).ticks(GroupId(group), 3, 0)).collect();
        assert_eq!(drawn, again);
    }

    #[test]
    fn nodes_groups_and_attempts_differ() {
        let of = |node, group, attempt| ElectionTimeouts::new(7, node, 1000).ticks(GroupId(group), 3, attempt);
        assert_ne!(of(1, 1, 0), of(2, 1, 0));
        assert_ne!(of(1, 1, 0), of(1, 2, 0));
        assert_ne!(of(1, 1, 0), of(1, 1, 1));
    }
}
