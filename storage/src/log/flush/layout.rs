//! Computes the positions and index entries of batches to be appended to one segment.

use bytes::Bytes;
use thalweg_protocol::KafkaOffset;
use thalweg_protocol::records::BatchHeader;

use crate::log::PartitionLog;
use crate::log::segment::block_tail::{BlockTail, Staged};
use crate::log::segment::{FileKind, IndexEntries, Segment};
use crate::log::transactions::Control;
use crate::types::LogEntry;

pub(in crate::log) struct Layout {
    /// Includes the batches added so far.
    pub(super) segment: Segment,
    parts: Vec<Bytes>,
    indexes: IndexEntries,
    /// The batch headers of idempotent producers, with the content of any control batch.
    pub(super) produced: Vec<(BatchHeader, Option<Control>)>,
    pub(super) bytes: usize,
}

impl PartitionLog {
    pub(in crate::log) fn lay_out_active(&self) -> Option<Layout> {
        self.active_segment().cloned().map(Layout::new)
    }
}

impl Layout {
    pub(super) fn new(segment: Segment) -> Self {
        Self { segment, parts: Vec::new(), indexes: IndexEntries::default(), produced: Vec::new(), bytes: 0 }
    }

    pub(in crate::log) fn base_offset(&self) -> KafkaOffset {
        self.segment.base_offset
    }

    pub(in crate::log) fn size_bytes(&self) -> u64 {
        self.segment.content.size_bytes
    }

    /// Adds a batch, unless it begins the next segment.
    pub(in crate::log) fn add(&mut self, entry: &LogEntry, log: &PartitionLog) -> bool {
        let header = BatchHeader::parse(&entry.data).unwrap_or_else(|error| {
            unreachable!("group {}: entry {} was a batch when appended: {error}", log.group, entry.index)
        });
        let base = self.base_offset();
        if log.direct.rolls(base, entry.index, header.base_offset).unwrap_or_else(|| self.must_roll(&header, log)) {
            return false;
        }
        self.segment.content.add(base, &header, log.config.index_interval_bytes, &mut self.indexes);
        if let Some(aborted) = log.transactions.unflushed_at(header.base_offset) {
            self.segment.content.add_aborted(&aborted, &mut self.indexes);
        }
        if header.has_producer_id() {
            // The append already parsed this batch successfully.
            self.produced.push((header, Control::of(&header, &entry.data).unwrap_or(Some(Control::Other))));
        }
        self.bytes += entry.data.len();
        self.parts.push(entry.data.clone());
        true
    }

    fn must_roll(&self, header: &BatchHeader, log: &PartitionLog) -> bool {
        let offsets = self.file(FileKind::OffsetIndex).len() + self.indexes.offsets.len() as u64;
        let times = self.file(FileKind::TimeIndex).len() + self.indexes.times.len() as u64;
        let segment = (self.segment.base_offset, self.segment.created);
        self.segment.content.must_roll(segment, header, (offsets, times), &log.config, log.shared.now())
    }

    fn file(&self, kind: FileKind) -> &BlockTail {
        let Some(active) = &self.segment.active else { unreachable!("batches are laid out for an active segment") };
        active.file(kind)
    }

    /// Stages the blocks that are not yet in the `.log` file.
    pub(in crate::log) fn stage_log(&self, log: &PartitionLog) -> Staged {
        let present_bytes = log.direct.file_bytes(self.base_offset());
        self.file(FileKind::Log).stage_after(&self.parts, present_bytes)
    }

    /// The writes of all files, in the order of [`FileKind::ALL`].
    pub(super) fn stage(&mut self, log: &PartitionLog) -> [Staged; FileKind::ALL.len()] {
        let IndexEntries { offsets, times, aborted } = std::mem::take(&mut self.indexes);
        let index = |kind, entries: Vec<u8>| self.file(kind).stage(&[entries.into()]);
        [
            self.stage_log(log),
            index(FileKind::OffsetIndex, offsets),
            index(FileKind::TimeIndex, times),
            index(FileKind::TransactionIndex, aborted),
        ]
    }
}
