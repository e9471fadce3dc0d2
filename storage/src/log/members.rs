//! The membership history of a log's Raft group. The encoding belongs to Raft: storage knows only the index at which
//! each membership takes effect.

use bytes::Bytes;

use super::PartitionLog;
use crate::types::{EntryKind, LogEntry, RaftIndex};

/// The memberships of a group, each with the index of the entry that established it.
///
/// After a restart, Raft resumes at the flushed index and needs the membership there. A replica that starts from a
/// snapshot needs the membership at the start of the log. The list therefore keeps the membership in effect at the
/// start of the log, and all later ones.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Members {
    /// Ordered by index.
    known: Vec<(RaftIndex, Bytes)>,
}

impl Members {
    /// Returns `None` unless the indexes strictly increase.
    pub(crate) fn from_known(known: Vec<(RaftIndex, Bytes)>) -> Option<Self> {
        let rise = known.iter().zip(known.iter().skip(1)).all(|(before, after)| before.0 < after.0);
        rise.then_some(Self { known })
    }

    /// The membership in effect at `index`, and all later ones.
    pub(crate) fn needed_from(&self, index: RaftIndex) -> &[(RaftIndex, Bytes)] {
        let later = self.known.partition_point(|(from, _)| *from <= index);
        self.known.get(later.saturating_sub(1)..).unwrap_or_default()
    }

    /// The index of the last recorded membership.
    fn newest(&self) -> RaftIndex {
        self.known.last().map_or(RaftIndex::ZERO, |(from, _)| *from)
    }

    /// Ignores an index that is not above the last recorded one, because replay repeats memberships that the checkpoint
    /// holds.
    fn note(&mut self, from: RaftIndex, members: Bytes) {
        if from > self.newest() || self.known.is_empty() {
            self.known.push((from, members));
        }
    }
}

impl PartitionLog {
    /// Records the membership that takes effect at `from`, and drops those superseded at the start of the log.
    pub(crate) fn note_members(&mut self, from: RaftIndex, members: Bytes) {
        self.members.note(from, members);
        self.members = Members { known: self.members.needed_from(self.compacted.index).to_vec() };
    }

    /// The last recorded membership at or before `index`, with its index. `None` if there is none. Later entries may
    /// hold changes that are not recorded yet: see [`Self::membership_changes`].
    pub fn members_at(&self, index: RaftIndex) -> Option<(RaftIndex, Bytes)> {
        let (from, members) = self.members.needed_from(index).first().filter(|(from, _)| *from <= index)?;
        Some((*from, members.clone()))
    }

    /// The membership entries after `from`, up to and including `to`. The entries up to `to` must be flushed.
    pub fn membership_changes(&self, from: RaftIndex, to: RaftIndex) -> impl Iterator<Item = &LogEntry> {
        let entries = self.offset_map.entries().map(|held| &held.entry);
        entries.filter(move |entry| entry.kind == EntryKind::Membership && entry.index > from && entry.index <= to)
    }

    /// Drops the Raft-only entries before `index`, except membership changes whose result is not recorded yet.
    pub(super) fn forget_raft_only_before(&mut self, index: RaftIndex) {
        self.offset_map.compact(index, self.members.newest());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn noted(indexes: &[u64]) -> Members {
        let mut members = Members::default();
        indexes.iter().for_each(|index| members.note(RaftIndex(*index), Bytes::from(index.to_string())));
        members
    }

    fn needed(members: &Members, index: u64) -> Vec<u64> {
        members.needed_from(RaftIndex(index)).iter().map(|(from, _)| from.0).collect()
    }

    #[test]
    fn the_last_membership_before_an_index_and_all_later_ones_are_kept() {
        let members = noted(&[0, 5, 9]);
        assert_eq!(needed(&members, 0), [0, 5, 9]);
        assert_eq!(needed(&members, 4), [0, 5, 9]);
        assert_eq!(needed(&members, 5), [5, 9]);
        assert_eq!(needed(&members, 100), [9]);
        assert_eq!(needed(&noted(&[]), 7), [0; 0]);
        assert_eq!(needed(&noted(&[8]), 7), [8]);
    }

    #[test]
    fn a_repeated_membership_record_changes_nothing() {
        let mut members = noted(&[5, 9]);
        members.note(RaftIndex(5), Bytes::from_static(b"other"));
        members.note(RaftIndex(9), Bytes::from_static(b"other"));
        assert_eq!(members, noted(&[5, 9]));
        assert_eq!(Members::from_known(vec![(RaftIndex(2), Bytes::new()), (RaftIndex(2), Bytes::new())]), None);
    }
}
