//! `thalweg node decommission`
//!
//! Marks the node as decommissioning, waits until its replicas have moved, and hands its controller vote to another
//! node. The cluster continues after an interruption, and the command can be run again.

use std::thread;
use std::time::{Duration, Instant};

use clap::Args;
use serde::Serialize;
use thalweg_admin::{nodes, voters};
use thalweg_messages::admin::{AdminReply, AdminRequest, NodeState, PlannedMove};
use thalweg_protocol::error::ErrorCode;

use crate::cli::Global;
use crate::cluster::{self, Cluster};
use crate::failure::Failure;
use crate::output::commas;
use crate::progress;

/// The time between two checks of the progress.
const LOOK_INTERVAL: Duration = Duration::from_millis(200);

/// A partition that is leaderless for this long has lost its majority. Elections take less.
const STUCK_AFTER: Duration = Duration::from_secs(15);

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The node's id
    id: i32,
    /// Show the planned reassignments without starting them
    #[arg(long)]
    dry_run: bool,
    /// Do not wait for the reassignments to finish
    #[arg(long)]
    no_wait: bool,
    /// Cancel the decommission: reassigned replicas stay where they are, and the node accepts replicas again
    #[arg(long, conflicts_with_all = ["dry_run", "no_wait"])]
    cancel: bool,
}

#[derive(Serialize)]
struct Decommissioned {
    node: i32,
    /// The moves that can be planned now.
    moved: Vec<PlannedMove>,
    /// Replicas that the node still has.
    left: usize,
    /// The node that replaces it as a controller voter.
    successor: Option<i32>,
}

pub(crate) fn run(global: &Global, arguments: &Arguments) -> Result<(), Failure> {
    let mut cluster = Cluster::connect(global)?;
    let node = arguments.id;
    cluster.state_of(node)?;
    if arguments.cancel {
        cluster.admin(&AdminRequest::SetNodeState { node, state: NodeState::Active })?;
        let kept = Decommissioned { node, moved: Vec::new(), left: hosted(&mut cluster, node)?, successor: None };
        return global.output().emit(&kept, |kept| format!("node {node} stays, with {} replicas\n", kept.left));
    }
    let moved = plan(&mut cluster, node)?;
    if !arguments.dry_run {
        cluster.admin(&AdminRequest::SetNodeState { node, state: NodeState::Decommissioning })?;
    }
    let (left, successor) = if arguments.dry_run || arguments.no_wait {
        (hosted(&mut cluster, node)?, None)
    } else {
        (0, finish(&mut cluster, node)?)
    };
    if !arguments.dry_run {
        progress::note(format!(
            "note: the node's audit files leave with it; `thalweg audit --node {node} --limit 0 --json` saves them \
             while it runs"
        ));
    }
    global.output().emit(&Decommissioned { node, moved, left, successor }, |done| text_of(done, arguments))
}

/// Starts the reassignments, unless [`plan`] fails.
pub(crate) fn begin(cluster: &mut Cluster, node: i32) -> Result<(), Failure> {
    plan(cluster, node)?;
    cluster.admin(&AdminRequest::SetNodeState { node, state: NodeState::Decommissioning }).map(drop)
}

/// Waits until the node is empty, and returns its successor as a voter.
pub(crate) fn finish(cluster: &mut Cluster, node: i32) -> Result<Option<i32>, Failure> {
    wait(cluster, node)?;
    // A replica that leaves can be set aside.
    cluster::wait(nodes::check_quarantine_empty(cluster.brokers(), node))?;
    cluster::wait(voters::hand_over(cluster.brokers(), node))
}

/// The moves that would empty the node. Fails if too few nodes would remain, or if its quarantine has records.
fn plan(cluster: &mut Cluster, node: i32) -> Result<Vec<PlannedMove>, Failure> {
    cluster::wait(nodes::check_quarantine_empty(cluster.brokers(), node))?;
    let planned = cluster.admin(&AdminRequest::Plan { without: Some(node) }).map_err(|failure| {
        if failure.code() == Some(ErrorCode::InvalidReplicationFactor) {
            failure.hint("add a node first, or: thalweg reassign start --topic TOPIC --replication-factor N")
        } else {
            failure
        }
    })?;
    match planned {
        AdminReply::Plan(moves) => Ok(moves),
        _ => Err(Failure::new("cannot fetch the reassignment plan")),
    }
}

fn hosted(cluster: &mut Cluster, node: i32) -> Result<usize, Failure> {
    Ok(left_on(cluster, node)?.0)
}

/// The node's number of replicas, and those of its partitions that are leaderless and so cannot move.
fn left_on(cluster: &mut Cluster, node: i32) -> Result<(usize, Vec<String>), Failure> {
    let (mut count, mut stuck) = (0, Vec::new());
    for topic in cluster.topics()? {
        for partition in topic.partitions.iter().filter(|partition| partition.replicas.contains(&node)) {
            count += 1;
            stuck.extend(partition.leader.is_none().then(|| format!("{}-{}", topic.name, partition.index)));
        }
    }
    Ok((count, stuck))
}

/// Waits until the node has no replica that can move.
fn wait(cluster: &mut Cluster, node: i32) -> Result<(), Failure> {
    let mut moved = Instant::now();
    loop {
        let (left, stuck) = left_on(cluster, node)?;
        if left == 0 {
            return Ok(());
        }
        if left > stuck.len() {
            moved = Instant::now();
        } else if moved.elapsed() > STUCK_AFTER {
            let what = format!("{left} leaderless partitions cannot leave node {node}: {}", commas(&stuck));
            return Err(Failure::new(what)
                .hint("they have lost their majority; `thalweg cluster recover` shows the remaining replicas"));
        }
        progress::show(format!("{left} replicas are still on node {node}; see `thalweg cluster balance status`"));
        thread::sleep(LOOK_INTERVAL);
    }
}

fn text_of(done: &Decommissioned, arguments: &Arguments) -> String {
    let mut text = String::new();
    for PlannedMove { topic, partition, replicas, .. } in &done.moved {
        text += &format!("{topic}-{partition} to {}\n", commas(replicas));
    }
    text += &match (arguments.dry_run, done.left) {
        (true, count) => format!("{count} replicas would leave node {}\n", done.node),
        (false, 0) => format!("node {} has no replicas any more\n", done.node),
        (false, count) => format!("{count} replicas are leaving node {}\n", done.node),
    };
    if let Some(successor) = done.successor {
        text += &format!("node {successor} votes on the cluster's metadata in its place\n");
    }
    text
}
