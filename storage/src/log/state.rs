//! The state of one log in a checkpoint. Format: `docs/internals/formats/checkpoint.md`.

use std::rc::Rc;

use bytes::{BufMut as _, BytesMut};
use thalweg_protocol::{KafkaOffset, LeaderEpoch, ProducerId, TimestampMs};

use super::segment::block_tail::BlockTail;
use super::segment::sums::Sums;
use super::segment::{Identity, Rewritten};
use super::shared::CoreShared;
use super::transactions::Transactions;
use super::{
    Active, Content, LogConfig, LogDescriptor, LogPoint, Members, OffsetMap, PartitionLog, ProducerState, RaftOnly,
    RemoteList, Segment, Stamp, TermStart, Terms,
};
use crate::codec::{CodecError, Reader, WriteExt as _};
use crate::producer_snapshot::ProducerSnapshot;
use crate::rope::Rope;
use crate::stride::in_one_step;
use crate::types::{EntryKind, GroupId, HardState, LogEntry, RaftIndex, Term};
use crate::wal::BatchReference;

/// The first checkpoint version with transactions.
const WITH_TRANSACTIONS: u16 = 2;
/// The first version with memberships. It is written until [`crate::store::Store::allow_current_formats`].
const WITH_MEMBERS: u16 = 3;
/// The first version with the checksums of segments.
pub(crate) const WITH_CHECKSUMS: u16 = 4;

/// The highest version that can be read.
pub(crate) const STATE_VERSION: u16 = WITH_CHECKSUMS;
/// The lowest version that is written.
pub(crate) const STATE_VERSION_LEAST: u16 = WITH_MEMBERS;

const SEALED: u8 = 0;
const ACTIVE: u8 = 1;
/// Sealed and rewritten by compaction. The generation follows.
const REWRITTEN: u8 = 2;
/// Rewritten, and the log is fully compacted up to the segment's end.
const CLEANED: u8 = 3;
/// A flag in the segment's kind: the integrity fields follow. Each segment has its own flag, so a checkpoint can
/// include a state that another core encoded in another version.
const WITH_INTEGRITY: u8 = 0x80;

/// The flags of the integrity fields.
const HAS_SUMS: u8 = 1;
const HAS_ABORTED_SUM: u8 = 2;
const IS_SUSPECT: u8 = 4;

/// A flag in the list of terms: the entry is a [`Stamp`], with the epoch in its low 32 bits.
const IS_STAMP: u64 = 1 << 32;

/// In the list of members: the item is the list of remote segments.
const REMOTE_LIST: RaftIndex = RaftIndex(u64::MAX);

/// The entry kind of a direct append that could not be read back. It may be readable when its drive returns.
const REFERENCE: u8 = 3;

impl PartitionLog {
    /// The version in which the state is encoded.
    pub(crate) fn state_version(&self) -> u16 {
        if self.shared.writes_checksums.get() { WITH_CHECKSUMS } else { WITH_MEMBERS }
    }

    /// Encodes everything that is not in files, including the fragments and the unflushed entries. Unlogged entries are
    /// left out, because their records follow.
    pub(crate) fn encode_state(&self, out: &mut Rope) {
        self.encode_without_tail(&self.committed_producers(), self.commit, out.end());
        self.encode_tail(out);
    }

    /// Like [`Self::encode_state`], but the producers that have not changed stay in a producer snapshot.
    pub(crate) fn encode_state_with(&mut self, snapshot: &mut ProducerSnapshot, out: &mut Rope) {
        let uncommitted = self.uncommitted_producers();
        self.encode_before_producers(self.commit, out.end());
        self.producers.encode_changes(&uncommitted, snapshot, out);
        self.encode_after_producers(out.end());
        self.encode_tail(out);
    }

