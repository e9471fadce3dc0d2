//! The encoding of peer frames (`docs/internals/formats/peer-connection.md`).
//!
//! A frame consists of a header, then message headers or one body, then entry data. Encoding does not copy large
//! entries. The frame checksum skips the bytes that a record batch's own checksum covers; decoding verifies both.

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use thalweg_protocol::records::{BatchHeader, BatchView, RecordError};
use thalweg_raft::{MessageError, MessageLimits, PeerMessage, decode_message_head, encode_message_head};
use thalweg_raft_types::{EntryKind, GroupId, LogEntry};

/// The header size: length after the header, body length, checksum, kind, id.
pub(super) const HEAD_BYTES: usize = 4 + 4 + 4 + 1 + 8;

/// The prefix of a record batch outside its own checksum: base offset, length, leader epoch, magic and checksum.
const UNCHECKED_BYTES: usize = 21;

/// Entries up to this size are copied, which is cheaper than a separate buffer.
const COPIED_MAX_BYTES: usize = 1024;

/// The typical size of the header of an append with one entry.
const MESSAGE_HEAD_BYTES: usize = 96;

/// The frame type.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u8)]
pub(super) enum Kind {
    /// Messages of Raft groups.
    Raft = 1,
    /// A heartbeat.
    Pulse = 2,
    Request = 3,
    Response = 4,
}

impl Kind {
    fn from_wire(value: u8) -> Option<Self> {
        [Self::Raft, Self::Pulse, Self::Request, Self::Response].into_iter().find(|kind| *kind as u8 == value)
    }
}

