//! The checkpoint file of one core: head, the state of every group, checksum. Format:
//! `docs/internals/formats/checkpoint.md`.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use bytes::{BufMut as _, Bytes, BytesMut};

use crate::Stride;
use crate::codec::{CodecError, Reader};
use crate::error::StorageError;
use crate::log::{CoreShared, LogConfig, PartitionLog, STATE_VERSION, STATE_VERSION_LEAST, WITH_CHECKSUMS};
use crate::producer_snapshot::{Insert, ProducerSnapshot, SnapshotNumber, decode_inserts, encode_inserts, used_bytes};
use crate::rope::Rope;
use crate::types::WalSequence;

/// "THALWEGC", little-endian.
const MAGIC: u64 = u64::from_le_bytes(*b"THALWEGC");
/// Version 1 lacks transactions, version 2 memberships, version 3 the checksums of segments, and version 4 producer
/// snapshots.
const VERSION: u16 = WITH_PRODUCER_SNAPSHOTS;
/// Its groups are those of the version before.
const WITH_PRODUCER_SNAPSHOTS: u16 = 5;
const OLDEST_VERSION: u16 = 1;
const CHECKSUM_LEN: usize = 4;

/// The fields of a checkpoint before its groups.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CheckpointHead {
    /// Every record of the write-ahead log up to here is covered.
    pub sequence: WalSequence,
    pub core: u32,
    pub groups: u32,
}

/// Encodes a checkpoint, group by group. The file has the highest version that one of its groups needs.
///
/// It shares the bytes of unflushed entries with their logs. They can fill their whole budget, and no budget has room
/// for a copy.
pub(super) struct CheckpointWriter {
    head: CheckpointHead,
    version: u16,
    groups: Rope,
}

impl CheckpointWriter {
    pub(super) fn new(sequence: WalSequence, core: usize) -> Self {
        let head = CheckpointHead { sequence, core: core as u32, groups: 0 };
        Self { head, version: STATE_VERSION_LEAST, groups: Rope::new() }
    }

    pub(super) fn add(&mut self, log: &PartitionLog) {
        log.encode_state(&mut self.groups);
        self.head.groups += 1;
        self.raise_version(log.state_version());
    }

    pub(super) fn add_with(&mut self, snapshot: &mut ProducerSnapshot, log: &mut PartitionLog) {
        log.encode_state_with(snapshot, &mut self.groups);
        self.head.groups += 1;
        self.raise_version(log.state_version());
    }

    pub(super) fn raise_version(&mut self, version: u16) {
        self.version = self.version.max(version);
    }

    pub(super) fn add_encoded(&mut self, state: &Bytes) {
        self.groups.put_shared(state);
        self.head.groups += 1;
    }

    /// The file's content, in parts.
    pub(super) fn finish(self) -> Vec<Bytes> {
        self.finish_with(&[])
    }

    pub(super) fn finish_with(self, inserts: &[Insert]) -> Vec<Bytes> {
        let mut head = BytesMut::new();
        head.put_u64_le(MAGIC);
        head.put_u16_le(if inserts.is_empty() { self.version } else { WITH_PRODUCER_SNAPSHOTS });
        head.put_u64_le(self.head.sequence.0);
        head.put_u32_le(self.head.core);
        head.put_u32_le(self.head.groups);
        if !inserts.is_empty() {
            encode_inserts(inserts, &mut head);
        }

        let mut parts = self.groups.into_parts();
        parts.insert(0, head.freeze());
        let checksum = parts.iter().fold(0, |checksum, part| crc32c::crc32c_append(checksum, part));
        parts.push(Bytes::copy_from_slice(&checksum.to_le_bytes()));
        parts
    }
}

/// A checkpoint with a verified checksum. Without its producer snapshots, its logs lack their idle producers.
pub(super) struct Checkpoint {
    pub(super) head: CheckpointHead,
    path: PathBuf,
    version: u16,
    groups: Bytes,
    inserts: Vec<Insert>,
    /// The verified bytes of the inserts, by their places.
    spans: BTreeMap<usize, Bytes>,
}

impl Checkpoint {
    pub(super) fn parse(path: &Path, file: &Bytes) -> Result<Self, StorageError> {
        let (head, version, mut reader) = decode_head(file).map_err(unreadable(path))?;
        let inserts = if version >= WITH_PRODUCER_SNAPSHOTS {
            decode_inserts(&mut reader).map_err(unreadable(path))?
        } else {
            Vec::new()
        };
        Ok(Self { head, path: path.to_owned(), version, groups: reader.rest(), inserts, spans: BTreeMap::new() })
    }

    pub(super) fn producer_snapshot_paths(&self) -> Vec<(SnapshotNumber, PathBuf)> {
        used_bytes(&self.inserts).into_keys().map(|number| (number, self.snapshot_path(number))).collect()
    }

    fn snapshot_path(&self, number: SnapshotNumber) -> PathBuf {
        self.path.with_file_name(number.file_name())
    }

