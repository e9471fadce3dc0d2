//! The items of a list: segments, and references to the pages that list further ones (ADR 0054).

use bytes::{Buf as _, BufMut as _};
use thalweg_protocol::{KafkaOffset, TimestampMs};

use super::{ObjectId, RemoteSegment, SegmentList, Span, take_offset};

const PAGE_VERSION: u8 = 1;
const IS_CLIPPED: u8 = 1;
const HAS_UNDATED: u8 = 2;

/// One range of a list's offsets.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Extent {
    Segment(RemoteSegment),
    Page(Box<PageRef>),
}

/// Names the extents of a page within a range of offsets, and sums up the segments below them.
///
/// The page may have extents beyond the range. They do not count, and their objects may be gone.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct PageRef {
    pub object: ObjectId,
    pub span: Span,
    /// The fingerprint of the key that the page itself is encrypted with, or 0.
    pub key: u32,
    pub base_offset: KafkaOffset,
    pub next_offset: KafkaOffset,
    pub max_timestamp: TimestampMs,
    /// The upload of the first segment.
    pub created: TimestampMs,
    pub created_max: TimestampMs,
    /// As [`RemoteSegment::aborts_from`].
    pub aborts_from: KafkaOffset,
    /// As [`RemoteSegment::stable_offset`].
    pub stable_offset: KafkaOffset,
    /// Lowers the stable offsets within the page, which cannot change.
    pub stable_offset_max: KafkaOffset,
    pub size_bytes: u64,
    pub segment_count: u64,
    /// It exceeds that of each named extent. A segment's is 0.
    pub height: u32,
    /// The range was narrowed without reading the page. The size and the count are then estimates, the rest are bounds.
    pub is_clipped: bool,
    /// A segment's records have no timestamps.
    pub has_undated: bool,
    /// Those of the page and of all objects below it, ascending.
    pub keys: Vec<u32>,
    pub folders: Vec<u64>,
}

/// References with one id name the same extents. Those to one object need not.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct PageId {
    object: ObjectId,
    base_offset: KafkaOffset,
    next_offset: KafkaOffset,
    stable_offset_max: KafkaOffset,
}

impl From<RemoteSegment> for Extent {
    fn from(segment: RemoteSegment) -> Self {
        Self::Segment(segment)
    }
}

impl From<PageRef> for Extent {
    fn from(page: PageRef) -> Self {
        Self::Page(Box::new(page))
    }
}

/// Defines a getter for each field that segments and references share.
macro_rules! shared_fields {
    ($($field:ident: $type:ty,)*) => {$(
        pub fn $field(&self) -> $type {
            match self {
                Self::Segment(segment) => segment.$field.into(),
                Self::Page(page) => page.$field,
            }
        }
    )*};
}

impl Extent {
    shared_fields! {
        object: ObjectId,
        key: u32,
        base_offset: KafkaOffset,
        next_offset: KafkaOffset,
        max_timestamp: TimestampMs,
        created: TimestampMs,
        aborts_from: KafkaOffset,
        stable_offset: KafkaOffset,
        size_bytes: u64,
    }

    pub fn as_segment(&self) -> Option<&RemoteSegment> {
        if let Self::Segment(segment) = self { Some(segment) } else { None }
    }

    pub fn as_page(&self) -> Option<&PageRef> {
        if let Self::Page(page) = self { Some(page) } else { None }
    }

    pub fn segment_count(&self) -> u64 {
        self.as_page().map_or(1, |page| page.segment_count)
    }

    pub fn height(&self) -> u32 {
        self.as_page().map_or(0, |page| page.height)
    }

    pub fn is_clipped(&self) -> bool {
        self.as_page().is_some_and(|page| page.is_clipped)
    }

    pub fn created_max(&self) -> TimestampMs {
        self.as_page().map_or(self.created(), |page| page.created_max)
    }

    pub fn has_undated(&self) -> bool {
        self.as_page().map_or(self.max_timestamp().0 < 0, |page| page.has_undated)
    }

