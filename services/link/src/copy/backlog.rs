//! The age of the oldest record that a compacted mirror lacks. Sans-IO.
//!
//! A source removes tombstones and transaction markers after `delete.retention.ms`. A copy that is further behind, and
//! finds a gap, may keep a deleted key for ever, or a transaction open.

use std::time::{Duration, Instant};

use crate::status::age_ms;

/// A shorter wait for a fetch is no pause of a first copy. It would start over again and again.
const FIRST_COPY_PAUSE_MIN: Duration = Duration::from_secs(60);
/// A record's date may be this far ahead of the node's clock, and still count as the present.
const CLOCK_SKEW_MAX_MS: i64 = 60_000;

/// A producer chooses the timestamp. Without one that can be true, the record may have any age.
pub(super) fn age_of_record(timestamp_ms: Option<i64>, now_ms: i64) -> Duration {
    match timestamp_ms {
        Some(written_ms) if written_ms > 0 && written_ms <= now_ms.saturating_add(CLOCK_SKEW_MAX_MS) => {
            Duration::from_millis(age_ms(written_ms, now_ms))
        }
        _ => Duration::MAX,
    }
}

#[derive(Clone, Copy)]
pub(super) struct Backlog {
    /// The age, as it was at `known_at`.
    age: Duration,
    known_at: Instant,
    /// An end of the source that the copy has yet to reach.
    goal: Option<Sighting>,
    /// The copy began with nothing, so the gaps that it finds are no news. Only its pauses count.
    is_first_copy: bool,
}

#[derive(Clone, Copy)]
struct Sighting {
    end: i64,
    at: Instant,
}

impl Backlog {
    pub(super) const fn of_age(age: Duration, now: Instant) -> Self {
        Self { age, known_at: now, goal: None, is_first_copy: false }
    }

    /// `pause` is the longest that the copy can have made before `now`.
    pub(super) const fn of_first_copy(pause: Duration, now: Instant) -> Self {
        Self { is_first_copy: true, ..Self::of_age(pause, now) }
    }

    /// The one that is further behind. Only pauses count for a first copy, so it is not compared.
    pub(super) fn or_older(self, other: Self, now: Instant) -> Self {
        if self.is_first_copy || other.is_first_copy || self.age_at(now) >= other.age_at(now) { self } else { other }
    }

    fn age_at(&self, now: Instant) -> Duration {
        self.age.saturating_add(now.saturating_duration_since(self.known_at))
    }

    /// Whether the source may have removed a tombstone that the copy lacks.
    pub(super) fn has_outlasted(&self, retention: Duration, now: Instant) -> bool {
        let limit = if self.is_first_copy { retention.max(FIRST_COPY_PAUSE_MIN) } else { retention };
        self.age_at(now) > limit
    }

    /// Takes the ends of the copy and of the source after a fetch.
    pub(super) fn note(&mut self, end: i64, source_end: i64, retention: Duration, now: Instant) {
        if end >= source_end {
            *self = Self::of_age(Duration::ZERO, now);
            return;
        }
        if self.is_first_copy && !self.has_outlasted(retention, now) {
            *self = Self::of_first_copy(Duration::ZERO, now);
            return;
        }

        self.is_first_copy = false;
        if let Some(reached) = self.goal.filter(|goal| end >= goal.end) {
            *self = Self::of_age(Duration::ZERO, reached.at);
        }
        self.goal.get_or_insert(Sighting { end: source_end, at: now });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RETENTION: Duration = Duration::from_secs(100);

    /// Each fetch has its second, and the ends of the copy and of the source. Returns whether a gap in it counts.
    fn play<const N: usize>(begin: fn(Instant) -> Backlog, fetches: [(u64, i64, i64); N]) -> [bool; N] {
        let start = Instant::now();
        let mut backlog = begin(start);
        fetches.map(|(second, end, source_end)| {
            let now = start + Duration::from_secs(second);
            let has_outlasted = backlog.has_outlasted(RETENTION, now);
            backlog.note(end, source_end, RETENTION, now);
            has_outlasted
        })
    }

    #[test]
    fn a_pause_counts_until_the_copy_has_all_that_was_written_in_it() {
        let current = |now| Backlog::of_age(Duration::ZERO, now);
        let fetches = [(1, 10, 10), (200, 20, 50), (201, 30, 55), (202, 50, 60), (203, 55, 65)];
        assert_eq!(play(current, fetches), [false, true, true, true, false]);
    }

    #[test]
    fn a_slow_first_copy_goes_on_unless_it_pauses() {
        let fetches = [(90, 10, 99), (180, 20, 99), (400, 30, 99), (401, 40, 99)];
        assert_eq!(play(|now| Backlog::of_first_copy(Duration::ZERO, now), fetches), [false, false, true, true]);
    }

    #[test]
    fn a_new_leader_of_an_old_first_copy_assumes_a_pause() {
        let fetches = [(1, 10, 99), (2, 20, 99)];
        assert_eq!(play(|now| Backlog::of_first_copy(RETENTION / 2, now), fetches), [false, false]);
        assert_eq!(play(|now| Backlog::of_first_copy(RETENTION * 2, now), fetches), [true, true]);
    }

    #[test]
    fn a_record_without_a_past_date_proves_no_age() {
        assert_eq!(age_of_record(Some(4_000), 5_000), Duration::from_secs(1));
        assert_eq!(age_of_record(Some(6_000), 5_000), Duration::ZERO, "the clocks differ a little");
        for timestamp_ms in [None, Some(-1), Some(3_600_000)] {
            assert_eq!(age_of_record(timestamp_ms, 5_000), Duration::MAX);
        }
    }
}
