//! The latest values of one client's metrics. Their number and name lengths are bounded.

use std::collections::BTreeMap;

use thalweg_model::limits::{TELEMETRY_POINTS_MAX, TELEMETRY_SERIES_NAME_MAX_BYTES, TELEMETRY_SERIES_PER_CLIENT_MAX};

use super::clients::Wanted;
use super::otlp::{Data, HistogramPoint, KeyValue, MetricsData, NumberPoint, Temporality};

/// The metric type.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Kind {
    Gauge,
    /// Only grows.
    Counter,
}

/// Name and labels of a metric.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Name {
    /// The name that the client sent.
    pub(super) metric: String,
    pub(super) kind: Kind,
    /// In order of their names, none twice.
    pub(super) labels: BTreeMap<String, String>,
}

#[derive(Debug, Default)]
pub(super) struct Series {
    values: BTreeMap<Name, f64>,
}

/// A point's metric type, and whether it adds to the previous value.
#[derive(Clone, Copy)]
struct Meaning {
    kind: Kind,
    is_delta: bool,
}

impl Series {
    pub(super) fn len(&self) -> usize {
        self.values.len()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&Name, f64)> {
        self.values.iter().map(|(name, value)| (name, *value))
    }

    /// Stores the subscribed metrics of a push. Adds at most `room` series and drops the rest.
    ///
    /// This runs under a lock shared by all cores, so the number of points and the work per point are bounded.
    pub(super) fn take(&mut self, data: MetricsData, wanted: &Wanted, room: usize) {
        let limit = self.len().saturating_add(room).min(TELEMETRY_SERIES_PER_CLIENT_MAX);
        let mut points_left = TELEMETRY_POINTS_MAX;
        for resource in data.resources {
            let common = resource.resource.map(|resource| resource.attributes).unwrap_or_default();
            if is_too_long("", common.iter()) {
                continue;
            }
            for metric in resource.scopes.into_iter().flat_map(|scope| scope.metrics) {
                // A histogram's name is copied for each of its points.
                let is_kept = metric.name.len() <= TELEMETRY_SERIES_NAME_MAX_BYTES && wanted.has(&metric.name);
                if let Some(mut data) = metric.data.filter(|_| is_kept) {
                    points_left -= data.cut(points_left);
                    self.take_metric(&metric.name, data, &common, limit);
                }
            }
        }
    }

    fn take_metric(&mut self, name: &str, data: Data, common: &[KeyValue], limit: usize) {
        match data {
            Data::Gauge(gauge) => {
                let meaning = Meaning { kind: Kind::Gauge, is_delta: false };
                gauge.points.iter().for_each(|point| self.take_number(name, meaning, point, common, limit));
            }
            Data::Sum(sum) => {
                let kind = if sum.is_monotonic { Kind::Counter } else { Kind::Gauge };
                let meaning = Meaning { kind, is_delta: is_delta(sum.temporality) };
                sum.points.iter().for_each(|point| self.take_number(name, meaning, point, common, limit));
            }
            Data::Histogram(histogram) => {
                let meaning = Meaning { kind: Kind::Counter, is_delta: is_delta(histogram.temporality) };
                histogram.points.iter().for_each(|point| self.take_histogram(name, meaning, point, common, limit));
            }
        }
    }

    fn take_number(&mut self, name: &str, meaning: Meaning, point: &NumberPoint, common: &[KeyValue], limit: usize) {
        if let Some(value) = point.value {
            self.put(name, meaning, common.iter().chain(&point.attributes), value.as_f64(), limit);
        }
    }

    /// Stores a histogram's count and sum. Buckets are ignored, because no known client sends them.
    fn take_histogram(
        &mut self,
        name: &str,
        meaning: Meaning,
        point: &HistogramPoint,
        common: &[KeyValue],
        limit: usize,
    ) {
        let attributes = || common.iter().chain(&point.attributes);
        self.put(&format!("{name}.count"), meaning, attributes(), point.count as f64, limit);
        if let Some(sum) = point.sum {
            self.put(&format!("{name}.sum"), meaning, attributes(), sum, limit);
        }
    }

    fn put<'a>(
        &mut self,
        name: &str,
        Meaning { kind, is_delta }: Meaning,
        attributes: impl Iterator<Item = &'a KeyValue> + Clone,
        value: f64,
        limit: usize,
    ) {
        if name.is_empty() || is_too_long(name, attributes.clone()) {
            return;
        }
        let labels = attributes.filter_map(|attribute| Some((legal(&attribute.key), attribute.text()?)));
        let labels = labels.filter(|(label, _)| !label.is_empty() && !is_ours(label));
        let name = Name { metric: name.to_owned(), kind, labels: labels.collect() };
        if let Some(known) = self.values.get_mut(&name) {
            *known = if is_delta { *known + value } else { value };
        } else if self.values.len() < limit {
            self.values.insert(name, value);
        }
    }
}

/// Whether a name and its labels exceed the size limit. Stops reading labels at the limit.
fn is_too_long<'a>(name: &str, mut attributes: impl Iterator<Item = &'a KeyValue>) -> bool {
    let room = TELEMETRY_SERIES_NAME_MAX_BYTES.checked_sub(name.len());
    room.and_then(|room| attributes.try_fold(room, |left, attribute| left.checked_sub(attribute.size_bytes())))
        .is_none()
}

fn is_delta(temporality: i32) -> bool {
    temporality == Temporality::Delta as i32
}

/// Whether a label is reserved for the client's identity or for Prometheus.
fn is_ours(label: &str) -> bool {
    label.starts_with("__")
        || matches!(label, "client_id" | "client_instance_id" | "client_software_name" | "client_software_version")
}

/// A name with `_` for everything that Prometheus does not allow in one.
pub(super) fn legal(name: &str) -> String {
    let legal = |letter: char| if letter.is_ascii_alphanumeric() { letter } else { '_' };
    let name: String = name.chars().map(legal).collect();
    if name.starts_with(|first: char| first.is_ascii_digit()) { format!("_{name}") } else { name }
}