/// Why a frame is invalid. Any of these closes the connection.
#[derive(Debug, thiserror::Error)]
pub(super) enum FrameError {
    #[error("a frame of {found} bytes exceeds the limit of {max}")]
    TooLong { found: usize, max: usize },
    #[error("inconsistent frame lengths")]
    Lengths,
    #[error("frame checksum mismatch: found {found:#010x}, computed {computed:#010x}")]
    Checksum { found: u32, computed: u32 },
    #[error("unknown frame kind {0}")]
    Kind(u8),
    #[error("invalid Raft message: {0}")]
    Message(#[from] MessageError),
    #[error("invalid record batch in a Raft message: {0}")]
    Batch(#[from] RecordError),
    #[error("{0}")]
    Body(&'static str),
}

/// The frame header.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Head {
    /// Bytes that follow the head.
    pub(super) rest: usize,
    body: usize,
    checksum: u32,
    pub(super) kind: Kind,
    id: u64,
}

impl Head {
    /// Parses a header without allocating for the lengths that it claims.
    pub(super) fn read(bytes: &[u8; HEAD_BYTES], rest_max: usize) -> Result<Self, FrameError> {
        let mut bytes = &bytes[..];
        let (rest, body) = (bytes.get_u32_le() as usize, bytes.get_u32_le() as usize);
        let (checksum, kind, id) = (bytes.get_u32_le(), bytes.get_u8(), bytes.get_u64_le());
        let kind = Kind::from_wire(kind).ok_or(FrameError::Kind(kind))?;
        if rest > rest_max {
            return Err(FrameError::TooLong { found: rest, max: rest_max });
        }
        let fits = match kind {
            Kind::Raft => body <= rest,
            Kind::Pulse => body == 0 && rest == 0,
            Kind::Request | Kind::Response => body == rest,
        };
        if fits { Ok(Self { rest, body, checksum, kind, id }) } else { Err(FrameError::Lengths) }
    }
}

/// A frame that was received.
#[derive(Debug)]
pub(super) enum Frame {
    Raft(Vec<(GroupId, PeerMessage)>),
    Pulse,
    Request(u64, Bytes),
    Response(u64, Bytes),
}

impl Frame {
    /// Decodes the bytes after a header.
    pub(super) fn decode(head: &Head, mut rest: Bytes, limits: &MessageLimits) -> Result<Self, FrameError> {
        if rest.len() != head.rest {
            return Err(FrameError::Lengths);
        }
        if head.kind == Kind::Raft {
            return decode_messages(head, rest, limits).map(Self::Raft);
        }
        check_sum(head, checksum(head.kind, head.id, &rest))?;
        let body = rest.split_to(head.body);
        Ok(match head.kind {
            Kind::Request => Self::Request(head.id, body),
            Kind::Response => Self::Response(head.id, body),
            Kind::Pulse | Kind::Raft => Self::Pulse,
        })
    }
}

fn decode_messages(
    head: &Head,
    mut data: Bytes,
    limits: &MessageLimits,
) -> Result<Vec<(GroupId, PeerMessage)>, FrameError> {
    let frame_bytes = data.len();
    let mut heads = data.split_to(head.body);
    let mut sum = checksum(head.kind, head.id, &heads);
    let mut messages = Vec::new();
    while !heads.is_empty() {
        let (group, mut message) = decode_message_head(&mut heads, &mut data, limits)?;
        for entry in &mut message.entries {
            sum = append_entry(sum, entry);
            detach(&mut entry.data, frame_bytes);
        }
        messages.push((group, message));
    }
    if !data.is_empty() {
        return Err(FrameError::Lengths);
    }
    check_sum(head, sum)?;
    // Check batches after the frame checksum, so that an invalid batch points to the sender.
    messages.iter().flat_map(|(_, message)| &message.entries).try_for_each(check_entry)?;
    Ok(messages)
}

/// Copies a small entry, so that it does not pin the whole frame while its log holds it.
fn detach(data: &mut Bytes, frame_bytes: usize) {
    if data.len() < frame_bytes / 2 {
        *data = Bytes::copy_from_slice(data);
    }
}

fn check_entry(entry: &LogEntry) -> Result<(), FrameError> {
    if entry.kind != EntryKind::Batch {
        return Ok(());
    }
    let batch = BatchView::first(&entry.data)?;
    if batch.bytes.len() != entry.data.len() {
        return Err(FrameError::Body("an entry holds more than one record batch"));
    }
    Ok(batch.check_crc()?)
}

fn check_sum(head: &Head, computed: u32) -> Result<(), FrameError> {
    if head.checksum == computed { Ok(()) } else { Err(FrameError::Checksum { found: head.checksum, computed }) }
}

/// Encodes Raft messages as one frame, in buffers to be sent in order.
pub(super) fn raft(messages: &[(GroupId, PeerMessage)]) -> Vec<Bytes> {
    let entries = || messages.iter().flat_map(|(_, message)| &message.entries);
    let copied_bytes: usize = entries().map(|entry| entry.data.len()).filter(|len| *len <= COPIED_MAX_BYTES).sum();
    let mut out = BytesMut::with_capacity(HEAD_BYTES + messages.len() * MESSAGE_HEAD_BYTES + copied_bytes);
    out.put_bytes(0, HEAD_BYTES);
    messages.iter().for_each(|(group, message)| encode_message_head(*group, message, &mut out));
    let body = out.get(HEAD_BYTES..).unwrap_or_default();
    let sum = entries().fold(checksum(Kind::Raft, 0, body), append_entry);
    let (body, data) = (body.len(), entries().map(|entry| entry.data.len()).sum::<usize>());
    put_head(&mut out, Kind::Raft, 0, body, body + data, sum);
    let mut pieces = Vec::new();
    for entry in entries() {
        if entry.data.len() <= COPIED_MAX_BYTES {
            out.put_slice(&entry.data);
        } else {
            pieces.push(out.split().freeze());
            pieces.push(entry.data.clone());
        }
    }
    pieces.push(out.freeze());
    pieces.retain(|piece| !piece.is_empty());
    pieces
}

/// A frame with one body, whose large pieces are not copied.
pub(super) fn plain(kind: Kind, id: u64, body: Vec<Bytes>) -> Vec<Bytes> {
    let sum = body.iter().fold(checksum(kind, id, &[]), |sum, piece| crc32c::crc32c_append(sum, piece));
    let len = body.iter().map(Bytes::len).sum();
    let mut out = BytesMut::with_capacity(HEAD_BYTES);
    out.put_bytes(0, HEAD_BYTES);
    put_head(&mut out, kind, id, len, len, sum);
    let mut pieces = vec![out.freeze()];
    pieces.extend(body.into_iter().filter(|piece| !piece.is_empty()));
    pieces
}

/// Fills in the space reserved for the header.
///
/// # Panics
/// If a length exceeds `u32`. Callers stay far below that.
fn put_head(out: &mut BytesMut, kind: Kind, id: u64, body: usize, rest: usize, sum: u32) {
    let number = |len: usize| u32::try_from(len).unwrap_or_else(|_| panic!("{len} bytes do not fit a frame"));
    let Some(mut place) = out.get_mut(..HEAD_BYTES) else { panic!("no space was reserved for the frame header") };
    place.put_u32_le(number(rest));
    place.put_u32_le(number(body));
    place.put_u32_le(sum);
    place.put_u8(kind as u8);
    place.put_u64_le(id);
}

fn checksum(kind: Kind, id: u64, body: &[u8]) -> u32 {
    let mut head = [kind as u8; 1 + size_of::<u64>()];
    let [_, id_bytes @ ..] = &mut head;
    *id_bytes = id.to_le_bytes();
    crc32c::crc32c_append(crc32c::crc32c(&head), body)
}

/// Adds an entry to the checksum: the unchecked prefix of a record batch, or all bytes of anything else.
fn append_entry(sum: u32, entry: &LogEntry) -> u32 {
    let checks_itself = entry.kind == EntryKind::Batch && entry.data.len() >= BatchHeader::LEN;
    let covered = if checks_itself { entry.data.get(..UNCHECKED_BYTES) } else { None };
    crc32c::crc32c_append(sum, covered.unwrap_or(&entry.data))
}

#[cfg(test)]
#[path = "frame_tests.rs"]
pub(super) mod tests;
