//! Tracks the in-sync replicas. A follower enters the set when its responses to this leader show that it has the
//! leader's log. It leaves when it has not caught up for `replica.lag.time.max.ms`, as in Kafka, and at once when its
//! node is down or restarts, or when it reports a lost log or damage.
//!
//! Raft commits entries independently of this set. Clients, `cluster health` and repair rely on it, and acks=all
//! compares it with `min.insync.replicas`.

use std::time::{Duration, Instant};

use thalweg_protocol::NodeId;
use thalweg_raft::{PeerMessage, PeerMessageKind, node_id};
use thalweg_raft_types::RaftIndex;

/// The minimum time for which the goal stays the same. A healthy follower trails a busy leader by a few entries, and
/// would never reach a goal that moved with every check.
const GOAL_INTERVAL: Duration = Duration::from_millis(200);

/// For this long, a voter without any match counts towards `min.insync.replicas`. Otherwise each election would reject
/// the writes that arrive before the followers' first responses.
const FIRST_RESPONSE_TIME_MAX: Duration = Duration::from_secs(2);

/// A leader's view of its voters, within one term.
#[derive(Default)]
pub(super) struct Followers {
    known: Vec<Follower>,
    /// A recent end of the leader's log, and the time at which it was taken.
    goal: Option<(RaftIndex, Instant)>,
    /// The goal, if every live follower had reached it at the last check.
    reached: Option<RaftIndex>,
}

struct Follower {
    id: u64,
    /// The time until which its first response is awaited. `None` once it has matched, or has been down.
    awaited_until: Option<Instant>,
    /// The last entry that its current process has shown to have.
    shown: RaftIndex,
    /// The commit index in its latest response.
    commit: RaftIndex,
    /// The last check at which it had reached the goal.
    caught_up: Option<Instant>,
    is_damaged: bool,
    is_in_sync: bool,
}

/// The result of a check. Both lists include the leader.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Standing {
    pub(super) in_sync: Vec<i32>,
    /// The replicas that are expected to store the next write: also damaged ones, and those awaited after an election.
    pub(super) available: Vec<i32>,
}

/// The time and the criteria of an in-sync check.
pub struct Moment<Up> {
    pub now: Instant,
    pub lag_max: Duration,
    pub is_up: Up,
}

impl Followers {
    /// Records a follower's response in the current term. Returns whether a check could change the set.
    pub(super) fn note_response(&mut self, response: &PeerMessage) -> bool {
        let Some(follower) = self.known.iter_mut().find(|follower| follower.id == response.from) else { return false };
        let was_damaged = std::mem::replace(&mut follower.is_damaged, response.damaged);
        follower.commit = response.commit;
        follower.shown = follower.shown.max(response.commit);
        if response.kind == PeerMessageKind::AppendResponse && !response.reject {
            follower.shown = follower.shown.max(response.index);
        }
        let has_arrived = follower.caught_up.is_none() && self.goal.is_some_and(|(goal, _)| follower.shown >= goal);
        has_arrived || was_damaged != response.damaged || response.reject && follower.caught_up.is_some()
    }

    /// Forgets what a node's earlier process has shown. Its files may have changed meanwhile.
    pub(super) fn forget_node(&mut self, node: NodeId) {
        self.known.iter_mut().filter(|follower| node_id(follower.id) == Some(node)).for_each(Follower::forget);
    }

    /// Whether every in-sync follower has applied the entry at `index`.
    pub(super) fn have_committed(&self, index: RaftIndex) -> bool {
        self.known.iter().all(|follower| !follower.is_in_sync || follower.commit >= index)
    }

    /// Whether further checks would change nothing while the log ends at `end`. The first check after any pause finds
    /// the followers at their goal, so the pause does not count as lag.
    pub(super) fn are_at_rest(&self, end: RaftIndex) -> bool {
        self.reached == Some(end)
    }

    /// `matched` has each voter's match index, and `end` is the leader's last index.
    pub(super) fn check(
        &mut self,
        leader: NodeId,
        matched: &[(u64, RaftIndex)],
        end: RaftIndex,
        moment: &Moment<impl Fn(NodeId) -> bool>,
    ) -> Standing {
        let now = moment.now;
        let (goal, taken) = *self.goal.get_or_insert((end, now));
        if now.saturating_duration_since(taken) >= GOAL_INTERVAL {
            self.goal = Some((end, now));
        }
        let mut standing = Standing { in_sync: vec![leader.0], available: vec![leader.0] };
        self.reached = Some(goal);
        let mut before = std::mem::take(&mut self.known);
        for (id, matched) in matched {
            let Some(node) = node_id(*id).filter(|node| *node != leader) else { continue };
            let known = before.iter().position(|follower| follower.id == *id).map(|at| before.swap_remove(at));
            let mut follower = known.unwrap_or_else(|| Follower::new(*id, *matched, now));
            if (moment.is_up)(node) {
                follower.update(*matched, goal, now, moment.lag_max);
                if follower.shown.min(*matched) < goal {
                    self.reached = None;
                }
            } else {
                follower.forget();
            }
            follower.is_in_sync = follower.caught_up.is_some() && !follower.is_damaged;
            standing.in_sync.extend(follower.is_in_sync.then_some(node.0));
            let is_available = follower.caught_up.is_some() || follower.awaited_until.is_some();
            standing.available.extend(is_available.then_some(node.0));
            self.known.push(follower);
        }
        standing
    }
}

impl Follower {
    /// A promoted learner has a match index already, and its responses so far were not recorded.
    fn new(id: u64, matched: RaftIndex, now: Instant) -> Self {
        Self {
            id,
            awaited_until: Some(now + FIRST_RESPONSE_TIME_MAX),
            shown: matched,
            commit: RaftIndex::ZERO,
            caught_up: None,
            is_damaged: false,
            is_in_sync: false,
        }
    }

