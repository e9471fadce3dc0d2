//! `thalweg top drives`: the space, growth and latency of each data directory.

use serde::Serialize;

use super::column::Column;
use super::column::Unit::{Bytes, Name, Number, Ratio, Seconds};
use super::report::{Analysis, Definition, largest, sort_descending};
use crate::metrics::{NodeSample, Query, Sample, Selection};

pub(super) const VIEW: Definition = Definition {
    name: "drives",
    query: Query { prefixes: &["drive_", "disk_full", "dead_drives"], detail: "node" },
    columns: &[
        Column::new("node", "node", Name),
        Column::new("dir", "dir", Name),
        Column::new("free", "free_bytes", Bytes),
        Column::new("used", "used_ratio", Ratio),
        Column::new("growth/s", "growth_bytes_per_second", Bytes),
        Column::new("full-in", "full_in_seconds", Seconds),
        Column::new("write-p99", "write_p99_seconds", Seconds),
        Column::new("queue", "queue_depth", Number),
        Column::new("written/s", "written_bytes_per_second", Bytes),
        Column::new("read/s", "read_bytes_per_second", Bytes),
        Column::new("replicas", "log_bytes", Bytes),
    ],
    analyse,
};

#[derive(Serialize)]
struct Row<'a> {
    node: i32,
    dir: &'a str,
    size_bytes: Option<u64>,
    free_bytes: Option<u64>,
    used_ratio: Option<f64>,
    growth_bytes_per_second: Option<f64>,
    full_in_seconds: Option<f64>,
    write_p99_seconds: Option<f64>,
    queue_depth: Option<f64>,
    written_bytes_per_second: Option<f64>,
    read_bytes_per_second: Option<f64>,
    log_bytes: Option<u64>,
}

fn analyse(sample: &Sample) -> Analysis {
    let mut rows = Vec::new();
    for node in &sample.nodes {
        rows.extend(node.metrics().by(["dir"]).iter().map(|([dir], metrics)| row(node.id, dir, metrics)));
    }
    sort_descending(&mut rows, |row| row.full_in_seconds.map(|seconds| -seconds));
    let filling = rows.first().and_then(filling).unwrap_or_else(|| "No drive is filling.".to_owned());
    let slowest = largest(&rows, |row| row.write_p99_seconds).map(|(row, p99)| {
        format!("{} on node {} has the slowest durable writes: p99 {}.", row.dir, row.node, Seconds.format(p99))
    });
    Analysis::new(&rows, sample.nodes.iter().flat_map(faults).chain([Some(filling), slowest]))
}

fn row<'a>(node: i32, dir: &'a str, metrics: &Selection) -> Row<'a> {
    let free = metrics.sum("drive_free_bytes");
    // Free space shows other programs' files too, but falls late and in steps. The replicas' size follows each append.
    let rates = metrics.rate("drive_log_bytes").zip(metrics.rate("drive_free_bytes"));
    let growth = rates.map(|(logs, freed)| if -freed > logs { 0.0 - freed } else { logs });
    Row {
        node,
        dir,
        size_bytes: metrics.total("drive_size_bytes"),
        free_bytes: metrics.total("drive_free_bytes"),
        used_ratio: free.zip(metrics.sum("drive_size_bytes")).map(|(free, size)| 1.0 - free / size),
        growth_bytes_per_second: growth,
        full_in_seconds: free.zip(growth.filter(|growth| *growth > 0.0)).map(|(free, growth)| free / growth),
        write_p99_seconds: metrics.with("operation", "durable_write").quantile("drive_operation_seconds", 0.99),
        queue_depth: metrics.rate("drive_operation_seconds_sum"),
        written_bytes_per_second: metrics.rate("drive_written_bytes_total"),
        read_bytes_per_second: metrics.rate("drive_read_bytes_total"),
        log_bytes: metrics.total("drive_log_bytes"),
    }
}

fn filling(row: &Row) -> Option<String> {
    let (time, growth) = (Seconds.format(row.full_in_seconds?), Bytes.format(row.growth_bytes_per_second?));
    Some(format!(
        "{} on node {} fills first: in {time} at {growth}/s, unless retention frees space.",
        row.dir, row.node
    ))
}

fn faults(node: &NodeSample) -> [Option<String>; 2] {
    [("disk_full", "a drive that is too full for records"), ("dead_drives", "an offline data directory")]
        .map(|(name, fault)| (node.metrics().max(name) > Some(0.0)).then(|| format!("Node {} has {fault}.", node.id)))
}
