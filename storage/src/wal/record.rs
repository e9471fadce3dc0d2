//! The records of the write-ahead log.
//!
//! A record is one byte of kind, the group, and the kind's fields. Numbers are little-endian. The last field takes the
//! remaining bytes. Lengths and checksums belong to the block (`docs/internals/formats/wal.md`).

use bytes::{BufMut as _, Bytes};
use thalweg_protocol::KafkaOffset;

use super::BatchReference;
use crate::codec::{CodecError, WriteExt as _};
use crate::types::{EntryKind, GroupId, HardState, Incarnation, LogEntry, RaftIndex, Term};

/// A change to one group. A group's records take effect in the order of their sequences.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum WalRecord {
    /// A replica of this group was placed on this core. `descriptor` is [`crate::log::LogDescriptor`], encoded.
    Create { group: GroupId, descriptor: Bytes },
    /// The replica was removed, and its files may be deleted.
    Remove { group: GroupId },
    /// The removed replica's directory was renamed. Another replica may use its name.
    Cleared { group: GroupId },
    /// An entry of the Raft log. It replaces an existing entry with its index, and truncates all later ones.
    Entry { group: GroupId, entry: LogEntry },
    /// An entry whose batch is durable in its segment. Only 0.2.0 writes this record.
    Reference { group: GroupId, reference: BatchReference },
    /// An entry whose batch is written to its segment at the same time as this record.
    Unconfirmed { group: GroupId, reference: BatchReference },
    /// The batches of the group's earlier references are durable.
    Confirmed { group: GroupId },
    /// Term, vote and commit hint.
    HardState { group: GroupId, state: HardState },
    /// DeleteRecords or retention moved the partition's first readable offset.
    LogStart { group: GroupId, log_start_offset: KafkaOffset },
    /// A snapshot replaced the log, which continues after `index` with these members. The term and the vote stay.
    Snapshot { group: GroupId, index: RaftIndex, members: Bytes, descriptor: Bytes },
    /// The group's membership from entry `from` on, in Raft's encoding.
    Members { group: GroupId, from: RaftIndex, members: Bytes },
    /// A segment transfer replaced the log. `state` is a version and the log's state, in the checkpoint's encoding.
    Installed { group: GroupId, state: Bytes },
    /// This replica starts an incarnation of its group: `entry` is appended, and is committed with all entries before
    /// it.
    Incarnation { group: GroupId, incarnation: Incarnation, entry: LogEntry },
}

/// The reason why a complete record cannot be decoded.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum RecordError {
    #[error("unknown record kind {0}")]
    UnknownKind(u8),
    #[error("unknown entry kind {0}")]
    UnknownEntryKind(u8),
    #[error("record ends after {len} bytes, inside its fixed fields")]
    Short { len: usize },
    #[error("record of kind {kind} has {left} bytes too many")]
    TrailingBytes { kind: u8, left: usize },
    #[error("reference to a batch: {0}")]
    Reference(#[from] CodecError),
}

const CREATE: u8 = 1;
const REMOVE: u8 = 2;
const ENTRY: u8 = 3;
const HARD_STATE: u8 = 4;
const LOG_START: u8 = 5;
const SNAPSHOT: u8 = 6;
const MEMBERS: u8 = 7;
const INSTALLED: u8 = 8;
const CLEARED: u8 = 9;
const REFERENCE: u8 = 10;
const INCARNATION: u8 = 11;
const UNCONFIRMED: u8 = 13;
const CONFIRMED: u8 = 14;

impl WalRecord {
    pub fn group(&self) -> GroupId {
        match self {
            Self::Create { group, .. }
            | Self::Remove { group }
            | Self::Cleared { group }
            | Self::Entry { group, .. }
            | Self::Reference { group, .. }
            | Self::Unconfirmed { group, .. }
            | Self::Confirmed { group }
            | Self::HardState { group, .. }
            | Self::LogStart { group, .. }
            | Self::Snapshot { group, .. }
            | Self::Members { group, .. }
            | Self::Incarnation { group, .. }
            | Self::Installed { group, .. } => *group,
        }
    }

    /// The index of the entry that this record appends.
    pub(crate) fn entry_index(&self) -> Option<RaftIndex> {
        match self {
            Self::Entry { entry, .. } | Self::Incarnation { entry, .. } => Some(entry.index),
            Self::Reference { reference, .. } | Self::Unconfirmed { reference, .. } => Some(reference.index),
            _ => None,
        }
    }

