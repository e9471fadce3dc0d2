//! Raft messages between nodes, and their encoding: `docs/internals/formats/peer-message.md`. The library's protobuf
//! encoding is never sent.

use std::ops::Range;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use thalweg_raft_types::{EntryKind, GroupId, Incarnation, LogEntry, RaftIndex, Term};

use crate::error::MessageError;
use crate::membership::Membership;

const MAGIC: u8 = 0xd7;
const VERSION: u8 = 1;
/// The term, kind and length that precede each entry's data.
const ENTRY_HEAD_BYTES: usize = 8 + 1 + 4;

/// The messages of a proof travel as an append and its response, with the ticket added to this index. No log is that
/// long, so a follower of 0.4.0 rejects the append. Its rejection repeats the index and has its term, as a proof needs.
const PROOF_INDEXES: Range<u64> = 1 << 62..1 << 63;

const FLAG_REJECT: u8 = 1;
const FLAG_TRANSFER: u8 = 2;
const FLAG_ENTRIES: u8 = 4;
const FLAG_SNAPSHOT: u8 = 8;
const FLAG_DAMAGED: u8 = 16;
const FLAG_RECEIPT: u8 = 32;
const FLAG_DEFER: u8 = 64;
const FLAGS_UNKNOWN: u8 = 128;

/// The Raft message types that are sent between nodes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
#[repr(u8)]
pub enum PeerMessageKind {
    Append = 1,
    AppendResponse = 2,
    PreVote = 3,
    PreVoteResponse = 4,
    Vote = 5,
    VoteResponse = 6,
    Heartbeat = 7,
    HeartbeatResponse = 8,
    Snapshot = 9,
    /// A request for a leadership transfer, forwarded by a follower.
    TransferLeader = 10,
    /// The leader tells the target of a leadership transfer to campaign at once.
    TimeoutNow = 11,
    /// A follower has the leader's log up to `index` in memory.
    Receipt = 12,
    /// The leader asks a voter whether it has a successor. `index` is a [`crate::ProofTicket`].
    ProofRequest,
    /// The voter knows no later term, and returns the ticket.
    ProofResponse,
}

impl PeerMessageKind {
    const fn to_wire(self) -> u8 {
        match self {
            Self::ProofRequest => Self::Append as u8,
            Self::ProofResponse => Self::AppendResponse as u8,
            other => other as u8,
        }
    }

    fn from_wire(value: u8) -> Result<Self, MessageError> {
        Ok(match value {
            1 => Self::Append,
            2 => Self::AppendResponse,
            3 => Self::PreVote,
            4 => Self::PreVoteResponse,
            5 => Self::Vote,
            6 => Self::VoteResponse,
            7 => Self::Heartbeat,
            8 => Self::HeartbeatResponse,
            9 => Self::Snapshot,
            10 => Self::TransferLeader,
            11 => Self::TimeoutNow,
            12 => Self::Receipt,
            value => return Err(MessageError::Unknown { what: "message kind", value }),
        })
    }
}

/// One Raft message. Numbers that a kind does not use are 0, and take no bytes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PeerMessage {
    pub kind: PeerMessageKind,
    /// Raft ids, that is `NodeId + 1`.
    pub from: u64,
    pub to: u64,
    /// The incarnation of the sending replica.
    pub incarnation: Incarnation,
    pub term: Term,
    pub log_term: Term,
    /// In an append, the index before its first entry.
    pub index: RaftIndex,
    pub commit: RaftIndex,
    pub commit_term: Term,
    pub reject: bool,
    pub reject_hint: RaftIndex,
    /// Marks a vote request of a leadership transfer, which voters may grant despite the leader's lease.
    pub transfer: bool,
    /// In a follower's response: its files lack records that it acknowledged. The application sets and reads this flag.
    pub damaged: bool,
    /// In an append: the leader asks for a [`PeerMessageKind::Receipt`].
    pub wants_receipt: bool,
    /// In an append: the follower may defer the write of its entries.
    pub may_defer: bool,
    /// Consecutive, the first at `index + 1`.
    pub entries: Vec<LogEntry>,
    pub snapshot: Option<PeerSnapshot>,
}

/// A snapshot's metadata, and opaque application data: which files to fetch, and from where.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PeerSnapshot {
    pub index: RaftIndex,
    pub term: Term,
    pub membership: Membership,
    pub data: Bytes,
}

/// Limits on a message from the network, checked before any allocation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MessageLimits {
    pub entries_max: usize,
    pub entry_size_max_bytes: usize,
    pub snapshot_size_max_bytes: usize,
}

/// Appends the encoded message to `out`. It has no checksum, because the enclosing frame and each batch have one.
pub fn encode_message(group: GroupId, message: &PeerMessage, out: &mut BytesMut) {
    encode(group, message, out, true);
}

/// Like [`encode_message`], but omits the entries' data to avoid copying it. In a frame, that data follows the heads of
/// all messages, in the same order. [`decode_message_head`] joins the two.
pub fn encode_message_head(group: GroupId, message: &PeerMessage, out: &mut BytesMut) {
    encode(group, message, out, false);
}

