//! The form of the table of metrics.

use thalweg_model::config::monitoring::Detail;

/// The prefix of all names.
pub(crate) const PREFIX: &str = "thalweg_";

/// A metric's type, which also decides how the values of several cores are merged.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Kind {
    Counter,
    /// A gauge whose parts are summed.
    Gauge,
    /// A gauge that is the maximum of its parts.
    Peak,
    Histogram,
}

/// One row of the table.
#[derive(Debug)]
pub(crate) struct Row {
    #[cfg_attr(not(test), expect(dead_code, reason = "a heading of the reference page"))]
    pub(crate) area: &'static str,
    /// Without [`PREFIX`].
    pub(crate) name: &'static str,
    pub(crate) kind: Kind,
    pub(crate) labels: &'static [&'static str],
    /// The lowest detail that includes the metric, or `None` if all do.
    pub(crate) detail: Option<Detail>,
    pub(crate) help: &'static str,
}

impl Row {
    /// The help text as whole sentences.
    pub(crate) fn description(&self) -> String {
        format!("{}.", self.help)
    }

    /// Whether clients decide the number of series, so that `thalweg.metrics.series.max` applies.
    pub(crate) fn is_unbounded(&self) -> bool {
        self.labels.iter().any(|label| ["topic", "group", "software"].contains(label))
    }
}

macro_rules! metrics {
    (@optional) => { None };
    (@optional $value:expr) => { Some($value) };
    ($($area:literal {
        $($name:ident: $kind:ident[$($label:ident),*] $(from $detail:ident)?, $help:literal;)*
    })*) => {
        #[expect(non_camel_case_types, reason = "a search for a metric's name finds its source")]
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
        pub(crate) enum Metric {
            $($($name,)*)*
        }

        impl Metric {
            pub(crate) const ALL: &[Self] = &[$($(Self::$name,)*)*];

            pub(crate) fn row(self) -> &'static super::schema::Row {
                match self {
                    $($(Self::$name => &super::schema::Row {
                        area: $area,
                        name: stringify!($name),
                        kind: super::schema::Kind::$kind,
                        labels: &[$(stringify!($label)),*],
                        detail: metrics!(@optional $(thalweg_model::config::monitoring::Detail::$detail)?),
                        help: $help,
                    },)*)*
                }
            }
        }
    };
}

pub(super) use metrics;
