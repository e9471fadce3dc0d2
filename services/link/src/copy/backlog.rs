//! The age of the oldest record that a compacted mirror lacks. Sans-IO.
//!
//! A source removes tombstones and transaction markers after `delete.retention.ms`. A copy that is further behind, and
//! finds a gap, may keep a deleted key for ever, or a transaction open.

use std::time::{Duration, Instant};

/// A shorter wait for a fetch is no pause of a first copy. It would start over again and again.
const FIRST_COPY_PAUSE_MIN: Duration = Duration::from_secs(60);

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

    pub(super) const fn of_first_copy(now: Instant) -> Self {
        Self { is_first_copy: true, ..Self::of_age(Duration::ZERO, now) }
    }

    /// Whether the source may have removed a tombstone that the copy lacks.
    pub(super) fn has_outlasted(&self, retention: Duration, now: Instant) -> bool {
        let limit = if self.is_first_copy { retention.max(FIRST_COPY_PAUSE_MIN) } else { retention };
        self.age + now.saturating_duration_since(self.known_at) > limit
    }

    /// Takes the ends of the copy and of the source after a fetch.
    pub(super) fn note(&mut self, end: i64, source_end: i64, retention: Duration, now: Instant) {
        if end >= source_end {
            *self = Self::of_age(Duration::ZERO, now);
            return;
        }
        if self.is_first_copy && !self.has_outlasted(retention, now) {
            self.known_at = now;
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
        assert_eq!(play(Backlog::of_first_copy, fetches), [false, false, true, true]);
    }
}
