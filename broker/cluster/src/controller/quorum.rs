//! The replication progress of the controller's members, as seen by its leader. Sans-IO; owned by the first core.

use std::collections::BTreeMap;

use thalweg_protocol::TimestampMs;
use thalweg_raft::{Membership, node_id};
use thalweg_raft_types::RaftIndex;

use crate::requests::metadata::{QuorumMember, QuorumState};

/// The leader's record of its followers, reset with each term.
#[derive(Default)]
pub(super) struct Watched {
    epoch: i32,
    /// The end of the leader's log at the previous check.
    end: RaftIndex,
    seen: BTreeMap<u64, Seen>,
}

#[derive(Clone, Copy)]
struct Seen {
    heard: i64,
    caught_up: i64,
}

/// The inputs of one check.
pub(super) struct QuorumInputs<'a, Up> {
    pub(super) me: u64,
    pub(super) epoch: i32,
    pub(super) commit: RaftIndex,
    pub(super) last: RaftIndex,
    pub(super) members: &'a Membership,
    pub(super) matched: &'a [(u64, RaftIndex)],
    pub(super) is_up: Up,
}

impl Watched {
    pub(super) fn update(&mut self, inputs: &QuorumInputs<'_, impl Fn(u64) -> bool>, now: TimestampMs) -> QuorumState {
        if self.epoch != inputs.epoch {
            *self = Self { epoch: inputs.epoch, ..Self::default() };
        }
        self.seen.retain(|id, _| inputs.matched.iter().any(|(member, _)| member == id));
        let mut members = Vec::with_capacity(inputs.matched.len());
        for (id, matched) in inputs.matched {
            let seen = self.seen.entry(*id).or_insert(Seen { heard: -1, caught_up: -1 });
            if *id == inputs.me || (inputs.is_up)(*id) {
                seen.heard = now.0;
            }
            // As for partitions, a follower is caught up if it has reached the log end of the previous check.
            if *id == inputs.me || (*matched >= self.end && *matched > RaftIndex::ZERO) {
                seen.caught_up = now.0;
            }
            members.push(QuorumMember {
                node: node_id(*id).map_or(-1, |node| node.0),
                votes: inputs.members.voters.contains(id) || inputs.members.voters_outgoing.contains(id),
                end_offset: offset(*matched),
                heard: seen.heard,
                caught_up: seen.caught_up,
            });
        }
        self.end = inputs.last;
        let leader = node_id(inputs.me).map_or(-1, |node| node.0);
        QuorumState { leader, epoch: inputs.epoch, high_watermark: offset(inputs.commit), members }
    }
}

/// The offset after the entry at this index.
fn offset(index: RaftIndex) -> i64 {
    i64::try_from(index.0).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_are_caught_up_when_they_have_what_the_last_look_saw() {
        let members = Membership { voters: vec![1, 2], learners: vec![3], ..Membership::default() };
        let mut watched = Watched::default();
        let mut update = |now: i64, last: u64, matched: [u64; 3], epoch: i32, up: &[u64]| {
            let matched: Vec<_> = (1..).zip(matched).map(|(id, index)| (id, RaftIndex(index))).collect();
            let (members, commit, last) = (&members, RaftIndex(matched.len() as u64), RaftIndex(last));
            let inputs = QuorumInputs {
                me: 1,
                epoch,
                commit,
                last,
                members,
                matched: &matched,
                is_up: |id: u64| up.contains(&id),
            };
            let state = watched.update(&inputs, TimestampMs(now));
            state.members.iter().map(|one| (one.node, one.votes, one.end_offset, one.heard, one.caught_up)).collect()
        };
        let seen: Vec<_> = update(100, 10, [10, 10, 0], 4, &[2, 3]);
        assert_eq!(seen, [(0, true, 10, 100, 100), (1, true, 10, 100, 100), (2, false, 0, 100, -1)]);
        let seen: Vec<_> = update(200, 20, [20, 12, 9], 4, &[3]);
        assert_eq!(seen, [(0, true, 20, 200, 200), (1, true, 12, 100, 200), (2, false, 9, 200, -1)]);
        let seen: Vec<_> = update(300, 20, [20, 12, 20], 4, &[3]);
        assert_eq!(seen, [(0, true, 20, 300, 300), (1, true, 12, 100, 200), (2, false, 20, 300, 300)]);
        let seen: Vec<_> = update(400, 30, [30, 0, 0], 5, &[]);
        assert_eq!(seen, [(0, true, 30, 400, 400), (1, true, 0, -1, -1), (2, false, 0, -1, -1)]);
    }
}
