//! `thalweg remote resume-retention`

use std::collections::{BTreeMap, BTreeSet};

use clap::Args;
use serde::Serialize;
use thalweg_admin::extents::{Extent, Extents};
use thalweg_admin::sizes::Sizes;
use thalweg_client::block_on;
use thalweg_client::metadata::Topic;
use thalweg_messages::topics::RETENTION_PAUSED;
use thalweg_text::time::now_ms;

use super::{status_of, statuses_of};
use crate::cli::Global;
use crate::cluster::{Cluster, wait};
use crate::commands::config::{Alteration, Change, Documentation, Entry, Resource, alter, describe_each};
use crate::commands::link::time;
use crate::failure::Failure;
use crate::output::{Table, bytes, count, or_dash};

const KEYS: [&str; 3] = ["cleanup.policy", "retention.ms", "retention.bytes"];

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
        let previews = previews(&mut cluster, &topics)?;
        return global.output().emit(&previews, |previews| text_of(previews));
    }

    let resume = |topic: &String| Alteration {
        resource: Resource::Topic(topic.clone()),
        changes: vec![Change::unset(RETENTION_PAUSED)],
    };
    let alterations: Vec<_> = BTreeSet::from_iter(&topics).into_iter().map(resume).collect();
    alter(&mut cluster, &alterations, false)?;
    let text = |it: &Resumed| format!("retention applies again to {}\n", count(it.topics.len() as u64, "topic"));
    global.output().emit(&Resumed { topics }, text)
}

fn previews(cluster: &mut Cluster, names: &[String]) -> Result<Vec<Preview>, Failure> {
    let topics = cluster.topics_named(&names.iter().map(String::as_str).collect::<Vec<_>>())?;
    let resources: Vec<_> = names.iter().cloned().map(Resource::Topic).collect();
    let settings = describe_each(cluster, &resources, &KEYS.map(str::to_owned), Documentation::Omitted);
    let mut previews = Vec::new();
    for (name, settings) in names.iter().zip(settings) {
        previews.push(Preview::with_limits(name, &settings?));
    }

    let now_ms = now_ms();
    let mut times = Vec::new();
    let mut sized = Vec::new();
    for (topic, preview) in topics.iter().zip(&previews) {
        times.extend(preview.oldest_kept_ms(now_ms).map(|unix_ms| (topic, unix_ms)));
        if preview.retention_bytes.is_some() {
            sized.push(topic);
        }
    }
    let mut extents = block_on(Extents::look_up(cluster.brokers(), &topics.iter().collect::<Vec<_>>()));
    block_on(extents.look_up_times(cluster.brokers(), &times));
    let sizes = sizes_of(cluster, &sized)?;

    for (topic, preview) in topics.iter().zip(&mut previews) {
        let extent = extents.of(&topic.name, preview.oldest_kept_ms(now_ms))?;
        preview.count_offsets(topic, extent)?;
        preview.count_bytes(topic, sizes.get(topic.name.as_str()).map(Vec::as_slice).unwrap_or_default())?;
    }
    Ok(previews)
}

impl Preview {
    fn with_limits(topic: &str, settings: &[Entry]) -> Self {
        let [policy, retention_ms, retention_bytes] =
            KEYS.map(|key| settings.iter().find(|entry| entry.key == key)?.value.as_deref());
        let mut preview = Self { topic: topic.to_owned(), ..Self::default() };
        if policy.is_some_and(|policy| policy.contains("delete")) {
            // A negative value sets no limit, and does not parse.
            preview.retention_ms = retention_ms.and_then(|value| value.parse().ok());
            preview.retention_bytes = retention_bytes.and_then(|value| value.parse().ok());
        }
        preview
    }

    fn oldest_kept_ms(&self, now_ms: i64) -> Option<i64> {
        self.retention_ms.map(|retention_ms| now_ms.saturating_sub_unsigned(retention_ms).max(0))
    }

    fn count_offsets(&mut self, topic: &Topic, extent: Extent<'_>) -> Result<(), Failure> {
        let kept = extent.times.unwrap_or(extent.starts);
        for partition in &topic.partitions {
            let start = extent.starts.get(partition.index)?;
            let end = extent.ends.get(partition.index)?;
            let first_kept = match kept.get(partition.index)? {
                ..0 => end,
                offset => offset.min(end),
            };
            self.offsets += end.abs_diff(start);
            self.expired_offsets += first_kept.abs_diff(start);
        }
        Ok(())
    }

    fn count_bytes(&mut self, topic: &Topic, sizes: &[u64]) -> Result<(), Failure> {
        let Some(retention_bytes) = self.retention_bytes else { return Ok(()) };
        if sizes.len() < topic.partitions.len() {
            let name = &topic.name;
            return Err(Failure::new(format!("a leader of topic `{name}` has not reported its size; try again")));
        }
        self.excess_bytes = sizes.iter().map(|size_bytes| size_bytes.saturating_sub(retention_bytes)).sum();
        Ok(())
    }
}

/// By topic, the bytes of each partition whose leader reports them.
fn sizes_of<'a>(cluster: &mut Cluster, topics: &[&'a Topic]) -> Result<BTreeMap<&'a str, Vec<u64>>, Failure> {
    let names: Vec<_> = topics.iter().map(|topic| Some(topic.name.as_str())).collect();
    let mut sizes = BTreeMap::new();
    let mut local = Vec::new();
    for (&topic, status) in topics.iter().zip(statuses_of(cluster, &names)) {
        let status = status?;
        if status.url.is_empty() {
            local.push(topic);
            continue;
        }
        let partitions = status.nodes.into_iter().flat_map(|node| node.partitions);
        let of_partitions = partitions.map(|it| it.local_bytes.max(it.remote_bytes + it.waiting_bytes));
        sizes.insert(topic.name.as_str(), of_partitions.collect());
    }

    let on_drives = wait(Sizes::of_topics(cluster.brokers(), &local))?;
    for topic in local {
        let of_partitions = topic.partitions.iter().filter_map(|partition| on_drives.on_leader(&topic.name, partition));
        sizes.insert(topic.name.as_str(), of_partitions.collect());
    }
    Ok(sizes)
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
