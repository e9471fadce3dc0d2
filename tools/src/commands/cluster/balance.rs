//! `thalweg cluster balance`

use std::collections::BTreeSet;
use std::thread;
use std::time::Duration;

use clap::{Args, Subcommand};
use serde::Serialize;
use thalweg_admin::nodes;
use thalweg_messages::admin::{AdminReply, AdminRequest, BalanceReport, MoveReason, PlannedMove};

use super::health::racks_line;
use crate::cli::Global;
use crate::cluster::{self, Cluster};
use crate::failure::Failure;
use crate::metrics::{Query, rates};
use crate::output::{Table, bytes, commas, count, or_dash};
use crate::progress;

const TRAFFIC: Query = Query { prefixes: &["produced_", "fetched_", "requests_total"], detail: "node" };
/// The interval of checks for progress.
const LOOK_INTERVAL: Duration = Duration::from_millis(200);
const LEADER_LOOKS_MAX: usize = 15;

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct Arguments {
    /// Show the planned reassignments without starting them
    #[arg(long)]
    dry_run: bool,
    /// Do not wait for the reassignments to finish
    #[arg(long)]
    no_wait: bool,
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Show each node's load and the reassignments in progress
    Status,
}

#[derive(Serialize)]
struct Balanced {
    /// The first plan. Further moves may follow from it.
    moves: Vec<PlannedMove>,
    done: bool,
    /// The live nodes with less than a tenth of their space free, at their last reports.
    short_of_space: Vec<i32>,
    /// The partitions whose replicas still share a rack needlessly.
    sharing_racks: Vec<String>,
}

pub(super) fn run(global: &Global, arguments: &Arguments) -> Result<(), Failure> {
    let mut cluster = Cluster::connect(global)?;
    if let Some(Command::Status) = arguments.command {
        return global.output().emit(&with_current_traffic(report(&mut cluster)?, cluster), text_of);
    }
    let moves = plan(&mut cluster)?;
    if !arguments.dry_run {
        cluster.admin(&AdminRequest::Rebalance)?;
        if !arguments.no_wait {
            wait(&mut cluster)?;
            check_leaders(&mut cluster, &moves)?;
        }
    }
    let done = !arguments.dry_run && !arguments.no_wait;
    let nodes = report(&mut cluster)?.nodes;
    let short = nodes.iter().filter(|node| node.up && node.free_bytes < node.capacity_bytes / 10);
    let short_of_space = short.map(|node| node.node).collect();
    let sharing_racks = cluster::wait(nodes::redundancy(cluster.brokers()))?.sharing_racks;
    let text = |balanced: &Balanced| text_of_moves(balanced, arguments.dry_run) + &racks_line(&balanced.sharing_racks);
    global.output().emit(&Balanced { moves, done, short_of_space, sharing_racks }, text)
}

fn plan(cluster: &mut Cluster) -> Result<Vec<PlannedMove>, Failure> {
    match cluster.admin(&AdminRequest::Plan { without: None })? {
        AdminReply::Plan(moves) => Ok(moves),
        _ => Err(Failure::new("cannot fetch the reassignment plan")),
    }
}

/// The balancer tries each transfer of leadership once. Fails if one of the `planned` ones is still due, or
/// has become impossible.
fn check_leaders(cluster: &mut Cluster, planned: &[PlannedMove]) -> Result<(), Failure> {
    let transfers = planned.iter().filter(|one| one.reason == MoveReason::Leader);
    let transfers: BTreeSet<_> = transfers.map(|one| (one.topic.clone(), one.partition)).collect();
    let mut left = Vec::new();
    // The controller hears of a new leader a moment later.
    for _ in 0..LEADER_LOOKS_MAX {
        let away = leaders_away(cluster, planned)?;
        left = transfers.intersection(&away).map(|(topic, partition)| format!("{topic}-{partition}")).collect();
        if left.is_empty() {
            return Ok(());
        }
        thread::sleep(LOOK_INTERVAL);
    }
    Err(Failure::new(format!("the moves are done, but these leaders have not changed: {}", commas(&left)))
        .hint("a preferred leader must be up, in sync and on quick drives: see `thalweg cluster health`, and repeat"))
}

