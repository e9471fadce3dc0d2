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

    let mut comparison = Comparison::new(serving);
    let mut remaining = BTreeSet::new();
    let mut has_freed = false;
    let mut has_hole = entry.has_hole(disk).await?;
    let mut outcome = Ok(());

    for base in entry.segments(disk).await? {
        let path = entry.segment_path(base);
        if super::file_bytes(disk, &path).await? == 0 {
            continue;
        }
        remaining.insert(base);
        let compared = comparison.has_all(base, BatchReader::open(disk, &path, 0).await?).await;
        match compared {
            Ok(is_matched) if is_matched || disk.has_planted(PlantedBug::EmptiedQuarantine) => {
                comparison.matched.push_back(base);
            }
            Ok(_) => comparison.break_off(),
            // The remote store may be down, while later segments are local.
            Err(error) => {
                outcome = Err(error);
                comparison.break_off();
            }
        }

        while let Some(base) = comparison.pop_decided() {
            if !has_hole && remaining.first() != Some(&base) {
                entry.mark_hole(disk).await?;
                has_hole = true;
            }
            remove_segment(disk, entry, base).await?;
            remaining.remove(&base);
            has_freed = true;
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
    /// Segments whose batches the serving log has. They wait for their transactions' markers.
    matched: VecDeque<KafkaOffset>,
    /// The first segment of each transaction whose marker has not matched yet.
    open: BTreeMap<ProducerId, KafkaOffset>,
}

impl<'a> Comparison<'a> {
    fn new(log: &'a LogRef) -> Self {
        Self { served: Served { log, ahead: VecDeque::new() }, matched: VecDeque::new(), open: BTreeMap::new() }
    }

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

    /// The next matched segment whose transactions all have the same outcome in both logs.
    fn pop_decided(&mut self) -> Option<KafkaOffset> {
        self.matched.pop_front_if(|base| self.open.values().all(|first| first > base))
    }

    /// Keeps the segments of open transactions. Their markers may be among the batches that were not compared.
    fn break_off(&mut self) {
        if let Some(first_open) = self.open.values().min() {
            self.matched.retain(|base| base < first_open);
        }
        self.open.clear();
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