    fn encode_tail(&self, out: &mut Rope) {
        let count = self.tail.len_from(self.flushed.index.next()) - self.tail.len_from(self.last_logged().next());
        let unflushed = self.tail.from(self.flushed.index.next()).take(count);
        out.end().put_count(count);
        for entry in unflushed.map(|entry| &entry.entry) {
            let reference = self.unread(entry.index).map(|reference| reference.encode());
            let (kind, data) = reference.as_ref().map_or((entry.kind as u8, &entry.data), |data| (REFERENCE, data));
            encode_entry_head(entry, kind, data.len(), out.end());
            out.put_shared(data);
        }
    }

    /// Encodes the state without the unflushed entries. `producers` is their state at `commit`.
    pub(crate) fn encode_without_tail(&self, producers: &ProducerState, commit: RaftIndex, out: &mut BytesMut) {
        self.encode_before_producers(commit, out);
        producers.encode(out);
        self.encode_after_producers(out);
    }

    fn encode_before_producers(&self, commit: RaftIndex, out: &mut BytesMut) {
        out.put_u64_le(self.group.0);
        out.put_prefixed(&self.descriptor.encode());
        encode_hard_state(&self.hard_state, out);
        out.put_i64_le(self.log_start.0);
        self.compacted.encode(out);
        self.flushed.encode(out);
        out.put_u64_le(commit.0);
        let flushed_terms = self.terms.starts().iter().filter(|start| start.index <= self.flushed.index);
        let flushed_stamps = self.terms.stamps().iter().filter(|stamp| stamp.index <= self.flushed.index);
        out.put_count(flushed_terms.clone().count() + flushed_stamps.clone().count());
        flushed_terms.for_each(|start| encode_term(start, out));
        for &Stamp { epoch, index, offset } in flushed_stamps {
            encode_term(&TermStart { term: Term(IS_STAMP | u64::from(epoch.0.cast_unsigned())), index, offset }, out);
        }
        out.put_count(self.offset_map.entries().len());
        for held in self.offset_map.entries() {
            encode_entry(&held.entry, out);
            out.put_i64_le(held.offset.0);
        }
        out.put_count(self.segments.len());
        let with_integrity = self.state_version() >= WITH_CHECKSUMS;
        for segment in &self.segments {
            segment.encode(with_integrity, out);
            if with_integrity {
                segment.encode_integrity(self.is_suspect(segment.base_offset), out);
            }
        }
    }

    fn encode_after_producers(&self, out: &mut BytesMut) {
        let open = self.flushed_transactions.open();
        out.put_count(open.len());
        for (producer, first_offset) in open {
            out.put_i64_le(producer.0);
            out.put_i64_le(first_offset.0);
        }
        let members = self.members.needed_from(self.compacted.index);
        out.put_count(members.len() + usize::from(!self.remote.is_unused()));
        for (from, members) in members {
            out.put_u64_le(from.0);
            out.put_prefixed(members);
        }
        if !self.remote.is_unused() {
            out.put_u64_le(REMOTE_LIST.0);
            out.put_prefixed(&self.remote.encode());
        }
    }

    /// Decodes a state that is prefixed with its version.
    pub(crate) fn decode_versioned(
        bytes: bytes::Bytes,
        config: &Rc<LogConfig>,
        shared: &Rc<CoreShared>,
    ) -> Result<Self, CodecError> {
        let mut reader = Reader::new(bytes);
        let found = reader.u16("version of the log")?;
        if found > STATE_VERSION {
            return Err(CodecError::BadVersion { found, known: STATE_VERSION });
        }
        let log = in_one_step(Self::decode_state(&mut reader, found, config, shared))?;
        reader.end()?;
        Ok(log)
    }

