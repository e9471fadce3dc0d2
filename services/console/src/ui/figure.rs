//! A number, and what is known about it. Pages print a count or a measurement only through this type.

use std::time::Duration;

#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) enum Figure {
    Known(f64),
    /// A part of it is missing.
    AtLeast(f64),
    /// It was known so long ago.
    Stale(f64, Duration),
    /// Its first measurement is under way.
    Pending,
    /// The visitor lacks the right to see it.
    Forbidden,
    Unknown,
    /// There is nothing to measure, such as the limit of a quota that has none.
    Absent,
}

impl Figure {
    /// The exact number of some items.
    pub(crate) fn count(number: impl TryInto<i64>) -> Self {
        Self::Known(number.try_into().unwrap_or(i64::MAX) as f64)
    }

    /// In seconds.
    pub(crate) fn of_ms(ms: u64) -> Self {
        Self::Known(ms as f64 / 1000.0)
    }

    pub(crate) const fn value(self) -> Option<f64> {
        match self {
            Self::Known(value) | Self::AtLeast(value) | Self::Stale(value, _) => Some(value),
            Self::Pending | Self::Forbidden | Self::Unknown | Self::Absent => None,
        }
    }

    /// `change` must not decrease, or a lower bound would become an upper one.
    pub(crate) fn map(self, change: impl FnOnce(f64) -> f64) -> Self {
        match self {
            Self::Known(value) => Self::Known(change(value)),
            Self::AtLeast(value) => Self::AtLeast(change(value)),
            Self::Stale(value, age) => Self::Stale(change(value), age),
            other => other,
        }
    }

    /// Adds a part that cannot be measured, unless there is none.
    pub(crate) fn at_least_unless(self, is_whole: bool) -> Self {
        if is_whole { self } else { self.combine(Self::Unknown, f64::max) }
    }

    /// Adds a part that the visitor may not see, if there is one.
    pub(crate) fn with_hidden(self, has_hidden: bool) -> Self {
        if has_hidden { self.combine(Self::Forbidden, f64::max) } else { self }
    }

    pub(crate) fn sum(parts: impl IntoIterator<Item = Self>) -> Self {
        parts.into_iter().fold(Self::Absent, |sum, part| sum.combine(part, |a, b| a + b))
    }

    pub(crate) fn max(parts: impl IntoIterator<Item = Self>) -> Self {
        parts.into_iter().fold(Self::Absent, |max, part| max.combine(part, f64::max))
    }

    /// No part is negative, so the known ones bound the whole.
    fn combine(self, other: Self, join: fn(f64, f64) -> f64) -> Self {
        use Figure::{Absent, AtLeast, Forbidden, Known, Pending, Stale, Unknown};
        match (self, other) {
            (Absent, only) | (only, Absent) => only,
            (Pending, _) | (_, Pending) => Pending,
            (Known(a), Known(b)) => Known(join(a, b)),
            (Stale(a, age), Known(b) | Stale(b, _)) | (Known(a), Stale(b, age)) => Stale(join(a, b), age),
            (Known(0.0) | Forbidden, Forbidden) | (Forbidden, Known(0.0)) => Forbidden,
            _ => [self, other].into_iter().filter_map(Self::value).reduce(join).map_or(Unknown, AtLeast),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Figure::{self, Absent, AtLeast, Forbidden, Known, Pending, Stale, Unknown};
    use super::*;

    #[test]
    fn a_sum_is_known_only_if_all_its_parts_are() {
        let minute = Duration::from_secs(60);
        for (a, b, expected) in [
            (Known(1.0), Known(2.0), Known(3.0)),
            (Known(1.0), Absent, Known(1.0)),
            (Known(1.0), AtLeast(2.0), AtLeast(3.0)),
            (Known(1.0), Stale(2.0, minute), Stale(3.0, minute)),
            (Known(1.0), Unknown, AtLeast(1.0)),
            (Known(1.0), Forbidden, AtLeast(1.0)),
            (Known(1.0), Pending, Pending),
            (Known(0.0), Forbidden, Forbidden),
            (Unknown, Forbidden, Unknown),
        ] {
            assert_eq!([Figure::sum([a, b]), Figure::sum([b, a])], [expected; 2], "{a:?} + {b:?}");
        }
    }
}
