//! The encoding of controller snapshots (`docs/internals/formats/controller-snapshot.md`). Like the log, a snapshot
//! consists of record batches of JSON, so any tool for Kafka's logs can show it.

use std::collections::BTreeSet;

use bytes::{Bytes, BytesMut};
use serde::{Deserialize, Serialize};
use thalweg_model::metadata::{ClusterImage, ClusterLevel, ImageRecord, KnownLevels, json};
use thalweg_protocol::records::{BatchBuilder, Compression, RecordError, batches};
use thalweg_protocol::{KafkaOffset, TimestampMs};
use thalweg_raft_types::{RaftIndex, Term};
use thalweg_storage::log::LogPoint;

const FORMAT: u16 = 1;

/// A batch is closed at this uncompressed size.
const BATCH_BYTES: usize = 1024 * 1024;

/// The limit of the batch format itself. A topic is one record of any size, and the checksum has ruled out damage.
pub(in crate::controller) const BATCH_SIZE_MAX_BYTES: usize = i32::MAX as usize;

/// The cluster's metadata at one point of the controller's log. It replaces all entries up to that point.
#[derive(Clone)]
pub(in crate::controller) struct Snapshot {
    pub(in crate::controller) point: LogPoint,
    pub(in crate::controller) image: ClusterImage,
}

/// The first record. Later formats may add fields, so `format` is checked first.
#[derive(Serialize, Deserialize)]
struct Head {
    format: u16,
    /// The cluster level.
    level: ClusterLevel,
    index: u64,
    term: u64,
    next_offset: i64,
}

#[derive(Deserialize)]
struct Format {
    format: u16,
    level: ClusterLevel,
}

/// The last record. Its absence reveals a file truncated between two batches.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct End {
    /// The number of records between the first record and this one.
    records: u64,
}

/// Why a snapshot is invalid.
#[derive(Debug, thiserror::Error)]
pub(in crate::controller) enum SnapshotError {
    #[error("it has format {0}, but this release supports format {FORMAT}")]
    Format(u16),
    #[error("the cluster is at level {0}, but this release supports levels {ours}: install a newer one", ours = KnownLevels::OURS)]
    Level(ClusterLevel),
    #[error("it is truncated")]
    Truncated,
    #[error("a batch at {found} follows one that ends at {expected}")]
    Order { expected: KafkaOffset, found: KafkaOffset },
    #[error("the leader epochs of its batches do not match its header")]
    Epochs,
    #[error(transparent)]
    Batch(#[from] RecordError),
    #[error("cannot parse record {at}: {source}")]
    Record { at: u64, source: serde_json::Error },
}

impl Snapshot {
    pub(in crate::controller) fn encode(&self, now: TimestampMs) -> Result<Bytes, SnapshotError> {
        let mut out = Writer::new(self.point.term, now);
        let LogPoint { index, term, next_offset } = self.point;
        out.push(&Head {
            format: FORMAT,
            level: self.image.level,
            index: index.0,
            term: term.0,
            next_offset: next_offset.0,
        })?;
        for record in self.image.records() {
            out.push(&record)?;
        }
        out.push(&End { records: out.written() - 1 })?;
        out.finish()
    }

    pub(in crate::controller) fn decode(bytes: &[u8]) -> Result<Self, SnapshotError> {
        let mut image = ClusterImage::default();
        let point = read_records(bytes, &mut |record| image.restore(record))?;
        Ok(Self { point, image })
    }