    /// `version` is the checkpoint's.
    pub(crate) async fn decode_state(
        reader: &mut Reader,
        version: u16,
        config: &Rc<LogConfig>,
        shared: &Rc<CoreShared>,
    ) -> Result<Self, CodecError> {
        let group = GroupId(reader.u64("group")?);
        let descriptor = LogDescriptor::decode(reader.bytes("descriptor")?)?;
        let mut log = Self::new(group, descriptor, Rc::clone(config), Rc::clone(shared));
        log.hard_state = decode_hard_state(reader)?;
        let log_start = KafkaOffset(reader.i64("log start")?);
        log.compacted = LogPoint::decode(reader)?;
        log.flushed = LogPoint::decode(reader)?;
        let commit = RaftIndex(reader.u64("commit index")?);
        log.terms = decode_terms(reader)?;
        log.offset_map = OffsetMap::from_entries(list(reader, 29, "Raft-only entries", decode_raft_only)?);
        log.offset_map.entries().for_each(|held| log.rewinding.note(&held.entry));
        log.restore_segments(list(reader, 73, "segments", |reader| Segment::decode(reader, version))?);
        let producers = ProducerState::decode(reader).await?;
        let open = if version < WITH_TRANSACTIONS {
            let before = |(_, first): &(ProducerId, KafkaOffset)| *first < log.flushed.next_offset;
            producers.open_transactions().into_iter().filter(before).collect()
        } else {
            list(reader, 16, "open transactions", decode_open)?
        };
        if version >= WITH_MEMBERS {
            (log.members, log.remote) = decode_members(reader)?;
        }
        log.flushed_producers = producers.newest_before(log.flushed.next_offset, &open).await;
        log.flushed_transactions = Transactions::begun(&open);
        log.transactions = log.flushed_transactions.clone();
        log.commit = log.flushed.index;
        log.high_watermark = log.flushed.next_offset;
        let tail = list(reader, 21, "entries", decode_unflushed)?;
        if log.compacted.index > log.flushed.index {
            return Err(CodecError::BadValue { what: "first entry", found: log.compacted.index.0 });
        }
        // The log start may be among the committed, unflushed entries, so those are restored first.
        log.log_start = log_start.min(log.high_watermark);
        log.restore_tail(tail, commit, producers)?;
        if log_start > log.high_watermark {
            return Err(CodecError::BadValue { what: "log start", found: log_start.0.cast_unsigned() });
        }
        log.log_start = log_start;
        Ok(log)
    }

    fn restore_segments(&mut self, decoded: Vec<(Segment, Option<Integrity>)>) {
        let rewritten = decoded.iter().rev().find(|(segment, _)| segment.rewritten.generation > 0);
        let rewritten_up_to = rewritten.map_or(KafkaOffset::ZERO, |(segment, _)| segment.content.next_offset);
        let sealed = decoded.iter().rev().find(|(segment, _)| segment.active.is_none());
        self.compaction.earlier_sealed_end =
            sealed.map_or(KafkaOffset::ZERO, |(segment, _)| segment.content.next_offset);
        // Without `compacts_newest`, no pass reads the newest segment's keys.
        self.compaction.earlier_reach = decoded.last().map_or(KafkaOffset::ZERO, |(newest, _)| newest.base_offset);
        for (mut segment, integrity) in decoded {
            if let Some(Integrity { is_suspect }) = integrity {
                // The release that wrote this state reads checksums.
                self.shared.writes_checksums.set(true);
                if is_suspect {
                    self.suspect(segment.base_offset);
                }
            } else if segment.rewritten.generation > 0 {
                // Older versions do not record what compaction purged.
                segment.rewritten.purged_up_to = rewritten_up_to;
            }
            self.segments.push_back(segment);
        }
    }

    /// `producers` is their state at the commit index. The uncommitted entries are applied to it again.
    fn restore_tail(
        &mut self,
        tail: Vec<(LogEntry, Option<BatchReference>)>,
        commit: RaftIndex,
        producers: ProducerState,
    ) -> Result<(), CodecError> {
        self.producers = producers.clone();
        let mut is_committed = true;
        for (entry, reference) in tail {
            let index = entry.index;
            if is_committed && index > commit {
                is_committed = false;
                self.producers = producers.clone();
            }
            self.try_append(entry).map_err(|_| CodecError::BadValue { what: "entry", found: index.0 })?;
            if let Some(reference) = reference {
                self.note_unread(reference);
            }
        }
        if commit > self.last_index() || commit < self.flushed.index {
            return Err(CodecError::BadValue { what: "commit index", found: commit.0 });
        }
        self.commit(commit);
        if is_committed {
            self.producers = producers;
        }
        self.disk_state.incomplete = false;
        Ok(())
    }
}

