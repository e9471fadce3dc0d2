//! Decides which cuts stay. Sans-IO.
//!
//! Time is divided into slots, which widen with age, and the first cut of each slot stays. A slot's width is a power of
//! two, so the first cut of a wide slot was also the first of each narrower one.

use std::time::Duration;

use thalweg_protocol::TimestampMs;

/// A slot is at most this fraction of its age wide.
const SLOTS_PER_AGE: u64 = 4;
/// 35 minutes. A longer retention than a day has wider slots.
const SLOT_MS_MAX: u64 = 1 << 21;
const WIDEST_SLOTS_PER_RETENTION: u64 = 32;
/// Applies also while the clocks disagree.
const CUTS_MAX: usize = 10_000;

pub(super) struct Policy {
    pub(super) retention: Duration,
    /// This many of the newest cuts stay at any age.
    pub(super) newest_kept: usize,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Fate {
    Kept,
    /// An earlier cut stands for its slot.
    Thinned,
    Expired,
}

impl Policy {
    /// `dates` has the cuts in their order. `now` is `None` while the nodes' clocks disagree.
    pub(super) fn fates(&self, dates: &[TimestampMs], now: Option<TimestampMs>) -> Vec<Fate> {
        let mut fates = Vec::with_capacity(dates.len());
        let mut previous = None;
        for (date, later_count) in dates.iter().zip((0..dates.len()).rev()) {
            fates.push(match now {
                _ if later_count < self.newest_kept => Fate::Kept,
                _ if later_count >= CUTS_MAX || self.retention.is_zero() => Fate::Expired,
                Some(now) => self.fate_by_age(*date, previous, now),
                None => Fate::Kept,
            });
            previous = Some(*date);
        }
        fates
    }

    fn fate_by_age(&self, date: TimestampMs, previous: Option<TimestampMs>, now: TimestampMs) -> Fate {
        // A clock that was far ahead must not keep erased records until its date comes.
        let age_ms = now.0.abs_diff(date.0);
        let retention_ms = self.retention.as_millis() as u64;
        if age_ms > retention_ms {
            return Fate::Expired;
        }

        let widest_ms = SLOT_MS_MAX.max(retention_ms / WIDEST_SLOTS_PER_RETENTION);
        let width_bits = (age_ms / SLOTS_PER_AGE).clamp(1, widest_ms).ilog2();
        let shares_slot = previous.is_some_and(|previous| previous.0 >> width_bits == date.0 >> width_bits);
        if shares_slot { Fate::Thinned } else { Fate::Kept }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE_MS: i64 = 60_000;
    const DAY_MS: i64 = 1440 * MINUTE_MS;
    const USUAL: Policy = Policy { retention: Duration::from_millis(DAY_MS as u64), newest_kept: 2 };

    #[test]
    fn a_cut_each_minute_leaves_few_that_span_the_day() {
        let mut dates = Vec::new();
        for now_ms in (0..2 * 1440).map(|minute| minute * MINUTE_MS) {
            dates.push(TimestampMs(now_ms));
            let mut fates = USUAL.fates(&dates, Some(TimestampMs(now_ms))).into_iter();
            dates.retain(|_| fates.next() == Some(Fate::Kept));

            assert!(dates.len() <= 70, "{}", dates.len());
            let oldest_age_ms = dates.first().map_or(0, |oldest| now_ms - oldest.0);
            assert!((now_ms.min(DAY_MS - 36 * MINUTE_MS)..=DAY_MS).contains(&oldest_age_ms));
            for (earlier, later) in dates.iter().zip(dates.iter().skip(1)) {
                let gap_ms_max = ((now_ms - earlier.0) / 4).min(35 * MINUTE_MS) + MINUTE_MS;
                assert!(later.0 - earlier.0 <= gap_ms_max);
            }
        }
    }

    #[test]
    fn the_newest_cuts_stay_and_a_disputed_date_deletes_none() {
        let dates = [0, 1, 2].map(TimestampMs);
        assert_eq!(USUAL.fates(&dates, Some(TimestampMs(9 * DAY_MS))), [Fate::Expired, Fate::Kept, Fate::Kept]);
        assert_eq!(USUAL.fates(&dates, None), [Fate::Kept; 3]);
    }
}
