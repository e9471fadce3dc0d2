//! The repair of a replica below cluster level 5: it discards its whole log, and replicates it again.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use thalweg_model::metadata::PartitionInfo;
use thalweg_protocol::NodeId;
use thalweg_raft::{GroupStatus, Membership, raft_id};
use thalweg_raft_types::{GroupId, RaftIndex, Term};

use crate::replication::{ReplicaHost, lifecycle};

/// The minimum interval between rebuilds of one replica. A failing drive would otherwise cause continuous rebuilds.
const REBUILD_INTERVAL_MIN: Duration = Duration::from_secs(600);

/// See [`UncommittedTails`]. A replica on a dead drive may never learn that its tail is committed.
const TAIL_WAIT_MAX: Duration = Duration::from_secs(3);

/// The rebuilds of one core.
#[derive(Default)]
pub(super) struct Rebuilds {
    tails: UncommittedTails,
    started: BTreeMap<GroupId, Instant>,
}

impl Rebuilds {
    /// Takes the next step for a damaged replica.
    pub(super) fn advance(&mut self, host: &impl ReplicaHost, group: GroupId) {
        let (replicas, image, now) = (host.replicas(), host.metadata(), host.instant());
        self.started.retain(|_, at| now.saturating_duration_since(*at) < REBUILD_INTERVAL_MIN);
        // An image that is not reconciled yet may be of level 5.
        let is_due = Some(image.level) == replicas.level.get() && !self.started.contains_key(&group);
        let Some(info) = image.partition_of_group(group).filter(|_| is_due) else { return };
        let (Some(status), Some(log)) = (replicas.raft.borrow().status(group), host.store().log(group)) else { return };
        let members = replicas.raft.borrow().membership(group).unwrap_or_default();
        let stuck_at = log.borrow().is_unwritable().then(|| log.borrow().commit_index());
        match remedy(info, &members, replicas.node.0, stuck_at, |node| image.is_lost(info, node)) {
            Remedy::HandOver => super::hand_over(host, group),
            Remedy::Discard if self.tails.may_forget(group, &status, &members, now) => {
                self.started.insert(group, now);
                discard_log(host, group);
            }
            Remedy::Discard | Remedy::Wait => {}
        }
    }
}

/// Empties a replica, in another directory if its drive is dead. It keeps its term and its vote.
pub fn discard_log(host: &impl ReplicaHost, group: GroupId) {
    let Some(log) = host.store().log(group) else { return };
    let descriptor = log.borrow().descriptor().clone();
    tracing::info!(topic = %descriptor.topic, %group, "rebuilding a damaged replica");
    lifecycle::close(host, group);
    let dir = log.borrow().is_on_dead_drive().then(|| host.place(&descriptor.topic, descriptor.partition));
    host.store().reset_log(group, dir);
    host.replicas().restarts.borrow_mut().insert(group);
}

/// The next repair step, recomputed at each check.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Remedy {
    /// A rebuild is not safe yet. The replica keeps serving the data that it has.
    Wait,
    /// Transfer leadership to an intact replica.
    HandOver,
    /// Discard the log and replicate it again. The replica loses its vote meanwhile, so the other voters must be in
    /// sync.
    Discard,
}

/// Chooses the repair step for this node's replica.
///
/// It does not wait for learners: with only two voters, they cannot be promoted until this replica accepts records
/// again.
///
/// For a replica that accepts no records, `stuck_at` is its last known commit index. Such a replica does not wait for
/// replicas that lost their directories (`is_lost`), because the group may need it to replace them. It also ignores
/// replicas added after that index: it cannot receive membership changes, so the voters it knows are their
/// predecessors.
fn remedy(
    info: &PartitionInfo,
    members: &Membership,
    node: i32,
    stuck_at: Option<RaftIndex>,
    is_lost: impl Fn(NodeId) -> bool,
) -> Remedy {
    let votes = |replica: &i32| {
        let id = raft_id(NodeId(*replica));
        members.voters.contains(&id) || members.voters_outgoing.contains(&id)
    };
    let was_there = |replica: &i32, committed: RaftIndex| {
        let votes_from = info.seat(*replica).and_then(|seat| seat.votes_from);
        votes_from.is_some_and(|from| from <= committed) && !is_lost(NodeId(*replica))
    };
    let may_come = |replica: &i32| stuck_at.is_none_or(|committed| was_there(replica, committed));
    let others = info.replicas.iter().filter(|replica| **replica != node && votes(replica) && may_come(replica));
    let others: Vec<i32> = others.copied().collect();
    let in_sync = info.leadership.in_sync(&others).len();
    match info.leadership.leader().node {
        Some(leader) if leader.0 == node && in_sync > 0 => Remedy::HandOver,
        // A lost replica may still be listed as the leader, but has no data.
        Some(leader) if leader.0 != node && !is_lost(leader) && in_sync == others.len() => Remedy::Discard,
        _ => Remedy::Wait,
    }
}

/// Damaged replicas that wait for their last entries to commit before they are rebuilt.
///
/// A rebuilt replica votes only for candidates that have all its former entries. A leader sends entries before they are
/// durable and can lose them in a crash. With two voters, neither could then be elected.
#[derive(Default)]
struct UncommittedTails {
    waiting_from: BTreeMap<GroupId, (Term, Instant)>,
}

