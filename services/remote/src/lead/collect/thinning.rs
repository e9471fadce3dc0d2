//! Decides which cuts stay. Sans-IO.
//!
//! Time is divided into slots, which widen with age, and the first cut of each slot stays. A slot's width is a power of
//! two, so the first cut of a wide slot was also the first of each narrower one.
//! Of a row of equal cuts, as an idle cluster takes them, the first and the last stay.

use std::collections::BTreeSet;
use std::time::Duration;

use thalweg_protocol::TimestampMs;

use crate::point::{Digest, Part};

/// A slot is at most this fraction of its age wide.
const SLOTS_PER_AGE: u64 = 4;
/// 35 minutes. A longer retention than a day has wider slots.
const SLOT_MS_MAX: u64 = 1 << 21;
const WIDEST_SLOTS_PER_RETENTION: u64 = 32;
/// Applies also while the clocks disagree.
const CUTS_MAX: usize = 10_000;

pub(super) struct Policy {
    pub(super) retention: Duration,
    /// This many of the newest cuts stay at any age, unless they are repetitions.
    pub(super) newest_kept: usize,
}

#[derive(Clone, Copy)]
pub(super) struct Summary {
    pub(super) date: TimestampMs,
    /// `None` if the cut is unreadable.
    pub(super) content: Option<Digest>,
}

#[derive(Clone, Copy)]
struct Neighbours<'a> {
    previous: Option<&'a Summary>,
    next: Option<&'a Summary>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Fate {
    Kept,
    /// An earlier cut stands for its slot.
    Thinned,
    Expired,
}

impl Summary {
    fn has_content_of(&self, other: &Self) -> bool {
        self.content.is_some() && self.content == other.content
    }

    fn shares_slot(&self, other: &Self, width_bits: u32) -> bool {
        self.date.0 >> width_bits == other.date.0 >> width_bits
    }
}

impl Policy {
    /// `cuts` are in their order. `now` is `None` while the nodes' clocks disagree.
    pub(super) fn fates(&self, cuts: &[Summary], now: Option<TimestampMs>) -> Vec<Fate> {
        let mut fates = Vec::with_capacity(cuts.len());
        for (position, cut) in cuts.iter().enumerate() {
            let previous = position.checked_sub(1).and_then(|before| cuts.get(before));
            let neighbours = Neighbours { previous, next: cuts.get(position + 1) };
            let later_count = cuts.len() - position - 1;

            fates.push(match now {
                _ if self.is_repetition(cut, neighbours) => Fate::Thinned,
                _ if later_count < self.newest_kept => Fate::Kept,
                _ if later_count >= CUTS_MAX || self.retention.is_zero() => Fate::Expired,
                Some(now) => self.fate_by_age(cut, neighbours, now),
                None => Fate::Kept,
            });
        }
        fates
    }

    /// Whether the cut adds nothing to its neighbours, at any age that it can reach.
    fn is_repetition(&self, cut: &Summary, neighbours: Neighbours<'_>) -> bool {
        let Some((previous, next)) = neighbours.previous.zip(neighbours.next) else { return false };
        let widest_bits = self.slot_width_bits(self.retention.as_millis() as u64);
        cut.has_content_of(previous) && cut.has_content_of(next) && cut.shares_slot(previous, widest_bits)
    }

    fn fate_by_age(&self, cut: &Summary, neighbours: Neighbours<'_>, now: TimestampMs) -> Fate {
        // A clock that was far ahead must not keep erased records until its date comes.
        let age_ms = now.0.abs_diff(cut.date.0);
        if age_ms > self.retention.as_millis() as u64 {
            return Fate::Expired;
        }

        let width_bits = self.slot_width_bits(age_ms);
        let is_first = neighbours.previous.is_none_or(|previous| !cut.shares_slot(previous, width_bits));
        // Its repetitions are gone, so it also stands for their slots.
        let reaches_later_slot =
            neighbours.next.is_some_and(|next| cut.has_content_of(next) && !cut.shares_slot(next, width_bits));
        if is_first || reaches_later_slot { Fate::Kept } else { Fate::Thinned }
    }

    fn slot_width_bits(&self, age_ms: u64) -> u32 {
        let widest_ms = SLOT_MS_MAX.max(self.retention.as_millis() as u64 / WIDEST_SLOTS_PER_RETENTION);
        (age_ms / SLOTS_PER_AGE).clamp(1, widest_ms).ilog2()
    }
}

