//! Reads evicted Raft entries from segments, for a lagging follower.

use thalweg_raft_types::{ENTRY_OVERHEAD_BYTES, Limit};

use super::bookmarks::{Bookmark, EntryStart};
use super::piece::Scan;
use crate::error::StorageError;
use crate::log::{LogRef, PartitionLog};
use crate::types::{EntryKind, LogEntry, RaftIndex};

const SCAN_CHUNK_BYTES: usize = 256 << 10;

/// Reads entries in `low..high` up to `size_max_bytes`, but at least one. The result is empty if retention removed
/// `low` or `low` is past the log's end.
///
/// # Errors
/// When the disk fails or a segment is damaged.
pub async fn read_entries(
    log: &LogRef,
    low: RaftIndex,
    high: RaftIndex,
    size_max_bytes: usize,
) -> Result<Vec<LogEntry>, StorageError> {
    let (mut entries, mut size_bytes, mut next) = (Vec::new(), 0, low);
    while next < high {
        let found = match read_from(log, next, high, size_max_bytes.saturating_sub(size_bytes)).await {
            // A compacted segment does not hold the original Raft entries.
            Err(StorageError::SegmentReplaced { .. }) => continue,
            Err(error) => {
                log.borrow().note_damage(&error);
                return Err(error);
            }
            Ok(found) => found,
        };
        let Some(found) = found else { break };
        for entry in found {
            size_bytes += entry.data.len() + ENTRY_OVERHEAD_BYTES;
            if !entries.is_empty() && size_bytes > Limit::FollowerReadBytes.for_demand(size_bytes, size_max_bytes) {
                return Ok(entries);
            }
            next = entry.index.next();
            entries.push(entry);
        }
        if size_bytes >= size_max_bytes {
            break;
        }
    }
    Ok(entries)
}

/// Reads entries from a single source: memory, the Raft-only list or one segment.
async fn read_from(
    log: &LogRef,
    low: RaftIndex,
    high: RaftIndex,
    size_max_bytes: usize,
) -> Result<Option<Vec<LogEntry>>, StorageError> {
    let (mut scan, mut index) = {
        let log = log.borrow();
        if let Some(entry) = log.entry_without_disk(low) {
            return Ok(Some(vec![entry]));
        }
        let Some((scan, first)) = log.scan_from(low) else { return Ok(None) };
        (scan, first)
    };
    let (mut entries, mut size_bytes) = (Vec::new(), 0);
    let (mut first, mut last) = (None, None);
    loop {
        let cursor = scan.cursor();
        // A damaged batch is reported by the read that starts with it.
        let (header, position) = match scan.next_header().await {
            Ok(Some(found)) => found,
            Err(error) if entries.is_empty() => return Err(error),
            Ok(None) | Err(_) => break,
        };
        // Raft-only entries in between take an index, and are not in the segment.
        while let Some(entry) = log.borrow().raft_only(index) {
            if index >= low {
                entries.push(entry);
            }
            index = index.next();
        }
        if index >= high || (!entries.is_empty() && size_bytes >= size_max_bytes) {
            break;
        }
        if index >= low {
            let data = match scan.batch(&header, position).await {
                Ok(data) => data,
                Err(error) if entries.is_empty() => return Err(error),
                Err(_) => break,
            };
            // Retention or compaction may have removed the entry during the read.
            let term = log.borrow().term_at(index).filter(|_| index >= log.borrow().first_index());
            let Some(term) = term else { break };
            size_bytes += data.len() + ENTRY_OVERHEAD_BYTES;
            entries.push(LogEntry { index, term, kind: EntryKind::Batch, data });
            last = Some(EntryStart { index, cursor });
            first = first.or(last);
        }
        index = index.next();
    }

    if let Some((first, last)) = first.zip(last) {
        log.borrow().bookmarks.borrow_mut().put(Bookmark { segment: scan.segment(), first, last });
    }
    entries.retain(|entry| entry.index < high);
    Ok((!entries.is_empty()).then_some(entries))
}

impl PartitionLog {
    /// The entries of `low..high` that precede the first batch. They need no read.
    pub fn entries_before_batch(&self, low: RaftIndex, high: RaftIndex) -> Vec<LogEntry> {
        let entries = (low.0..high.0).map_while(|index| self.entry_without_disk(RaftIndex(index)));
        entries.take_while(|entry| entry.kind != EntryKind::Batch).collect()
    }

    fn entry_without_disk(&self, index: RaftIndex) -> Option<LogEntry> {
        self.entry_in_memory(index).cloned().or_else(|| self.raft_only(index))
    }

    fn raft_only(&self, index: RaftIndex) -> Option<LogEntry> {
        self.offset_map.get(index).map(|held| held.entry.clone())
    }

    /// A scan that reaches entry `index`, and the index of the scan's first batch.
    fn scan_from(&self, index: RaftIndex) -> Option<(Scan, RaftIndex)> {
        if index < self.first_index() || index > self.flushed.index {
            return None;
        }
        let after = self.segments.partition_point(|segment| segment.base_index <= index);
        let segment = self.segments.get(after.checked_sub(1)?)?;
        let view = self.view(segment);
        let bookmarked = self.bookmarks.borrow_mut().take(segment, index);
        let start = bookmarked.unwrap_or_else(|| EntryStart { index: segment.base_index, cursor: view.start() });
        Some((Scan::at(view, start.cursor, SCAN_CHUNK_BYTES), start.index))
    }
}