impl UncommittedTails {
    /// Whether the replica may forget its log now. Each leader gets the whole wait.
    fn may_forget(&mut self, group: GroupId, status: &GroupStatus, members: &Membership, now: Instant) -> bool {
        let (term, from) = self.waiting_from.entry(group).or_insert((status.term, now));
        if *term != status.term || status.leader.is_none() {
            (*term, *from) = (status.term, now);
        }
        let is_pair = members.voters.len() == 2 || members.voters_outgoing.len() == 2;
        let may = !is_pair || status.commit == status.last || now.saturating_duration_since(*from) >= TAIL_WAIT_MAX;
        if may {
            self.waiting_from.remove(&group);
        }
        may
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use thalweg_model::metadata::{Leader, Leadership, Seat};
    use thalweg_protocol::LeaderEpoch;
    use thalweg_raft::Role;
    use uuid::Uuid;

    use super::*;

    const STUCK: Option<RaftIndex> = Some(RaftIndex(11));

    #[test]
    fn one_of_two_voters_keeps_an_uncommitted_tail_until_its_leader_had_time_to_write_it() {
        let (mut tails, began) = (UncommittedTails::default(), Instant::now());
        let mut may_forget = |voters: u64, term, commit, seconds| {
            let (role, term, commit, last) = (Role::Follower, Term(term), RaftIndex(commit), RaftIndex(9));
            let status = GroupStatus { role, term, leader: Some(2), commit, last, applied: commit, persisted: last };
            let members = Membership { voters: (1..=voters).collect(), ..Membership::default() };
            tails.may_forget(GroupId(1), &status, &members, began + Duration::from_secs(seconds))
        };
        assert!(may_forget(3, 1, 8, 0), "the two others can elect one of them");
        assert!(may_forget(2, 1, 9, 0));
        assert!(!may_forget(2, 1, 8, 0));
        assert!(!may_forget(2, 2, 8, 4), "another term");
        assert!(!may_forget(2, 2, 8, 6));
        assert!(may_forget(2, 2, 8, 7));
    }

    #[test]
    fn a_healthy_replica_leads_and_then_all_others_are_waited_for() {
        let partition = |leader: i32, in_sync: &[i32]| {
            let leadership = Leadership::default();
            let node = (leader > 0).then_some(NodeId(leader));
            leadership.learn(Leader { node, epoch: LeaderEpoch(1) });
            leadership.set_in_sync(in_sync);
            PartitionInfo {
                group: GroupId(1),
                replicas: vec![1, 2, 3],
                seats: vec![Seat::founder(Uuid::nil()); 3],
                adding: Vec::new(),
                removing: Vec::new(),
                settled: Vec::new(),
                kept_of: Vec::new(),
                founders: vec![1, 2, 3],
                assigned: 1,
                is_pinned: false,
                recovery: Default::default(),
                leadership: Arc::new(leadership),
            }
        };
        let members = |voters: &[i32]| {
            let voters = voters.iter().map(|node| raft_id(NodeId(*node))).collect();
            Membership { voters, ..Membership::default() }
        };
        let remedy = |info: PartitionInfo| remedy(&info, &members(&[1, 2, 3]), 1, STUCK, |_| false);
        assert_eq!(remedy(partition(1, &[1, 2])), Remedy::HandOver);
        assert_eq!(remedy(partition(1, &[1])), Remedy::Wait);
        assert_eq!(remedy(partition(2, &[1, 2])), Remedy::Wait);
        assert_eq!(remedy(partition(2, &[2, 3])), Remedy::Discard);
        assert_eq!(remedy(partition(-1, &[1, 2, 3])), Remedy::Wait);
        let third_waits = super::remedy(&partition(2, &[2]), &members(&[1, 2]), 1, None, |_| false);
        assert_eq!(third_waits, Remedy::Discard, "for this one");
        let third_is_lost =
            |stuck_at| super::remedy(&partition(2, &[2]), &members(&[1, 2, 3]), 1, stuck_at, |node| node == NodeId(3));
        assert_eq!(third_is_lost(None), Remedy::Wait, "two are enough to replace it");
        assert_eq!(third_is_lost(STUCK), Remedy::Discard, "nobody else could acknowledge that it is replaced");
        let leader_is_lost = super::remedy(&partition(2, &[2]), &members(&[1, 2]), 1, STUCK, |node| node == NodeId(2));
        assert_eq!(leader_is_lost, Remedy::Wait, "this is the last copy");
        // Node 3 came back without its data, and cannot vote before this replica acknowledges that.
        let third_came = |votes_from| {
            let mut info = partition(2, &[2]);
            info.seats.pop();
            info.seats.push(Seat { home: Uuid::nil(), votes_from });
            remedy(info)
        };
        assert_eq!(third_came(Some(RaftIndex(14))), Remedy::Discard);
        assert_eq!(third_came(None), Remedy::Discard);
        assert_eq!(third_came(Some(RaftIndex(11))), Remedy::Wait, "its vote is known of");
    }
}