/// The integrity fields that are not part of the [`Segment`].
struct Integrity {
    is_suspect: bool,
}

impl Segment {
    fn encode(&self, with_integrity: bool, out: &mut BytesMut) {
        let flag = if with_integrity { WITH_INTEGRITY } else { 0 };
        out.put_i64_le(self.base_offset.0);
        out.put_u64_le(self.base_index.0);
        out.put_i64_le(self.created.0);
        let content = &self.content;
        out.put_i64_le(content.next_offset.0);
        out.put_u64_le(content.size_bytes);
        out.put_i64_le(content.first_timestamp.0);
        out.put_i64_le(content.max_timestamp.0);
        out.put_i64_le(content.max_timestamp_offset.0);
        out.put_u64_le(content.unindexed_bytes);
        out.put_i64_le(content.indexed_timestamp.0);
        out.put_u32_le(content.aborted);
        let Some(active) = &self.active else {
            let Rewritten { generation, cleaned, .. } = self.rewritten;
            if generation == 0 {
                return out.put_u8(flag | SEALED);
            }
            out.put_u8(flag | if cleaned { CLEANED } else { REWRITTEN });
            return out.put_u32_le(generation);
        };
        out.put_u8(flag | ACTIVE);
        for file in &active.files {
            out.put_u64_le(file.written);
            out.put_prefixed(&file.fragment);
        }
    }

    fn encode_integrity(&self, is_suspect: bool, out: &mut BytesMut) {
        let Content { sums, aborted_sum, .. } = self.content;
        let flags = [(sums.is_some(), HAS_SUMS), (aborted_sum.is_some(), HAS_ABORTED_SUM), (is_suspect, IS_SUSPECT)];
        out.put_u8(flags.into_iter().filter_map(|(is_set, flag)| is_set.then_some(flag)).sum());
        out.put_i64_le(self.rewritten.purged_up_to.0);
        let sums = sums.unwrap_or(Sums::empty(KafkaOffset::ZERO));
        out.put_i64_le(sums.first_offset.0);
        for sum in [sums.headers, sums.offsets, sums.times, aborted_sum.unwrap_or(0)] {
            out.put_u32_le(sum);
        }
    }

    fn decode_integrity(&mut self, reader: &mut Reader) -> Result<Integrity, CodecError> {
        let flags = reader.u8("integrity flags")?;
        if flags & !(HAS_SUMS | HAS_ABORTED_SUM | IS_SUSPECT) != 0 {
            return Err(CodecError::BadValue { what: "integrity flags", found: u64::from(flags) });
        }
        self.rewritten.purged_up_to = KafkaOffset(reader.i64("purged offset")?);
        let sums = Sums {
            first_offset: KafkaOffset(reader.i64("offset of the first batch")?),
            headers: reader.u32("checksum of the headers")?,
            offsets: reader.u32("checksum of the offset index")?,
            times: reader.u32("checksum of the time index")?,
        };
        let aborted_sum = reader.u32("checksum of the transaction index")?;
        self.content.sums = (flags & HAS_SUMS != 0).then_some(sums);
        self.content.aborted_sum = (flags & HAS_ABORTED_SUM != 0).then_some(aborted_sum);
        Ok(Integrity { is_suspect: flags & IS_SUSPECT != 0 })
    }

