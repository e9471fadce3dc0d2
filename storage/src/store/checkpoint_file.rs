//! The checkpoint file of one core: head, the state of every group, checksum. Format: `docs/formats/checkpoint.md`.

use std::path::Path;
use std::rc::Rc;

use bytes::{BufMut as _, Bytes, BytesMut};

use crate::codec::{CodecError, Reader};
use crate::error::StorageError;
use crate::log::{CoreShared, LogConfig, PartitionLog, STATE_VERSION, STATE_VERSION_LEAST, WITH_CHECKSUMS};
use crate::rope::Rope;
use crate::types::WalSequence;

/// "THALWEGC", little-endian.
const MAGIC: u64 = u64::from_le_bytes(*b"THALWEGC");
/// Version 1 lacks transactions, version 2 memberships, and version 3 the checksums of segments.
const VERSION: u16 = STATE_VERSION;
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

    pub(super) fn raise_version(&mut self, version: u16) {
        self.version = self.version.max(version);
    }

    pub(super) fn add_encoded(&mut self, state: &Bytes) {
        self.groups.put_shared(state);
        self.head.groups += 1;
    }

    /// The file's content, in parts.
    pub(super) fn finish(self) -> Vec<Bytes> {
        let mut head = BytesMut::new();
        head.put_u64_le(MAGIC);
        head.put_u16_le(self.version);
        head.put_u64_le(self.head.sequence.0);
        head.put_u32_le(self.head.core);
        head.put_u32_le(self.head.groups);
        let mut parts = self.groups.into_parts();
        parts.insert(0, head.freeze());
        let checksum = parts.iter().fold(0, |checksum, part| crc32c::crc32c_append(checksum, part));
        parts.push(Bytes::copy_from_slice(&checksum.to_le_bytes()));
        parts
    }
}

/// Reads a whole checkpoint.
pub(super) fn decode(
    path: &Path,
    file: &Bytes,
    config: &Rc<LogConfig>,
    shared: &Rc<CoreShared>,
) -> Result<(CheckpointHead, Vec<PartitionLog>), StorageError> {
    let damaged = unreadable(path);
    let (head, version, mut reader) = decode_head(file).map_err(damaged)?;
    if version >= WITH_CHECKSUMS {
        shared.has_level_5.set(true);
    }
    let mut logs = Vec::with_capacity(head.groups.min(1 << 20) as usize);
    for _ in 0..head.groups {
        logs.push(PartitionLog::decode_state(&mut reader, version, config, shared).map_err(damaged)?);
    }
    reader.end().map_err(damaged)?;
    Ok((head, logs))
}

/// Reads a checkpoint's head and verifies the file's checksum, for `thalweg log dump` and `thalweg log verify`.
///
/// # Errors
/// When the file cannot be read, or is not a whole checkpoint of this version.
pub fn inspect_checkpoint(path: &Path) -> Result<CheckpointHead, StorageError> {
    let file = Bytes::from(std::fs::read(path).map_err(StorageError::io("read", path))?);
    head_of(path, &file)
}

pub(super) fn head_of(path: &Path, file: &Bytes) -> Result<CheckpointHead, StorageError> {
    decode_head(file).map(|(head, ..)| head).map_err(unreadable(path))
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
