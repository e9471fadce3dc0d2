//! Writes the original bytes of damaged batches back to their position in the segment's file.
//!
//! The first and last block of a write also hold intact bytes, which a power cut could tear. Both blocks are therefore
//! made durable in a journal first, which the next repair step after a crash replays.

use std::io;
use std::ops::Range;
use std::path::PathBuf;
use std::rc::Rc;

use bytes::{BufMut as _, Bytes, BytesMut};
use thalweg_protocol::KafkaOffset;

use super::message::{Batch, RepairAnswer};
use crate::codec::{CodecError, Reader, WriteExt as _, append_checksum, without_checksum};
use crate::error::StorageError;
use crate::io::{BLOCK_SIZE_BYTES, DiskFile};
use crate::log::damage::{Extent, Findings};
use crate::log::read::piece::SegmentView;
use crate::log::segment::block_tail::BlockTail;
use crate::log::segment::sums::header_sum;
use crate::log::{LogRef, PartitionLog, Segment};

const BLOCK: u64 = BLOCK_SIZE_BYTES as u64;
const JOURNAL_NAME: &str = "repair.journal";
const JOURNAL_VERSION: u16 = 1;

/// Batches that restore a part of an extent exactly.
struct Patch<'a> {
    base: KafkaOffset,
    position: u64,
    batches: &'a [Batch],
}

/// Writes the part of an answer that provably equals the lost bytes. Returns false if there is none.
pub(super) async fn try_patch(log: &LogRef, answer: &RepairAnswer, batches: &[Batch]) -> Result<bool, StorageError> {
    let gate = log.borrow().writing.clone();
    let _guard = gate.pass().await;
    let (patch, view, extent) = {
        let log = log.borrow();
        let found = log.extents().into_iter().find_map(|(base, extent)| {
            let segment = log.segment_at(base).filter(|_| !log.disk_state.removed)?;
            Some((log.plan_patch(segment, &extent, answer, batches)?, log.view(segment), extent))
        });
        let Some(found) = found else { return Ok(false) };
        found
    };
    let bytes = Bytes::from(patch.batches.iter().map(|batch| batch.bytes.as_ref()).collect::<Vec<_>>().concat());
    // The fragment is in memory and intact, so the batches must agree with it.
    let in_file = (view.written.saturating_sub(patch.position) as usize).min(bytes.len());
    if view.read(patch.position + in_file as u64, bytes.len() - in_file).await? != bytes.slice(in_file..) {
        return Ok(false);
    }
    // A failed write may have changed some bytes, too.
    log.borrow_mut().damage.repairs += 1;
    if in_file > 0 {
        write_in_place(log, &view, patch.position, bytes.slice(..in_file), &extent.bytes).await?;
    }
    log.borrow_mut().note_patch(&patch, bytes.len() as u64);
    Ok(true)
}

impl PartitionLog {
    fn plan_patch<'a>(
        &self,
        segment: &Segment,
        extent: &Extent,
        answer: &RepairAnswer,
        batches: &'a [Batch],
    ) -> Option<Patch<'a>> {
        let first = batches.partition_point(|batch| batch.header.base_offset < extent.offsets.start);
        let end = batches.partition_point(|batch| batch.header.next_offset() <= extent.offsets.end);
        let (base, within) = (segment.base_offset, batches.get(first..end).filter(|within| !within.is_empty())?);
        if segment.may_have_gaps() {
            let findings = self.findings(base).filter(|findings| findings.extents.len() == 1)?;
            // The peer may have batches that compaction has removed here.
            let mut candidates = std::iter::once(within).chain(within.chunks(1));
            let batches = candidates.find(|batches| is_exact(batches, extent, findings.missing_sum))?;
            return Some(Patch { base, position: extent.bytes.start, batches });
        }
        let batches = original_prefix(within);
        let is_for_extent = first == 0 && (answer.request.from..answer.request.up_to) == extent.offsets;
        Some(Patch { base, position: place(batches, extent, is_for_extent.then_some(answer))?, batches })
    }

    /// Removes the patched bytes from the findings. A segment without extents is surveyed again.
    fn note_patch(&mut self, patch: &Patch<'_>, size_bytes: u64) {
        let (Some(first), Some(last)) = (patch.batches.first(), patch.batches.last()) else { return };
        let Some(findings) = self.findings(patch.base) else { return };
        let mut extents = Vec::new();
        for extent in &findings.extents {
            if !extent.bytes.contains(&patch.position) {
                extents.push(extent.clone());
                continue;
            }
            let before = (extent.bytes.start..patch.position, extent.offsets.start..first.header.base_offset);
            let after = (patch.position + size_bytes..extent.bytes.end, last.header.next_offset()..extent.offsets.end);
            let rest = [before, after].into_iter().filter(|(bytes, _)| !bytes.is_empty());
            extents.extend(rest.map(|(bytes, offsets)| Extent { bytes, offsets, error: extent.error.clone() }));
        }
        let rest = Findings { extents, missing_sum: None, surveyed_at: findings.surveyed_at };
        self.set_findings(patch.base, Some(rest).filter(|rest| !rest.extents.is_empty()));
        self.shared.windows.forget(self.group, |base| base == patch.base);
        self.damage.repairs += 1;
    }

    fn journal_path(&self) -> PathBuf {
        self.descriptor.dir.join(JOURNAL_NAME)
    }

    /// Identifies the file that a journal belongs to.
    fn journal_head(&self, segment: &Segment) -> BytesMut {
        let mut out = BytesMut::new();
        out.put_u16_le(JOURNAL_VERSION);
        out.put_u64_le(self.group.0);
        out.put_i64_le(segment.base_offset.0);
        out.put_i64_le(segment.created.0);
        out.put_u32_le(segment.rewritten.generation);
        out
    }
}