    fn decode(reader: &mut Reader, version: u16) -> Result<(Self, Option<Integrity>), CodecError> {
        let base_offset = KafkaOffset(reader.i64("base offset")?);
        let base_index = RaftIndex(reader.u64("base index")?);
        let created = TimestampMs(reader.i64("creation time")?);
        let content = Content {
            next_offset: KafkaOffset(reader.i64("next offset")?),
            size_bytes: reader.u64("segment size")?,
            first_timestamp: TimestampMs(reader.i64("first timestamp")?),
            max_timestamp: TimestampMs(reader.i64("newest timestamp")?),
            max_timestamp_offset: KafkaOffset(reader.i64("offset of the newest timestamp")?),
            unindexed_bytes: reader.u64("bytes not indexed")?,
            indexed_timestamp: TimestampMs(reader.i64("indexed timestamp")?),
            aborted: if version < WITH_TRANSACTIONS { 0 } else { reader.u32("aborted transactions")? },
            sums: None,
            aborted_sum: None,
        };
        let mut rewritten = Rewritten::default();
        let kind = reader.u8("segment kind")?;
        let active = match kind & !WITH_INTEGRITY {
            SEALED => None,
            kind @ (REWRITTEN | CLEANED) => {
                let generation = reader.u32("segment generation")?;
                rewritten = Rewritten { generation, cleaned: kind == CLEANED, ..rewritten };
                None
            }
            ACTIVE => Some(Box::new(decode_active(reader, content.size_bytes, version)?)),
            other => return Err(CodecError::BadValue { what: "segment kind", found: u64::from(other) }),
        };
        let identity = Identity::default();
        let mut segment = Self { base_offset, base_index, created, content, active, rewritten, identity };
        segment.content.aborted_sum = segment.aborted_in_state().map(crc32c::crc32c);
        let integrity = (kind & WITH_INTEGRITY != 0).then(|| segment.decode_integrity(reader)).transpose()?;
        Ok((segment, integrity))
    }

    /// The transaction index, if no part of it is in a file.
    fn aborted_in_state(&self) -> Option<&[u8]> {
        match self.active.as_ref().map(|active| active.file(super::FileKind::TransactionIndex)) {
            Some(tail) => (tail.written == 0).then_some(&tail.fragment),
            None => (self.content.aborted == 0).then_some(&[]),
        }
    }
}

fn decode_active(reader: &mut Reader, size_bytes: u64, version: u16) -> Result<Active, CodecError> {
    let mut active = Active::default();
    let files = if version < WITH_TRANSACTIONS { 3 } else { active.files.len() };
    for file in active.files.iter_mut().take(files) {
        let written = reader.u64("written bytes")?;
        if !written.is_multiple_of(crate::io::BLOCK_SIZE_BYTES as u64) {
            return Err(CodecError::BadValue { what: "written bytes", found: written });
        }
        // A slice would keep the whole checkpoint in memory.
        let fragment = bytes::Bytes::copy_from_slice(&reader.bytes("fragment")?);
        *file = BlockTail { written, fragment };
    }
    let found = active.file(super::FileKind::Log).len();
    if found != size_bytes {
        return Err(CodecError::BadValue { what: "size of the active segment", found });
    }
    Ok(active)
}

fn decode_open(reader: &mut Reader) -> Result<(ProducerId, KafkaOffset), CodecError> {
    Ok((ProducerId(reader.i64("producer id")?), KafkaOffset(reader.i64("transaction offset")?)))
}

fn decode_members(reader: &mut Reader) -> Result<(Members, RemoteList), CodecError> {
    let mut known = list(reader, 12, "members", |reader| {
        let from = RaftIndex(reader.u64("first entry of members")?);
        // A slice would keep the whole checkpoint in memory.
        Ok((from, bytes::Bytes::copy_from_slice(&reader.bytes("members")?)))
    })?;
    let remote = match known.pop_if(|(from, _)| *from == REMOTE_LIST) {
        Some((_, bytes)) => {
            RemoteList::decode(&mut &*bytes).ok_or(CodecError::Truncated { what: "remote segments" })?
        }
        None => RemoteList::default(),
    };
    let newest = known.last().map_or(0, |(from, _)| from.0);
    let unordered = CodecError::BadValue { what: "first entry of members", found: newest };
    Ok((Members::from_known(known).ok_or(unordered)?, remote))
}

