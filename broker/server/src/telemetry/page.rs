//! Renders client metrics as Prometheus text, with all values of a metric under one header.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use super::clients::Clients;
use super::series::{Kind, legal};

/// The prefix of every metric name.
const PREFIX: &str = "thalweg_client_";

/// All series with one name.
struct Family {
    /// `None` if both gauges and counters map to this name.
    kind: Option<Kind>,
    /// Values by labels. If two metrics of a client map to the same name, only one is shown.
    values: BTreeMap<String, f64>,
}

pub(super) fn render(clients: &Clients) -> String {
    let mut families: BTreeMap<String, Family> = BTreeMap::new();
    for client in clients.iter() {
        for (name, value) in client.series.iter() {
            let new = || Family { kind: Some(name.kind), values: BTreeMap::new() };
            let family = families.entry(full_name(&name.metric, name.kind)).or_insert_with(new);
            family.kind = family.kind.filter(|kind| *kind == name.kind);
            let own = client.about.labels();
            let labels = own.into_iter().chain(name.labels.iter().map(|(name, value)| (name.as_str(), value.as_str())));
            family.values.entry(text_of(labels)).or_insert(value);
        }
    }
    let mut page = String::new();
    for (name, family) in families {
        let kind = match family.kind {
            Some(Kind::Counter) => "counter",
            Some(Kind::Gauge) => "gauge",
            None => "untyped",
        };
        // Writing to a string cannot fail.
        let _ = writeln!(page, "# HELP {name} Pushed by clients.\n# TYPE {name} {kind}");
        for (labels, value) in family.values {
            let _ = writeln!(page, "{name}{{{labels}}} {}", number(value));
        }
    }
    page
}

fn full_name(metric: &str, kind: Kind) -> String {
    let metric = legal(metric);
    let is_to_say = kind == Kind::Counter && !metric.ends_with("_total");
    format!("{PREFIX}{metric}{}", if is_to_say { "_total" } else { "" })
}

fn text_of<'a>(labels: impl Iterator<Item = (&'a str, &'a str)>) -> String {
    labels.map(|(name, value)| format!("{name}=\"{}\"", escaped(value))).collect::<Vec<_>>().join(",")
}

fn escaped(value: &str) -> String {
    value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n")
}

fn number(value: f64) -> String {
    if value.is_nan() {
        "NaN".to_owned()
    } else if value.is_infinite() {
        if value > 0.0 { "+Inf" } else { "-Inf" }.to_owned()
    } else {
        value.to_string()
    }
}
