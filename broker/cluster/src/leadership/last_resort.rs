//! Reports what is left of the partitions that lost their majority. [`thalweg_replica::replication::recovery`] recovers
//! them.

use std::collections::BTreeSet;
use std::time::Duration;

use thalweg_messages::admin::{LeftReplica, LeftState, Leftover, Remains};
use thalweg_model::limits::{RECOVERY_PROBE_TIME_MAX, RECOVERY_REPORT_TIME_MAX};
use thalweg_protocol::NodeId;
use thalweg_raft_types::{GroupId, Incarnation, Term};
use thalweg_reactor::{join_all, sleep, within};
use thalweg_replica::replication::recovery::{Holding, durable_holding, has_leader, survey};

use crate::controller::ClusterHost;
use crate::peer::pending::answers_at_its_address;
use crate::requests::PeerResponse;

const REPORT_INTERVAL: Duration = Duration::from_millis(100);

/// The local log ends of these groups.
pub async fn log_ends(host: &impl ClusterHost, groups: Vec<u64>) -> PeerResponse {
    let ask = |group| host.on(host.owner(group), move |host| holding_here(host, group));
    let holdings = join_all(groups.into_iter().map(GroupId).map(ask)).await;
    let ends = holdings.into_iter().map(|holding| match holding {
        Ok(Holding::Log(end)) => Some(Some(end)),
        Ok(Holding::Nothing) => Some(None),
        Ok(Holding::Unknown) | Err(_) => None,
    });
    ends.collect::<Option<_>>()
        .map_or_else(|| PeerResponse::Refused("this node is busy or stopping".to_owned()), PeerResponse::Ends)
}

/// A migrating replica is on neither core, and would be reported as missing.
async fn holding_here(host: impl ClusterHost, group: GroupId) -> Holding {
    let is_here = || host.owner(group) == host.core_id() && !host.is_migrating(group);
    if !is_here() {
        return Holding::Unknown;
    }
    let holding = durable_holding(&host, group).await;
    if is_here() { holding } else { Holding::Unknown }
}

/// The leaderless partitions and their surviving replicas.
///
/// A node cannot report while it starts or adopts recovered metadata, so this waits a short time for it.
pub async fn leftovers(host: &impl ClusterHost) -> Vec<Leftover> {
    let mut leftovers = leftovers_now(host).await;
    let reported = async {
        while leftovers.iter().flat_map(|leftover| &leftover.replicas).any(|replica| replica.is_awaited) {
            sleep(REPORT_INTERVAL).await;
            leftovers = leftovers_now(host).await;
        }
    };
    let _ = within(RECOVERY_REPORT_TIME_MAX, reported).await;
    leftovers
}

async fn leftovers_now(host: &impl ClusterHost) -> Vec<Leftover> {
    let image = host.metadata();
    let mut leftovers = Vec::new();
    for topic in image.topics.values() {
        for (info, partition) in topic.partitions.iter().zip(0..).filter(|(info, _)| !has_leader(host, info)) {
            let holdings = survey(host, &image, info).await.into_iter();
            let replicas = holdings.map(|(node, it)| left_replica(node, it, info.recovery.incarnation)).collect();
            leftovers.push(Leftover { topic: topic.name.to_string(), partition, replicas });
        }
    }
    mark_awaited(host, &mut leftovers).await;
    leftovers
}

/// Marks the replicas without a report whose nodes run. Each node is probed once.
async fn mark_awaited(host: &impl ClusterHost, leftovers: &mut [Leftover]) {
    let replicas = leftovers.iter_mut().flat_map(|leftover| &mut leftover.replicas);
    let unreported: Vec<_> = replicas.filter(|replica| replica.state == LeftState::Down).collect();
    let nodes: BTreeSet<i32> = unreported.iter().map(|replica| replica.node).collect();

    let probe = async |node: i32| {
        let runs =
            host.is_node_up(NodeId(node)) || answers_at_its_address(host, NodeId(node), RECOVERY_PROBE_TIME_MAX).await;
        runs.then_some(node)
    };
    let running = join_all(nodes.into_iter().map(probe)).await;
    for replica in unreported {
        replica.is_awaited = running.contains(&Some(replica.node));
    }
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
    let remains = match end {
        Some(end) if end.is_segments => Some(Remains::Segments),
        Some(end) if end.has_forgotten => Some(Remains::OutdatedLog),
        _ => None,
    };
    // A peer's term may exceed the range of epochs.
    let epoch = end.map(|end| Term(end.term.min(i32::MAX as u64)).leader_epoch().0);
    LeftReplica { node, epoch, end_offset: end.map(|end| end.offset), state, is_awaited: false, remains }
}
