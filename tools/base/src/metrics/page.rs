//! The series of one scrape.

use std::collections::BTreeMap;

use thalweg_admin::metrics;

/// The identity of a series on one node.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Key {
    pub(super) name: String,
    pub(super) labels: Vec<(String, String)>,
}

impl Key {
    pub(super) fn label(&self, name: &str) -> Option<&str> {
        self.labels.iter().find(|(label, _)| label == name).map(|(_, value)| value.as_str())
    }

    /// Prometheus' conventions reserve these suffixes for counters and histograms.
    pub(super) fn is_cumulative(&self) -> bool {
        ["_total", "_bucket", "_sum", "_count"].iter().any(|suffix| self.name.ends_with(suffix))
    }
}

/// The values of one scrape.
pub(super) type Page = BTreeMap<Key, f64>;

/// The error is the first invalid line.
pub(super) fn parse(text: &str) -> Result<Page, &str> {
    let owned = |series: metrics::Series<'_>| {
        let labels = series.labels.into_iter().map(|(label, value)| (label.to_owned(), value.into_owned()));
        (Key { name: series.name.to_owned(), labels: labels.collect() }, series.value)
    };
    metrics::parse(text).map(|series| series.map(owned)).collect()
}
