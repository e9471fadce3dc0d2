//! `thalweg top nodes`: the load and traffic of each node.

use serde::Serialize;

use super::column::Column;
use super::column::Unit::{Bytes, Name, Number, Ratio, Seconds};
use super::report::{Analysis, Definition, largest};
use crate::metrics::{NodeSample, Query, Sample, State};

/// Above this load, requests queue noticeably.
const SATURATED_RATIO: f64 = 0.9;

pub(super) const VIEW: Definition = Definition {
    name: "nodes",
    query: Query {
        prefixes: &[
            "core_busy_",
            "requests_total",
            "request_duration_",
            "produced_",
            "fetched_",
            "leaders",
            "under_replicated_",
            "connections",
            "process_",
        ],
        detail: "node",
    },
    columns: &[
        Column::new("node", "node", Name),
        Column::new("state", "state", Name),
        Column::new("busy", "busy_ratio", Ratio),
        Column::new("top-core", "busiest_core_ratio", Ratio),
        Column::new("req/s", "requests_per_second", Number),
        Column::new("in/s", "produced_bytes_per_second", Bytes),
        Column::new("out/s", "fetched_bytes_per_second", Bytes),
        Column::new("produce-p99", "produce_p99_seconds", Seconds),
        Column::new("leads", "leaders", Number),
        Column::new("under-repl", "under_replicated_partitions", Number),
        Column::new("conns", "connections", Number),
        Column::new("memory", "memory_bytes", Bytes),
    ],
    analyse,
};

#[derive(Serialize)]
struct Row {
    node: i32,
    state: &'static str,
    busy_ratio: Option<f64>,
    busiest_core_ratio: Option<f64>,
    requests_per_second: Option<f64>,
    produced_bytes_per_second: Option<f64>,
    fetched_bytes_per_second: Option<f64>,
    produce_p99_seconds: Option<f64>,
    leaders: Option<u64>,
    under_replicated_partitions: Option<u64>,
    connections: Option<u64>,
    memory_bytes: Option<u64>,
}

fn analyse(sample: &Sample) -> Analysis {
    let rows: Vec<_> = sample.nodes.iter().map(row).collect();
    let saturated = largest(&rows, |row| row.busiest_core_ratio.filter(|busy| *busy > SATURATED_RATIO))
        .map(|(row, busy)| format!("A core of node {} is {} busy.", row.node, Ratio.format(busy)));
    Analysis::new(&rows, [saturated])
}

fn row(node: &NodeSample) -> Row {
    let metrics = node.metrics();
    let cores: Vec<_> = metrics.by(["core"]).values().filter_map(|core| core.rate("core_busy_seconds_total")).collect();
    Row {
        node: node.id,
        state: match node.state {
            State::Up => "up",
            State::Restarted => "restarted",
            State::Down(_) => "down",
            State::Unsupported(_) => "unsupported",
            State::Refused(_) => "refused",
        },
        busy_ratio: (!cores.is_empty()).then(|| cores.iter().sum::<f64>() / cores.len() as f64),
        busiest_core_ratio: cores.into_iter().reduce(f64::max),
        requests_per_second: metrics.rate("requests_total"),
        produced_bytes_per_second: metrics.rate("produced_bytes_total"),
        fetched_bytes_per_second: metrics.rate("fetched_bytes_total"),
        produce_p99_seconds: metrics.with("api", "Produce").quantile("request_duration_seconds", 0.99),
        leaders: metrics.total("leaders"),
        under_replicated_partitions: metrics.total("under_replicated_partitions"),
        connections: metrics.total("connections"),
        memory_bytes: metrics.total("process_resident_memory_bytes"),
    }
}