    /// Succeeds if [`Self::decode`] would, without the memory for an image.
    pub(in crate::controller) fn verify(bytes: &[u8]) -> Result<(), SnapshotError> {
        read_records(bytes, &mut drop).map(drop)
    }
}

/// Passes the image's records to `take`, and returns the snapshot's position. It holds one batch at a time.
fn read_records(bytes: &[u8], take: &mut dyn FnMut(ImageRecord)) -> Result<LogPoint, SnapshotError> {
    let mut head = None;
    // A record belongs to the image only if another one follows it.
    let mut last = None;
    let mut count = 0;
    let mut expected = KafkaOffset::ZERO;
    let mut epochs = BTreeSet::new();

    let mut views = batches(bytes);
    for view in &mut views {
        let view = view?;
        view.check_crc()?;
        let found = view.header.base_offset;
        if found != expected {
            return Err(SnapshotError::Order { expected, found });
        }
        expected = view.header.next_offset();
        epochs.insert(view.header.leader_epoch);

        for record in view.records(BATCH_SIZE_MAX_BYTES)? {
            let value = record?.value.unwrap_or_default();
            if head.is_none() {
                head = Some(read_head(&value)?);
            } else if let Some(previous) = last.replace(value) {
                count += 1;
                take(json::record(&previous).map_err(|source| SnapshotError::Record { at: count, source })?);
            }
        }
    }

    let (Some(point), Some(last)) = (head, last) else { return Err(SnapshotError::Truncated) };
    let end = serde_json::from_slice::<End>(&last).map_err(|_| SnapshotError::Truncated)?;
    if end.records != count || !views.rest().is_empty() {
        return Err(SnapshotError::Truncated);
    }
    // The batch checksum does not cover the leader epoch.
    if !epochs.iter().eq([&point.term.leader_epoch()]) {
        return Err(SnapshotError::Epochs);
    }
    Ok(point)
}

fn read_head(value: &[u8]) -> Result<LogPoint, SnapshotError> {
    let Format { format, level } = read(0, value)?;
    if format != FORMAT {
        return Err(SnapshotError::Format(format));
    }
    if !KnownLevels::OURS.contains(level) {
        return Err(SnapshotError::Level(level));
    }

    let Head { index, term, next_offset, .. } = read(0, value)?;
    Ok(LogPoint { index: RaftIndex(index), term: Term(term), next_offset: KafkaOffset(next_offset) })
}

fn read<'a, T: Deserialize<'a>>(at: u64, value: &'a [u8]) -> Result<T, SnapshotError> {
    serde_json::from_slice(value).map_err(|source| SnapshotError::Record { at, source })
}

/// Gathers records into batches.
struct Writer {
    term: Term,
    now: TimestampMs,
    batch: BatchBuilder,
    /// The number of records in closed batches.
    closed: u64,
    out: BytesMut,
}

impl Writer {
    fn new(term: Term, now: TimestampMs) -> Self {
        Self { term, now, batch: Self::batch(term, 0), closed: 0, out: BytesMut::new() }
    }

    fn batch(term: Term, first: u64) -> BatchBuilder {
        let first = KafkaOffset(i64::try_from(first).unwrap_or(i64::MAX));
        let batch = BatchBuilder::new().with_base_offset(first).with_leader_epoch(term.leader_epoch());
        batch.with_compression(Compression::Zstd)
    }

    fn written(&self) -> u64 {
        self.closed + u64::from(self.batch.records_count().unsigned_abs())
    }

    fn push(&mut self, record: &impl Serialize) -> Result<(), SnapshotError> {
        let value =
            serde_json::to_vec(record).map_err(|source| SnapshotError::Record { at: self.written(), source })?;
        self.batch.push(self.now, None, Some(&value), &[])?;
        if self.batch.size_bytes() >= BATCH_BYTES { self.close() } else { Ok(()) }
    }

    fn close(&mut self) -> Result<(), SnapshotError> {
        self.closed = self.written();
        let next = Self::batch(self.term, self.closed);
        self.out.extend_from_slice(&std::mem::replace(&mut self.batch, next).build()?);
        Ok(())
    }

    fn finish(mut self) -> Result<Bytes, SnapshotError> {
        if !self.batch.is_empty() {
            self.close()?;
        }
        Ok(self.out.freeze())
    }
}