/// Whether each cut is the newest that is readable, or whole, or that has a topic or a partition which all later ones
/// lack. Those stay at any age. `lacking` is oldest first, and has `None` for an unreadable cut.
pub(super) fn last_copies(lacking: &[Option<&BTreeSet<Part>>]) -> Vec<bool> {
    let mut are_last = vec![false; lacking.len()];
    let mut lacked_by_later: Option<BTreeSet<Part>> = None;
    for (is_last, own) in are_last.iter_mut().zip(lacking).rev() {
        let Some(own) = own else { continue };
        match &mut lacked_by_later {
            Some(later) => {
                *is_last = !later.is_subset(own);
                later.retain(|part| own.contains(part));
            }
            None => {
                *is_last = true;
                lacked_by_later = Some((*own).clone());
            }
        }
    }
    are_last
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE_MS: i64 = 60_000;
    const DAY_MS: i64 = 1440 * MINUTE_MS;
    const USUAL: Policy = Policy { retention: Duration::from_millis(DAY_MS as u64), newest_kept: 2 };

    fn add_and_thin(cuts: &mut Vec<Summary>, now_ms: i64, content: i64) {
        cuts.push(Summary { date: TimestampMs(now_ms), content: Some(Digest(content.unsigned_abs())) });
        let mut fates = USUAL.fates(cuts, Some(TimestampMs(now_ms))).into_iter();
        cuts.retain(|_| fates.next() == Some(Fate::Kept));
    }

    #[test]
    fn a_cut_each_minute_leaves_few_that_span_the_day() {
        let mut cuts = Vec::new();
        for now_ms in (0..2 * 1440).map(|minute| minute * MINUTE_MS) {
            add_and_thin(&mut cuts, now_ms, now_ms);

            assert!(cuts.len() <= 70, "{}", cuts.len());
            let oldest_age_ms = cuts.first().map_or(0, |oldest| now_ms - oldest.date.0);
            assert!((now_ms.min(DAY_MS - 36 * MINUTE_MS)..=DAY_MS).contains(&oldest_age_ms));
            for (earlier, later) in cuts.iter().zip(cuts.iter().skip(1)) {
                let gap_ms_max = ((now_ms - earlier.date.0) / 4).min(35 * MINUTE_MS) + MINUTE_MS;
                assert!(later.date.0 - earlier.date.0 <= gap_ms_max);
            }
        }
    }

    #[test]
    fn the_newest_whole_cut_and_the_last_copy_of_each_topic_stay() {
        let lacks = |topics: &[u128]| {
            let topics = topics.iter().map(|id| Part::Topic(uuid::Uuid::from_u128(*id)));
            topics.chain([Part::Cluster]).collect::<BTreeSet<_>>()
        };
        let whole = BTreeSet::new();
        let (first, both) = (lacks(&[1]), lacks(&[1, 2]));

        let cuts = [Some(&whole), Some(&whole), None, Some(&first), Some(&first), Some(&both), Some(&both), None];
        assert_eq!(last_copies(&cuts), [false, true, false, false, true, false, true, false]);
        assert_eq!(last_copies(&[Some(&whole), Some(&both), Some(&whole)]), [false, false, true]);
    }

    #[test]
    fn repetitions_go_at_once() {
        let mut cuts = Vec::new();
        (0..8).for_each(|second| add_and_thin(&mut cuts, second * 1000, 1));
        assert_eq!(cuts.iter().map(|cut| cut.date.0).collect::<Vec<_>>(), [0, 7000]);
    }

    #[test]
    fn a_quiet_time_is_restored_as_closely_as_a_busy_one() {
        // The content changes during the first 20 minutes of each hour.
        let content_at = |minute: i64| minute - (minute % 60 - 20).max(0);
        let mut cuts = Vec::new();
        for now in 0..600 {
            add_and_thin(&mut cuts, now * MINUTE_MS, content_at(now));

            for wanted in 0..now {
                let taken = cuts.iter().rfind(|cut| cut.date.0 <= wanted * MINUTE_MS).and_then(|cut| cut.content);
                let gap_minutes_max = ((now - wanted) / 3).min(35) + 1;
                let content_min = content_at((wanted - gap_minutes_max).max(0)).unsigned_abs();
                assert!(taken.is_some_and(|digest| digest.0 >= content_min), "minute {wanted} at {now}");
            }
        }
    }

    #[test]
    fn the_newest_cuts_stay_and_a_disputed_date_deletes_none() {
        let cuts = [0, 1, 2].map(|date_ms| Summary { date: TimestampMs(date_ms), content: None });
        assert_eq!(USUAL.fates(&cuts, Some(TimestampMs(9 * DAY_MS))), [Fate::Expired, Fate::Kept, Fate::Kept]);
        assert_eq!(USUAL.fates(&cuts, None), [Fate::Kept; 3]);
    }
}
