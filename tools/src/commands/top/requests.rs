//! `thalweg top requests`: the rate and latency of each API on each node, and the stage that takes the time.

use serde::Serialize;

use super::column::Column;
use super::column::Unit::{Name, Number, Ratio, Seconds};
use super::report::{Analysis, Definition, largest, sort_descending};
use crate::metrics::{Query, Sample, Selection};

pub(super) const VIEW: Definition = Definition {
    name: "requests",
    query: Query { prefixes: &["request_duration_", "request_stage_", "request_errors_"], detail: "node" },
    columns: &[
        Column::new("node", "node", Name),
        Column::new("api", "api", Name),
        Column::new("req/s", "requests_per_second", Number),
        Column::new("err/s", "errors_per_second", Number),
        Column::new("p50", "p50_seconds", Seconds),
        Column::new("p99", "p99_seconds", Seconds),
        Column::new("queued", "queued_seconds", Seconds),
        Column::new("executed", "executed_seconds", Seconds),
        Column::new("device", "device_seconds", Seconds),
        Column::new("replicated", "replicated_seconds", Seconds),
        Column::new("answered", "answered_seconds", Seconds),
        Column::new("waited", "waited_seconds", Seconds),
        Column::new("top-error", "top_error", Name),
    ],
    analyse,
};

/// The stages that count as latency, with their meanings. Clients ask for the time in `waited`.
const STAGES: [(&str, &str); 5] = [
    ("queued", "requests arrive slowly, or wait for memory or room in the WAL. See `thalweg top drives`."),
    ("executed", "the node checks and appends batches, or waits for a busy core. See `thalweg top nodes`."),
    ("device", "the node waits for its own drive. See `thalweg top drives`."),
    ("replicated", "the node waits for its followers' drives or the network. See `thalweg top drives`."),
    ("answered", "responses wait for earlier ones, a busy core or a slow client. See `thalweg top clients`."),
];

#[derive(Serialize)]
struct Row<'a> {
    node: i32,
    api: &'a str,
    requests_per_second: f64,
    errors_per_second: Option<f64>,
    mean_seconds: Option<f64>,
    p50_seconds: Option<f64>,
    p99_seconds: Option<f64>,
    queued_seconds: Option<f64>,
    executed_seconds: Option<f64>,
    device_seconds: Option<f64>,
    replicated_seconds: Option<f64>,
    answered_seconds: Option<f64>,
    waited_seconds: Option<f64>,
    dominant_stage: Option<&'static str>,
    dominant_stage_seconds: Option<f64>,
    top_error: Option<&'a str>,
}

fn analyse(sample: &Sample) -> Analysis {
    let mut rows = Vec::new();
    for node in &sample.nodes {
        rows.extend(node.metrics().by(["api"]).iter().filter_map(|([api], metrics)| row(node.id, api, metrics)));
    }
    sort_descending(&mut rows, |row| Some(row.requests_per_second));
    rows.sort_by_key(|row| row.api != "Produce");
    let produce = slowest_produce(&rows).unwrap_or_else(|| "No Produce request completed in this interval.".to_owned());
    Analysis::new(&rows, [Some(produce), most_errors(&rows)])
}

/// An API without requests in the interval has no row.
fn row<'a>(node: i32, api: &'a str, metrics: &Selection<'a>) -> Option<Row<'a>> {
    let requests = metrics.rate("request_duration_seconds_count").filter(|rate| *rate > 0.0)?;
    // A request that skips a stage counts with 0, so that the stages add up to the mean.
    let mean = |stage: &str| metrics.with("stage", stage).rate("request_stage_seconds_sum").map(|sum| sum / requests);
    let (dominant_stage, dominant_stage_seconds) = largest(STAGES.map(|stage| stage.0), |stage| mean(stage)).unzip();
    let top_error = largest(metrics.by(["error"]), |(_, errors)| errors.rate("request_errors_total"));
    Some(Row {
        node,
        api,
        requests_per_second: requests,
        errors_per_second: metrics.rate("request_errors_total"),
        mean_seconds: metrics.rate("request_duration_seconds_sum").map(|sum| sum / requests),
        p50_seconds: metrics.quantile("request_duration_seconds", 0.5),
        p99_seconds: metrics.quantile("request_duration_seconds", 0.99),
        queued_seconds: mean("queued"),
        executed_seconds: mean("executed"),
        device_seconds: mean("device"),
        replicated_seconds: mean("replicated"),
        answered_seconds: mean("answered"),
        waited_seconds: mean("waited"),
        dominant_stage,
        dominant_stage_seconds,
        top_error: top_error.map(|(([error], _), _)| error),
    })
}

fn slowest_produce(rows: &[Row]) -> Option<String> {
    let (row, mean) = largest(rows.iter().filter(|row| row.api == "Produce"), |row| row.mean_seconds)?;
    let (stage, meaning) = STAGES.into_iter().find(|(stage, _)| Some(*stage) == row.dominant_stage)?;
    let (node, share, mean) = (row.node, Ratio.format(row.dominant_stage_seconds? / mean), Seconds.format(mean));
    Some(format!(
        "Produce is slowest on node {node}, with a mean of {mean}. {share} of that is the stage `{stage}`: {meaning}"
    ))
}

fn most_errors(rows: &[Row]) -> Option<String> {
    let (row, rate) = largest(rows, |row| row.errors_per_second)?;
    let (rate, error) = (Number.format(rate), row.top_error?);
    Some(format!("{} on node {} has the most errors: {rate} per second, mainly {error}.", row.api, row.node))
}
