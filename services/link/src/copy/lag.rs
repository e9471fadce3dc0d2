//! How far a copy is behind its source. Sans-IO.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::{Duration, Instant};

use thalweg_raft_types::Limit;

/// A copy that had everything this recently counts as current. A fetch waits at the source for less.
const CURRENT_WITHIN: Duration = Duration::from_secs(2);
const SIGHTINGS_MAX: usize = 32;

pub(super) struct Lag {
    source_end: Option<i64>,
    end: i64,
    /// The source's ends beyond the copy, each with the last time at which it was seen.
    ahead: VecDeque<(i64, Instant)>,
    /// The last time at which the source had nothing that the copy lacks now.
    complete_at: Instant,
    /// The lag before this leader began, until it has once reached an end of the source. `None` before it is known.
    inherited: Option<Duration>,
    bytes_per_offset: u64,
}

impl Lag {
    pub(super) const fn new(now: Instant) -> Self {
        Self {
            source_end: None,
            end: 0,
            ahead: VecDeque::new(),
            complete_at: now,
            inherited: None,
            bytes_per_offset: 0,
        }
    }

    pub(super) const fn source_end(&self) -> Option<i64> {
        self.source_end
    }

    /// `None` if the source has answered without news.
    pub(super) fn note_source(&mut self, end: Option<i64>, now: Instant) {
        self.source_end = end.or(self.source_end);
        let Some(end) = self.source_end else { return };
        self.ahead.truncate(self.ahead.partition_point(|(earlier, _)| *earlier < end));
        if Limit::Sightings.is_reached(self.ahead.len(), SIGHTINGS_MAX) {
            self.ahead = self.ahead.iter().copied().step_by(2).collect();
        }
        self.ahead.push_back((end, now));
        self.note_copy(self.end);
    }

    pub(super) fn note_copy(&mut self, end: i64) {
        self.end = end;
        while let Some((_, at)) = self.ahead.front().copied().filter(|(ahead, _)| *ahead <= end) {
            self.complete_at = at;
            self.inherited = Some(Duration::ZERO);
            self.ahead.pop_front();
        }
    }

    /// A new leader knows only that the missing records were written after the last one that it has.
    pub(super) fn note_last_record(&mut self, age: Duration, now: Instant) {
        self.inherited.get_or_insert(age.saturating_sub(now.saturating_duration_since(self.complete_at)));
    }

    /// Whether the copy is behind, by a time that may have begun before this leader.
    pub(super) fn is_undated(&self) -> bool {
        self.inherited.is_none() && !self.ahead.is_empty()
    }

    pub(super) fn note_size(&mut self, bytes: usize, offsets: i64) {
        self.bytes_per_offset = (bytes as u64).checked_div(offsets.unsigned_abs()).unwrap_or(self.bytes_per_offset);
    }

    pub(super) fn bytes(&self) -> u64 {
        let offsets = self.source_end.map_or(0, |source_end| source_end.saturating_sub(self.end).max(0));
        offsets.unsigned_abs().saturating_mul(self.bytes_per_offset)
    }

    pub(super) fn time(&self, now: Instant) -> Duration {
        let time = now.saturating_duration_since(self.complete_at);
        if !self.ahead.is_empty() {
            return time + self.inherited.unwrap_or_default();
        }
        if time < CURRENT_WITHIN { Duration::ZERO } else { time }
    }
}

/// Whether a copy closes its gap. It may yield only then, or it might never catch up with a busy source.
#[derive(Default)]
pub(super) struct Gain {
    /// The ends of the copy and of the source when the gap opened.
    start: Option<(i64, i64)>,
    pub(super) is_gaining: bool,
}

impl Gain {
    /// A copy gains while it has advanced twice as far as its source.
    pub(super) fn note(&mut self, copied: Range<i64>, source_end: i64) {
        let (start, source_start) = *self.start.get_or_insert((copied.start, source_end));
        self.is_gaining = copied.end.saturating_sub(start) / 2 >= source_end.saturating_sub(source_start);
        if copied.end >= source_end {
            self.start = Some((copied.end, source_end));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_gains_on_a_backlog_and_not_on_a_busy_source() {
        let mut gain = Gain::default();
        let steps = [(0..10, 100), (10..20, 105), (20..30, 130), (30..130, 130), (130..150, 200)];
        let gaining = steps.map(|(copied, source_end)| (gain.note(copied, source_end), gain.is_gaining).1);
        assert_eq!(gaining, [true, true, false, true, false]);
    }

    #[test]
    fn a_new_leader_inherits_the_age_of_its_last_record_until_it_has_caught_up() {
        let now = Instant::now();
        let mut lag = Lag::new(now);
        lag.note_copy(10);
        lag.note_last_record(Duration::from_secs(3600), now);
        assert_eq!(lag.time(now), Duration::ZERO, "the source may be idle");

        lag.note_source(Some(50), now);
        assert_eq!(lag.time(now).as_secs(), 3600);
        lag.note_copy(50);
        lag.note_source(Some(60), now);
        assert_eq!(lag.time(now), Duration::ZERO);
    }

    #[test]
    fn the_time_grows_with_missing_records_and_with_silence() {
        let start = Instant::now();
        let (mut lag, at) = (Lag::new(start), |seconds| start + Duration::from_secs(seconds));
        (1..=5).for_each(|second| lag.note_source(Some(second * 10), at(second.unsigned_abs())));
        lag.note_size(1000, 10);
        lag.note_copy(25);
        assert_eq!((lag.time(at(6)).as_secs(), lag.bytes()), (4, 2500));
        lag.note_copy(50);
        lag.note_source(None, at(7));
        assert_eq!([8, 60].map(|second| lag.time(at(second)).as_secs()), [0, 53]);
    }
}
