//! The two kinds of time. Deadlines are [`MonotonicMs`], and dates are [`TimestampMs`] (ADR 0048).

use thalweg_protocol::TimestampMs;

/// Dates that differ by at most this much agree. A time daemon keeps clocks far closer.
pub const CLOCK_TOLERANCE_MS: u64 = 60_000;

/// Milliseconds on a clock that is never set. They have a meaning only within one process, and are never stored.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct MonotonicMs(pub i64);

impl MonotonicMs {
    #[must_use]
    pub const fn plus(self, delay_ms: i64) -> Self {
        Self(self.0.saturating_add(delay_ms))
    }

    /// Negative if `earlier` is later.
    #[must_use]
    pub const fn since(self, earlier: Self) -> i64 {
        self.0.saturating_sub(earlier.0)
    }
}

/// The time of an event.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Now {
    /// For deadlines.
    pub monotonic: MonotonicMs,
    /// For records. It may step in either direction.
    pub date: TimestampMs,
    /// Whether this node's clock agrees with most nodes'.
    pub is_agreed: bool,
}

impl Now {
    /// The date by which stored state may expire.
    #[must_use]
    pub fn agreed_date(self) -> Option<TimestampMs> {
        self.is_agreed.then_some(self.date)
    }
}

#[cfg(test)]
impl Now {
    pub(crate) const fn at(ms: i64) -> Self {
        Self { monotonic: MonotonicMs(ms), date: TimestampMs(ms), is_agreed: true }
    }

    /// Lets time pass on both clocks.
    pub(crate) fn pass(&mut self, ms: i64) {
        self.monotonic.0 += ms;
        self.date.0 += ms;
    }

    pub(crate) fn pass_until(&mut self, deadline: MonotonicMs) {
        self.pass(deadline.since(self.monotonic).max(0));
    }
}
