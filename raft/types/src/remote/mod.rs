//! A partition's segments in the remote store, and the entries that change their list. Formats:
//! `docs/internals/formats/remote.md`.

mod list;
mod page;

use std::fmt;

use bytes::{Buf as _, BufMut as _, Bytes};
use thalweg_protocol::{KafkaOffset, LeaderEpoch, TimestampMs};

pub use self::list::{SegmentList, Walk};
pub use self::page::{Extent, PageId, PageRef};

/// Names an object. A name is used for one upload only, so no write replaces another.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct ObjectId {
    /// The folder of the cluster that has written it.
    pub owner: u64,
    pub serial: [u8; 16],
}

/// A range of an object, with the CRC32C of its stored bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Span {
    pub position: u32,
    pub len: u32,
    pub crc: u32,
}

/// The batches of one range of offsets. The object may have batches beyond the range, which do not count.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct RemoteSegment {
    pub object: ObjectId,
    pub base_offset: KafkaOffset,
    pub next_offset: KafkaOffset,
    pub max_timestamp: TimestampMs,
    /// The date of the upload. Records without timestamps expire by it, so it must not precede their writes.
    pub created: TimestampMs,
    /// The first offset of the transactions whose abort markers it has, or `next_offset`.
    pub aborts_from: KafkaOffset,
    /// No transaction that is aborted after this segment began before this offset.
    pub stable_offset: KafkaOffset,
    pub size_bytes: u32,
    pub index: Span,
    /// The fingerprint of the key that it is encrypted with, or 0.
    pub key: u32,
}

/// The data of an entry of kind [`crate::EntryKind::Remote`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RemoteChange {
    /// Adjacent segments, which replace what the list has for their offsets.
    Add(Vec<RemoteSegment>),
    /// The list ends at this offset.
    Truncate(KafkaOffset),
    /// Whether replicas may delete what the store has.
    Tiering(bool),
    /// A restored partition has its whole list, and serves from this log start.
    Restored { log_start: KafkaOffset, epochs: Vec<(LeaderEpoch, KafkaOffset)> },
    /// Like [`Self::Add`], with pages.
    Splice(SegmentList),
}

impl ObjectId {
    pub const LEN: usize = 24;

    pub fn put(&self, out: &mut Vec<u8>) {
        out.put_u64_le(self.owner);
        out.put_slice(&self.serial);
    }

    pub fn take(data: &mut &[u8]) -> Option<Self> {
        Some(Self { owner: data.try_get_u64_le().ok()?, serial: data.try_get_u128().ok()?.to_be_bytes() })
    }
}

/// The object's path in the store.
impl fmt::Display for ObjectId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}/objects/{:032x}", self.owner, u128::from_be_bytes(self.serial))
    }
}

impl Span {
    pub const LEN: usize = 12;

    pub fn put(&self, out: &mut Vec<u8>) {
        [self.position, self.len, self.crc].into_iter().for_each(|field| out.put_u32_le(field));
    }

    pub fn take(data: &mut &[u8]) -> Option<Self> {
        let mut field = || data.try_get_u32_le().ok();
        Some(Self { position: field()?, len: field()?, crc: field()? })
    }

    pub fn range(&self) -> std::ops::Range<u64> {
        u64::from(self.position)..u64::from(self.position) + u64::from(self.len)
    }
}

impl RemoteSegment {
    pub const LEN: usize = ObjectId::LEN + 6 * 8 + 4 + Span::LEN + 4;

    pub fn put(&self, out: &mut Vec<u8>) {
        self.object.put(out);
        let (offsets, times) = ([self.base_offset.0, self.next_offset.0], [self.max_timestamp.0, self.created.0]);
        let transactions = [self.aborts_from.0, self.stable_offset.0];
        [offsets, times, transactions].as_flattened().iter().for_each(|field| out.put_i64_le(*field));
        out.put_u32_le(self.size_bytes);
        self.index.put(out);
        out.put_u32_le(self.key);
    }

    pub fn take(data: &mut &[u8]) -> Option<Self> {
        let segment = Self {
            object: ObjectId::take(data)?,
            base_offset: take_offset(data)?,
            next_offset: take_offset(data)?,
            max_timestamp: TimestampMs(data.try_get_i64_le().ok()?),
            created: TimestampMs(data.try_get_i64_le().ok()?),
            aborts_from: take_offset(data)?,
            stable_offset: take_offset(data)?,
            size_bytes: data.try_get_u32_le().ok()?,
            index: Span::take(data)?,
            key: data.try_get_u32_le().ok()?,
        };
        (segment.base_offset < segment.next_offset).then_some(segment)
    }

