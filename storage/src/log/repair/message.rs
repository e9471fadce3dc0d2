//! The messages of a repair, which travel between nodes. Format: `docs/internals/formats/repair.md`.

use bytes::{BufMut as _, Bytes, BytesMut};
use thalweg_protocol::KafkaOffset;
use thalweg_protocol::records::BatchHeader;

use crate::codec::{CodecError, Reader, WriteExt as _, append_checksum, without_checksum};
use crate::log::read::rules::check_crc;
use crate::log::transactions::Control;

const VERSION: u16 = 1;
/// Encodes an unknown number of bytes.
const UNKNOWN: u64 = u64::MAX;

/// A range of offsets that a replica lacks.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RepairRequest {
    pub from: KafkaOffset,
    pub up_to: KafkaOffset,
    /// The replica knows the batch's header, so it can verify a batch that the peer has not committed.
    pub(super) accepts_uncommitted: bool,
}

/// A peer's batches for a part of a requested range.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RepairAnswer {
    pub(super) request: RepairRequest,
    /// `batches` is all that the peer's log holds in `from..up_to`. Absent offsets were removed by compaction.
    pub(super) from: KafkaOffset,
    pub(super) up_to: KafkaOffset,
    /// The original bytes from the request's start to the first batch, and from that batch's start to the request's
    /// end. Either one places batches that do not start the range.
    pub(super) bytes_before: Option<u64>,
    pub(super) bytes_to_end: Option<u64>,
    pub(super) origin: Origin,
    /// See [`crate::log::segment::Rewritten::purged_up_to`]. It is that of the segment that held the batches.
    pub(super) purged_up_to: KafkaOffset,
    /// The first offset that the peer knows to be damaged in its own log.
    pub(super) first_damaged: KafkaOffset,
    pub(super) batches: Bytes,
}

/// The compaction state of a replica's log.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct Origin {
    /// Changes whenever a segment is rewritten. Answers with the same fingerprint are parts of one consistent log.
    pub(super) fingerprint: u32,
    pub(super) cleaned_up_to: KafkaOffset,
}

/// A verified batch of an answer.
pub(super) struct Batch {
    pub(super) header: BatchHeader,
    pub(super) control: Option<Control>,
    pub(super) bytes: Bytes,
}

impl RepairRequest {
    pub(super) fn committed(from: KafkaOffset, up_to: KafkaOffset) -> Self {
        Self { from, up_to, accepts_uncommitted: false }
    }

    pub fn encode(&self) -> Bytes {
        append_checksum(self.begin_message())
    }

    /// # Errors
    /// When the bytes are damaged or of another version.
    pub fn decode(bytes: Bytes) -> Result<Self, CodecError> {
        let (request, reader) = Self::begin_decoding(&bytes)?;
        reader.end().map(|()| request)
    }

    /// Both messages start with the version and the request.
    fn begin_message(&self) -> BytesMut {
        let mut out = BytesMut::new();
        out.put_u16_le(VERSION);
        out.put_i64_le(self.from.0);
        out.put_i64_le(self.up_to.0);
        out.put_u8(u8::from(self.accepts_uncommitted));
        out
    }

    fn begin_decoding(bytes: &Bytes) -> Result<(Self, Reader), CodecError> {
        let found = Reader::new(bytes.clone()).u16("repair version")?;
        if found != VERSION {
            return Err(CodecError::BadVersion { found, known: VERSION });
        }
        let mut reader = Reader::new(without_checksum(bytes)?);
        reader.u16("repair version")?;
        let (from, up_to) = (offset(&mut reader, "start of the range")?, offset(&mut reader, "end of the range")?);
        let accepts_uncommitted = match reader.u8("flags")? {
            flags @ (0 | 1) => flags == 1,
            other => return Err(CodecError::BadValue { what: "flags", found: u64::from(other) }),
        };
        Ok((Self { from, up_to, accepts_uncommitted }, reader))
    }
}

impl RepairAnswer {
    /// The answer of a peer that has nothing of the range.
    pub(crate) fn nothing(request: RepairRequest) -> Self {
        Self {
            request,
            from: request.from,
            up_to: request.from,
            bytes_before: None,
            bytes_to_end: None,
            origin: Origin::default(),
            purged_up_to: KafkaOffset::ZERO,
            first_damaged: KafkaOffset::ZERO,
            batches: Bytes::new(),
        }
    }

    /// Whether the peer has nothing of the range. An answer without batches may still cover a compaction gap.
    pub fn is_empty(&self) -> bool {
        self.from >= self.up_to
    }

    /// The size of the batches.
    pub fn size_bytes(&self) -> usize {
        self.batches.len()
    }

    pub(super) fn covers(&self, offset: KafkaOffset) -> bool {
        (self.from..self.up_to).contains(&offset)
    }

    pub fn encode(&self) -> Bytes {
        let mut out = self.request.begin_message();
        for offset in [self.from, self.up_to, self.origin.cleaned_up_to, self.purged_up_to, self.first_damaged] {
            out.put_i64_le(offset.0);
        }
        out.put_u32_le(self.origin.fingerprint);
        out.put_u64_le(self.bytes_before.unwrap_or(UNKNOWN));
        out.put_u64_le(self.bytes_to_end.unwrap_or(UNKNOWN));
        out.put_prefixed(&self.batches);
        append_checksum(out)
    }

    /// # Errors
    /// When the bytes are damaged or of another version.
    pub fn decode(bytes: Bytes) -> Result<Self, CodecError> {
        let (request, mut reader) = RepairRequest::begin_decoding(&bytes)?;
        let (from, up_to) = (offset(&mut reader, "start of the answer")?, offset(&mut reader, "end of the answer")?);
        let cleaned_up_to = offset(&mut reader, "cleaned offset")?;
        let purged_up_to = offset(&mut reader, "purged offset")?;
        let first_damaged = offset(&mut reader, "damaged offset")?;
        let origin = Origin { fingerprint: reader.u32("fingerprint")?, cleaned_up_to };
        let known = |bytes: u64| (bytes != UNKNOWN).then_some(bytes);
        let (bytes_before, bytes_to_end) = (known(reader.u64("bytes before")?), known(reader.u64("bytes to end")?));
        let batches = reader.bytes("batches")?;
        reader.end()?;
        Ok(Self { request, from, up_to, bytes_before, bytes_to_end, origin, purged_up_to, first_damaged, batches })
    }

    /// Splits the batches, and checks their CRCs and the order of their offsets.
    pub(super) fn verified_batches(&self) -> Result<Vec<Batch>, String> {
        let (mut rest, mut batches) = (self.batches.clone(), Vec::<Batch>::new());
        while !rest.is_empty() {
            let header = BatchHeader::parse(&rest).map_err(|error| error.to_string())?;
            let bytes = rest.split_to(header.size_bytes().min(rest.len()));
            check_crc(&bytes, &header)?;
            let previous_end = batches.last().map_or(KafkaOffset::ZERO, |previous| previous.header.next_offset());
            let follows = header.base_offset >= previous_end && header.last_offset_delta >= 0;
            if !follows || !self.covers(header.last_offset()) {
                return Err(format!("the batch with offset {} is out of order", header.base_offset));
            }
            let control = Control::of(&header, &bytes).map_err(|error| error.to_string())?;
            batches.push(Batch { header, control, bytes });
        }
        Ok(batches)
    }
}

fn offset(reader: &mut Reader, what: &'static str) -> Result<KafkaOffset, CodecError> {
    let found = reader.u64(what)?;
    i64::try_from(found).map(KafkaOffset).map_err(|_| CodecError::BadValue { what, found })
}
