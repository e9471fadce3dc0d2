//! Encodes series in the Prometheus text format.

use std::fmt;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{
    DescriptorEncoder, EncodeLabel as _, EncodeLabelSet, EncodeLabelValue, LabelSetEncoder, LabelValueEncoder,
    MetricEncoder, NoLabelSet, prometheus_text,
};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::Registry;

use super::Series;
use super::schema::{Kind, PREFIX};
use super::series::{Label, Labels, Value};

impl Series {
    pub(crate) fn into_text(self) -> String {
        let mut registry = Registry::default();
        registry.register_collector(Box::new(self));
        let mut text = String::new();
        // Writing to a string cannot fail.
        let _ = prometheus_text::encode(&mut text, &registry);
        text
    }
}

impl Collector for Series {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        for (metric, family) in &self.0 {
            let row = metric.row();
            let metric_type = match row.kind {
                Kind::Counter => MetricType::Counter,
                Kind::Gauge | Kind::Peak => MetricType::Gauge,
                Kind::Histogram => MetricType::Histogram,
            };
            // The encoder adds the suffix of counters.
            let name = format!("{PREFIX}{}", row.name.trim_end_matches("_total"));
            let mut encoder = encoder.encode_descriptor(&name, &row.description(), None, metric_type)?;
            for (values, value) in family {
                encode_value(encoder.encode_family(&LabelSet { names: row.labels, values })?, row.kind, value)?;
            }
        }
        Ok(())
    }
}

/// Whole numbers have no decimal point, so that scripts can parse them as integers.
fn encode_value(mut encoder: MetricEncoder<'_>, kind: Kind, value: &Value) -> fmt::Result {
    match *value {
        Value::Number(number) => match (kind, number.fract() == 0.0) {
            (Kind::Counter, true) => encoder.encode_counter::<NoLabelSet, _, f64>(&(number as u64), None),
            (Kind::Counter, false) => encoder.encode_counter::<NoLabelSet, _, f64>(&number, None),
            (_, true) => encoder.encode_gauge(&(number as i64)),
            (_, false) => encoder.encode_gauge(&number),
        },
        Value::Histogram(ref histogram) => {
            let buckets: Vec<_> = histogram.buckets().collect();
            encoder.encode_histogram::<NoLabelSet>(histogram.sum(), histogram.count(), &buckets, None)
        }
    }
}

struct LabelSet<'a> {
    names: &'static [&'static str],
    values: &'a Labels,
}

impl EncodeLabelSet for LabelSet<'_> {
    fn encode(&self, encoder: &mut LabelSetEncoder<'_>) -> fmt::Result {
        self.names.iter().copied().zip(self.values).try_for_each(|label| label.encode(encoder.encode_label()))
    }
}

impl EncodeLabelValue for &Label {
    fn encode(&self, encoder: &mut LabelValueEncoder<'_>) -> fmt::Result {
        match self {
            Label::Unused => Ok(()),
            Label::Number(number) => number.encode(encoder),
            Label::Text(text) => (&**text).encode(encoder),
        }
    }
}
