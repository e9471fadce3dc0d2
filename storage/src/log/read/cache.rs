//! A cache of segment ranges, for sequential and repeated reads.
//!
//! Direct I/O bypasses the page cache, so without this cache every repeated read would go to the drive.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use thalweg_protocol::{KafkaOffset, TimestampMs};

use super::loads::Loads;
use super::rules::Gaps;
use crate::io::BLOCK_SIZE_BYTES;
use crate::log::CacheShare;
use crate::types::GroupId;

/// Windows take the capacity divided by this back from the tails. With more, a reader that starts before the tails would
/// evict each of their entries just before it gets there.
const RECLAIMED_SHARE: usize = 4;
/// Unused read-aheads may fill the capacity divided by this. Tails evict no window from that share.
const AHEAD_SHARE: usize = 8;
/// The cache starts with this part of its budget, and grows by a step at a time while it is full. The first touch of a
/// page can cost a virtual machine more than all other work on its bytes.
const START_BYTES: usize = 64 << 20;
pub(in crate::log) const GROWTH_STEP_BYTES: usize = 2 << 20;
const GROWTH_INTERVAL_MS: u64 = 200;
/// The limit on remembered sizes of large batches.
const LARGE_BATCHES_MAX: usize = 1024;

/// The memory of a direct read of `len` bytes. It starts at a block, and buffers up to 1 MiB are powers of two.
pub(super) fn read_memory_bytes(len: usize) -> usize {
    let bytes = len + BLOCK_SIZE_BYTES;
    if bytes <= 1 << 20 { bytes.next_power_of_two() } else { bytes }
}

/// A range of one segment that starts with a whole batch.
#[derive(Clone)]
pub(crate) struct Window {
    pub(crate) group: GroupId,
    pub(crate) segment: KafkaOffset,
    /// The position of the first byte in the segment.
    pub(crate) position: u64,
    pub(crate) bytes: Bytes,
    /// The size of the allocation that `bytes` is a slice of.
    pub(crate) held_bytes: usize,
    /// The window was read ahead, and no reader has used it yet.
    pub(crate) is_ahead: bool,
    /// The window holds every batch with an offset in `from..up_to`.
    pub(crate) from: KafkaOffset,
    pub(crate) up_to: KafkaOffset,
    /// The position of the batch at offset `up_to`, where a sequential reader continues.
    pub(crate) next_position: u64,
    /// The gaps of the batches that start before position `gaps_up_to`, which spare a sequential reader the index.
    pub(in crate::log) gaps: Gaps,
    pub(crate) gaps_up_to: u64,
}

impl Window {
    /// A window of batches from the tail. Its position is unknown, so the read after it uses the index.
    pub(in crate::log) fn packed(
        group: GroupId,
        segment: KafkaOffset,
        offsets: Range<KafkaOffset>,
        bytes: Bytes,
    ) -> Self {
        Self {
            group,
            segment,
            position: 0,
            held_bytes: bytes.len(),
            bytes,
            is_ahead: false,
            from: offsets.start,
            up_to: offsets.end,
            next_position: 0,
            gaps: Gaps::None,
            gaps_up_to: 0,
        }
    }

    fn key(&self) -> Key {
        (self.group, self.from)
    }
}

/// The windows of one core, within a budget. The least recently used window is evicted first.
pub(crate) struct ReadCache {
    /// With the loan from other cores.
    pub(crate) budget_bytes: Cell<usize>,
    share: CacheShare,
    /// The part of the budget that the cache has grown to.
    grown_bytes: Cell<usize>,
    grown_at: Cell<TimestampMs>,
    held: RefCell<CachedWindows>,
    pub(super) loads: Loads,
    /// The sizes of batches that a read left unread for lack of memory, by the offset that it wanted.
    large_batches: RefCell<BTreeMap<Key, usize>>,
}

pub(super) type Key = (GroupId, KafkaOffset);

#[derive(Default)]
struct CachedWindows {
    /// Windows by first offset, each with its last use.
    windows: BTreeMap<Key, (Window, Use)>,
    by_use: BTreeMap<Use, Key>,
    last_use: Use,
    total_bytes: usize,
    /// The part of `total_bytes` that was read ahead and is unused.
    ahead_bytes: usize,
}

/// Counts uses of any window.
pub(crate) type Use = u64;

impl ReadCache {
    pub(in crate::log) fn new(budget_bytes: usize, share: CacheShare) -> Self {
        Self {
            budget_bytes: Cell::new(budget_bytes),
            share,
            grown_bytes: Cell::new(budget_bytes.min(START_BYTES)),
            grown_at: Cell::new(TimestampMs::NONE),
            held: RefCell::default(),
            loads: Loads::default(),
            large_batches: RefCell::default(),
        }
    }

    pub(in crate::log) fn capacity_bytes(&self) -> usize {
        self.grown_bytes.get().min(self.share.of(self.budget_bytes.get()))
    }

