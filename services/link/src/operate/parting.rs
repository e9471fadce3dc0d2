//! The difference between a partition's log and the one that it is about to follow. Sans-IO.

use std::ops::Range;

use thalweg_messages::link::End;

pub(super) struct Parting {
    pub(super) fork: End,
    /// The fork's stable offset, if that is known.
    pub(super) stable: Option<i64>,
    pub(super) own: Range<i64>,
    /// `None` for a partition that only the follower has.
    pub(super) source: Option<Range<i64>>,
    /// The whole partition is copied again.
    pub(super) starts_over: bool,
}

impl Parting {
    pub(super) const fn new(fork: End, own: Range<i64>, source: Option<Range<i64>>) -> Self {
        Self { fork, stable: None, own, source, starts_over: false }
    }

    /// Whether the cluster that follows has deleted shared records that the source still has. It gets them back anyway if it has
    /// deleted beyond the fork.
    pub(super) fn lacks_start(&self) -> bool {
        self.source.as_ref().is_some_and(|source| source.start < self.own.start) && self.own.start <= self.fork.offset
    }

    /// Retention seldom deletes the same records at both sites, so only a group that needs them is worth a full copy.
    /// One that is before the source's start is dormant.
    pub(super) fn note_readers(&mut self, mut positions: impl Iterator<Item = i64>) {
        let Some(source) = &self.source else { return };
        let lacking = source.start..self.own.start;
        self.starts_over = self.lacks_start() && positions.any(|position| lacking.contains(&position));
    }

    /// The shared offsets that only the source has deleted.
    pub(super) fn deleted_at_source(&self) -> Range<i64> {
        let source_start = self.source.as_ref().map_or(0, |source| source.start);
        self.own.start..source_start.min(self.fork.offset)
    }

    pub(super) fn offsets_to_copy(&self) -> i64 {
        let Some(source) = &self.source else { return 0 };
        let is_whole = self.starts_over || self.own.start > self.fork.offset;
        source.end - if is_whole { source.start } else { source.start.max(self.fork.offset) }
    }

    fn remark(&self, follows_start: bool) -> Option<String> {
        let Some(source) = &self.source else {
            return Some(
                "only the cluster that follows has this partition; add it at the other, or keys change their partitions"
                    .to_owned(),
            );
        };
        let Range { start, end } = self.own;

        if self.starts_over {
            Some(format!(
                "it is copied again, because a group needs the offsets before {start}, which the cluster that follows has deleted"
            ))
        } else if follows_start && self.lacks_start() {
            Some(format!("the cluster that follows has deleted the offsets before {start}, and does not get them back"))
        } else if source.start > end {
            Some(format!(
                "the source has deleted the offsets from {end} to before {}, which were not copied",
                source.start
            ))
        } else {
            None
        }
    }
}

/// The remark on a topic's first partition that has one.
pub(super) fn notes(topic: &str, partings: &[Parting], follows_start: bool) -> Option<String> {
    let mut remarks = partings.iter().enumerate().filter_map(|(index, it)| Some((index, it.remark(follows_start)?)));
    let (index, remark) = remarks.next()?;
    Some(match remarks.count() {
        0 => format!("{topic}-{index}: {remark}."),
        others => format!("{topic}-{index}: {remark}. The logs differ in {others} more of its partitions."),
    })
}
