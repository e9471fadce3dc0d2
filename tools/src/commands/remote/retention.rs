//! `thalweg remote resume-retention`

use clap::Args;
use serde::Serialize;
use thalweg_admin::sizes::Sizes;
use thalweg_client::metadata::Topic;
use thalweg_client::offsets::Moment;
use thalweg_messages::topics::RETENTION_PAUSED;
use thalweg_text::time::now_ms;

use super::status_of;
use crate::cli::Global;
use crate::cluster::{Cluster, wait};
use crate::commands::config::{Change, Resource, alter, describe};
use crate::commands::link::time;
use crate::failure::Failure;
use crate::output::{Table, bytes, count, or_dash};

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// [default: all topics whose retention is paused]
    #[arg(value_name = "TOPIC")]
    topics: Vec<String>,
    /// Show each topic's retention and what it would delete, and change nothing
    #[arg(long)]
    dry_run: bool,
}

#[derive(Serialize)]
struct Resumed {
    topics: Vec<String>,
}

/// The most that retention deletes of a topic now. It deletes whole segments, so it may keep more.
#[derive(Default, Serialize)]
struct Preview {
    topic: String,
    retention_ms: Option<u64>,
    retention_bytes: Option<u64>,
    offsets: u64,
    expired_offsets: u64,
    excess_bytes: u64,
}

pub(super) fn resume(global: &Global, arguments: &Arguments) -> Result<(), Failure> {
    let mut cluster = Cluster::connect(global)?;
    let topics =
        if arguments.topics.is_empty() { status_of(&mut cluster, None)?.paused } else { arguments.topics.clone() };
    if arguments.dry_run {
        let previews = topics.iter().map(|topic| preview(&mut cluster, topic)).collect::<Result<Vec<_>, _>>()?;
        return global.output().emit(&previews, |previews| text_of(previews));
    }

    for topic in &topics {
        alter(&mut cluster, &Resource::Topic(topic.clone()), &[Change::unset(RETENTION_PAUSED)], false)?;
    }
    let text = |it: &Resumed| format!("retention applies again to {}\n", count(it.topics.len() as u64, "topic"));
    global.output().emit(&Resumed { topics }, text)
}

fn preview(cluster: &mut Cluster, name: &str) -> Result<Preview, Failure> {
    let settings = describe(cluster, &Resource::Topic(name.to_owned()), &[])?;
    let value_of = |key: &str| settings.iter().find(|entry| entry.key == key)?.value.as_deref();
    let mut preview = Preview { topic: name.to_owned(), ..Preview::default() };
    if value_of("cleanup.policy").is_some_and(|policy| policy.contains("delete")) {
        // A negative value sets no limit, and does not parse.
        preview.retention_ms = value_of("retention.ms").and_then(|value| value.parse().ok());
        preview.retention_bytes = value_of("retention.bytes").and_then(|value| value.parse().ok());
    }

    let topic = cluster.topic(name)?;
    let oldest_kept = preview.retention_ms.map_or(Moment::Earliest, |retention_ms| Moment::Time {
        unix_ms: now_ms().saturating_sub_unsigned(retention_ms).max(0),
        read_committed: false,
    });
    let starts = cluster.offsets(&topic, Moment::Earliest)?;
    let kept = cluster.offsets(&topic, oldest_kept)?;
    let ends = cluster.offsets(&topic, Moment::Latest { read_committed: false })?;
    for partition in &topic.partitions {
        let start = starts.get(partition.index)?;
        let end = ends.get(partition.index)?;
        let first_kept = match kept.get(partition.index)? {
            ..0 => end,
            offset => offset,
        };
        preview.offsets += end.abs_diff(start);
        preview.expired_offsets += first_kept.abs_diff(start);
    }

    if let Some(retention_bytes) = preview.retention_bytes {
        let sizes = sizes_of(cluster, &topic)?;
        if sizes.len() < topic.partitions.len() {
            return Err(Failure::new(format!("a leader of topic `{name}` has not reported its size; try again")));
        }
        preview.excess_bytes = sizes.iter().map(|size_bytes| size_bytes.saturating_sub(retention_bytes)).sum();
    }
    Ok(preview)
}

/// The bytes of each partition whose leader reports them.
fn sizes_of(cluster: &mut Cluster, topic: &Topic) -> Result<Vec<u64>, Failure> {
    let status = status_of(cluster, Some(topic.name.as_str()))?;
    if status.url.is_empty() {
        let partitions: Vec<_> = topic.partitions.iter().map(|partition| (topic.name.as_str(), partition)).collect();
        let sizes = wait(Sizes::of_leaders(cluster.brokers(), &partitions))?;
        return Ok(topic.partitions.iter().filter_map(|partition| sizes.on_leader(&topic.name, partition)).collect());
    }

    let partitions = status.nodes.into_iter().flat_map(|node| node.partitions);
    Ok(partitions.map(|it| it.local_bytes.max(it.remote_bytes + it.waiting_bytes)).collect())
}

fn text_of(previews: &[Preview]) -> String {
    let mut table = Table::new(["topic", "offsets", "kept for", "older offsets", "kept size", "beyond that size"]);
    for preview in previews {
        table.row([
            preview.topic.clone(),
            preview.offsets.to_string(),
            or_dash(preview.retention_ms.map(time)),
            preview.expired_offsets.to_string(),
            or_dash(preview.retention_bytes.map(bytes)),
            bytes(preview.excess_bytes),
        ]);
    }

    let expired = count(previews.iter().map(|preview| preview.expired_offsets).sum(), "offset");
    let excess = bytes(previews.iter().map(|preview| preview.excess_bytes).sum());
    format!("{}retention would delete up to {expired} by age, and up to {excess} by size\n", table.render())
}
