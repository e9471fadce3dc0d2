//! `thalweg cluster health`: exits with 0 if all nodes are up and all replicas are in sync, otherwise with 1.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use thalweg_protocol::admin::{NodeDuty, NodeState, RefusingPartition};

use super::strangers;
use crate::cli::Global;
use crate::cluster::Cluster;
use crate::commands::reassign::moves;
use crate::failure::Failure;
use crate::nodes;
use crate::output::commas;
use crate::repeat::Repeat;

/// The limit on the partitions that the text names. JSON has all of them.
const NAMED_MAX: usize = 10;

#[derive(Serialize)]
pub(crate) struct Health {
    healthy: bool,
    nodes: usize,
    nodes_down: Vec<i32>,
    /// These lead nothing on purpose, which is healthy.
    nodes_in_maintenance: Vec<i32>,
    nodes_decommissioning: Vec<i32>,
    /// Nodes with full drives. They lead only partitions that no other node can lead.
    nodes_full: Vec<i32>,
    /// Voters of the controller that lost their data, and have not regained their vote.
    nodes_owed_votes: Vec<i32>,
    /// These have replicas with missing or damaged files.
    nodes_with_damage: Vec<i32>,
    /// Running nodes that have lost a drive.
    nodes_with_dead_drives: Vec<i32>,
    /// The controller's leader. The metadata cannot change without one.
    controller: Option<i32>,
    partitions: usize,
    /// As `topic-partition`. They can be neither read nor written.
    without_leader: Vec<String>,
    /// A replica is out of sync and not being added, or a recovery has left fewer replicas than there were.
    under_replicated: Vec<String>,
    /// These have a leader, which refuses records with acks=all or lets them time out.
    refusing_writes: BTreeSet<RefusingPartition>,
    /// These accept unauthenticated peers, which does not count as unhealthy.
    nodes_open_to_strangers: Vec<i32>,
    /// The nodes that are up, by version. Several versions are healthy: a rolling upgrade waits for health at each step.
    versions: BTreeMap<String, Vec<i32>>,
}

pub(super) fn run(global: &Global, repeat: Repeat) -> Result<(), Failure> {
    let mut cluster = Cluster::connect(global)?;
    if repeat.watch {
        let text = |it: &Health| format!("{}\n{}", if it.healthy { "healthy" } else { "NOT HEALTHY" }, text_of(it));
        return repeat.run(global.output(), move || gather(&mut cluster), text);
    }
    let health = gather(&mut cluster)?;
    global.output().emit(&health, text_of)?;
    if health.healthy {
        return Ok(());
    }
    let hint = match health.controller {
        Some(_) => "`thalweg cluster members` shows every node",
        None => "`thalweg cluster recover --metadata` shows the controller's remaining voters",
    };
    Err(Failure::new("the cluster is not healthy").hint(hint))
}

pub(crate) fn gather(cluster: &mut Cluster) -> Result<Health, Failure> {
    let (_, brokers) = nodes::nodes(cluster)?;
    let nodes_down: Vec<i32> =
        brokers.iter().filter(|broker| broker.is_fenced).map(|broker| broker.broker_id.0).collect();
    let controller = nodes::controller(cluster)?;
    let duties = cluster.duties()?;
    let those = |wanted| duties.iter().filter(|duty| duty.state == wanted).map(|duty| duty.node).collect();
    let nodes_full: Vec<i32> = duties.iter().filter(|duty| duty.is_full).map(|duty| duty.node).collect();
    let nodes_owed_votes: Vec<i32> = duties.iter().filter(|duty| duty.is_owed_vote).map(|duty| duty.node).collect();
    let moving = moves::ongoing(cluster)?;
    let (mut partitions, mut without_leader, mut under_replicated) = (0, Vec::new(), Vec::new());
    for topic in cluster.topics()? {
        for partition in &topic.partitions {
            let name = || format!("{}-{}", topic.name, partition.index);
            partitions += 1;
            if partition.leader.is_none() {
                without_leader.push(name());
            }
            // A replica that is being added is not expected to be in sync.
            let expected =
                moving.get(&(topic.name.clone(), partition.index)).map_or(&partition.replicas, |it| &it.from);
            if expected.iter().any(|replica| !partition.in_sync.contains(replica)) {
                under_replicated.push(name());
            }
        }
    }
    let up: Vec<i32> = brokers.iter().filter(|broker| !broker.is_fenced).map(|broker| broker.broker_id.0).collect();
    let own: Vec<NodeDuty> = up.iter().filter_map(|node| cluster.duty_of(*node)).collect();
    let lacking: BTreeSet<&String> = own.iter().flat_map(|duty| &duty.lacking_replicas).collect();
    let unlisted: Vec<String> = lacking.into_iter().filter(|name| !under_replicated.contains(name)).cloned().collect();
    under_replicated.extend(unlisted);
    let with = |is_so: fn(&NodeDuty) -> bool| own.iter().filter(|duty| is_so(duty)).map(|duty| duty.node).collect();
    let nodes_with_damage: Vec<i32> = with(|duty| duty.damaged > 0);
    let nodes_with_dead_drives: Vec<i32> = with(|duty| duty.dead_drives > 0);
    let refusing_writes: BTreeSet<_> = up.iter().flat_map(|node| cluster.refusing_of(*node)).collect();
    let mut versions: BTreeMap<String, Vec<i32>> = BTreeMap::new();
    for (node, build) in own.into_iter().filter_map(|duty| Some((duty.node, duty.build?))) {
        versions.entry(build.version).or_default().push(node);
    }
    Ok(Health {
        versions,
        nodes_open_to_strangers: strangers::open_nodes(cluster, up.into_iter()),
        healthy: nodes_down.is_empty()
            && nodes_full.is_empty()
            && nodes_owed_votes.is_empty()
            && nodes_with_damage.is_empty()
            && nodes_with_dead_drives.is_empty()
            && controller.is_some()
            && without_leader.is_empty()
            && under_replicated.is_empty()
            && refusing_writes.is_empty(),
        nodes: brokers.len(),
        nodes_down,
        nodes_in_maintenance: those(NodeState::Maintenance),
        nodes_decommissioning: those(NodeState::Decommissioning),
        nodes_full,
        nodes_owed_votes,
        nodes_with_damage,
        nodes_with_dead_drives,
        controller,
        partitions,
        without_leader,
        under_replicated,
        refusing_writes,
    })
}

