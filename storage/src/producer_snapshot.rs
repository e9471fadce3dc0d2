//! Producer snapshots: files with the producer state of a core's logs, which later checkpoints share. Sans-IO.
//! Their names on the drive are `annex-<number>`. Format: `docs/internals/formats/checkpoint.md`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use bytes::{BufMut as _, Bytes, BytesMut};

use crate::codec::{CodecError, Reader, WriteExt as _};

const PREFIX: &str = "annex-";
const INSERT_BYTES: usize = 40;

#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct SnapshotNumber(u64);

/// Some bytes of a snapshot.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Span {
    pub(crate) snapshot: SnapshotNumber,
    position: usize,
    pub(crate) len: usize,
    pub(crate) producers: u32,
    checksum: u32,
}

/// A span, and its place among the bytes of a checkpoint's groups.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Insert {
    pub(crate) at: usize,
    pub(crate) span: Span,
}

/// The snapshot of a checkpoint in the making.
pub(crate) struct ProducerSnapshot {
    pub(crate) number: SnapshotNumber,
    pub(crate) parts: Vec<Bytes>,
    pub(crate) size_bytes: usize,
    /// In rising order.
    pub(crate) inserts: Vec<Insert>,
    /// The earlier snapshots that are durable, and worth keeping.
    shared: BTreeSet<SnapshotNumber>,
}

impl SnapshotNumber {
    /// Also accepts the temporary name of an interrupted write.
    pub(crate) fn of_file(name: &Path) -> Option<Self> {
        name.file_stem()?.to_str()?.strip_prefix(PREFIX)?.parse().ok().map(Self)
    }

    pub(crate) fn file_name(self) -> String {
        format!("{PREFIX}{}", self.0)
    }

    pub(crate) const fn next(self) -> Self {
        Self(self.0 + 1)
    }

    /// Each checkpoint takes a number, whether or not it writes a snapshot.
    pub(crate) const fn checkpoints_since(self, earlier: Self) -> u64 {
        self.0 - earlier.0
    }
}

impl ProducerSnapshot {
    pub(crate) const fn new(number: SnapshotNumber, shared: BTreeSet<SnapshotNumber>) -> Self {
        Self { number, parts: Vec::new(), size_bytes: 0, inserts: Vec::new(), shared }
    }

    pub(crate) fn may_refer_to(&self, span: &Span) -> bool {
        span.snapshot == self.number || self.shared.contains(&span.snapshot)
    }

    pub(crate) fn add(&mut self, bytes: Bytes, producers: u32) -> Span {
        let span = Span {
            snapshot: self.number,
            position: self.size_bytes,
            len: bytes.len(),
            producers,
            checksum: crc32c::crc32c(&bytes),
        };
        self.size_bytes += bytes.len();
        self.parts.push(bytes);
        span
    }

    pub(crate) fn insert_at(&mut self, at: usize, span: Span) {
        self.inserts.push(Insert { at, span });
    }
}

impl Span {
    pub(crate) fn within(self, snapshot: &[u8]) -> Result<&[u8], CodecError> {
        let bytes = snapshot.get(self.position..).and_then(|rest| rest.get(..self.len));
        let bytes = bytes.ok_or(CodecError::Truncated { what: "annex" })?;
        match crc32c::crc32c(bytes) {
            computed if computed == self.checksum => Ok(bytes),
            computed => Err(CodecError::ChecksumMismatch { stored: self.checksum, computed }),
        }
    }
}

/// The bytes that these inserts take from each snapshot.
pub(crate) fn used_bytes(inserts: &[Insert]) -> BTreeMap<SnapshotNumber, usize> {
    let mut used = BTreeMap::new();
    for Insert { span, .. } in inserts {
        *used.entry(span.snapshot).or_default() += span.len;
    }
    used
}

pub(crate) fn encode_inserts(inserts: &[Insert], out: &mut BytesMut) {
    out.put_count(inserts.len());
    for Insert { at, span } in inserts {
        out.put_u64_le(*at as u64);
        out.put_u64_le(span.snapshot.0);
        out.put_u64_le(span.position as u64);
        out.put_u64_le(span.len as u64);
        out.put_u32_le(span.producers);
        out.put_u32_le(span.checksum);
    }
}

pub(crate) fn decode_inserts(reader: &mut Reader) -> Result<Vec<Insert>, CodecError> {
    let mut inserts = Vec::new();
    for _ in 0..reader.count(INSERT_BYTES, "inserts")? {
        let at = reader.u64("place of an insert")? as usize;
        let span = Span {
            snapshot: SnapshotNumber(reader.u64("annex")?),
            position: reader.u64("position in an annex")? as usize,
            len: reader.u64("length of an insert")? as usize,
            producers: reader.u32("producers of an insert")?,
            checksum: reader.u32("checksum of an insert")?,
        };
        inserts.push(Insert { at, span });
    }
    Ok(inserts)
}