    /// After an error, the checkpoint decodes without the producers of the missing or damaged spans.
    pub(super) fn add_producer_snapshot(
        &mut self,
        number: SnapshotNumber,
        read: io::Result<Bytes>,
    ) -> Result<(), StorageError> {
        let file = self.snapshot_path(number);
        let snapshot = match read {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Err(StorageError::FileDamaged {
                    file,
                    problem: "it is missing, and the checkpoint needs it".to_owned(),
                });
            }
            read => read.map_err(StorageError::io("read", &file))?,
        };

        let mut outcome = Ok(());
        for Insert { at, span } in self.inserts.iter().filter(|insert| insert.span.snapshot == number) {
            match span.within(&snapshot) {
                Ok(bytes) => _ = self.spans.insert(*at, snapshot.slice_ref(bytes)),
                Err(error) => outcome = Err(unreadable(&file)(error)),
            }
        }
        outcome
    }

    /// Passes each log to `take`. A later one may still prove damaged.
    pub(super) async fn decode(
        self,
        config: &Rc<LogConfig>,
        shared: &Rc<CoreShared>,
        take: &mut dyn FnMut(PartitionLog),
    ) -> Result<(), StorageError> {
        let damaged = unreadable(&self.path);
        let mut reader = Reader::new(self.whole_groups().map_err(damaged)?);
        if self.version >= WITH_CHECKSUMS {
            shared.writes_checksums.set(true);
        }

        let version = self.version.min(STATE_VERSION);
        let mut stride = Stride::default();
        for _ in 0..self.head.groups {
            let log = PartitionLog::decode_state(&mut reader, version, config, shared).await.map_err(damaged)?;
            stride.advance_by(1 + log.producers().len()).await;
            take(log);
        }
        reader.end().map_err(damaged)
    }

    fn whole_groups(&self) -> Result<Bytes, CodecError> {
        if self.inserts.is_empty() {
            return Ok(self.groups.clone());
        }

        let mut whole = Vec::with_capacity(self.groups.len() + self.spans.values().map(Bytes::len).sum::<usize>());
        let mut taken = 0;
        for Insert { at, span } in &self.inserts {
            let misplaced = || CodecError::BadValue { what: "place of an insert", found: *at as u64 };
            whole.extend_from_slice(self.groups.get(taken..*at).ok_or_else(misplaced)?);
            taken = *at;

            if let Some(bytes) = self.spans.get(at) {
                whole.extend_from_slice(bytes);
            } else {
                // An insert follows the number of its log's producers.
                let count = whole.last_chunk_mut().ok_or_else(misplaced)?;
                *count = u32::from_le_bytes(*count).checked_sub(span.producers).ok_or_else(misplaced)?.to_le_bytes();
            }
        }
        whole.extend_from_slice(self.groups.get(taken..).unwrap_or_default());
        Ok(whole.into())
    }
}

/// Reads a checkpoint's head and verifies it with its producer snapshots, for `thalweg log dump` and
/// `thalweg log verify`.
///
/// # Errors
/// When the file cannot be read, or is not a whole checkpoint of this version.
pub fn inspect_checkpoint(path: &Path) -> Result<CheckpointHead, StorageError> {
    let file = Bytes::from(std::fs::read(path).map_err(StorageError::io("read", path))?);
    let mut checkpoint = Checkpoint::parse(path, &file)?;
    for (number, path) in checkpoint.producer_snapshot_paths() {
        checkpoint.add_producer_snapshot(number, std::fs::read(path).map(Bytes::from))?;
    }
    Ok(checkpoint.head)
}

fn unreadable(path: &Path) -> impl Fn(CodecError) -> StorageError + Copy {
    move |error: CodecError| {
        let (file, problem) = (path.to_path_buf(), error.to_string());
        match error {
            CodecError::BadVersion { found, known } if found > known => StorageError::NewerVersion { file, problem },
            _ => StorageError::FileDamaged { file, problem },
        }
    }
}

fn decode_head(file: &Bytes) -> Result<(CheckpointHead, u16, Reader), CodecError> {
    let covered = file.len().checked_sub(CHECKSUM_LEN).ok_or(CodecError::Truncated { what: "checkpoint" })?;
    let mut reader = Reader::new(file.slice(..covered));
    // Magic and version first: another version may have its checksum elsewhere.
    let found = reader.u64("magic")?;
    if found != MAGIC {
        return Err(CodecError::BadMagic { found });
    }
    let version = reader.u16("version")?;
    if !(OLDEST_VERSION..=VERSION).contains(&version) {
        return Err(CodecError::BadVersion { found: version, known: VERSION });
    }
    let stored = Reader::new(file.slice(covered..)).u32("checksum")?;
    let computed = crc32c::crc32c(&file.slice(..covered));
    if stored != computed {
        return Err(CodecError::ChecksumMismatch { stored, computed });
    }
    let sequence = WalSequence(reader.u64("sequence")?);
    let core = reader.u32("core")?;
    let groups = reader.u32("groups")?;
    Ok((CheckpointHead { sequence, core, groups }, version, reader))
}
