//! `thalweg top clients`: the requests, errors, connections and throttling of each client, over all nodes.

use serde::Serialize;

use super::column::Column;
use super::column::Unit::{Bytes, Name, Number, Ratio};
use super::report::{Analysis, Definition, largest, sort_descending};
use crate::metrics::{Query, Sample, Selection};

pub(super) const VIEW: Definition = Definition {
    name: "clients",
    query: Query { prefixes: &["clients_"], detail: "node" },
    columns: &[
        Column::new("client", "client_id", Name),
        Column::new("user", "user", Name),
        Column::new("address", "address", Name),
        Column::new("req/s", "requests_per_second", Number),
        Column::new("err/s", "errors_per_second", Number),
        Column::new("connects/s", "connects_per_second", Number),
        Column::new("throttled", "throttled_ratio", Ratio),
        Column::new("in/s", "request_bytes_per_second", Bytes),
        Column::new("out/s", "response_bytes_per_second", Bytes),
        Column::new("conns", "connections", Number),
    ],
    analyse,
};

#[derive(Serialize)]
struct Row<'a> {
    client_id: &'a str,
    user: &'a str,
    address: &'a str,
    requests_per_second: Option<f64>,
    errors_per_second: Option<f64>,
    connects_per_second: Option<f64>,
    /// The sum over the client's connections, which can exceed 1.
    throttled_ratio: Option<f64>,
    request_bytes_per_second: Option<f64>,
    response_bytes_per_second: Option<f64>,
    connections: u64,
}

fn analyse(sample: &Sample) -> Analysis {
    let clients = sample.metrics().by(["client_id", "user", "address"]);
    let mut rows: Vec<_> = clients.iter().map(|(client, metrics)| row(*client, metrics)).collect();
    rows.retain(|row| {
        row.connections > 0 || row.requests_per_second > Some(0.0) || row.connects_per_second > Some(0.0)
    });
    sort_descending(&mut rows, |row| row.requests_per_second);
    let finding = |figure: fn(&Row) -> Option<f64>, behaviour: &str, unit: &str| {
        let (row, rate) = largest(&rows, |row| figure(row))?;
        Some(format!("Client `{}` at {} {behaviour}: {} {unit}.", row.client_id, row.address, Number.format(rate)))
    };
    let findings = [
        finding(|row| row.errors_per_second, "has the most failed requests", "per second"),
        finding(|row| row.connects_per_second, "opens the most connections", "per second"),
        finding(|row| Some(row.throttled_ratio? * 1000.0), "is throttled most", "ms per second"),
    ];
    Analysis::new(&rows, findings)
}

fn row<'a>([client_id, user, address]: [&'a str; 3], metrics: &Selection) -> Row<'a> {
    Row {
        client_id,
        user,
        address,
        requests_per_second: metrics.rate("clients_requests_total"),
        errors_per_second: metrics.rate("clients_failed_requests_total"),
        connects_per_second: metrics.rate("clients_connections_opened_total"),
        throttled_ratio: metrics.rate("clients_throttled_seconds_total"),
        request_bytes_per_second: metrics.rate("clients_request_bytes_total"),
        response_bytes_per_second: metrics.rate("clients_response_bytes_total"),
        connections: metrics.total("clients_connections").unwrap_or(0),
    }
}