fn size_of_all(batches: &[Batch]) -> u64 {
    batches.iter().map(|batch| batch.bytes.len() as u64).sum()
}

/// Whether the batches have the size of a segment's only extent, and complete the sum of its headers.
fn is_exact(batches: &[Batch], extent: &Extent, missing_sum: Option<u32>) -> bool {
    let sum = batches.iter().fold(0_u32, |sum, batch| sum.wrapping_add(header_sum(&batch.header)));
    size_of_all(batches) == extent.bytes.end - extent.bytes.start && missing_sum == Some(sum)
}

/// The leading batches that are consecutive and unchanged by compaction. All replicas store those identically.
fn original_prefix(batches: &[Batch]) -> &[Batch] {
    let mut next_offset = None;
    let is_original = |Batch { header, .. }: &&Batch| {
        let follows = next_offset.replace(header.next_offset()).is_none_or(|next| next == header.base_offset);
        let is_complete = i64::from(header.records_count) == i64::from(header.last_offset_delta) + 1;
        follows && is_complete && header.delete_horizon().is_none()
    };
    batches.get(..batches.iter().take_while(is_original).count()).unwrap_or_default()
}

/// The position of original batches within an extent. `answer` supplies distances, if it was requested for this extent.
fn place(batches: &[Batch], extent: &Extent, answer: Option<&RepairAnswer>) -> Option<u64> {
    let is_first = batches.first()?.header.base_offset == extent.offsets.start;
    let is_last = batches.last()?.header.next_offset() == extent.offsets.end;
    let (Range { start, end }, size_bytes) = (extent.bytes.clone(), size_of_all(batches));
    let position = match (is_first, is_last) {
        (true, _) => start,
        (false, true) => end.checked_sub(size_bytes)?,
        (false, false) => match (answer?.bytes_before, answer?.bytes_to_end) {
            (Some(before), Some(to_end)) if before.checked_add(to_end) != Some(end - start) => return None,
            (Some(before), _) => start.checked_add(before)?,
            (None, to_end) => end.checked_sub(to_end?)?,
        },
    };
    let (before, after) = (position.checked_sub(start)?, end.checked_sub(position.checked_add(size_bytes)?)?);
    ((before == 0) == is_first && (after == 0) == is_last).then_some(position)
}

/// Durably writes `bytes`, which lie within the damaged bytes `extent`. The caller holds the log's gate.
async fn write_in_place(
    log: &LogRef,
    view: &SegmentView,
    position: u64,
    bytes: Bytes,
    extent: &Range<u64>,
) -> Result<(), StorageError> {
    let file = open_or_create(log, view).await?;
    let end = position + bytes.len() as u64;
    // An unreadable sector can only be written whole.
    let sector_bytes = file.sector_bytes() as u64;
    let blocks = position - position % sector_bytes..end.next_multiple_of(sector_bytes).min(view.written);
    let mut content = BytesMut::new();
    content.put_slice(&read_beside(log, view, &file, blocks.start..position, extent).await?);
    content.put_slice(&bytes);
    content.put_slice(&read_beside(log, view, &file, end..blocks.end, extent).await?);
    let content = content.freeze();

    // The journal's blocks cannot restore a larger sector. There the drive keeps the bytes beside a write (ADR 0053).
    if sector_bytes > BLOCK {
        return write_blocks(log, view, &file, blocks.start, content).await;
    }

    let (shared, path, mut journal) = {
        let log = log.borrow();
        let head = log.segment_at(view.base_offset).map(|segment| log.journal_head(segment));
        (Rc::clone(&log.shared), log.journal_path(), head.unwrap_or_default())
    };
    journal.put_count(2);
    for at in [0, (content.len() - 1) / BLOCK_SIZE_BYTES * BLOCK_SIZE_BYTES] {
        journal.put_u64_le(blocks.start + at as u64);
        journal.put_prefixed(&content.slice(at..content.len().min(at + BLOCK_SIZE_BYTES)));
    }
    shared.disk.replace_file(&path, append_checksum(journal)).await.map_err(StorageError::io("write", &path))?;
    write_blocks(log, view, &file, blocks.start, content).await?;
    shared.disk.remove_file(&path).await.map_err(StorageError::io("remove", &path))
}

