//! Sums, rates and quantiles over a set of series.

use std::collections::BTreeMap;

use thalweg_admin::metrics::interpolate;

use super::history::Series;

#[derive(Debug, Default)]
pub struct Selection<'a> {
    pub(super) series: Vec<&'a Series>,
    /// Whether an earlier scrape exists. An absent counter then has the rate 0.
    pub(super) has_rates: bool,
}

impl<'a> Selection<'a> {
    /// Groups the series that have all these labels by their values.
    pub fn by<const N: usize>(&self, labels: [&str; N]) -> BTreeMap<[&'a str; N], Self> {
        let mut groups = BTreeMap::<_, Self>::new();
        for series in &self.series {
            let values = labels.map(|label| series.key.label(label));
            if values.iter().all(Option::is_some) {
                let group = groups.entry(values.map(Option::unwrap_or_default)).or_default();
                group.has_rates = self.has_rates;
                group.series.push(series);
            }
        }
        groups
    }

    pub fn with(&self, label: &str, value: &str) -> Self {
        let series = self.series.iter().copied().filter(|series| series.key.label(label) == Some(value));
        Self { series: series.collect(), has_rates: self.has_rates }
    }

    /// The label's value in the first series that has it.
    pub fn label(&self, label: &str) -> Option<&'a str> {
        self.series.iter().find_map(|series| series.key.label(label))
    }

    pub fn sum(&self, name: &str) -> Option<f64> {
        self.named(name).map(|series| series.value).reduce(|a, b| a + b)
    }

    /// The sum of a metric whose values are whole numbers.
    pub fn total(&self, name: &str) -> Option<u64> {
        self.sum(name).map(|sum| sum as u64)
    }

    pub fn max(&self, name: &str) -> Option<f64> {
        self.named(name).map(|series| series.value).reduce(f64::max)
    }

    /// The change of the sum per second.
    pub fn rate(&self, name: &str) -> Option<f64> {
        if self.named(name).next().is_none() {
            return self.has_rates.then_some(0.0);
        }
        self.named(name).filter_map(|series| series.rate).reduce(|a, b| a + b)
    }

    /// A quantile of the latest interval's observations, interpolated within its bucket as in Prometheus.
    pub fn quantile(&self, histogram: &str, quantile: f64) -> Option<f64> {
        let name = format!("{histogram}_bucket");
        let bounds = Self { series: self.named(&name).collect(), has_rates: self.has_rates }.by(["le"]);
        let buckets = bounds.iter().filter_map(|([bound], bucket)| Some((bound.parse().ok()?, bucket.rate(&name)?)));
        interpolate(buckets.collect(), quantile)
    }

    fn named(&self, name: &str) -> impl Iterator<Item = &'a Series> {
        self.series.iter().copied().filter(move |series| series.key.name == name)
    }
}
