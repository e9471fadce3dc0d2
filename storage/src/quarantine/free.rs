//! Frees the segments of an entry that the serving log is known to have.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;

use thalweg_protocol::records::{BatchHeader, batches, is_filler};
use thalweg_protocol::{KafkaOffset, ProducerId};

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
/// A transaction's batches also need its marker: if the serving log has aborted them, compaction deletes them there.
pub async fn free_known(disk: &dyn Disk, entry: &Entry, serving: &LogRef) -> Result<(), StorageError> {
    let topic_id = serving.borrow().descriptor().topic_id;
    if entry.topic_id(disk).await != Some(topic_id) {
        return Ok(());
    }

    let mut comparison = Comparison { served: Served { log: serving, ahead: VecDeque::new() }, open: BTreeMap::new() };
    let mut remaining = BTreeSet::new();
    let mut matched = VecDeque::new();
    let mut has_freed = false;
    let mut outcome = Ok(());

    for base in entry.segments(disk).await? {
        let path = entry.segment_path(base);
        if super::file_bytes(disk, &path).await? == 0 {
            continue;
        }
        remaining.insert(base);
        let is_matched = match comparison.has_all(base, BatchReader::open(disk, &path, 0).await?).await {
            Ok(is_matched) => is_matched || disk.has_planted(PlantedBug::EmptiedQuarantine),
            // The remote store may be down, while later segments are local.
            Err(error) => {
                outcome = Err(error);
                false
            }
        };
        matched.extend(is_matched.then_some(base));

        while let Some(base) = matched.pop_front_if(|base| comparison.is_decided(*base)) {
            if remaining.first() != Some(&base) {
                entry.mark_hole(disk).await?;
            }
            remove_segment(disk, entry, base).await?;
            remaining.remove(&base);
            has_freed = true;
        }
        if !is_matched {
            // The markers of the open transactions may be among the batches that were not compared.
            matched.clear();
            comparison.open.clear();
        }
    }

    if has_freed && remaining.is_empty() {
        tracing::info!(dir = %entry.dir.display(), "the partition has all these records, so they leave the quarantine");
        remove(disk, entry).await?;
    }
    outcome
}

/// Follows an entry's batches through the serving log.
struct Comparison<'a> {
    served: Served<'a>,
    /// The first segment of each transaction whose marker has not matched yet.
    open: BTreeMap<ProducerId, KafkaOffset>,
}

impl Comparison<'_> {
    /// False for a damaged segment too, whose further records are unknown.
    async fn has_all(&mut self, base: KafkaOffset, mut segment: BatchReader) -> Result<bool, StorageError> {
        self.served.ahead.clear();
        while let Some((header, _)) = segment.next().await? {
            if !is_filler(&header) && !self.served.has(&header).await? {
                return Ok(false);
            }
            if header.attributes.is_control() {
                self.open.remove(&header.producer_id);
            } else if header.attributes.is_transactional() {
                self.open.entry(header.producer_id).or_insert(base);
            }
        }
        segment.has_only_zeros_left().await
    }

    /// Whether all transactions in this segment have the same outcome in both logs.
    fn is_decided(&self, base: KafkaOffset) -> bool {
        self.open.values().all(|first| *first > base)
    }
}

/// The committed batches of the serving log.
struct Served<'a> {
    log: &'a LogRef,
    /// The rest of the latest read.
    ahead: VecDeque<BatchHeader>,
}

impl Served<'_> {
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
