//! Reports what is left of the partitions that lost their majority. [`thalweg_replica::replication::recovery`] recovers
//! them.

use thalweg_messages::admin::{LeftReplica, LeftState, Leftover};
use thalweg_raft_types::{GroupId, Incarnation, Term};
use thalweg_reactor::join_all;
use thalweg_replica::replication::recovery::{Holding, has_leader, holding, survey};

use crate::controller::ClusterHost;
use crate::question::Reply;

/// The local log ends of these groups.
pub async fn log_ends(host: &impl ClusterHost, groups: Vec<u64>) -> Reply {
    let ask = |group| host.on(host.owner(group), move |host| std::future::ready(holding_here(&host, group)));
    let holdings = join_all(groups.into_iter().map(GroupId).map(ask)).await;
    let ends = holdings.into_iter().map(|holding| match holding {
        Ok(Holding::Log(end)) => Some(Some(end)),
        Ok(Holding::Nothing) => Some(None),
        Ok(Holding::Unknown) | Err(_) => None,
    });
    ends.collect::<Option<_>>().map_or_else(|| Reply::Refused("this node is busy or stopping".to_owned()), Reply::Ends)
}

/// A migrating replica is on neither core, and would be reported as missing.
fn holding_here(host: &impl ClusterHost, group: GroupId) -> Holding {
    let is_here = host.owner(group) == host.core_id() && !host.is_migrating(group);
    if is_here { holding(host, group) } else { Holding::Unknown }
}

/// The leaderless partitions and their surviving replicas.
pub async fn leftovers(host: &impl ClusterHost) -> Vec<Leftover> {
    let image = host.metadata();
    let mut leftovers = Vec::new();
    for topic in image.topics.values() {
        for (info, partition) in topic.partitions.iter().zip(0..).filter(|(info, _)| !has_leader(host, info)) {
            let holdings = survey(host, &image, info).await.into_iter();
            let replicas = holdings.map(|(node, it)| left_replica(node, it, info.recovery.incarnation)).collect();
            leftovers.push(Leftover { topic: topic.name.to_string(), partition, replicas });
        }
    }
    leftovers
}

fn left_replica(node: i32, holding: Holding, current: Incarnation) -> LeftReplica {
    let state = match holding {
        Holding::Unknown => LeftState::Down,
        Holding::Nothing => LeftState::Missing,
        Holding::Log(end) if end.is_on_dead_drive => LeftState::OnDeadDrive,
        Holding::Log(end) if end.is_damaged => LeftState::Damaged,
        Holding::Log(end) if end.incarnation != current.0 => LeftState::Fenced,
        Holding::Log(_) => LeftState::Intact,
    };
    let end = if let Holding::Log(end) = holding { Some(end) } else { None };
    // A peer's term may exceed the range of epochs.
    let epoch = end.map(|end| Term(end.term.min(i32::MAX as u64)).leader_epoch().0);
    LeftReplica { node, epoch, end_offset: end.map(|end| end.offset), state }
}
