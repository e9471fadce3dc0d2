//! `thalweg cluster recover --metadata`: recovers the metadata after the controller lost its majority.

use std::fmt::Write as _;

use serde::Serialize;
use thalweg_messages::admin::{AdminReply, AdminRequest, MetadataNode, MetadataReport};
use thalweg_messages::loss::{Consent, Losses};
use thalweg_messages::remote::{StoreReply, StoreRequest, StoredTopic, UnknownOffsets, UnknownTopics, UnsetOffset};
use thalweg_protocol::uuid_text;
use thalweg_tools_base::consent;

use super::recover_losses;
use crate::cli::Global;
use crate::cluster::Cluster;
use crate::commands::remote::ask;
use crate::commands::remote::restore::offsets_text;
use crate::failure::Failure;
use crate::output::{Table, commas};
use crate::time::format_ms;

#[derive(Serialize)]
struct Report {
    #[serde(flatten)]
    metadata: MetadataReport,
    /// The node whose metadata was kept.
    kept: Option<i32>,
    /// The changes and offsets that `--keep` gives up, although a live node or the store has them.
    losses: Losses,
    /// The node to keep has no `__consumer_offsets`.
    lacks_groups: bool,
    /// The offsets in a cut whose coordinators' topic that node lacks.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unset_offsets: Vec<UnsetOffset>,
    /// The remote store's topics that the responding node lacks.
    stored: UnknownTopics,
    /// The reason why they are unknown.
    store_problem: Option<String>,
}

pub(super) fn run(global: &Global, keep: Option<i32>, execute: bool, consent: &Consent) -> Result<(), Failure> {
    let mut cluster = Cluster::connect(global)?;
    let AdminReply::Metadata(metadata) = cluster.admin(&AdminRequest::Metadata)? else {
        return Err(Failure::new("cannot fetch the state of the cluster's metadata"));
    };
    let (stored, mut store_problem) = match stored_topics(&mut cluster, &metadata) {
        Ok(stored) => (stored, None),
        Err(failure) => (UnknownTopics::default(), Some(failure.to_string())),
    };

    let mut losses = Losses::default();
    let mut lacked = UnknownOffsets::default();
    if let Some(node) = keep {
        check(&metadata, node)?;
        losses.extend(recover_losses::of_metadata(&metadata, node));
        losses.extend(recover_losses::of_schemas(&stored));
        match unknown_offsets(&mut cluster) {
            Ok(unknown) => {
                losses.extend(recover_losses::of_coordinator_topics(&metadata, node, &unknown));
                if unknown.node == node {
                    lacked = unknown;
                }
            }
            Err(failure) => {
                losses.push(recover_losses::of_unknown_coordinator_topics(node));
                store_problem.get_or_insert(failure.to_string());
            }
        }
        if execute {
            losses.check(consent)?;
            cluster.admin(&AdminRequest::KeepMetadata { node })?;
        }
    }

    let kept = if execute { keep } else { None };
    let unset_offsets = lacked.offsets.into_iter().map(|stored| stored.offset).collect();
    let report =
        Report { metadata, kept, losses, lacks_groups: lacked.lacks_groups, unset_offsets, stored, store_problem };
    global.output().emit(&report, |report| text_of(report, keep))
}

/// Empty if the cluster has no remote store, or needs no recovery.
fn stored_topics(cluster: &mut Cluster, metadata: &MetadataReport) -> Result<UnknownTopics, Failure> {
    if metadata.refused.is_some() {
        return Ok(UnknownTopics::default());
    }
    match ask(cluster, StoreRequest::UnknownTopics { folder: None })? {
        StoreReply::UnknownTopics(stored) => Ok(stored),
        _ => Err(Failure::new("the broker's reply does not fit the request")),
    }
}

fn unknown_offsets(cluster: &mut Cluster) -> Result<UnknownOffsets, Failure> {
    match ask(cluster, StoreRequest::UnknownOffsets { folder: None })? {
        StoreReply::UnknownOffsets(unknown) => Ok(unknown),
        _ => Err(Failure::new("the broker's reply does not fit the request")),
    }
}