    /// Writes a count and the segments.
    pub fn put_list<'a>(list: impl ExactSizeIterator<Item = &'a Self>, out: &mut Vec<u8>) {
        out.reserve(4 + list.len() * Self::LEN);
        out.put_u32_le(list.len() as u32);
        list.for_each(|segment| segment.put(out));
    }

    /// `None` unless each segment begins where the one before it ends.
    pub fn take_list(data: &mut &[u8]) -> Option<Vec<Self>> {
        let list: Vec<_> = (0..data.try_get_u32_le().ok()?).map(|_| Self::take(data)).collect::<Option<_>>()?;
        list.iter().zip(list.iter().skip(1)).all(|(one, next)| one.next_offset == next.base_offset).then_some(list)
    }

    /// The part within these offsets, with its share of the size.
    pub fn within(&self, from: KafkaOffset, up_to: KafkaOffset) -> Option<Self> {
        let (base_offset, next_offset) = (self.base_offset.max(from), self.next_offset.min(up_to));
        let kept = u128::try_from(next_offset.since(base_offset)).ok().filter(|kept| *kept > 0)?;
        let all = u128::from(self.next_offset.since(self.base_offset).unsigned_abs());
        let size_bytes = (u128::from(self.size_bytes) * kept / all) as u32;
        // The markers that are cut off may belong to transactions in the rest.
        let is_cut = next_offset < self.next_offset;
        let stable_offset = self.stable_offset.min(if is_cut { self.aborts_from } else { next_offset });
        Some(Self { base_offset, next_offset, size_bytes, stable_offset: stable_offset.min(next_offset), ..*self })
    }
}

fn take_offset(data: &mut &[u8]) -> Option<KafkaOffset> {
    data.try_get_i64_le().ok().filter(|offset| *offset >= 0).map(KafkaOffset)
}

/// Writes a count, and each epoch with its first offset.
pub fn put_epochs(epochs: &[(LeaderEpoch, KafkaOffset)], out: &mut Vec<u8>) {
    out.put_u32_le(epochs.len() as u32);
    for (epoch, offset) in epochs {
        out.put_i32_le(epoch.0);
        out.put_i64_le(offset.0);
    }
}

pub fn take_epochs(data: &mut &[u8]) -> Option<Vec<(LeaderEpoch, KafkaOffset)>> {
    let count = data.try_get_u32_le().ok()?;
    (0..count).map(|_| Some((LeaderEpoch(data.try_get_i32_le().ok()?), take_offset(data)?))).collect()
}

const ADD: u8 = 1;
const TRUNCATE: u8 = 2;
const TIERING: u8 = 3;
const RESTORED: u8 = 4;
const SPLICE: u8 = 5;

impl RemoteChange {
    /// The extents that it gives the list.
    pub fn into_added(self) -> Option<SegmentList> {
        match self {
            Self::Add(segments) => Some(segments.into()),
            Self::Splice(list) => Some(list),
            Self::Truncate(_) | Self::Tiering(_) | Self::Restored { .. } => None,
        }
    }

    pub fn encode(&self) -> Bytes {
        let mut out = Vec::new();
        match self {
            Self::Add(segments) => {
                out.put_u8(ADD);
                RemoteSegment::put_list(segments.iter(), &mut out);
            }
            Self::Truncate(offset) => {
                out.put_u8(TRUNCATE);
                out.put_i64_le(offset.0);
            }
            Self::Tiering(is_on) => out.put_slice(&[TIERING, u8::from(*is_on)]),
            Self::Restored { log_start, epochs } => {
                out.put_u8(RESTORED);
                out.put_i64_le(log_start.0);
                put_epochs(epochs, &mut out);
            }
            Self::Splice(list) => {
                out.put_u8(SPLICE);
                list.put(&mut out);
            }
        }
        out.into()
    }

    pub fn decode(mut data: &[u8]) -> Option<Self> {
        let data = &mut data;
        let change = match data.try_get_u8().ok()? {
            ADD => Self::Add(RemoteSegment::take_list(data)?),
            TRUNCATE => Self::Truncate(take_offset(data)?),
            TIERING => Self::Tiering(data.try_get_u8().ok().filter(|flag| *flag <= 1)? == 1),
            RESTORED => Self::Restored { log_start: take_offset(data)?, epochs: take_epochs(data)? },
            SPLICE => Self::Splice(SegmentList::take(data)?),
            _ => return None,
        };
        data.is_empty().then_some(change)
    }
}