    /// Adds a step to the capacity, unless the last one is too recent.
    pub(in crate::log) fn grow(&self, clock: impl FnOnce() -> TimestampMs) {
        let Some(now) = (self.grown_bytes.get() < self.share.of(self.budget_bytes.get())).then(clock) else { return };
        if now.0.abs_diff(self.grown_at.get().0) >= GROWTH_INTERVAL_MS {
            self.grown_at.set(now);
            self.grown_bytes.update(|bytes| (bytes + GROWTH_STEP_BYTES).min(self.budget_bytes.get()));
        }
    }

    /// The memory of the windows, including those that are being read ahead.
    pub(crate) fn used_bytes(&self) -> usize {
        self.held.borrow().total_bytes + self.loads.ahead_bytes()
    }

    pub(in crate::log) fn last_use(&self) -> Use {
        self.held.borrow().last_use
    }

    /// The memory left for read-aheads in flight.
    pub(super) fn room_ahead(&self) -> usize {
        (self.capacity_bytes() / AHEAD_SHARE).saturating_sub(self.held.borrow().ahead_bytes)
    }

    pub(in crate::log) fn covering(&self, group: GroupId, offset: KafkaOffset) -> Option<Window> {
        let mut held = self.held.borrow_mut();
        let key = held.last_from(group, offset, |window| offset < window.up_to)?.key();
        held.touch(key)
    }

    /// Like [`Self::covering`], but does not count as a use.
    pub(crate) fn peek<T>(&self, group: GroupId, offset: KafkaOffset, look: impl FnOnce(&Window) -> T) -> Option<T> {
        self.held.borrow().last_from(group, offset, |window| offset < window.up_to).map(look)
    }

    /// The window that ends at `offset`, which indicates a sequential reader.
    pub(in crate::log) fn ending_at(&self, group: GroupId, offset: KafkaOffset) -> Option<Window> {
        self.held.borrow().last_from(group, offset, |window| window.up_to == offset).cloned()
    }

    pub(super) fn has_ending_at(&self, group: GroupId, offset: KafkaOffset) -> bool {
        self.held.borrow().last_from(group, offset, |window| window.up_to == offset).is_some()
    }

    /// Adds a window. `lent_bytes` of the capacity hold entries of tails.
    pub(in crate::log) fn put(&self, window: Window, lent_bytes: usize) {
        self.large_batches.borrow_mut().remove(&window.key());
        self.held.borrow_mut().insert(window);
        self.trim(lent_bytes);
    }

    /// Evicts windows above the capacity, except the newest one.
    pub(crate) fn trim(&self, lent_bytes: usize) {
        let limit = self.capacity_bytes().saturating_sub(lent_bytes).max(self.capacity_bytes() / RECLAIMED_SHARE);
        let mut held = self.held.borrow_mut();
        while held.total_bytes + self.loads.ahead_bytes() > limit && held.windows.len() > 1 {
            let Some((_, oldest)) = held.by_use.pop_first() else { break };
            held.remove(oldest);
        }
    }

    /// Evicts one window in favour of the tails, if it has had no use after `since`.
    pub(crate) fn evict_unused_since(&self, since: Use) -> bool {
        let mut held = self.held.borrow_mut();
        let oldest = held.by_use.first_key_value().filter(|(used, _)| **used <= since).map(|(_, key)| *key);
        let Some(oldest) = oldest.filter(|_| held.total_bytes > self.capacity_bytes() / AHEAD_SHARE) else {
            return false;
        };
        held.remove(oldest);
        true
    }

    pub(super) fn note_large_batch(&self, key: Key, size_bytes: usize) {
        let mut sizes = self.large_batches.borrow_mut();
        if sizes.len() >= LARGE_BATCHES_MAX {
            sizes.clear();
        }
        sizes.insert(key, size_bytes);
    }

    /// The size of the batch at `offset`, or 0 if it is not known to be large.
    pub(super) fn large_batch(&self, group: GroupId, offset: KafkaOffset) -> usize {
        self.large_batches.borrow().get(&(group, offset)).copied().unwrap_or(0)
    }

    #[cfg(test)]
    pub(crate) fn total_bytes(&self) -> usize {
        let held = self.held.borrow();
        assert_eq!(held.windows.len(), held.by_use.len());
        assert_eq!(held.total_bytes, held.windows.values().map(|(window, _)| window.held_bytes).sum::<usize>());
        held.total_bytes
    }

    pub(crate) fn forget(&self, group: GroupId, gone: impl Fn(KafkaOffset) -> bool) {
        self.large_batches.borrow_mut().retain(|(of, _), _| *of != group);
        let mut held = self.held.borrow_mut();
        let of_group = held.windows.range((group, KafkaOffset(i64::MIN))..=(group, KafkaOffset(i64::MAX)));
        let of_segments = of_group.filter(|(_, (window, _))| gone(window.segment));
        let gone: Vec<Key> = of_segments.map(|(key, _)| *key).collect();
        for key in gone {
            held.remove(key);
        }
    }
}

impl CachedWindows {
    /// The group's last window that starts at or before `offset` and satisfies `wanted`.
    fn last_from(&self, group: GroupId, offset: KafkaOffset, wanted: impl Fn(&Window) -> bool) -> Option<&Window> {
        let before = self.windows.range((group, KafkaOffset(i64::MIN))..=(group, offset));
        // Check two windows: one may start at `offset` while a sequential reader needs the one that ends there.
        before.rev().take(2).map(|(_, (window, _))| window).find(|window| wanted(window))
    }