fn check(metadata: &MetadataReport, node: i32) -> Result<(), Failure> {
    if let Some(why) = &metadata.refused {
        return Err(Failure::new(why).hint("thalweg cluster members"));
    }
    let up: Vec<i32> = metadata.nodes.iter().filter(|one| one.index.is_some()).map(|one| one.node).collect();
    let hint = format!("responding nodes: {}", commas(&up));
    match metadata.nodes.iter().find(|one| one.node == node) {
        None => Err(Failure::new(format!("no node has the id {node}")).hint(hint)),
        Some(one) if one.index.is_none() => Err(Failure::new(format!("node {node} does not respond")).hint(hint)),
        Some(_) => Ok(()),
    }
}

fn text_of(report: &Report, keep: Option<i32>) -> String {
    let metadata = &report.metadata;
    let mut text =
        nodes_of(metadata) + &changes_of(metadata) + &store_text_of(report) + &consent::render(&report.losses);
    if report.lacks_groups {
        text += "this metadata has no groups: any group that began without it starts where its reset policy says\n";
    }
    let said = match (report.kept, keep) {
        (Some(node), _) => writeln!(
            text,
            "the metadata of node {node} went on alone; the other nodes rejoin automatically. For partitions that \
             lost their majority, run: thalweg cluster recover"
        ),
        (None, Some(node)) => {
            writeln!(
                text,
                "nothing was changed: --execute recovers the metadata from node {node}, without the down nodes; \
                 changes held only by other nodes are then lost permanently"
            )
        }
        (None, None) => match &metadata.refused {
            Some(why) => writeln!(text, "{why}"),
            None => writeln!(
                text,
                "the metadata cannot be changed. To lose nothing, restart the down nodes with their data. If that \
                 is impossible, keep the node with the highest term, then the highest index: thalweg cluster \
                 recover --metadata --keep NODE\nrecent changes that reached only the down nodes are then lost"
            ),
        },
    };
    // Writing to a `String` cannot fail.
    let _ = said;
    text + &offsets_text(&report.unset_offsets)
}

fn store_text_of(report: &Report) -> String {
    if let Some(problem) = &report.store_problem {
        return format!("the topics in the remote store are unknown: {problem}\n");
    }
    let UnknownTopics { node, topics, cut_ms } = &report.stored;
    if topics.is_empty() {
        return String::new();
    }

    let mut table = Table::new(["topic", "id", "lacking partitions", "way back"]);
    for topic in topics {
        let name = topic.name.clone().unwrap_or_else(|| "-".to_owned());
        let lacking = format!("{} of {}", topic.partitions - topic.known_partitions, topic.partitions);
        table.row([name, uuid_text(topic.id.as_bytes()), lacking, way_back(topic, *cut_ms)]);
    }
    format!(
        "the remote store has topics that node {node} lacks, because they were created, grown or deleted without it:\n{}",
        table.render()
    )
}

/// It names the cut, because a later one may have the topic without these records.
fn way_back(topic: &StoredTopic, cut_ms: Option<i64>) -> String {
    let Some((name, cut_ms)) = topic.name.as_ref().zip(cut_ms) else {
        return "none, unless an earlier cut or backup has it; `thalweg log dump` reads its objects".to_owned();
    };
    let other_name = if topic.is_name_taken { " --as NAME" } else { "" };
    format!("`thalweg topic restore {name} --at {}{other_name}`", format_ms(cut_ms))
}

fn nodes_of(metadata: &MetadataReport) -> String {
    let mut table = Table::new(["node", "votes", "term", "index"]);
    for MetadataNode { node, votes, term, index } in &metadata.nodes {
        let number = |value: &Option<u64>| value.map_or_else(|| "down".to_owned(), |value| value.to_string());
        let votes = if *votes { "yes" } else { "no" }.to_owned();
        table.row([node.to_string(), votes, number(term), number(index)]);
    }
    table.render()
}

fn changes_of(metadata: &MetadataReport) -> String {
    if metadata.changes.is_empty() {
        return "no log has a recent change of topics, settings or ACLs\n".to_owned();
    }
    let mut table = Table::new(["changed last", "index", "not on", "what"]);
    for change in &metadata.changes {
        let missing = if change.missing_on.is_empty() { "-".to_owned() } else { commas(&change.missing_on) };
        table.row([format_ms(change.at_ms), change.index.to_string(), missing, change.what.clone()]);
    }
    table.render()
}
