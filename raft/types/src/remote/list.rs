//! The list of a partition's remote segments, as replicas, pages, cuts and seeds hold it. No change of it reads a page.

use std::collections::{VecDeque, vec_deque};

use bytes::{Buf as _, BufMut as _};
use thalweg_protocol::KafkaOffset;

use super::{Extent, PageRef, RemoteChange, RemoteSegment};

const END: KafkaOffset = KafkaOffset(i64::MAX);
/// In the count of a list with pages, whose extents each follow a tag.
const IS_TAGGED: u32 = 1 << 31;
const SEGMENT: u8 = 0;
const PAGE: u8 = 1;

/// Extents, of which each begins where the one before it ends.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SegmentList {
    extents: VecDeque<Extent>,
    totals: Totals,
}

/// The sums wrap, because their terms come from files and peers.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
struct Totals {
    size_bytes: u64,
    segments: u64,
    pages: usize,
}

/// Yields a list's extents, oldest first, and those of the pages that its caller enters.
#[derive(Debug, Default)]
pub struct Walk {
    /// The next one is last.
    waiting: Vec<Extent>,
}

impl Totals {
    fn add(&mut self, extent: &Extent) {
        self.size_bytes = self.size_bytes.wrapping_add(extent.size_bytes());
        self.segments = self.segments.wrapping_add(extent.segment_count());
        self.pages += usize::from(extent.as_page().is_some());
    }

    fn remove(&mut self, extent: &Extent) {
        self.size_bytes = self.size_bytes.wrapping_sub(extent.size_bytes());
        self.segments = self.segments.wrapping_sub(extent.segment_count());
        self.pages -= usize::from(extent.as_page().is_some());
    }
}

impl Walk {
    /// Continues with the extents of the page that was just yielded.
    pub fn enter(&mut self, page: &SegmentList) {
        self.waiting.extend(page.extents.iter().rev().cloned());
    }
}

impl Iterator for Walk {
    type Item = Extent;

    fn next(&mut self) -> Option<Extent> {
        self.waiting.pop()
    }
}

/// Panics unless the extents are adjacent.
impl FromIterator<Extent> for SegmentList {
    fn from_iter<I: IntoIterator<Item = Extent>>(extents: I) -> Self {
        let mut list = Self::default();
        for extent in extents {
            list.push(extent);
        }
        list
    }
}

/// Panics unless the segments are adjacent.
impl From<Vec<RemoteSegment>> for SegmentList {
    fn from(segments: Vec<RemoteSegment>) -> Self {
        segments.into_iter().map(Extent::Segment).collect()
    }
}

impl SegmentList {
    pub fn is_empty(&self) -> bool {
        self.extents.is_empty()
    }

    pub fn has_pages(&self) -> bool {
        self.totals.pages > 0
    }

    pub fn extents(&self) -> &VecDeque<Extent> {
        &self.extents
    }

    pub fn first(&self) -> Option<&Extent> {
        self.extents.front()
    }

    pub fn last(&self) -> Option<&Extent> {
        self.extents.back()
    }

    /// The first offset, or 0.
    pub fn start(&self) -> KafkaOffset {
        self.first().map_or(KafkaOffset::ZERO, Extent::base_offset)
    }

    /// The offset after the last segment, or 0.
    pub fn end(&self) -> KafkaOffset {
        self.last().map_or(KafkaOffset::ZERO, Extent::next_offset)
    }

    pub fn size_bytes(&self) -> u64 {
        self.totals.size_bytes
    }

    /// Includes the segments below pages.
    pub fn segment_count(&self) -> u64 {
        self.totals.segments
    }

    /// The fingerprints of the keys that a reader of the whole list needs, ascending.
    pub fn keys(&self) -> Vec<u32> {
        let mut keys = Vec::new();
        self.extents.iter().for_each(|extent| extent.add_keys_to(&mut keys));
        keys
    }

    /// The folders that a reader of the whole list needs, ascending.
    pub fn folders(&self) -> Vec<u64> {
        let mut folders = Vec::new();
        self.extents.iter().for_each(|extent| extent.add_folders_to(&mut folders));
        folders
    }

    /// Whether the list has each offset of `start..end`.
    pub fn covers(&self, start: KafkaOffset, end: KafkaOffset) -> bool {
        start >= end || self.start() <= start && end <= self.end()
    }