fn text_of(health: &Health) -> String {
    let named_nodes = [
        ("down", &health.nodes_down),
        ("in maintenance", &health.nodes_in_maintenance),
        ("decommissioning", &health.nodes_decommissioning),
        ("without room", &health.nodes_full),
        ("without their votes on the metadata", &health.nodes_owed_votes),
        ("with damaged replicas", &health.nodes_with_damage),
        ("with dead drives", &health.nodes_with_dead_drives),
    ];
    let all_up = health.nodes_down.is_empty().then(|| "all up".to_owned());
    let others = named_nodes.iter().filter(|(_, nodes)| !nodes.is_empty());
    let nodes: Vec<String> =
        all_up.into_iter().chain(others.map(|(what, nodes)| format!("{what}: {}", commas(nodes)))).collect();
    let controller = health.controller.map_or_else(|| "nobody leads it".to_owned(), |node| format!("led by {node}"));
    let open = match health.nodes_open_to_strangers.as_slice() {
        [] => String::new(),
        nodes => format!(
            "open to strangers {}: any host that reaches them can join as a node (thalweg.rpc.secret.file, \
             docs/security.md)\n",
            commas(nodes)
        ),
    };
    format!(
        "nodes             {} ({})\ncontroller        {controller}\npartitions        {}\nwithout leader    {}\nunder-replicated  {}\n{}{}{open}",
        health.nodes,
        nodes.join("; "),
        health.partitions,
        named(&health.without_leader),
        named(&health.under_replicated),
        refusing_lines(&health.refusing_writes),
        versions_line(&health.versions),
    )
}

/// Empty unless the versions differ.
fn versions_line(versions: &BTreeMap<String, Vec<i32>>) -> String {
    if versions.len() < 2 {
        return String::new();
    }
    let each = versions.iter().map(|(version, nodes)| format!("{} on {}", version.escape_debug(), commas(nodes)));
    format!("versions differ   {}: finish the upgrade (docs/cluster.md)\n", each.collect::<Vec<_>>().join("; "))
}

/// A line for each reason.
fn refusing_lines(refusing: &BTreeSet<RefusingPartition>) -> String {
    let mut by_reason: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for RefusingPartition { topic, partition, reason } in refusing {
        by_reason.entry(reason).or_default().push(format!("{topic}-{partition}"));
    }
    by_reason.iter().map(|(reason, names)| format!("refusing writes   {}: {reason}\n", named(names))).collect()
}

/// The count, and the first names.
fn named(partitions: &[String]) -> String {
    let first: Vec<&str> = partitions.iter().take(NAMED_MAX).map(String::as_str).collect();
    let more = if partitions.len() > NAMED_MAX { ", …" } else { "" };
    match first.as_slice() {
        [] => "0".to_owned(),
        first => format!("{} ({}{more})", partitions.len(), first.join(", ")),
    }
}
