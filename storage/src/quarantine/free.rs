//! Frees the segments of an entry that the serving log is known to have.

use std::collections::VecDeque;
use std::io;

use thalweg_protocol::KafkaOffset;
use thalweg_protocol::records::{BatchHeader, batches, is_filler};

use super::segments::BatchReader;
use super::{Entry, remove};
use crate::error::StorageError;
use crate::io::{Disk, PlantedBug};
use crate::log::{FileKind, LogRef, file_path, read};

const READ_BYTES: usize = 256 << 10;

/// Deletes the entry's segments that `serving`, an intact replica of its partition, has committed. An entry without
/// further segments goes too.
///
/// Each batch is compared. A later one cannot vouch for it, because the copy of a compacted log goes on after a hole.
pub async fn free_known(disk: &dyn Disk, entry: &Entry, serving: &LogRef) -> Result<(), StorageError> {
    let topic_id = serving.borrow().descriptor().topic_id;
    if entry.topic_id(disk).await != Some(topic_id) {
        return Ok(());
    }

    let mut served = Served { log: serving, ahead: VecDeque::new() };
    let mut has_freed = false;
    let mut keeps_records = false;
    for base in entry.segments(disk).await? {
        let path = entry.segment_path(base);
        if super::file_bytes(disk, &path).await? == 0 {
            continue;
        }
        let segment = BatchReader::open(disk, &path, 0).await?;
        if disk.has_planted(PlantedBug::EmptiedQuarantine) || served.has_all(segment).await? {
            remove_segment(disk, entry, base).await?;
            has_freed = true;
        } else {
            keeps_records = true;
        }
    }
    if has_freed && !keeps_records {
        tracing::info!(dir = %entry.dir.display(), "the partition has all these records, so they leave the quarantine");
        remove(disk, entry).await?;
    }
    Ok(())
}

/// The committed batches of the serving log.
struct Served<'a> {
    log: &'a LogRef,
    /// The rest of the latest read.
    ahead: VecDeque<BatchHeader>,
}

impl Served<'_> {
    /// False for a damaged segment too, whose further records are unknown.
    async fn has_all(&mut self, mut segment: BatchReader) -> Result<bool, StorageError> {
        self.ahead.clear();
        while let Some((header, _)) = segment.next().await? {
            if !is_filler(&header) && !self.has(&header).await? {
                return Ok(false);
            }
        }
        Ok(segment.is_at_end())
    }

    async fn has(&mut self, wanted: &BatchHeader) -> Result<bool, StorageError> {
        let held = self.log.borrow().log_start_offset()..self.log.borrow().committed_offset();
        if wanted.base_offset < held.start || wanted.next_offset() > held.end {
            return Ok(false);
        }

        while self.ahead.pop_front_if(|header| header.base_offset < wanted.base_offset).is_some() {}
        if self.ahead.is_empty() {
            let found = read(self.log, wanted.base_offset, held.end, READ_BYTES.max(wanted.size_bytes())).await?;
            let bytes = found.batches.concat();
            self.ahead.extend(batches(&bytes).map_while(Result::ok).map(|batch| batch.header));
        }
        Ok(self.ahead.front().is_some_and(|header| {
            header.base_offset == wanted.base_offset
                && header.leader_epoch == wanted.leader_epoch
                && header.crc == wanted.crc
        }))
    }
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
