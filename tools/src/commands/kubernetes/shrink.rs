//! `thalweg kubernetes shrink`: empties the nodes whose pods an upgrade is about to delete.

use thalweg_messages::admin::{AdminRequest, NodeState};
use thalweg_protocol::error::ErrorCode;

use super::Release;
use super::api::Api;
use super::patience::persist;
use crate::cli::Global;
use crate::cluster::Cluster;
use crate::commands::node::decommission;
use crate::failure::Failure;
use crate::progress;

pub(super) fn run(global: &Global, release: &Release) -> Result<(), Failure> {
    let api = Api::of_this_pod(global.timeout())?;
    // Any other upgrade must go on without the cluster, because it may be the repair.
    let set = persist(release.patience, || api.stateful_set(&release.stateful_set))?;
    if set.is_none_or(|set| set.replicas <= release.replicas) {
        return Ok(());
    }
    let leaving = persist(release.patience, || surplus(&mut Cluster::connect(global)?, release, release.replicas))?;
    // All are marked first, so that no replica moves to a node that leaves next.
    for &node in &leaving {
        let refusal = persist(release.patience, || match decommission::begin(&mut Cluster::connect(global)?, node) {
            Err(failure) if is_final(&failure) => Ok(Some(failure)),
            marked => marked.map(|()| None),
        })?;
        if let Some(refusal) = refusal {
            persist(release.patience, || keep(&mut Cluster::connect(global)?, &leaving))?;
            return Err(refusal.context(format_args!("cannot scale down to {} nodes", release.replicas)));
        }
    }
    for &node in &leaving {
        progress::note(format!("decommissioning node {node}"));
        persist(release.patience, || decommission::finish(&mut Cluster::connect(global)?, node))?;
        progress::note(format!("node {node} has no replicas any more"));
    }
    Ok(())
}

/// Whether too few nodes would remain, or the node's quarantine has records.
fn is_final(failure: &Failure) -> bool {
    matches!(failure.code(), Some(ErrorCode::InvalidReplicationFactor | ErrorCode::PolicyViolation))
}

/// The registered nodes of this StatefulSet from the ordinal `first` on. The cluster may also have nodes elsewhere.
pub(super) fn surplus(cluster: &mut Cluster, release: &Release, first: i32) -> Result<Vec<i32>, Failure> {
    let (_, nodes) = cluster.nodes()?;
    let own = nodes.iter().filter(|it| it.host.starts_with(&format!("{}.", release.pod_name(it.broker_id.0))));
    Ok(own.map(|it| it.broker_id.0).filter(|node| *node >= first).collect())
}

fn keep(cluster: &mut Cluster, nodes: &[i32]) -> Result<(), Failure> {
    for (node, state) in cluster.states()? {
        if nodes.contains(&node) && state == NodeState::Decommissioning {
            cluster.admin(&AdminRequest::SetNodeState { node, state: NodeState::Active })?;
        }
    }
    Ok(())
}
