//! A summary of one group's records in the write-ahead log. Replay needs it to write to the group's files before it has
//! applied all of them. Its size follows the segments and the conflicts, not the entries.

use std::collections::VecDeque;

use thalweg_protocol::KafkaOffset;

use crate::log::ReferencedSegments;
use crate::types::{RaftIndex, WalSequence};
use crate::wal::{BatchReference, WalRecord};

#[derive(Default)]
pub(super) struct Outlook {
    /// The last record that removes or replaces the log. The files may belong to the log after it.
    replaced_at: WalSequence,
    /// The last incarnation before that record. It outlasts a snapshot, and its entry needs the entries before it.
    needed_up_to: WalSequence,
    last_incarnation: WalSequence,
    last_index: RaftIndex,
    /// In the order of both fields: a rewrite makes earlier ones of higher indexes irrelevant.
    rewrites: Vec<Rewrite>,
    stretches: Vec<Stretch>,
    uncommitted_starts: VecDeque<StartEntry>,
    /// The highest log start that is committed. Files before it may be deleted already.
    pub(super) log_start: KafkaOffset,
}

/// A record that replaces the entries from `index` on.
struct Rewrite {
    sequence: WalSequence,
    index: RaftIndex,
}

/// Entries that references tie to one segment.
struct Stretch {
    segment: KafkaOffset,
    first: RaftIndex,
    last: RaftIndex,
}

struct StartEntry {
    index: RaftIndex,
    offset: KafkaOffset,
}

impl Outlook {
    /// Takes the group's next record.
    pub(super) fn note(&mut self, sequence: WalSequence, record: &WalRecord) {
        if let Some(index) = record.entry_index() {
            self.note_entry(sequence, index);
        }
        match record {
            WalRecord::Remove { .. } | WalRecord::Snapshot { .. } | WalRecord::Installed { .. } => {
                let last_incarnation = self.last_incarnation;
                *self =
                    Self { replaced_at: sequence, needed_up_to: last_incarnation, last_incarnation, ..Self::default() };
            }
            WalRecord::Entry { entry, .. } => {
                let start = entry.log_start().map(|offset| StartEntry { index: entry.index, offset });
                self.uncommitted_starts.extend(start);
            }
            WalRecord::Reference { reference, .. } | WalRecord::Unconfirmed { reference, .. } => {
                self.note_reference(reference);
            }
            WalRecord::Incarnation { entry, .. } => {
                self.last_incarnation = sequence;
                self.note_commit(entry.index);
            }
            WalRecord::HardState { state, .. } => self.note_commit(state.commit),
            WalRecord::LogStart { log_start_offset, .. } => self.log_start = self.log_start.max(*log_start_offset),
            WalRecord::Create { .. }
            | WalRecord::Cleared { .. }
            | WalRecord::Confirmed { .. }
            | WalRecord::Members { .. } => {}
        }
    }

    fn note_entry(&mut self, sequence: WalSequence, index: RaftIndex) {
        if index <= self.last_index {
            self.rewrites.truncate(self.rewrites.partition_point(|earlier| earlier.index < index));
            self.rewrites.push(Rewrite { sequence, index });

            self.uncommitted_starts.retain(|start| start.index < index);
            self.stretches.retain(|stretch| stretch.first < index);
            if let Some(stretch) = self.stretches.last_mut() {
                stretch.last = stretch.last.min(index.previous());
            }
        }
        self.last_index = index;
    }

    fn note_reference(&mut self, reference: &BatchReference) {
        let BatchReference { segment, index, .. } = *reference;
        match self.stretches.last_mut() {
            Some(stretch) if stretch.segment == segment => stretch.last = index,
            _ => self.stretches.push(Stretch { segment, first: index, last: index }),
        }
    }

    fn note_commit(&mut self, commit: RaftIndex) {
        let count = self.uncommitted_starts.partition_point(|start| start.index <= commit);
        for start in self.uncommitted_starts.drain(..count) {
            self.log_start = self.log_start.max(start.offset);
        }
    }

    /// Whether a later record discards the entries that the log has at `sequence`, and none needs them.
    pub(super) fn discards_entries_at(&self, sequence: WalSequence) -> bool {
        self.needed_up_to < sequence && self.is_replaced_after(sequence)
    }

    pub(super) fn is_replaced_after(&self, sequence: WalSequence) -> bool {
        sequence < self.replaced_at
    }

    /// The last entry up to `index` that no record after `sequence` replaces.
    pub(super) fn last_lasting(&self, sequence: WalSequence, index: RaftIndex) -> RaftIndex {
        let next = self.rewrites.iter().find(|rewrite| rewrite.sequence > sequence);
        next.map_or(index, |rewrite| index.min(rewrite.index.previous()))
    }

    pub(super) fn referenced_segments(&self) -> ReferencedSegments {
        self.stretches.iter().map(|stretch| (stretch.segment, stretch.last)).collect()
    }
}