    /// The part within these offsets, with its share of the size.
    pub fn within(&self, from: KafkaOffset, up_to: KafkaOffset) -> Option<Self> {
        match self {
            Self::Segment(segment) => segment.within(from, up_to).map(Self::from),
            Self::Page(page) => page.within(from, up_to).map(Self::from),
        }
    }

    pub(super) fn cap_stable_offset(&mut self, offset: KafkaOffset) {
        match self {
            Self::Segment(segment) => segment.stable_offset = segment.stable_offset.min(offset),
            Self::Page(page) => {
                page.stable_offset = page.stable_offset.min(offset);
                page.stable_offset_max = page.stable_offset_max.min(offset);
            }
        }
    }

    pub(super) fn add_keys_to(&self, keys: &mut Vec<u32>) {
        match self {
            Self::Segment(segment) if segment.key == 0 => {}
            Self::Segment(segment) => insert_once(keys, segment.key),
            Self::Page(page) => page.keys.iter().for_each(|key| insert_once(keys, *key)),
        }
    }

    pub(super) fn add_folders_to(&self, folders: &mut Vec<u64>) {
        match self {
            Self::Segment(segment) => insert_once(folders, segment.object.owner),
            Self::Page(page) => page.folders.iter().for_each(|folder| insert_once(folders, *folder)),
        }
    }
}

fn insert_once<T: Ord>(ascending: &mut Vec<T>, item: T) {
    if let Err(at) = ascending.binary_search(&item) {
        ascending.insert(at, item);
    }
}

impl PageRef {
    /// A reference to these extents, which the page at this place has.
    ///
    /// # Panics
    /// When there are none.
    pub fn new(object: ObjectId, span: Span, key: u32, named: &SegmentList) -> Self {
        let first = named.first().expect("a reference names an extent");
        let mut page = Self {
            object,
            span,
            key,
            base_offset: named.start(),
            next_offset: named.end(),
            max_timestamp: TimestampMs::NONE,
            created: first.created(),
            created_max: first.created(),
            aborts_from: named.end(),
            stable_offset_max: named.end(),
            size_bytes: named.size_bytes(),
            segment_count: named.segment_count(),
            keys: named.keys(),
            folders: named.folders(),
            ..Self::default()
        };

        insert_once(&mut page.folders, object.owner);
        if key != 0 {
            insert_once(&mut page.keys, key);
        }

        for extent in named.extents() {
            page.max_timestamp = page.max_timestamp.max(extent.max_timestamp());
            page.created_max = page.created_max.max(extent.created_max());
            page.stable_offset = extent.stable_offset();
            page.height = page.height.max(extent.height().saturating_add(1));
            page.is_clipped |= extent.is_clipped();
            page.has_undated |= extent.has_undated();
            if extent.aborts_from() < extent.next_offset() {
                page.aborts_from = page.aborts_from.min(extent.aborts_from());
            }
        }
        page
    }

    /// A reference to some of the extents that [`Self::decode_content`] has given.
    pub fn narrowed_to(&self, named: &SegmentList) -> Self {
        assert!(self.base_offset <= named.start() && named.end() <= self.next_offset, "{self:?} names no more");
        let stable_offset_max = self.stable_offset_max.min(named.end());
        Self { stable_offset_max, ..Self::new(self.object, self.span, self.key, named) }
    }

    pub fn id(&self) -> PageId {
        let Self { object, base_offset, next_offset, stable_offset_max, .. } = *self;
        PageId { object, base_offset, next_offset, stable_offset_max }
    }

    fn within(&self, from: KafkaOffset, up_to: KafkaOffset) -> Option<Self> {
        let base_offset = self.base_offset.max(from);
        let next_offset = self.next_offset.min(up_to);
        if base_offset >= next_offset {
            return None;
        }

        let kept = u128::from(next_offset.since(base_offset).unsigned_abs());
        let all = u128::from(self.next_offset.since(self.base_offset).unsigned_abs());
        let share = |whole: u64| (u128::from(whole) * kept).div_ceil(all) as u64;

        let mut stable_offset = self.stable_offset.min(next_offset);
        if next_offset < self.next_offset {
            // The markers that are cut off may belong to transactions in the rest.
            stable_offset = stable_offset.min(self.aborts_from);
        }
        Some(Self {
            base_offset,
            next_offset,
            stable_offset,
            size_bytes: share(self.size_bytes),
            segment_count: share(self.segment_count),
            is_clipped: self.is_clipped || kept < all,
            ..self.clone()
        })
    }

