//! Keeps a core's writes within its share of a drive's flushes, while waiting gathers records (ADR 0026). Sans-IO.
//!
//! Clients that wait for their responses send again early in a pause, and then only lose time. Other records keep
//! arriving to its end. So pauses go on while records arrive in their last part, and are tried again ever more seldom.

use std::time::{Duration, Instant};

/// A pause is worth its time if a record arrives in this last part of it.
const LAST_PART: u32 = 3;
/// Each such pause adds one to the credit, and each other one takes this much.
const WASTE_COST: u32 = 2;
const CREDIT_MAX: u32 = 16;
/// The overlapping writes between two trials.
const BACKOFF_MIN: u32 = 16;
const BACKOFF_MAX: u32 = 4096;

#[derive(Default)]
pub(super) struct Pace {
    credit: u32,
    backoff: u32,
    /// Overlapping writes until the next trial.
    left: u32,
    /// The beginning of the current pause's last part.
    last_part_at: Option<Instant>,
    has_late_arrival: bool,
}

impl Pace {
    /// Whether a pause follows the write that starts now. `overlaps` tells whether it has met another write.
    pub(super) fn begin(&mut self, now: Instant, interval: Duration, overlaps: bool) -> bool {
        if self.credit == 0 {
            if !overlaps {
                return false;
            }
            if let Some(left) = self.left.checked_sub(1) {
                self.left = left;
                return false;
            }
        }
        self.last_part_at = Some(now + interval - interval / LAST_PART);
        self.has_late_arrival = false;
        true
    }

    /// For a transaction's write. Its coordinator's records follow, and must not wait either.
    pub(super) fn suspend(&mut self) {
        self.credit = 0;
        self.left = self.left.max(BACKOFF_MIN);
    }

    pub(super) fn note_arrival(&mut self, now: Instant) {
        self.has_late_arrival |= self.last_part_at.is_some_and(|at| now >= at);
    }

    /// For a pause that has run its time.
    pub(super) fn end(&mut self) {
        self.last_part_at = None;
        self.credit = if self.has_late_arrival {
            CREDIT_MAX.min(self.credit + 1)
        } else {
            self.credit.saturating_sub(WASTE_COST)
        };

        if self.credit == CREDIT_MAX {
            self.backoff = 0;
        } else if self.credit == 0 {
            self.backoff = (2 * self.backoff).clamp(BACKOFF_MIN, BACKOFF_MAX);
            self.left = self.backoff;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INTERVAL: Duration = Duration::from_millis(1);

    /// The pauses among 10 000 writes. In each pause, the last record arrives after this time.
    fn pauses(pace: &mut Pace, overlaps: bool, arrival_us: u64) -> usize {
        let now = Instant::now();
        let is_paused = |_: &i32| {
            let is_paused = pace.begin(now, INTERVAL, overlaps);
            if is_paused {
                pace.note_arrival(now + Duration::from_micros(arrival_us));
                pace.end();
            }
            is_paused
        };
        (0..10_000).filter(is_paused).count()
    }

    #[test]
    fn a_lone_write_starts_at_once() {
        assert_eq!(pauses(&mut Pace::default(), false, 900), 0);
    }

    #[test]
    fn the_writes_after_a_transactions_write_start_at_once() {
        let mut pace = Pace::default();
        pauses(&mut pace, true, 900);
        pace.suspend();
        assert_eq!(pauses(&mut pace, true, 900), 10_000 - BACKOFF_MIN as usize);
    }

    #[test]
    fn pauses_go_on_only_while_they_gather_records() {
        let mut pace = Pace::default();
        assert_eq!(pauses(&mut pace, true, 900), 10_000);
        assert!(pauses(&mut pace, true, 300) < 20, "clients that wait for their responses");
        assert!(pauses(&mut pace, true, 900) > 10_000 - BACKOFF_MAX as usize);
    }
}