/// Reads the bytes that share a sector with a patch. Absent bytes, and unreadable ones within `extent`, become zeros.
async fn read_beside(
    log: &LogRef,
    view: &SegmentView,
    file: &Rc<dyn DiskFile>,
    range: Range<u64>,
    extent: &Range<u64>,
) -> Result<Vec<u8>, StorageError> {
    let len = (range.end - range.start) as usize;
    if len == 0 {
        return Ok(Vec::new());
    }
    let mut bytes = match file.read_at(range.start, len).await.map_err(StorageError::io("read", &view.place.path)) {
        Ok(bytes) => bytes.to_vec(),
        Err(error) if error.is_damage() && extent.start <= range.start && range.end <= extent.end => Vec::new(),
        Err(error) => {
            log.borrow().suspect(view.base_offset);
            return Err(error);
        }
    };
    bytes.resize(len, 0);
    Ok(bytes)
}

/// Writes and syncs whole blocks. A partial last block ends the file.
async fn write_blocks(
    log: &LogRef,
    view: &SegmentView,
    file: &Rc<dyn DiskFile>,
    position: u64,
    content: Bytes,
) -> Result<(), StorageError> {
    let (shared, path) = (Rc::clone(&log.borrow().shared), &view.place.path);
    let mut whole = BlockTail { written: position, fragment: Bytes::new() }.stage(&[content]);
    whole.write(file).await.map_err(StorageError::io("write", path))?;
    if !whole.next.fragment.is_empty() {
        whole.next.stage_fragment().write(file).await.map_err(StorageError::io("write", path))?;
    }
    file.fdatasync().await.map_err(StorageError::sync(path)).inspect_err(|error| shared.fail(error))
}

/// Opens the segment's file for a repair. A missing file is created, durably. The caller holds the log's gate.
pub(super) async fn open_or_create(log: &LogRef, view: &SegmentView) -> Result<Rc<dyn DiskFile>, StorageError> {
    let (shared, path) = (Rc::clone(&log.borrow().shared), &view.place.path);
    match view.open().await {
        Err(StorageError::Io { source, .. }) if source.kind() == io::ErrorKind::NotFound => {}
        opened => {
            let file = opened?;
            return file.await_earlier_writes().await.map(|()| file).map_err(StorageError::io("take over", path));
        }
    }
    super::relocate::create_directory(log).await?;
    let created = shared.files.open_or_create(shared.disk.as_ref(), path).await;
    let (file, _) = created.map_err(StorageError::io("create", path))?;
    let dir = path.parent().unwrap_or(path);
    shared.disk.sync_dir(dir).await.map_err(StorageError::sync(dir))?;
    Ok(file)
}

/// Rewrites the blocks of a patch that a crash may have interrupted, once per opened log.
pub(super) async fn replay_journal(log: &LogRef) -> Result<(), StorageError> {
    if log.borrow().damage.has_replayed_journal {
        return Ok(());
    }
    let gate = log.borrow().writing.clone();
    let _guard = gate.pass().await;
    let (shared, path) = (Rc::clone(&log.borrow().shared), log.borrow().journal_path());
    // Without a readable journal, the survey finds any torn block.
    if let Ok(journal) = shared.disk.read_file(&path).await {
        let found = log.borrow().decode_journal(&journal);
        if let Some((view, blocks)) = found {
            let file = open_or_create(log, &view).await?;
            for (position, block) in blocks {
                write_blocks(log, &view, &file, position, block).await?;
            }
            log.borrow_mut().damage.repairs += 1;
            log.borrow().suspect(view.base_offset);
        }
        shared.disk.remove_file(&path).await.map_err(StorageError::io("remove", &path))?;
    }
    log.borrow_mut().damage.has_replayed_journal = true;
    Ok(())
}

/// Blocks and their positions.
type Blocks = Vec<(u64, Bytes)>;

impl PartitionLog {
    /// Returns `None` unless the journal is intact and belongs to a suspect segment.
    fn decode_journal(&self, journal: &Bytes) -> Option<(SegmentView, Blocks)> {
        let journal = without_checksum(journal).ok().filter(|_| !self.disk_state.removed)?;
        let mut suspects = self.segments.iter().filter(|segment| self.is_suspect(segment.base_offset));
        let segment = suspects.find(|segment| journal.starts_with(&self.journal_head(segment)))?;
        let mut reader = Reader::new(journal.slice(self.journal_head(segment).len()..));
        let count = reader.count(12, "blocks").ok()?;
        let block = |_| Ok((reader.u64("position")?, reader.bytes("block")?));
        let blocks = (0..count).map(block).collect::<Result<Blocks, CodecError>>().ok()?;
        // The segment may have been sealed after the last checkpoint, and be active again.
        let fits = |(position, block): &(u64, Bytes)| {
            let end = position.saturating_add(block.len() as u64);
            let is_whole = block.len() == BLOCK_SIZE_BYTES && end <= segment.file_bytes();
            position.is_multiple_of(BLOCK) && (is_whole || end == segment.file_bytes())
        };
        Some((self.view(segment), blocks.into_iter().filter(fits).collect()))
    }
}