    fn update(&mut self, matched: RaftIndex, goal: RaftIndex, now: Instant, lag_max: Duration) {
        if matched == RaftIndex::ZERO {
            // Raft resets the match index of a follower that lost its log.
            (self.shown, self.caught_up) = (RaftIndex::ZERO, None);
        }
        if self.shown.min(matched) >= goal {
            self.caught_up = Some(now);
        }
        self.caught_up.take_if(|at| now.saturating_duration_since(*at) >= lag_max);
        self.awaited_until.take_if(|until| now >= *until || matched > RaftIndex::ZERO);
    }

    fn forget(&mut self) {
        (self.shown, self.caught_up, self.awaited_until) = (RaftIndex::ZERO, None, None);
    }
}

/// The last index that `count` members have.
pub(super) fn held_by(count: usize, matched: &[(u64, RaftIndex)]) -> RaftIndex {
    let mut held: Vec<RaftIndex> = matched.iter().map(|(_, index)| *index).collect();
    held.sort_unstable_by(|a, b| b.cmp(a));
    count.checked_sub(1).and_then(|at| held.get(at).copied()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use thalweg_raft_types::Term;

    use super::*;

    const LAG_MAX: Duration = Duration::from_secs(30);

    /// Node 0 leads, and node 1 always has its whole log. The tests are about node 2.
    struct Leader {
        followers: Followers,
        now: Instant,
        matched: u64,
        is_up: bool,
    }

    impl Leader {
        fn elected(end: u64) -> Self {
            let mut leader = Self { followers: Followers::default(), now: Instant::now(), matched: 0, is_up: true };
            leader.check(0, end);
            leader
        }

        fn acknowledge(&mut self, index: u64, damaged: bool) -> bool {
            self.matched = index;
            self.followers.note_response(&PeerMessage { damaged, ..response(3, index) })
        }

        /// Whether node 2 is in sync, and whether it is available.
        fn check(&mut self, seconds_later: u64, end: u64) -> (bool, bool) {
            self.now += Duration::from_secs(seconds_later);
            self.followers.note_response(&response(2, end));
            let is_up = |node| node != NodeId(2) || self.is_up;
            let moment = Moment { now: self.now, lag_max: LAG_MAX, is_up };
            let standing = self.followers.check(NodeId(0), &matched([end, end, self.matched]), RaftIndex(end), &moment);
            (standing.in_sync.contains(&2), standing.available.contains(&2))
        }
    }

    fn response(from: u64, index: u64) -> PeerMessage {
        PeerMessage { index: RaftIndex(index), ..PeerMessage::new(PeerMessageKind::AppendResponse, from, 1, Term(1)) }
    }

    fn matched(of: [u64; 3]) -> Vec<(u64, RaftIndex)> {
        (1..).zip(of).map(|(id, index)| (id, RaftIndex(index))).collect()
    }

    #[test]
    fn a_new_leader_counts_a_follower_only_after_it_has_shown_the_log() {
        let mut leader = Leader::elected(100);
        assert_eq!(leader.check(0, 100), (false, true), "its first response is awaited");
        assert!(!leader.acknowledge(40, false));
        assert_eq!(leader.check(0, 100), (false, false));
        assert!(leader.acknowledge(100, false), "it enters without waiting for a periodic check");
        assert_eq!(leader.check(0, 100), (true, true));
        assert_eq!(Leader::elected(100).check(2, 100), (false, false), "a silent follower is not awaited for long");
    }

    #[test]
    fn a_follower_that_trails_a_busy_leader_stays_in_sync() {
        let mut leader = Leader::elected(1);
        for end in (100..20_000).step_by(100) {
            leader.acknowledge(end - 99, false);
            assert_eq!(leader.check(1, end), (true, true));
        }
    }

    #[test]
    fn a_follower_leaves_after_the_lag_time_and_returns_when_it_has_caught_up() {
        let mut leader = Leader::elected(10);
        leader.acknowledge(10, false);
        let in_sync: Vec<bool> = (1..40).map(|second| leader.check(1, 10 + second * 10).0).collect();
        assert_eq!(in_sync.iter().position(|is_in_sync| !is_in_sync), Some(30));
        leader.acknowledge(400, false);
        assert_eq!(leader.check(1, 410), (true, true));
    }

    #[test]
    fn a_follower_leaves_at_once_when_it_is_down_restarted_emptied_or_damaged() {
        let in_sync = || {
            let mut leader = Leader::elected(10);
            leader.acknowledge(10, false);
            assert_eq!(leader.check(0, 10), (true, true));
            leader
        };
        let mut leader = in_sync();
        leader.is_up = false;
        assert_eq!(leader.check(0, 10), (false, false));
        leader.is_up = true;
        assert_eq!(leader.check(0, 10), (false, false), "the match index is that of its earlier process");

        let mut leader = in_sync();
        leader.followers.forget_node(NodeId(2));
        assert_eq!(leader.check(0, 10), (false, false));

        let mut leader = in_sync();
        leader.matched = 0;
        assert!(leader.followers.note_response(&PeerMessage { reject: true, ..response(3, 0) }));
        assert_eq!(leader.check(0, 10), (false, false));

        let mut leader = in_sync();
        assert!(leader.acknowledge(10, true));
        assert_eq!(leader.check(0, 10), (false, true), "it still stores new records");
        assert!(leader.acknowledge(10, false));
        assert_eq!(leader.check(0, 10), (true, true));
    }

    #[test]
    fn the_index_that_a_number_of_members_hold() {
        let of = matched([9, 4, 7]);
        assert_eq!([0, 1, 2, 3, 4].map(|count| held_by(count, &of).0), [0, 9, 7, 4, 0]);
    }
}
