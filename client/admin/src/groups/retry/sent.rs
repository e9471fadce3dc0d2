//! The offsets of one partition of a queue whose letters were sent back. Sans-IO.
//!
//! They are stored as a group's committed offset with its metadata, such as `retried 120+3 2+1`. Each pair is the
//! distance from the previous range's end, and a length. The committed offset is the end of the last range.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::ops::Range;

use thalweg_messages::dead_letters::MEMORY_TAG as TAG;

/// Kafka's default for `offset.metadata.max.bytes`.
pub(super) const METADATA_BYTES_MAX: usize = 4096;

/// The end of each range, by its start. No two of them touch.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub(super) struct SentOffsets(BTreeMap<i64, i64>);

impl SentOffsets {
    /// A fork or a reset lowers the committed offset. The offsets from there on may then have other letters.
    pub(super) fn from_commit(offset: i64, metadata: &str) -> Self {
        let mut sent = Self::default();
        let mut end = 0_i64;
        for pair in metadata.strip_prefix(TAG).unwrap_or_default().split_whitespace() {
            let numbers =
                pair.split_once('+').and_then(|(gap, length)| Some((gap.parse().ok()?, length.parse().ok()?)));
            let Some((gap, length)) = numbers else { break };
            let start = end.saturating_add_unsigned(gap);
            end = start.saturating_add_unsigned(length);
            sent.add(start..end.min(offset));
        }
        sent
    }

    pub(super) fn to_commit(&self) -> (i64, String) {
        let mut metadata = TAG.to_owned();
        let mut previous_end = 0;
        for (start, end) in &self.0 {
            _ = write!(metadata, " {}+{}", start - previous_end, end - start);
            previous_end = *end;
        }
        (previous_end, metadata)
    }

    pub(super) fn has(&self, offset: i64) -> bool {
        self.0.range(..=offset).next_back().is_some_and(|(_, end)| offset < *end)
    }

    pub(super) fn add(&mut self, Range { mut start, mut end }: Range<i64>) {
        if start >= end {
            return;
        }
        while let Some((&other_start, &other_end)) = self.0.range(..=end).next_back().filter(|(_, end)| **end >= start)
        {
            self.0.remove(&other_start);
            start = start.min(other_start);
            end = end.max(other_end);
        }
        self.0.insert(start, end);
    }

    /// The ranges that retention has deleted take no room.
    pub(super) fn forget_before(&mut self, log_start: i64) {
        self.0.retain(|_, end| *end > log_start);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_merge_and_come_back_from_their_commit() {
        let mut sent = SentOffsets::default();
        [125..126, 120..122, 122..123, 130..131, 128..140].into_iter().for_each(|range| sent.add(range));
        assert_eq!(sent.to_commit(), (140, "retried 120+3 2+1 2+12".to_owned()));
        assert_eq!(
            [119, 120, 122, 123, 139, 140].map(|offset| sent.has(offset)),
            [false, true, true, false, true, false]
        );
        assert_eq!(SentOffsets::from_commit(140, "retried 120+3 2+1 2+12"), sent);
    }

    #[test]
    fn no_letter_counts_as_sent_beyond_a_lowered_offset_or_by_foreign_metadata() {
        assert_eq!(SentOffsets::from_commit(121, "retried 120+3 2+1").to_commit(), (121, "retried 120+1".to_owned()));
        assert_eq!(SentOffsets::from_commit(500, "0+400"), SentOffsets::default());
    }
}