fn encode_hard_state(state: &HardState, out: &mut BytesMut) {
    out.put_u64_le(state.term.0);
    out.put_u64_le(state.vote);
    out.put_u64_le(state.commit.0);
}

fn decode_hard_state(reader: &mut Reader) -> Result<HardState, CodecError> {
    Ok(HardState {
        term: Term(reader.u64("term")?),
        vote: reader.u64("vote")?,
        commit: RaftIndex(reader.u64("commit hint")?),
    })
}

fn encode_term(start: &TermStart, out: &mut BytesMut) {
    out.put_u64_le(start.term.0);
    out.put_u64_le(start.index.0);
    out.put_i64_le(start.offset.0);
}

fn decode_terms(reader: &mut Reader) -> Result<Terms, CodecError> {
    let (stamps, starts): (Vec<_>, _) =
        list(reader, 24, "terms", decode_term)?.into_iter().partition(|start| start.term.0 & IS_STAMP != 0);
    let stamp = |TermStart { term, index, offset }| Stamp { epoch: LeaderEpoch(term.0 as i32), index, offset };
    Ok(Terms::new(starts, stamps.into_iter().map(stamp).collect()))
}

fn decode_term(reader: &mut Reader) -> Result<TermStart, CodecError> {
    let term = reader.u64("term")?;
    // A larger term has no leader epoch.
    if i32::try_from(term).is_err() && term >> 32 != IS_STAMP >> 32 {
        return Err(CodecError::BadValue { what: "term", found: term });
    }
    Ok(TermStart {
        term: Term(term),
        index: RaftIndex(reader.u64("first index of a term")?),
        offset: KafkaOffset(reader.i64("first offset of a term")?),
    })
}

fn encode_entry(entry: &LogEntry, out: &mut BytesMut) {
    encode_entry_head(entry, entry.kind as u8, entry.data.len(), out);
    out.put_slice(&entry.data);
}

fn encode_entry_head(entry: &LogEntry, kind: u8, data_len: usize, out: &mut BytesMut) {
    out.put_u64_le(entry.index.0);
    out.put_u64_le(entry.term.0);
    out.put_u8(kind);
    out.put_count(data_len);
}

fn decode_unflushed(reader: &mut Reader) -> Result<(LogEntry, Option<BatchReference>), CodecError> {
    let (index, term) = (RaftIndex(reader.u64("entry index")?), Term(reader.u64("entry term")?));
    let (kind, data) = (reader.u8("entry kind")?, bytes::Bytes::copy_from_slice(&reader.bytes("entry data")?));
    if kind == REFERENCE {
        let reference = BatchReference::decode(index, term, data)?;
        return Ok((reference.placeholder(), Some(reference)));
    }
    Ok((LogEntry { index, term, kind: decode_kind(kind)?, data }, None))
}

fn decode_entry(reader: &mut Reader) -> Result<LogEntry, CodecError> {
    match decode_unflushed(reader)? {
        (entry, None) => Ok(entry),
        (_, Some(_)) => Err(CodecError::BadValue { what: "entry kind", found: u64::from(REFERENCE) }),
    }
}

fn decode_kind(kind: u8) -> Result<EntryKind, CodecError> {
    EntryKind::from_byte(kind).ok_or(CodecError::BadValue { what: "entry kind", found: u64::from(kind) })
}

fn decode_raft_only(reader: &mut Reader) -> Result<RaftOnly, CodecError> {
    Ok(RaftOnly { entry: decode_entry(reader)?, offset: KafkaOffset(reader.i64("offset")?) })
}

fn list<T>(
    reader: &mut Reader,
    least_bytes: usize,
    what: &'static str,
    decode: impl Fn(&mut Reader) -> Result<T, CodecError>,
) -> Result<Vec<T>, CodecError> {
    let count = reader.count(least_bytes, what)?;
    let mut items = Vec::with_capacity(count);
    for _ in 0..count {
        items.push(decode(reader)?);
    }
    Ok(items)
}
