//! Frees the segments of an entry that the serving log is known to have.

use std::io;

use thalweg_protocol::KafkaOffset;
use thalweg_protocol::records::{BatchHeader, batches};

use super::segments::last_batch;
use super::{Entry, remove};
use crate::error::StorageError;
use crate::io::{Disk, PlantedBug};
use crate::log::{FileKind, LogRef, file_path, read};

/// Deletes the entry's segments that `serving`, an intact replica of its partition, has committed. An entry without
/// further segments goes too.
///
/// Two logs with the same batch at one offset agree before it (Raft's log matching), so one batch vouches for all earlier
/// segments. Those that begin before the serving log stay: it may never have had them.
pub async fn free_known(disk: &dyn Disk, entry: &Entry, serving: &LogRef) -> Result<(), StorageError> {
    let topic_id = serving.borrow().descriptor().topic_id;
    if entry.topic_id(disk).await != Some(topic_id) {
        return Ok(());
    }

    let bases = entry.segments(disk).await?;
    let Some(last_known) = last_known_segment(disk, entry, &bases, serving).await? else { return Ok(()) };
    let known = serving.borrow().log_start_offset()..=last_known;

    let mut keeps_records = false;
    for base in bases {
        if known.contains(&base) {
            remove_segment(disk, entry, base).await?;
        } else {
            keeps_records |= super::file_bytes(disk, &entry.segment_path(base)).await? > 0;
        }
    }
    if !keeps_records {
        tracing::info!(dir = %entry.dir.display(), "the partition has all these records, so they leave the quarantine");
        remove(disk, entry).await?;
    }
    Ok(())
}

async fn last_known_segment(
    disk: &dyn Disk,
    entry: &Entry,
    bases: &[KafkaOffset],
    serving: &LogRef,
) -> Result<Option<KafkaOffset>, StorageError> {
    if disk.has_planted(PlantedBug::EmptiedQuarantine) {
        return Ok(bases.last().copied());
    }

    let held = serving.borrow().log_start_offset()..serving.borrow().committed_offset();
    for base in bases.iter().rev().copied().filter(|base| held.contains(base)) {
        if let Some(last) = last_batch(disk, &entry.dir, base).await?
            && last.ends_segment
            && has_committed(serving, &last.header).await?
        {
            return Ok(Some(base));
        }
    }
    Ok(None)
}

async fn has_committed(log: &LogRef, wanted: &BatchHeader) -> Result<bool, StorageError> {
    let is_local = wanted.base_offset >= log.borrow().local_start_offset();
    if !is_local || wanted.next_offset() > log.borrow().committed_offset() {
        return Ok(false);
    }

    let found = read(log, wanted.base_offset, wanted.next_offset(), wanted.size_bytes()).await?;
    let bytes = found.batches.concat();
    let Some(Ok(batch)) = batches(&bytes).next() else { return Ok(false) };
    let header = batch.header;
    Ok(header.base_offset == wanted.base_offset
        && header.leader_epoch == wanted.leader_epoch
        && header.crc == wanted.crc)
}

/// The records go last, so that a crash leaves no index without them.
async fn remove_segment(disk: &dyn Disk, entry: &Entry, base: KafkaOffset) -> Result<(), StorageError> {
    for path in FileKind::ALL.into_iter().rev().map(|kind| file_path(&entry.dir, base, kind)) {
        match disk.remove_file(&path).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            removed => removed.map_err(StorageError::io("remove", &path))?,
        }
    }
    Ok(())
}
