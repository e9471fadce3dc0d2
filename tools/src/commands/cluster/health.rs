//! `thalweg cluster health`: exits with 0 if all nodes are up and all replicas are in sync, otherwise with 1.

use std::collections::{BTreeMap, BTreeSet};

use thalweg_admin::health::Health;
use thalweg_messages::admin::{Redundancy, RefusingPartition};
use thalweg_text::escape::printable;

use crate::cli::Global;
use crate::cluster::{Cluster, wait};
use crate::failure::Failure;
use crate::output::commas;
use crate::repeat::Repeat;

/// The limit on the partitions that the text names. JSON has all of them.
const NAMED_MAX: usize = 10;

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
    wait(Health::gather(cluster.brokers()))
}

fn text_of(health: &Health) -> String {
    let all_up = health.nodes_down.is_empty().then(|| "all up".to_owned());
    let others = health.conditions().map(|(condition, nodes)| format!("{}: {}", condition.words(), commas(nodes)));
    let nodes: Vec<String> = all_up.into_iter().chain(others).collect();
    let controller = health.controller.map_or_else(|| "nobody leads it".to_owned(), |node| format!("led by {node}"));
    let open = match health.nodes_open_to_strangers.as_slice() {
        [] => String::new(),
        nodes => format!(
            "open to strangers {}: any host that reaches them can join as a node (thalweg.rpc.secret.file, \
             docs/security/tls-and-users.md)\n",
            commas(nodes)
        ),
    };
    format!(
        "nodes             {} ({})\ncontroller        {controller}\npartitions        {}\nwithout leader    {}\nunder-replicated  {}\n{}{}{}{}{}{open}",
        health.nodes,
        nodes.join("; "),
        health.partitions,
        named(&health.without_leader),
        named(&health.under_replicated),
        refusing_lines(&health.refusing_writes),
        redundancy_lines(&health.redundancy),
        concern_lines(health),
        versions_line(&health.versions),
        encryption_lines(health),
    )
}

fn redundancy_lines(found: &Redundancy) -> String {
    let mut lines = String::new();
    if !found.single_copy.is_empty() {
        lines += &format!(
            "single copy       {}: raise each with `thalweg reassign start --topic TOPIC --replication-factor 3`\n",
            named(&found.single_copy)
        );
    }
    lines + &racks_line(&found.sharing_racks)
}

/// Empty if no partition's replicas share a rack needlessly.
pub(super) fn racks_line(partitions: &[String]) -> String {
    if partitions.is_empty() {
        return String::new();
    }
    format!(
        "sharing a rack    {}: the balancer spreads them if they are not pinned, and another rack's node is up and \
         keeps 10 % of free space\n",
        named(partitions)
    )
}

fn concern_lines(health: &Health) -> String {
    let mut lines = String::new();
    for (node, concern) in health.each_concern() {
        let line = format!("{:<17} node {node}: {}", concern.subject, concern.message);
        lines += &printable(&line);
        lines.push('\n');
    }
    lines
}

/// Empty for a cluster that encrypts nothing.
fn encryption_lines(health: &Health) -> String {
    let all = || health.encryption.iter().flat_map(|(node, dirs)| dirs.iter().map(move |(dir, how)| (node, dir, how)));
    let plain =
        all().filter(|(.., how)| *how == "none").map(|(node, dir, _)| format!("{} on {node}", dir.escape_debug()));
    let dirs = match plain.collect::<Vec<_>>() {
        plain if plain.len() == all().count() => String::new(),
        plain if plain.is_empty() => "encrypted         all directories\n".to_owned(),
        plain => format!("not encrypted     {}\n", plain.join("; ")),
    };
    let key = health.secrets_key.as_ref().map(|id| format!("key of secrets    {}\n", id.escape_debug()));
    dirs + &key.unwrap_or_default()
}

/// Empty unless the versions differ.
fn versions_line(versions: &BTreeMap<String, Vec<i32>>) -> String {
    if versions.len() < 2 {
        return String::new();
    }
    let each = versions.iter().map(|(version, nodes)| format!("{} on {}", version.escape_debug(), commas(nodes)));
    format!(
        "versions differ   {}: finish the upgrade (docs/operations/upgrades.md)\n",
        each.collect::<Vec<_>>().join("; ")
    )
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