    /// The bytes of a page with these extents, before their encryption.
    pub fn encode_content(extents: &SegmentList) -> Vec<u8> {
        let mut out = vec![PAGE_VERSION];
        extents.put(&mut out);
        out
    }

    /// The extents that this reference names. `None` unless they cover its offsets and are lower, so each descent ends.
    pub fn decode_content(&self, content: &[u8]) -> Option<SegmentList> {
        let mut data = content.strip_prefix(&[PAGE_VERSION])?;
        let all = SegmentList::take(&mut data)?;
        if !data.is_empty() || !all.covers(self.base_offset, self.next_offset) {
            return None;
        }

        let mut named = SegmentList::default();
        for extent in all.extents().iter().filter_map(|extent| extent.within(self.base_offset, self.next_offset)) {
            if extent.height() >= self.height {
                return None;
            }
            named.push(extent);
        }
        named.cap_stable_offsets(self.stable_offset_max);
        Some(named)
    }

    pub(super) fn put(&self, out: &mut Vec<u8>) {
        self.object.put(out);
        self.span.put(out);
        out.put_u32_le(self.key);

        out.put_i64_le(self.base_offset.0);
        out.put_i64_le(self.next_offset.0);
        out.put_i64_le(self.max_timestamp.0);
        out.put_i64_le(self.created.0);
        out.put_i64_le(self.created_max.0);
        out.put_i64_le(self.aborts_from.0);
        out.put_i64_le(self.stable_offset.0);
        out.put_i64_le(self.stable_offset_max.0);
        out.put_u64_le(self.size_bytes);
        out.put_u64_le(self.segment_count);
        out.put_u32_le(self.height);

        out.put_u32_le(self.keys.len() as u32);
        self.keys.iter().for_each(|key| out.put_u32_le(*key));
        out.put_u32_le(self.folders.len() as u32);
        self.folders.iter().for_each(|folder| out.put_u64_le(*folder));

        let clipped = if self.is_clipped { IS_CLIPPED } else { 0 };
        let undated = if self.has_undated { HAS_UNDATED } else { 0 };
        out.put_u8(clipped | undated);
    }

    pub(super) fn take(data: &mut &[u8]) -> Option<Self> {
        let mut page = Self {
            object: ObjectId::take(data)?,
            span: Span::take(data)?,
            key: data.try_get_u32_le().ok()?,
            base_offset: take_offset(data)?,
            next_offset: take_offset(data)?,
            max_timestamp: TimestampMs(data.try_get_i64_le().ok()?),
            created: TimestampMs(data.try_get_i64_le().ok()?),
            created_max: TimestampMs(data.try_get_i64_le().ok()?),
            aborts_from: take_offset(data)?,
            stable_offset: take_offset(data)?,
            stable_offset_max: take_offset(data)?,
            size_bytes: data.try_get_u64_le().ok()?,
            segment_count: data.try_get_u64_le().ok()?,
            height: data.try_get_u32_le().ok()?,
            ..Self::default()
        };
        for _ in 0..data.try_get_u32_le().ok()? {
            page.keys.push(data.try_get_u32_le().ok()?);
        }
        for _ in 0..data.try_get_u32_le().ok()? {
            page.folders.push(data.try_get_u64_le().ok()?);
        }

        let flags = data.try_get_u8().ok()?;
        page.is_clipped = flags & IS_CLIPPED != 0;
        page.has_undated = flags & HAS_UNDATED != 0;

        let has_known_flags = flags & !(IS_CLIPPED | HAS_UNDATED) == 0;
        (has_known_flags && page.base_offset < page.next_offset && page.height > 0).then_some(page)
    }
}
