//! The schema ids that the registry skips after a fork of its topic (ADR 0077).

use thalweg_model::metadata::clock_number;
use thalweg_protocol::TimestampMs;

/// The other history may have given out this many ids whose schemas are missing here.
const IDS_SKIPPED: i32 = 100_000;
/// The width of the random part of a gap.
const SPREAD: u32 = 1 << 20;

/// Two histories that continue from one state know nothing of each other. The clock separates their ids if they begin
/// weeks apart, and chance does otherwise.
#[derive(Clone, Copy, Debug)]
pub(crate) struct IdGap {
    clock: i32,
    width: i32,
}

impl IdGap {
    pub(crate) fn new(date: TimestampMs, random: u32) -> Self {
        Self { clock: clock_number(date), width: IDS_SKIPPED + (random % SPREAD).cast_signed() }
    }

    /// The last skipped id of a context with this highest one.
    pub(crate) fn end_after(self, highest_id: i32) -> i32 {
        highest_id.max(self.clock).saturating_add(self.width)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{Record, State, Subject};

    #[test]
    fn every_context_skips_and_two_continuations_of_one_state_differ() {
        let known = Subject::new(":.known:");
        let highest_ids = |random| {
            let mut state = State::default();
            state.apply(Record::HighestIds([(known.clone(), 7)].into()));
            state.apply(Record::HighestIds(state.highest_ids_after(IdGap::new(TimestampMs(0), random))));
            ["plain", ":.known:a", ":.lost:a"].map(|subject| state.highest_id(&Subject::new(subject)))
        };

        assert_eq!(highest_ids(0), [100_000, 100_007, 100_000]);
        assert_eq!(highest_ids(5000), [105_000, 105_007, 105_000]);
    }
}
