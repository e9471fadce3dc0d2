//! The effects of a node's absence, and the next step for a node that is leaving.

use thalweg_admin::outage::Outage;
use thalweg_client::Brokers as _;
use thalweg_client::metadata::Partition;
use thalweg_messages::admin::NodeState;

use super::Node;
use crate::figures;
use crate::pages::{partitions, topics};
use crate::problem::Result;
use crate::ui::format::{count, some};
use crate::ui::{Cell, Html, Notice, Table, Tone};
use crate::visit::{On, Visit};

/// Also counts the partitions that the visitor may not see.
pub(super) async fn outage(visit: &Visit, node: i32) -> Result<Outage> {
    let mut client = visit.console.figures.client();
    let quorum = figures::quorum(&client).await;
    let (image, config) = (visit.image(), visit.console.broker.host().config());
    let min_in_sync =
        |name: &str| image.topic(name).map_or(1, |topic| config.topic_config(&topic.configs).min_insync_replicas);
    Ok(Outage::without(&mut client, node, quorum.as_ref(), min_in_sync).await?)
}

/// Whether the node can be stopped, in sentences.
pub(super) fn verdict(visit: &Visit, outage: &Outage) -> Vec<String> {
    if outage.is_empty() {
        return vec!["You can stop it as soon as it leads nothing: all that it has keeps a majority.".to_owned()];
    }

    let mut sentences = Vec::new();
    if outage.metadata {
        sentences.push("Without it, the metadata has no majority of its voters, so nothing can be changed.".to_owned());
    }
    for (names, effect) in [
        (&outage.partitions, "offline, for lack of a majority"),
        (&outage.refusing_writes, "below `min.insync.replicas`, so that writes fail"),
    ] {
        let visible = names.iter().filter(|name| visit.may_see(On::Topic(partitions::split(name).0)));
        let visible = some(visible.map(|name| format!("`{name}`")));
        let partitions = count(names.len(), "partition");
        sentences.extend((!names.is_empty()).then(|| format!("Stopping it takes {partitions} {effect}: {visible}.")));
    }
    sentences
}

/// The command that keeps what `node forget` gives up.
pub(super) fn audit_advice(node: i32) -> String {
    format!("Its audit files leave with it. While it runs, `thalweg audit --node {node} --limit 0 --json` saves them.")
}

/// `None` for a node that is active.
pub(super) async fn next_step(visit: &Visit, node: &Node) -> Option<Notice> {
    let step = |title: &str, advice: &str| Some(Notice::new(Tone::Plain, title).says(advice));
    match (node.state, node.is_up) {
        (NodeState::Active, _) | (NodeState::Maintenance, false) => None,
        (NodeState::Maintenance, true) => Some(match outage(visit, node.id).await {
            Ok(outage) => {
                let (tone, title) = if outage.is_empty() {
                    (Tone::Plain, "The others can do without it.")
                } else {
                    (Tone::Warn, "Do not stop it yet.")
                };
                Notice::new(tone, title).says(&verdict(visit, &outage).join("\n"))
            }
            Err(problem) => Notice::new(Tone::Warn, "It is unknown whether it can be stopped.").says(&problem.message),
        }),
        _ if node.replicas > 0 => step("Its replicas are moving to other nodes.", "The next step appears here then."),
        _ if node.votes != Some(false) => step("It has no replicas left.", "Choose Finish to hand its vote over."),
        (_, true) => step("It is empty. Stop it, and then choose Forget.", &audit_advice(node.id)),
        (_, false) => step("It is empty and stopped.", "Choose Forget to remove it from the cluster."),
    }
}

/// The partitions that have a replica on a node.
pub(super) async fn partitions_of(visit: &Visit, node: i32) -> Result<Html> {
    let all = visit.client().topics().await?;
    let all = all.iter().flat_map(|topic| topic.partitions.iter().map(|partition| (topic.name.as_str(), partition)));
    let rows: Vec<(&str, &Partition)> = all.filter(|(_, partition)| partition.replicas.contains(&node)).collect();

    let image = visit.image();
    let table = Table::new("Partitions", &rows)
        .text("Topic", |(topic, _)| Cell::link(topic, topics::path(topic, "")))
        .number("Partition", |(_, it)| Cell::id(Some(it.index)))
        .text("State", |(topic, it)| {
            image.topic(topic).map_or_else(Cell::unknown, |topic| topics::partition_status(topic, it))
        })
        .number("Leader", |(_, it)| Cell::id(it.leader))
        .extra("Replicas", |(_, it)| Cell::text(some(&it.replicas)))
        .sorted("-state")
        .section()
        .searchable()
        .empty("It has no replicas", "")
        .filtered(!visit.sees_all_topics());
    Ok(table.html(visit))
}
