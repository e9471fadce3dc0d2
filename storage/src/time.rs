//! The store's two kinds of time. Deadlines are [`Instant`]s, and dates are [`TimestampMs`] (ADR 0048).

use std::time::{Duration, Instant};

use thalweg_protocol::TimestampMs;

/// One reading of both clocks.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Moment {
    pub instant: Instant,
    /// It may step in either direction.
    pub date: TimestampMs,
    /// Whether this node's clock agrees with most nodes'.
    pub is_agreed: bool,
}

impl Moment {
    /// The date by which data may expire.
    pub fn agreed_date(self) -> Option<TimestampMs> {
        self.is_agreed.then_some(self.date)
    }

    /// Whether `date` is known to be more than `limit_ms` ago. A negative limit means never.
    pub(crate) fn has_expired(self, date: TimestampMs, limit_ms: i64) -> bool {
        self.is_agreed && limit_ms >= 0 && self.date.0.saturating_sub(date.0) > limit_ms
    }

    /// The time by which the date was set forward after `earlier`.
    pub(crate) fn step_since_ms(self, earlier: Self) -> i64 {
        let passed = self.instant.saturating_duration_since(earlier.instant);
        let passed_ms = i64::try_from(passed.as_millis()).unwrap_or(i64::MAX);
        self.date.0.saturating_sub(earlier.date.0).saturating_sub(passed_ms)
    }
}

/// Judges a reading of the host's clocks by those of the other nodes.
pub type DateCheck = Box<dyn Fn(Instant, TimestampMs) -> Moment>;

/// A negative delay counts as none. An `Instant` has 64 bits of seconds, so no delay overflows it.
pub(crate) fn after(now: Instant, delay_ms: i64) -> Instant {
    now + Duration::from_millis(delay_ms.max(0).unsigned_abs())
}
