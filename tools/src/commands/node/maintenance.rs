//! `thalweg node maintenance`

use std::collections::BTreeMap;
use std::thread;
use std::time::{Duration, Instant};

use clap::Args;
use serde::Serialize;
use thalweg_admin::nodes;
use thalweg_admin::outage::Outage;
use thalweg_client::metadata::Partition;
use thalweg_messages::admin::{AdminReply, AdminRequest, NodeState};

use super::Switch;
use crate::cli::Global;
use crate::cluster::{Cluster, wait};
use crate::commands::config;
use crate::failure::Failure;
use crate::output::{commas, count};
use crate::progress;

/// The time between two checks of the node's leaders.
const LOOK_INTERVAL: Duration = Duration::from_millis(100);
const PARTITIONS_NAMED_MAX: usize = 20;
const MIN_IN_SYNC: &str = "min.insync.replicas";

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The node's id
    id: i32,
    /// Turn maintenance on or off; omit it to show the current state
    switch: Option<Switch>,
    /// Do not wait for the leadership transfers to finish
    #[arg(long)]
    no_wait: bool,
}

#[derive(Serialize)]
struct Standing {
    node: i32,
    state: NodeState,
    /// Partitions that it leads.
    leads: usize,
    /// The number of those that no other node can lead now.
    alone: usize,
}

#[derive(Serialize)]
struct Report {
    #[serde(flatten)]
    standing: Standing,
    /// The outage that stopping the node would cause. Absent for an active node.
    #[serde(skip_serializing_if = "Option::is_none")]
    outage: Option<Outage>,
}

pub(crate) fn run(global: &Global, arguments: &Arguments) -> Result<(), Failure> {
    let mut cluster = Cluster::connect(global)?;
    let id = arguments.id;
    // An unknown node fails here, before any change.
    let before = cluster.state_of(id)?;
    let wanted =
        arguments.switch.map(|switch| if switch == Switch::On { NodeState::Maintenance } else { NodeState::Active });
    if before == NodeState::Decommissioning && wanted.is_some() {
        return Err(Failure::new(format!(
            "node {id} is being decommissioned, which already moves its leadership away"
        ))
        .hint(format!("to keep it: thalweg node decommission {id} --cancel")));
    }
    if let Some(state) = wanted {
        cluster.admin(&AdminRequest::SetNodeState { node: id, state })?;
    }
    let mut standing = standing(&mut cluster, id, wanted.unwrap_or(before))?;
    let until = Instant::now() + global.timeout();
    while wanted == Some(NodeState::Maintenance) && !arguments.no_wait && standing.leads > standing.alone {
        if Instant::now() > until {
            return Err(Failure::new(format!("node {id} still leads {}", count(standing.leads as u64, "partition")))
                .hint("leadership transfers continue; `thalweg cluster health` shows whether the other replicas are in sync"));
        }
        progress::show(format!("node {id} still leads {}", count(standing.leads as u64, "partition")));
        thread::sleep(LOOK_INTERVAL);
        standing = self::standing(&mut cluster, id, NodeState::Maintenance)?;
    }

    let outage = if standing.state == NodeState::Active { None } else { Some(find_outage(&mut cluster, id)?) };
    global.output().emit(&Report { standing, outage }, |report| text_of(&report.standing))
}

/// Warns of what needs the node.
fn find_outage(cluster: &mut Cluster, node: i32) -> Result<Outage, Failure> {
    let quorum = wait(nodes::quorum(cluster.brokers()))?;
    let topics = cluster.topics()?.into_iter().map(|topic| topic.name).collect();
    let settings = config::describe_topics(cluster, &topics, &[MIN_IN_SYNC.to_owned()]).unwrap_or_else(|failure| {
        progress::note(format!("warning: {MIN_IN_SYNC} is not checked: {failure}"));
        BTreeMap::new()
    });
    let min_in_sync = |topic: &str| settings.get(topic)?.first()?.value.as_deref()?.parse().ok();
    let outage =
        wait(Outage::without(cluster.brokers(), node, quorum.as_ref(), |topic| min_in_sync(topic).unwrap_or(1)))?;

    if outage.metadata {
        progress::note(format!("warning: without node {node}, the metadata has no majority of its voters"));
    }
    warn_of(node, "offline", &outage.partitions);
    warn_of(node, &format!("below {MIN_IN_SYNC}"), &outage.refusing_writes);
    if quorum.is_some() && replicas_of(cluster, node).is_some_and(|all| all > outage.replicas_checked) {
        progress::note(format!("warning: node {node} also has partitions that you may not see, and that may need it"));
    }
    Ok(outage)
}

fn warn_of(node: i32, effect: &str, partitions: &[String]) {
    if partitions.is_empty() {
        return;
    }
    let (named, others) = partitions.split_at(partitions.len().min(PARTITIONS_NAMED_MAX));
    let more = if others.is_empty() { "" } else { ", and more; --json lists all" };
    let partitions = count(partitions.len() as u64, "partition");
    progress::note(format!("warning: stopping node {node} takes {partitions} {effect}: {}{more}", commas(named)));
}

/// As the controller counts them.
fn replicas_of(cluster: &mut Cluster, node: i32) -> Option<usize> {
    let Ok(AdminReply::Balance(report)) = cluster.admin(&AdminRequest::Balance) else { return None };
    report.nodes.iter().find(|share| share.node == node).map(|share| share.replicas)
}

fn standing(cluster: &mut Cluster, node: i32, state: NodeState) -> Result<Standing, Failure> {
    let states = cluster.states()?;
    let may_lead = |other: &i32| *other != node && states.get(other).is_none_or(|state| *state == NodeState::Active);
    let topics = cluster.topics()?;
    let led: Vec<&Partition> =
        topics.iter().flat_map(|topic| &topic.partitions).filter(|one| one.leader == Some(node)).collect();
    let alone = led.iter().filter(|one| !one.in_sync.iter().any(may_lead)).count();
    Ok(Standing { node, state, leads: led.len(), alone })
}

fn text_of(standing: &Standing) -> String {
    let Standing { node, state, leads, alone } = standing;
    let what = match state {
        NodeState::Active => "is active",
        NodeState::Maintenance => "is in maintenance",
        NodeState::Decommissioning => "is being decommissioned",
    };
    let leads = if *leads == 0 { "nothing".to_owned() } else { count(*leads as u64, "partition") };
    let alone = match (state, alone) {
        (NodeState::Active, _) | (_, 0) => String::new(),
        (_, alone) => format!("; {alone} of them cannot be led by others now"),
    };
    format!("node {node} {what} and leads {leads}{alone}\n")
}