    /// Marks a window as used, and returns it.
    fn touch(&mut self, key: Key) -> Option<Window> {
        let (window, used) = self.windows.get_mut(&key)?;
        self.by_use.remove(used);
        self.last_use += 1;
        *used = self.last_use;
        self.by_use.insert(self.last_use, key);
        if std::mem::take(&mut window.is_ahead) {
            self.ahead_bytes -= window.held_bytes;
        }
        Some(window.clone())
    }

    fn insert(&mut self, window: Window) {
        self.remove(window.key());
        self.last_use += 1;
        self.total_bytes += window.held_bytes;
        self.ahead_bytes += if window.is_ahead { window.held_bytes } else { 0 };
        self.by_use.insert(self.last_use, window.key());
        self.windows.insert(window.key(), (window, self.last_use));
    }

    fn remove(&mut self, key: Key) {
        if let Some((window, used)) = self.windows.remove(&key) {
            self.by_use.remove(&used);
            self.total_bytes -= window.held_bytes;
            self.ahead_bytes -= if window.is_ahead { window.held_bytes } else { 0 };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn window(group: u64, from: i64, up_to: i64, size: usize) -> Window {
        let (segment, offsets) = (KafkaOffset(from / 100 * 100), KafkaOffset(from)..KafkaOffset(up_to));
        Window::packed(GroupId(group), segment, offsets, Bytes::from(vec![0; size]))
    }

    fn covers(cache: &ReadCache, group: u64, offset: i64) -> Option<i64> {
        cache.covering(GroupId(group), KafkaOffset(offset)).map(|window| window.from.0)
    }

    #[test]
    fn an_offset_is_found_in_its_groups_window_only() {
        let cache = ReadCache::new(1000, CacheShare::default());
        for (group, from) in [(1, 0), (1, 10), (1, 30), (2, 20)] {
            cache.put(window(group, from, from + 10, 10), 0);
        }
        assert_eq!(covers(&cache, 1, 9), Some(0));
        assert_eq!(covers(&cache, 1, 10), Some(10));
        assert_eq!(covers(&cache, 1, 20), None, "of another group");
        assert_eq!(covers(&cache, 1, 39), Some(30));
        assert_eq!(covers(&cache, 1, 40), None);
        let ending = |group, offset| cache.ending_at(GroupId(group), KafkaOffset(offset)).map(|window| window.from.0);
        assert_eq!((ending(1, 20), ending(1, 30), ending(2, 30)), (Some(10), None, Some(20)));
        assert_eq!(ending(1, 10), Some(0), "although a window begins there");
    }

    #[test]
    fn the_least_recently_used_window_is_evicted() {
        let cache = ReadCache::new(30, CacheShare::default());
        for from in [0, 10, 20] {
            cache.put(window(1, from, from + 10, 10), 0);
        }
        assert_eq!(covers(&cache, 1, 0), Some(0));
        cache.put(window(1, 30, 40, 10), 0);
        assert_eq!([0, 10, 20, 30].map(|offset| covers(&cache, 1, offset).is_some()), [true, false, true, true]);
        cache.put(window(1, 20, 25, 5), 0);
        assert_eq!(
            (cache.total_bytes(), covers(&cache, 1, 25)),
            (25, None),
            "it replaced the one with the same beginning"
        );
        cache.put(window(1, 50, 60, 1000), 0);
        assert_eq!((cache.total_bytes(), covers(&cache, 1, 55)), (1000, Some(50)), "alone, however large");
        cache.put(window(1, 60, 70, 1), 0);
        assert_eq!(cache.total_bytes(), 1);
    }

    #[test]
    fn the_capacity_grows_by_steps_up_to_the_budget() {
        let cache = ReadCache::new(START_BYTES + 5 * GROWTH_STEP_BYTES / 2, CacheShare::default());
        let halves_after = |ms: i64| {
            cache.grow(|| TimestampMs(ms));
            (cache.capacity_bytes() - START_BYTES) * 2 / GROWTH_STEP_BYTES
        };
        assert_eq!([9000, 9199].map(halves_after), [2, 2]);
        assert_eq!(halves_after(1000), 4, "a clock that is set back does not stop the growth");
        assert_eq!([60_000, 70_000].map(halves_after), [5, 5]);
    }

    #[test]
    fn windows_of_segments_that_are_gone_are_forgotten() {
        let cache = ReadCache::new(1000, CacheShare::default());
        for (group, from) in [(1, 0), (1, 90), (1, 100), (2, 0)] {
            cache.put(window(group, from, from + 10, 10), 0);
        }
        cache.forget(GroupId(1), |segment| segment == KafkaOffset(0));
        assert_eq!(
            [(1, 0), (1, 90), (1, 100), (2, 0)].map(|(group, at)| covers(&cache, group, at).is_some()),
            [false, false, true, true]
        );
        assert_eq!(cache.total_bytes(), 20);
    }
}
