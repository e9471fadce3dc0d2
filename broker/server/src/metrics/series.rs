//! The values of one scrape, by metric and labels.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use thalweg_reactor::Histogram;

use super::Metric;
use super::schema::Kind;

const LABELS_MAX: usize = 3;

/// Longer text is cut. Topic names always fit.
const LABEL_LENGTH_MAX: usize = 255;

/// The value of a label.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub(crate) enum Label {
    #[default]
    Unused,
    Number(i64),
    Text(Arc<str>),
}

impl From<&str> for Label {
    fn from(text: &str) -> Self {
        let end = text.char_indices().nth(LABEL_LENGTH_MAX).map_or(text.len(), |(at, _)| at);
        Self::Text(text.split_at(end).0.into())
    }
}

impl From<&Path> for Label {
    fn from(path: &Path) -> Self {
        Self::Text(path.to_string_lossy().into())
    }
}

impl From<i32> for Label {
    fn from(number: i32) -> Self {
        Self::Number(number.into())
    }
}

/// In the order of the row's label names.
pub(crate) type Labels = [Label; LABELS_MAX];

/// The value of a series.
#[derive(Clone, Debug)]
pub(crate) enum Value {
    Number(f64),
    Histogram(Box<Histogram>),
}

macro_rules! value_from {
    ($($from:ty),* => |$it:ident| $value:expr) => {$(
        impl From<$from> for Value {
            fn from($it: $from) -> Self {
                $value
            }
        }
    )*};
}

value_from!(u64, i64, usize => |number| Self::Number(number as f64));
value_from!(f64 => |number| Self::Number(number));
value_from!(i32, bool => |number| Self::Number(f64::from(number)));
value_from!(Duration => |time| Self::Number(time.as_secs_f64()));
value_from!(&Histogram => |histogram| Self::Histogram(Box::new(histogram.clone())));

/// Values for the same series are merged as the metric's [`Kind`] says.
#[derive(Debug, Default)]
pub(crate) struct Series(pub(crate) BTreeMap<Metric, BTreeMap<Labels, Value>>);

impl Series {
    pub(crate) fn add(&mut self, metric: Metric, labels: &[Label], value: impl Into<Value>) {
        self.add_value(metric, labels, value.into());
    }

    fn add_value(&mut self, metric: Metric, labels: &[Label], value: Value) {
        let row = metric.row();
        assert_eq!(labels.len(), row.labels.len(), "the labels of {metric:?}");
        let labels = std::array::from_fn(|at| labels.get(at).cloned().unwrap_or_default());
        match self.0.entry(metric).or_default().entry(labels) {
            Entry::Vacant(vacant) => drop(vacant.insert(value)),
            Entry::Occupied(known) => match (known.into_mut(), value) {
                (Value::Number(known), Value::Number(value)) if row.kind == Kind::Peak => *known = known.max(value),
                (Value::Number(known), Value::Number(value)) => *known += value,
                (Value::Histogram(known), Value::Histogram(value)) => known.merge(&value),
                _ => unreachable!("{metric:?} has values of two types"),
            },
        }
    }

    pub(crate) fn merge(&mut self, other: &Self) {
        for (metric, family) in &other.0 {
            for (labels, value) in family {
                self.add_value(*metric, labels.split_at(metric.row().labels.len()).0, value.clone());
            }
        }
    }

    /// Keeps the first `series_max` series of each unbounded metric. Returns the number of the others.
    pub(crate) fn truncate(&mut self, series_max: usize) -> usize {
        let unbounded = self.0.iter_mut().filter(|(metric, _)| metric.row().is_unbounded());
        let dropped = unbounded.filter_map(|(_, family)| {
            let first_dropped = family.keys().nth(series_max)?.clone();
            Some(family.split_off(&first_dropped).len())
        });
        dropped.sum()
    }
}