/// A plan lacks those whose preferred node cannot lead, and the metadata lacks the topics that the user may not see.
fn leaders_away(cluster: &mut Cluster, planned: &[PlannedMove]) -> Result<BTreeSet<(String, i32)>, Failure> {
    let due = plan(cluster)?.into_iter().filter(|one| one.reason == MoveReason::Leader);
    let mut away: BTreeSet<_> = due.map(|one| (one.topic, one.partition)).collect();

    // A topic's leader racks can prefer another replica than the first.
    let targets: BTreeSet<_> = planned.iter().map(|one| (one.topic.as_str(), one.partition, Some(one.to))).collect();
    for topic in cluster.topics()? {
        let partitions = topic.partitions.iter().filter(|it| it.leader != it.replicas.first().copied());
        let partitions = partitions.filter(|it| !targets.contains(&(topic.name.as_str(), it.index, it.leader)));
        away.extend(partitions.map(|it| (topic.name.clone(), it.index)));
    }
    Ok(away)
}

fn report(cluster: &mut Cluster) -> Result<BalanceReport, Failure> {
    match cluster.admin(&AdminRequest::Balance)? {
        AdminReply::Balance(report) => Ok(report),
        _ => Err(Failure::new("cannot fetch the balance status")),
    }
}

/// The balancer's own figures are averages over its interval. These are the ones that `thalweg top` shows.
fn with_current_traffic(mut report: BalanceReport, cluster: Cluster) -> BalanceReport {
    for sampled in rates(cluster, TRAFFIC).iter().flat_map(|sample| &sample.nodes) {
        let rate = |name| sampled.metrics().rate(name).unwrap_or(0.0).round() as u64;
        if let Some(node) = report.nodes.iter_mut().find(|node| node.node == sampled.id) {
            node.bytes_per_second = rate("produced_bytes_total") + rate("fetched_bytes_total");
            node.requests_per_second = rate("requests_total");
        }
    }
    report
}

fn wait(cluster: &mut Cluster) -> Result<(), Failure> {
    loop {
        let report = report(cluster)?;
        if !report.asked && report.moving == 0 {
            return Ok(());
        }
        progress::show(format!("{} moving", count(report.moving as u64, "partition")));
        thread::sleep(LOOK_INTERVAL);
    }
}

fn text_of_moves(balanced: &Balanced, is_plan: bool) -> String {
    if balanced.moves.is_empty() && !balanced.short_of_space.is_empty() {
        let nodes = commas(&balanced.short_of_space);
        return format!(
            "no move is planned, but these nodes are short of space: {nodes}; add drives or lower retention\n"
        );
    }
    if balanced.moves.is_empty() {
        return "nothing can be moved, and every leader that can return to its preferred node is there\n".to_owned();
    }
    let mut table = Table::new(["partition", "from", "to", "why", "replicas"]);
    for one in &balanced.moves {
        table.row([
            format!("{}-{}", one.topic, one.partition),
            one.from.to_string(),
            one.to.to_string(),
            one.reason.name().to_owned(),
            commas(&one.replicas),
        ]);
    }
    let end = match (is_plan, balanced.done) {
        (true, _) => "nothing was moved: run without --dry-run to apply the plan",
        (false, true) => "the moves are done",
        (false, false) => "balancing continues in the background: `thalweg cluster balance status` shows the progress",
    };
    format!("{}{end}\n", table.render())
}

fn text_of(report: &BalanceReport) -> String {
    let enabled = if report.enabled { "by itself" } else { "only when asked (thalweg.balance.enable=false)" };
    let mut table =
        Table::new(["node", "state", "rack", "replicas", "preferred", "size", "free", "traffic/s", "requests/s"]);
    for node in &report.nodes {
        let state = if node.up { node.state.name() } else { "down" };
        table.row([
            node.node.to_string(),
            state.to_owned(),
            or_dash(node.rack.as_ref()),
            node.replicas.to_string(),
            node.preferred.to_string(),
            bytes(node.size_bytes),
            if node.capacity_bytes == 0 { "-".to_owned() } else { bytes(node.free_bytes) },
            bytes(node.bytes_per_second),
            node.requests_per_second.to_string(),
        ]);
    }
    let moving = format!("{} of at most {}", count(report.moving as u64, "partition"), report.moving_max);
    format!("balances  {enabled}\nmoving    {moving}\n\n{}", table.render())
}