fn encode(group: GroupId, message: &PeerMessage, out: &mut BytesMut, with_data: bool) {
    let numbers = message.numbers();
    let present = numbers.iter().enumerate().fold(0_u8, |bits, (at, value)| bits | (u8::from(*value != 0) << at));
    out.put_u8(MAGIC);
    out.put_u8(VERSION);
    out.put_u8(message.kind.to_wire());
    out.put_u8(message.flags());
    out.put_u8(present);
    out.put_u64_le(group.0);
    out.put_u64_le(message.from);
    out.put_u64_le(message.to);
    numbers.iter().filter(|value| **value != 0).for_each(|value| out.put_u64_le(*value));
    if !message.entries.is_empty() {
        put_len(out, message.entries.len());
        for (at, entry) in message.entries.iter().enumerate() {
            assert_eq!(entry.index.0, message.index.0 + 1 + at as u64, "entries of an append are consecutive");
            out.put_u64_le(entry.term.0);
            out.put_u8(entry.kind as u8);
            put_len(out, entry.data.len());
            if with_data {
                out.put_slice(&entry.data);
            }
        }
    }
    if let Some(snapshot) = &message.snapshot {
        let membership = snapshot.membership.encode();
        out.put_u64_le(snapshot.index.0);
        out.put_u64_le(snapshot.term.0);
        put_len(out, membership.len());
        out.put_slice(&membership);
        put_len(out, snapshot.data.len());
        out.put_slice(&snapshot.data);
    }
}

fn put_len(out: &mut BytesMut, len: usize) {
    match u32::try_from(len) {
        Ok(len) => out.put_u32_le(len),
        Err(_) => panic!("{len} bytes or entries do not fit a message"),
    }
}

/// Reads exactly one message. Entry data and snapshot data are slices of `bytes`, not copies.
pub fn decode_message(bytes: Bytes, limits: &MessageLimits) -> Result<(GroupId, PeerMessage), MessageError> {
    let mut reader = Reader::new(bytes);
    let decoded = decode(&mut reader, None, limits)?;
    reader.end()?;
    Ok(decoded)
}

/// Reads one message from `heads` and its entries' data from `data`, as slices without copying. Advances both past the
/// bytes read.
pub fn decode_message_head(
    heads: &mut Bytes,
    data: &mut Bytes,
    limits: &MessageLimits,
) -> Result<(GroupId, PeerMessage), MessageError> {
    let (mut reader, mut entries) = (Reader::new(heads.clone()), Reader::new(data.clone()));
    let decoded = decode(&mut reader, Some(&mut entries), limits)?;
    (*heads, *data) = (reader.left, entries.left);
    Ok(decoded)
}

fn decode(
    reader: &mut Reader,
    data: Option<&mut Reader>,
    limits: &MessageLimits,
) -> Result<(GroupId, PeerMessage), MessageError> {
    match reader.u8()? {
        MAGIC => {}
        other => return Err(MessageError::Magic(other)),
    }
    match reader.u8()? {
        VERSION => {}
        other => return Err(MessageError::Version(other)),
    }
    let kind = PeerMessageKind::from_wire(reader.u8()?)?;
    let flags = reader.u8()?;
    if flags & FLAGS_UNKNOWN != 0 {
        return Err(MessageError::Unknown { what: "flags", value: flags });
    }
    let present = reader.u8()?;
    if present & 0x80 != 0 {
        return Err(MessageError::Unknown { what: "numbers", value: present });
    }
    let group = GroupId(reader.u64()?);
    let (from, to) = (reader.u64()?, reader.u64()?);
    let mut number = |at: u8| if present & (1 << at) == 0 { Ok(0) } else { reader.u64() };
    let mut message = PeerMessage {
        kind,
        from,
        to,
        term: Term(number(0)?),
        log_term: Term(number(1)?),
        index: RaftIndex(number(2)?),
        commit: RaftIndex(number(3)?),
        commit_term: Term(number(4)?),
        reject_hint: RaftIndex(number(5)?),
        incarnation: Incarnation(number(6)?),
        damaged: flags & FLAG_DAMAGED != 0,
        wants_receipt: flags & FLAG_RECEIPT != 0,
        may_defer: flags & FLAG_DEFER != 0,
        reject: flags & FLAG_REJECT != 0,
        transfer: flags & FLAG_TRANSFER != 0,
        entries: Vec::new(),
        snapshot: None,
    };
    if flags & FLAG_ENTRIES != 0 {
        message.entries = read_entries(reader, data, message.index, limits)?;
    }
    if flags & FLAG_SNAPSHOT != 0 {
        message.snapshot = Some(read_snapshot(reader, limits)?);
    }
    message.recognize_proof();
    Ok((group, message))
}