    /// The extents that end after `offset`.
    pub fn after(&self, offset: KafkaOffset) -> vec_deque::Iter<'_, Extent> {
        self.extents.range(self.count_before(offset)..)
    }

    fn count_before(&self, offset: KafkaOffset) -> usize {
        self.extents.partition_point(|extent| extent.next_offset() <= offset)
    }

    /// Whether the list begins with some last extents of `run`, or has all of them.
    pub fn has_rest_of(&self, run: &Self) -> bool {
        let rest = run.after(self.start());
        let count = rest.len();
        count > 0 && self.after(run.start()).take(count).eq(rest)
    }

    /// The extents with offsets in `start..end`. The first stays whole, and the last is cut at `end`.
    pub fn slice(&self, start: KafkaOffset, end: KafkaOffset) -> Self {
        if start >= end {
            return Self::default();
        }
        self.after(start).map_while(|extent| extent.within(KafkaOffset::ZERO, end)).collect()
    }

    pub fn walk(&self) -> Walk {
        let mut walk = Walk::default();
        walk.enter(self);
        walk
    }

    /// The entries that give a partition this list, each with at most `per_entry` extents.
    pub fn changes(&self, per_entry: usize) -> impl Iterator<Item = RemoteChange> + use<'_> {
        (0..self.extents.len()).step_by(per_entry).map(move |first| {
            let run: Self = self.extents.range(first..).take(per_entry).cloned().collect();
            if run.has_pages() {
                return RemoteChange::Splice(run);
            }
            RemoteChange::Add(run.extents.iter().filter_map(Extent::as_segment).copied().collect())
        })
    }

    /// # Panics
    /// Unless the list is empty, or ends where the extent begins.
    pub fn push(&mut self, extent: impl Into<Extent>) {
        let is_adjacent = self.try_push(extent);
        assert!(is_adjacent, "an extent does not continue the list at {}", self.end());
    }

    /// Returns false instead of the panic of [`Self::push`].
    #[must_use]
    pub fn try_push(&mut self, extent: impl Into<Extent>) -> bool {
        let extent = extent.into();
        let is_adjacent = self.is_empty() || self.end() == extent.base_offset();
        if is_adjacent {
            self.totals.add(&extent);
            self.extents.push_back(extent);
        }
        is_adjacent
    }

    /// Replaces what the list has for the offsets of `added`. Of two lists with a hole between them, the later stays:
    /// a leader leaves a hole only before the log start.
    pub fn splice(&mut self, added: Self) {
        if added.is_empty() || added.end() < self.start() {
            return;
        }
        if added.start() > self.end() {
            *self = added;
            return;
        }
        self.replace(added.start(), added.end(), added.extents);
    }

    /// Ends the list at `offset`.
    pub fn truncate(&mut self, offset: KafkaOffset) {
        self.replace(offset, END, VecDeque::new());
    }

    /// Drops the offsets before `offset`.
    pub fn start_at(&mut self, offset: KafkaOffset) {
        self.replace(KafkaOffset::ZERO, offset, VecDeque::new());
    }

    fn replace(&mut self, from: KafkaOffset, up_to: KafkaOffset, added: VecDeque<Extent>) {
        // With the earlier extents at the back, a change at either end of a long list moves few of them.
        let earlier = self.count_before(from);
        let replaced = self.after(from).take_while(|extent| extent.base_offset() < up_to).count();
        let later = self.extents.len() - earlier - replaced;
        self.extents.rotate_left(earlier);

        let mut rest_before = None;
        let mut rest_after = None;
        for extent in self.extents.drain(..replaced) {
            self.totals.remove(&extent);
            rest_before = rest_before.or_else(|| extent.within(KafkaOffset::ZERO, from));
            rest_after = extent.within(up_to, END);
        }
        for extent in rest_before.into_iter().chain(added).chain(rest_after) {
            self.totals.add(&extent);
            self.extents.push_back(extent);
        }

        self.extents.rotate_left(later);
        self.release_spare_memory();
    }

    /// Drops the extents that end at `offset` or before it.
    pub fn forget_before(&mut self, offset: KafkaOffset) {
        for extent in self.extents.drain(..self.count_before(offset)) {
            self.totals.remove(&extent);
        }
        self.release_spare_memory();
    }

    fn release_spare_memory(&mut self) {
        if self.extents.capacity() > 4 * self.extents.len() {
            self.extents.shrink_to(2 * self.extents.len());
        }
    }

    /// Whether every transaction that is open at the list's end is known to have committed.
    pub fn ends_stable(&self) -> bool {
        self.last().is_none_or(|last| last.stable_offset() >= last.next_offset())
    }

    /// Notes that a transaction from `offset` on may yet be aborted.
    pub fn cap_stable_offsets(&mut self, offset: KafkaOffset) {
        for extent in self.extents.range_mut(self.count_before(offset)..) {
            extent.cap_stable_offset(offset);
        }
    }

    /// Without pages, it writes the same bytes as [`RemoteSegment::put_list`].
    pub fn put(&self, out: &mut Vec<u8>) {
        let is_tagged = self.has_pages();
        out.reserve(4 + self.extents.len() * RemoteSegment::LEN);
        out.put_u32_le(self.extents.len() as u32 | if is_tagged { IS_TAGGED } else { 0 });

        for extent in &self.extents {
            match extent {
                Extent::Segment(segment) => {
                    out.extend(is_tagged.then_some(SEGMENT));
                    segment.put(out);
                }
                Extent::Page(page) => {
                    out.put_u8(PAGE);
                    page.put(out);
                }
            }
        }
    }

    /// Leaves the bytes after the list in `data`.
    pub fn take(data: &mut &[u8]) -> Option<Self> {
        let count = data.try_get_u32_le().ok()?;
        let is_tagged = count & IS_TAGGED != 0;

        let mut list = Self::default();
        for _ in 0..count & !IS_TAGGED {
            let tag = if is_tagged { data.try_get_u8().ok()? } else { SEGMENT };
            let extent = match tag {
                SEGMENT => Extent::from(RemoteSegment::take(data)?),
                PAGE => Extent::from(PageRef::take(data)?),
                _ => return None,
            };
            if !list.try_push(extent) {
                return None;
            }
        }
        Some(list)
    }
}
