//! `thalweg top topics`: the traffic and size of each topic, over all nodes.

use serde::Serialize;

use super::column::Column;
use super::column::Unit::{Bytes, Name, Number};
use super::report::{Analysis, Definition, largest, sort_descending};
use crate::metrics::{Query, Sample, Selection};
use crate::output::count;

pub(super) const VIEW: Definition = Definition {
    name: "topics",
    query: Query { prefixes: &["topic_"], detail: "topic" },
    columns: &[
        Column::new("topic", "topic", Name),
        Column::new("in/s", "produced_bytes_per_second", Bytes),
        Column::new("records-in/s", "produced_records_per_second", Number),
        Column::new("out/s", "fetched_bytes_per_second", Bytes),
        Column::new("records-out/s", "fetched_records_per_second", Number),
        Column::new("size", "size_bytes", Bytes),
        Column::new("leaders", "leaders", Number),
        Column::new("under-repl", "under_replicated_partitions", Number),
        Column::new("leaderless", "leaderless_partitions", Number),
    ],
    analyse,
};

#[derive(Serialize)]
struct Row<'a> {
    topic: &'a str,
    produced_bytes_per_second: Option<f64>,
    produced_records_per_second: Option<f64>,
    fetched_bytes_per_second: Option<f64>,
    fetched_records_per_second: Option<f64>,
    size_bytes: Option<u64>,
    leaders: u64,
    under_replicated_partitions: u64,
    leaderless_partitions: u64,
}

fn analyse(sample: &Sample) -> Analysis {
    let mut rows: Vec<_> =
        sample.metrics().by(["topic"]).iter().map(|([topic], metrics)| row(topic, metrics)).collect();
    sort_descending(&mut rows, |row| row.produced_bytes_per_second);
    let leaderless = largest(&rows, |row| Some(row.leaderless_partitions as f64)).map(|(row, _)| {
        let partitions = count(row.leaderless_partitions, "partition");
        format!("Topic `{}` has {partitions} without a leader. See `thalweg cluster health`.", row.topic)
    });
    Analysis::new(&rows, [leaderless])
}

fn row<'a>(topic: &'a str, metrics: &Selection) -> Row<'a> {
    Row {
        topic,
        produced_bytes_per_second: metrics.rate("topic_produced_bytes_total"),
        produced_records_per_second: metrics.rate("topic_produced_records_total"),
        fetched_bytes_per_second: metrics.rate("topic_fetched_bytes_total"),
        fetched_records_per_second: metrics.rate("topic_fetched_records_total"),
        size_bytes: metrics.total("topic_size_bytes"),
        leaders: metrics.total("topic_leaders").unwrap_or(0),
        under_replicated_partitions: metrics.total("topic_under_replicated_partitions").unwrap_or(0),
        // Each node reports this for the whole cluster.
        leaderless_partitions: metrics.max("topic_leaderless_partitions").unwrap_or(0.0) as u64,
    }
}
