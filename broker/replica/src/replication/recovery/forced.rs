//! Makes a running replica the only voter of its group, without an incarnation. The controller's group is recovered in
//! this way, because generations separate its histories. So is a partition whose stored metadata has an
//! unfinished `keep_replica`, a command that is no longer proposed.

use thalweg_model::limits::{ELECTION_TIME_MAX, ELECTIONS_SETTLE_INTERVAL};
use thalweg_model::metadata::PartitionInfo;
use thalweg_raft::{MEMBERS_MAX, Member, MemberChange, MembershipChange, node_id, raft_id};
use thalweg_raft_types::{GroupId, Term};

use crate::replication::ready::propose_members;
use crate::replication::{ReplicaHost, lifecycle};

/// Carries out `keep_replica`, if that is pending here. Returns false while it is.
pub(super) async fn keep_replica(host: &impl ReplicaHost, info: &PartitionInfo) -> bool {
    let (me, group) = (host.replicas().node, info.group);
    let members = host.replicas().raft.borrow().membership(group).unwrap_or_default();
    // After a crash the log can end in the joint configuration, which needs the lost voters.
    let is_alone = members.is_sole_voter(raft_id(me));
    if info.kept_of.is_empty() || info.replicas != [me.0] || is_alone {
        return true;
    }
    // The term must exceed every known leader epoch, because clients and nodes follow the highest.
    if let Some(lost) = lead_alone(host, group, Term::from(info.leadership.epoch())).await {
        remove_members(host, group, &lost);
    }
    false
}

/// Takes leadership in a term above `known_term`, without the other members, and returns their ids. The log does not
/// record their removal yet. `None` means that the caller should retry.
pub async fn lead_alone(host: &impl ReplicaHost, group: GroupId, known_term: Term) -> Option<Vec<u64>> {
    let replicas = host.replicas();
    let lost = replicas.raft.borrow_mut().force_sole_voter(group, known_term);
    let lost =
        lost.inspect_err(|error| tracing::error!(%group, %error, "cannot make this replica the only voter")).ok()??;
    lifecycle::campaign(host, group);
    // A replica that led before must not appear to serve in the new term yet.
    host.take_turn_now();
    // The term's first entry must commit first. That needs no peer, unless an uncommitted entry adds members back.
    let serving = async {
        while replicas.with(group, |partition| partition.serves()) == Some(false) {
            host.sleep(ELECTIONS_SETTLE_INTERVAL).await;
        }
    };
    host.within(ELECTION_TIME_MAX, serving).await.map(|()| lost)
}

/// Proposes a change that makes this replica a voter and removes the lost members. Returns false if Raft refuses it.
pub fn remove_members(host: &impl ReplicaHost, group: GroupId, lost: &[u64]) -> bool {
    let replicas = host.replicas();
    let nodes: Vec<i32> = lost.iter().filter_map(|id| Some(node_id(*id)?.0)).collect();
    let me = MemberChange { id: raft_id(replicas.node), to: Member::Voter };
    // Voters come first. Learners that do not fit in one change are harmless.
    let removals = lost.iter().map(|id| MemberChange { id: *id, to: Member::Remove });
    let change = MembershipChange { changes: std::iter::once(me).chain(removals).take(MEMBERS_MAX).collect() };
    let proposed = propose_members(&mut replicas.raft.borrow_mut(), host.store(), group, &change);
    match &proposed {
        Ok(index) => tracing::warn!(%group, %index, gone = ?nodes, "this replica continues as the only voter"),
        Err(error) => tracing::error!(%group, %error, "cannot make this replica the only voter"),
    }
    replicas.turn.raise();
    proposed.is_ok()
}
