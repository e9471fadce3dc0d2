//! Logical types, and the text for dates and times.

use jiff::civil::{Date, DateTime, Time};
use jiff::{SignedDuration, Timestamp};

use super::Kind;
use crate::json::{Json, Members};

const MILLISECOND: i128 = 1_000_000;
const MICROSECOND: i128 = 1_000;
const DAY: i128 = 86_400_000 * MILLISECOND;
const EPOCH: DateTime = jiff::civil::date(1970, 1, 1).at(0, 0, 0, 0);

/// The times carry their unit, in nanoseconds.
#[derive(Clone, Copy)]
pub(super) enum Logical {
    Decimal {
        precision: usize,
        scale: i64,
    },
    Date,
    Time(i128),
    Timestamp(i128),
    LocalTimestamp(i128),
    /// Valid, and shown as its underlying type.
    Other,
}

impl Logical {
    /// The specification has a logical type that is unknown or invalid ignored.
    pub(super) fn of(kind: &Kind, properties: &Members) -> Option<Self> {
        Some(match (properties.get("logicalType")?.as_str()?, kind) {
            ("decimal", Kind::Bytes | Kind::Fixed(_)) => {
                let precision = properties.get("precision")?.as_i64()?;
                let scale = properties.get("scale").map_or(Some(0), Json::as_i64)?;
                let capacity = match kind {
                    Kind::Fixed(size) => ((8.0 * *size as f64 - 1.0) * std::f64::consts::LOG10_2) as i64,
                    _ => i32::MAX.into(),
                };
                let is_valid = (1..=capacity).contains(&precision) && (0..=precision).contains(&scale);
                is_valid.then_some(Self::Decimal { precision: precision as usize, scale })?
            }
            ("date", Kind::Int) => Self::Date,
            ("time-millis", Kind::Int) => Self::Time(MILLISECOND),
            ("time-micros", Kind::Long) => Self::Time(MICROSECOND),
            ("timestamp-millis", Kind::Long) => Self::Timestamp(MILLISECOND),
            ("timestamp-micros", Kind::Long) => Self::Timestamp(MICROSECOND),
            ("timestamp-nanos", Kind::Long) => Self::Timestamp(1),
            ("local-timestamp-millis", Kind::Long) => Self::LocalTimestamp(MILLISECOND),
            ("local-timestamp-micros", Kind::Long) => Self::LocalTimestamp(MICROSECOND),
            ("local-timestamp-nanos", Kind::Long) => Self::LocalTimestamp(1),
            ("uuid", Kind::String | Kind::Fixed(16)) | ("duration", Kind::Fixed(12)) | ("big-decimal", Kind::Bytes) => {
                Self::Other
            }
            _ => return None,
        })
    }

    const fn unit(self) -> Option<i128> {
        match self {
            Self::Date => Some(DAY),
            Self::Time(unit) | Self::Timestamp(unit) | Self::LocalTimestamp(unit) => Some(unit),
            Self::Decimal { .. } | Self::Other => None,
        }
    }

    /// `None` for a number outside the calendar, which is then shown as it is.
    pub(super) fn show(self, number: i64) -> Option<String> {
        let nanoseconds = i128::from(number) * self.unit()?;
        let seconds = i64::try_from(nanoseconds / 1_000_000_000).ok()?;
        let moment = EPOCH.checked_add(SignedDuration::new(seconds, (nanoseconds % 1_000_000_000) as i32)).ok()?;
        match self {
            Self::Date => Some(moment.date().to_string()),
            Self::Time(_) => (0..DAY).contains(&nanoseconds).then(|| moment.time().to_string()),
            Self::Timestamp(_) => Some(format!("{moment}Z")),
            _ => Some(moment.to_string()),
        }
    }

    /// `None` also for a time that is finer than the unit.
    pub(super) fn read(self, text: &str) -> Option<i64> {
        let elapsed = match self {
            Self::Date => text.parse::<Date>().ok()?.at(0, 0, 0, 0).duration_since(EPOCH),
            Self::Time(_) => text.parse::<Time>().ok()?.duration_since(Time::midnight()),
            Self::Timestamp(_) => match text.strip_suffix('Z') {
                // `Timestamp` ends a day before the calendar does, and 9999-12-31 is a common sentinel.
                Some(in_utc) => in_utc.parse::<DateTime>().ok()?.duration_since(EPOCH),
                None => text.parse::<Timestamp>().ok()?.as_duration(),
            },
            _ => text.parse::<DateTime>().ok()?.duration_since(EPOCH),
        };
        let (nanoseconds, unit) = (elapsed.as_nanos(), self.unit()?);
        i64::try_from(nanoseconds / unit).ok().filter(|_| nanoseconds % unit == 0)
    }

    pub(super) const fn example(self) -> Option<&'static str> {
        match self {
            Self::Date => Some("a date such as 2026-01-31"),
            Self::Time(_) => Some("a time such as 13:45:00, in the field's precision"),
            Self::Timestamp(_) => Some("a time such as 2026-01-31T13:45:00Z, in the field's precision"),
            Self::LocalTimestamp(_) => Some("a time such as 2026-01-31T13:45:00, in the field's precision"),
            Self::Decimal { .. } | Self::Other => None,
        }
    }
}