/// Reads each entry's data from `data` if given, and otherwise from `reader`, after the entry's head.
fn read_entries(
    reader: &mut Reader,
    mut data: Option<&mut Reader>,
    before: RaftIndex,
    limits: &MessageLimits,
) -> Result<Vec<LogEntry>, MessageError> {
    let count = reader.len("entries", limits.entries_max)?;
    if count == 0 || before.0 > u64::MAX / 2 {
        return Err(MessageError::Range("entries"));
    }
    reader.has(count.saturating_mul(ENTRY_HEAD_BYTES))?;
    let mut entries = Vec::with_capacity(count);
    let mut index = before;
    for _ in 0..count {
        index = index.next();
        let term = Term(reader.u64()?);
        let value = reader.u8()?;
        let kind = EntryKind::from_byte(value).ok_or(MessageError::Unknown { what: "entry kind", value })?;
        let len = reader.len("entry", limits.entry_size_max_bytes)?;
        let data = data.as_deref_mut().unwrap_or(reader).bytes(len)?;
        entries.push(LogEntry { index, term, kind, data });
    }
    Ok(entries)
}

fn read_snapshot(reader: &mut Reader, limits: &MessageLimits) -> Result<PeerSnapshot, MessageError> {
    let (index, term) = (RaftIndex(reader.u64()?), Term(reader.u64()?));
    let len = reader.len("membership", 4096)?;
    let membership = Membership::decode(&reader.bytes(len)?)?;
    let len = reader.len("snapshot", limits.snapshot_size_max_bytes)?;
    Ok(PeerSnapshot { index, term, membership, data: reader.bytes(len)? })
}

impl PeerMessage {
    /// A message of this kind with nothing else set.
    pub fn new(kind: PeerMessageKind, from: u64, to: u64, term: Term) -> Self {
        Self {
            kind,
            from,
            to,
            incarnation: Incarnation::ZERO,
            term,
            log_term: Term::ZERO,
            index: RaftIndex::ZERO,
            commit: RaftIndex::ZERO,
            commit_term: Term::ZERO,
            reject: false,
            reject_hint: RaftIndex::ZERO,
            transfer: false,
            damaged: false,
            wants_receipt: false,
            may_defer: false,
            entries: Vec::new(),
            snapshot: None,
        }
    }

    /// Turns a decoded append or response into the message of a proof, if its index says so.
    fn recognize_proof(&mut self) {
        if !PROOF_INDEXES.contains(&self.index.0) || !self.entries.is_empty() {
            return;
        }
        self.kind = match self.kind {
            PeerMessageKind::Append => PeerMessageKind::ProofRequest,
            PeerMessageKind::AppendResponse => PeerMessageKind::ProofResponse,
            _ => return,
        };
        self.index.0 -= PROOF_INDEXES.start;
    }

    fn wire_index(&self) -> u64 {
        match self.kind {
            PeerMessageKind::ProofRequest | PeerMessageKind::ProofResponse => PROOF_INDEXES.start + self.index.0,
            _ => self.index.0,
        }
    }

    /// The optional numbers, in the order of their bits in the mask.
    fn numbers(&self) -> [u64; 7] {
        [
            self.term.0,
            self.log_term.0,
            self.wire_index(),
            self.commit.0,
            self.commit_term.0,
            self.reject_hint.0,
            self.incarnation.0,
        ]
    }

    fn flags(&self) -> u8 {
        let bit = |set: bool, flag: u8| if set { flag } else { 0 };
        bit(self.reject, FLAG_REJECT)
            | bit(self.transfer, FLAG_TRANSFER)
            | bit(self.damaged, FLAG_DAMAGED)
            | bit(self.wants_receipt, FLAG_RECEIPT)
            | bit(self.may_defer, FLAG_DEFER)
            | bit(!self.entries.is_empty(), FLAG_ENTRIES)
            | bit(self.snapshot.is_some(), FLAG_SNAPSHOT)
    }
}

/// Reads little-endian numbers from bytes that may be truncated.
pub(crate) struct Reader {
    left: Bytes,
}

impl Reader {
    pub(crate) fn new(bytes: Bytes) -> Self {
        Self { left: bytes }
    }

    fn has(&self, count: usize) -> Result<(), MessageError> {
        match count.checked_sub(self.left.len()) {
            None | Some(0) => Ok(()),
            Some(needed) => Err(MessageError::Short { needed }),
        }
    }

    pub(crate) fn u8(&mut self) -> Result<u8, MessageError> {
        self.has(1)?;
        Ok(self.left.get_u8())
    }

    pub(crate) fn flag(&mut self, what: &'static str) -> Result<bool, MessageError> {
        match self.u8()? {
            0 => Ok(false),
            1 => Ok(true),
            value => Err(MessageError::Unknown { what, value }),
        }
    }

    pub(crate) fn u64(&mut self) -> Result<u64, MessageError> {
        self.has(8)?;
        Ok(self.left.get_u64_le())
    }

    fn len(&mut self, what: &'static str, max: usize) -> Result<usize, MessageError> {
        self.has(4)?;
        let found = self.left.get_u32_le() as usize;
        if found > max { Err(MessageError::TooMuch { what, found, max }) } else { Ok(found) }
    }

    fn bytes(&mut self, count: usize) -> Result<Bytes, MessageError> {
        self.has(count)?;
        Ok(self.left.split_to(count))
    }

    pub(crate) fn end(&self) -> Result<(), MessageError> {
        if self.left.is_empty() { Ok(()) } else { Err(MessageError::Trailing(self.left.len())) }
    }
}