    /// Appends the fixed fields to `head`, and returns the shared last field, so that a batch is copied only into its block.
    pub(crate) fn encode_parts(&self, head: &mut Vec<u8>) -> Bytes {
        match self {
            Self::Create { group, descriptor } => {
                put_head(head, CREATE, *group);
                descriptor.clone()
            }
            Self::Remove { group } => {
                put_head(head, REMOVE, *group);
                Bytes::new()
            }
            Self::Cleared { group } => {
                put_head(head, CLEARED, *group);
                Bytes::new()
            }
            Self::Entry { group, entry } => {
                put_head(head, ENTRY, *group);
                put_entry(head, entry)
            }
            Self::Incarnation { group, incarnation, entry } => {
                put_head(head, INCARNATION, *group);
                head.put_u64_le(incarnation.0);
                put_entry(head, entry)
            }
            Self::Confirmed { group } => {
                put_head(head, CONFIRMED, *group);
                Bytes::new()
            }
            Self::Reference { group, reference } | Self::Unconfirmed { group, reference } => {
                let kind = if matches!(self, Self::Reference { .. }) { REFERENCE } else { UNCONFIRMED };
                put_head(head, kind, *group);
                head.put_u64_le(reference.index.0);
                head.put_u64_le(reference.term.0);
                reference.encode()
            }
            Self::HardState { group, state } => {
                put_head(head, HARD_STATE, *group);
                head.put_u64_le(state.term.0);
                head.put_u64_le(state.vote);
                head.put_u64_le(state.commit.0);
                Bytes::new()
            }
            Self::LogStart { group, log_start_offset } => {
                put_head(head, LOG_START, *group);
                head.put_i64_le(log_start_offset.0);
                Bytes::new()
            }
            Self::Snapshot { group, index, members, descriptor } => {
                put_head(head, SNAPSHOT, *group);
                head.put_u64_le(index.0);
                head.put_prefixed(members);
                descriptor.clone()
            }
            Self::Members { group, from, members } => {
                put_head(head, MEMBERS, *group);
                head.put_u64_le(from.0);
                members.clone()
            }
            Self::Installed { group, state } => {
                put_head(head, INSTALLED, *group);
                state.clone()
            }
        }
    }

    /// Encodes the record into one buffer.
    pub fn encode(&self) -> Bytes {
        let mut head = Vec::new();
        let tail = self.encode_parts(&mut head);
        head.extend_from_slice(&tail);
        head.into()
    }

    /// Decodes a record, which shares the memory of `bytes`.
    pub fn decode(bytes: Bytes) -> Result<Self, RecordError> {
        let mut fields = Fields { len: bytes.len(), rest: bytes };
        let kind = fields.u8()?;
        let group = GroupId(fields.u64()?);
        let record = match kind {
            CREATE => Self::Create { group, descriptor: fields.take_rest() },
            REMOVE => Self::Remove { group },
            CLEARED => Self::Cleared { group },
            ENTRY => Self::Entry { group, entry: decode_entry(&mut fields)? },
            INCARNATION => {
                let incarnation = Incarnation(fields.u64()?);
                Self::Incarnation { group, incarnation, entry: decode_entry(&mut fields)? }
            }
            REFERENCE => Self::Reference { group, reference: decode_reference(&mut fields)?.ending_at_block()? },
            UNCONFIRMED => Self::Unconfirmed { group, reference: decode_reference(&mut fields)? },
            CONFIRMED => Self::Confirmed { group },
            HARD_STATE => {
                let (term, vote, commit) = (Term(fields.u64()?), fields.u64()?, RaftIndex(fields.u64()?));
                Self::HardState { group, state: HardState { term, vote, commit } }
            }
            LOG_START => Self::LogStart { group, log_start_offset: KafkaOffset(i64::from_le_bytes(fields.array()?)) },
            SNAPSHOT => {
                let (index, members) = (RaftIndex(fields.u64()?), fields.prefixed()?);
                Self::Snapshot { group, index, members, descriptor: fields.take_rest() }
            }
            MEMBERS => Self::Members { group, from: RaftIndex(fields.u64()?), members: fields.take_rest() },
            INSTALLED => Self::Installed { group, state: fields.take_rest() },
            unknown => return Err(RecordError::UnknownKind(unknown)),
        };
        match fields.rest.len() {
            0 => Ok(record),
            left => Err(RecordError::TrailingBytes { kind, left }),
        }
    }
}

fn put_head(head: &mut Vec<u8>, kind: u8, group: GroupId) {
    head.put_u8(kind);
    head.put_u64_le(group.0);
}

/// Returns the entry's data, which follows the fixed fields.
fn put_entry(head: &mut Vec<u8>, entry: &LogEntry) -> Bytes {
    head.put_u64_le(entry.index.0);
    head.put_u64_le(entry.term.0);
    head.put_u8(entry.kind as u8);
    entry.data.clone()
}

fn decode_entry(fields: &mut Fields) -> Result<LogEntry, RecordError> {
    let (index, term) = (RaftIndex(fields.u64()?), Term(fields.u64()?));
    let kind = fields.u8()?;
    let kind = EntryKind::from_byte(kind).ok_or(RecordError::UnknownEntryKind(kind))?;
    Ok(LogEntry { index, term, kind, data: fields.take_rest() })
}

fn decode_reference(fields: &mut Fields) -> Result<BatchReference, RecordError> {
    let (index, term) = (RaftIndex(fields.u64()?), Term(fields.u64()?));
    Ok(BatchReference::decode(index, term, fields.take_rest())?)
}

/// The unread part of a record.
struct Fields {
    len: usize,
    rest: Bytes,
}

impl Fields {
    fn array<const N: usize>(&mut self) -> Result<[u8; N], RecordError> {
        let Some(array) = self.rest.first_chunk::<N>().copied() else {
            return Err(RecordError::Short { len: self.len });
        };
        self.rest = self.rest.slice(N..);
        Ok(array)
    }

    fn u8(&mut self) -> Result<u8, RecordError> {
        self.array::<1>().map(|[byte]| byte)
    }

    fn u64(&mut self) -> Result<u64, RecordError> {
        self.array().map(u64::from_le_bytes)
    }

    /// Reads a length and that many bytes.
    fn prefixed(&mut self) -> Result<Bytes, RecordError> {
        let len = self.array().map(u32::from_le_bytes)? as usize;
        if len > self.rest.len() {
            return Err(RecordError::Short { len: self.len });
        }
        Ok(self.rest.split_to(len))
    }

    fn take_rest(&mut self) -> Bytes {
        std::mem::take(&mut self.rest)
    }
}
