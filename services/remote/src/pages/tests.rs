//! Lists with pages, against flat lists that get the same changes.

#![expect(clippy::unwrap_used, reason = "tests")]

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use thalweg_protocol::{KafkaOffset, TimestampMs};
use thalweg_raft_types::Limit;
use thalweg_raft_types::remote::{Extent, ObjectId, PageRef, RemoteChange, RemoteSegment, SegmentList, Span};
use thalweg_storage::log::ListShape;

use super::Cache;
use super::merge::small_runs;
use super::tree::{FOLDED_PER_PAGE_MAX, OpenPage};

/// A list, and the pages that were written for it.
#[derive(Default)]
struct Paged {
    list: SegmentList,
    pages: BTreeMap<ObjectId, Vec<u8>>,
}

fn object(owner: u64, number: i64) -> ObjectId {
    ObjectId { owner, serial: i128::from(number).to_be_bytes() }
}

/// The size is a multiple of the offsets, so that a cut leaves no remainder.
fn segment(number: i64, offsets: Range<i64>) -> RemoteSegment {
    RemoteSegment {
        object: object(1, number),
        base_offset: KafkaOffset(offsets.start),
        next_offset: KafkaOffset(offsets.end),
        max_timestamp: TimestampMs(number),
        aborts_from: KafkaOffset(offsets.end),
        stable_offset: KafkaOffset(offsets.end),
        size_bytes: ((offsets.end - offsets.start) * (1 + number % 7)) as u32,
        key: (number / 100 % 3) as u32,
        ..RemoteSegment::default()
    }
}

fn flat(numbers: Range<i64>) -> SegmentList {
    numbers.map(|number| segment(number, number..number + 1).into()).collect()
}

fn encoded(list: &SegmentList) -> Vec<u8> {
    let mut out = Vec::new();
    list.put(&mut out);
    out
}

impl Paged {
    fn open(&self, page: &PageRef) -> OpenPage {
        OpenPage { page: page.clone(), named: page.decode_content(self.pages.get(&page.object).unwrap()).unwrap() }
    }

    fn fold(&mut self, from: usize) -> SegmentList {
        let extents = self.list.extents();
        let mut root = extents.get(from - 1).and_then(Extent::as_page).cloned();
        for first in (from..extents.len()).step_by(FOLDED_PER_PAGE_MAX) {
            let mut named = root.map(|root| self.open(&root).inheritance()).unwrap_or_default();
            extents.range(first..).take(FOLDED_PER_PAGE_MAX).for_each(|extent| named.push(extent.clone()));

            let id = object(2, self.pages.len() as i64);
            self.pages.insert(id, PageRef::encode_content(&named));
            root = Some(PageRef::new(id, Span::default(), 0, &named));
        }
        root.into_iter().map(Extent::from).collect()
    }

    fn settle(&mut self) {
        for _ in 0..100 {
            let reshaped = match ListShape::of(&self.list, &[]) {
                ListShape::Settled => return,
                ListShape::Long { fold_from } => self.fold(fold_from),
                ListShape::Coarse => {
                    let page = ListShape::coarse_pages(&self.list, &[]).next().unwrap();
                    self.open(page).unfold(page.base_offset == self.list.start())
                }
            };
            let entry = RemoteChange::Splice(reshaped).encode();
            self.list.splice(RemoteChange::decode(&entry).unwrap().into_added().unwrap());
        }
        panic!("the list does not settle: {:?}", self.list);
    }

    fn all_extents(&self) -> Vec<Extent> {
        let mut all = Vec::new();
        let mut walk = self.list.walk();
        while let Some(extent) = walk.next() {
            if let Extent::Page(page) = &extent {
                walk.enter(&self.open(page).named);
            }
            all.push(extent);
        }
        all
    }

    fn flattened(&self) -> SegmentList {
        self.all_extents().into_iter().filter(|extent| extent.as_segment().is_some()).collect()
    }
}

#[test]
fn any_changes_leave_the_segments_that_a_flat_list_has() {
    Limit::TailSegments.set(Some(3));
    Limit::PageEntries.set(Some(2));
    let mut state = 1_u64;
    let mut below = |limit: i64| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (state >> 33) as i64 % limit.max(1)
    };

    let mut paged = Paged::default();
    let mut expected = SegmentList::default();
    for number in 0..4000 {
        let end = expected.end().0;
        let inside = expected.start().0 + below(end - expected.start().0);
        let length = 1 + below(9);
        let choice = below(100);
        for list in [&mut paged.list, &mut expected] {
            match choice {
                0 => list.truncate(KafkaOffset(inside)),
                1 => list.start_at(KafkaOffset(inside)),
                2 => list.cap_stable_offsets(KafkaOffset(inside)),
                3..8 => list.splice(vec![segment(number, inside..inside + 3 * length)].into()),
                _ => list.splice(vec![segment(number, end..end + length)].into()),
            }
        }

        if below(3) == 0 {
            paged.settle();
            assert_eq!(paged.list.size_bytes(), expected.size_bytes(), "step {number}");
            assert_eq!(paged.list.segment_count(), expected.segment_count(), "step {number}");
            assert_eq!(paged.list.keys(), expected.keys(), "step {number}");
        }
        assert_eq!(paged.flattened(), expected, "step {number}");
    }
}

#[test]
fn a_growing_list_keeps_its_size_and_uses_every_page() {
    let mut paged = Paged::default();
    paged.list.splice(flat(0..8));
    let mut sizes = BTreeSet::new();
    for fold in 0..1000 {
        let end = paged.list.end().0;
        paged.list.splice(flat(end..end + 64));
        paged.settle();
        // By then the reference has each key.
        if fold > 5 {
            sizes.insert(encoded(&paged.list).len());
        }
    }

    assert_eq!(sizes, BTreeSet::from([906]));
    assert_eq!(paged.list.last().unwrap().height(), 4);
    assert!(paged.pages.values().all(|page| page.len() < 16_000));
    assert_eq!(paged.all_extents().iter().filter_map(Extent::as_page).count(), paged.pages.len());
}

#[test]
fn retention_reaches_any_segment_in_few_steps() {
    let mut paged = Paged { list: flat(0..50_000), ..Paged::default() };
    for start in [3, 9, 1031, 1032, 33_333, 49_999].map(KafkaOffset) {
        for _ in 0..16 {
            paged.settle();
            assert!(paged.list.extents().len() < 40);
            paged.list.forget_before(start);
        }
        assert_eq!(paged.list.start(), start);
    }
}

#[test]
fn a_cut_within_a_page_doubts_the_transactions_whose_markers_it_loses() {
    let mut named = flat(0..9);
    named.push(RemoteSegment { aborts_from: KafkaOffset(2), ..segment(9, 9..10) });
    let page = Extent::from(PageRef::new(object(2, 0), Span::default(), 0, &named));

    assert_eq!(page.stable_offset(), KafkaOffset(10));
    assert_eq!(page.within(KafkaOffset(0), KafkaOffset(5)).unwrap().stable_offset(), KafkaOffset(2));
}

#[test]
fn a_fold_is_recorded_only_while_its_extents_are_listed() {
    let seen = flat(3..8);
    assert!(flat(0..9).has_rest_of(&seen));
    assert!(flat(5..8).has_rest_of(&seen));
    assert!(!flat(0..7).has_rest_of(&seen));
    assert!(!flat(8..9).has_rest_of(&seen));
    assert!(!SegmentList::default().has_rest_of(&seen));

    let mut replaced = flat(0..9);
    replaced.splice(vec![segment(77, 4..5)].into());
    assert!(!replaced.has_rest_of(&seen));
}

#[test]
fn the_stored_bytes_stay_the_same() {
    let segments = vec![segment(5, 3..4)];
    let mut released = Vec::new();
    RemoteSegment::put_list(segments.iter(), &mut released);
    let named = SegmentList::from(segments);
    assert_eq!(encoded(&named), released);

    let mut list = SegmentList::default();
    list.push(PageRef::new(object(2, 9), Span { position: 0, len: 97, crc: 7 }, 8, &named));
    let expected = [
        [1, 0, 0, 0x80, 1].as_slice(),
        &2_u64.to_le_bytes(),
        &9_u128.to_be_bytes(),
        [0, 97, 7, 8].map(u32::to_le_bytes).as_flattened(),
        [3, 4, 5, 0, 0, 4, 4, 4, 6, 1].map(i64::to_le_bytes).as_flattened(),
        [1, 1, 8, 2].map(u32::to_le_bytes).as_flattened(),
        [1, 2].map(u64::to_le_bytes).as_flattened(),
        &[0],
    ]
    .concat();
    assert_eq!(encoded(&list), expected);
    for len in 0..expected.len() {
        assert_eq!(SegmentList::take(&mut expected.get(..len).unwrap()), None);
    }
}

#[test]
fn a_page_must_have_its_offsets_and_must_not_name_itself() {
    let page = PageRef::new(object(2, 0), Span::default(), 0, &flat(0..5));
    assert_eq!(page.decode_content(&PageRef::encode_content(&flat(0..9))), Some(flat(0..5)));
    assert_eq!(page.decode_content(&PageRef::encode_content(&flat(0..4))), None);

    let mut circle = SegmentList::default();
    circle.push(page.clone());
    assert_eq!(page.decode_content(&PageRef::encode_content(&circle)), None);
}

#[test]
fn only_small_adjacent_objects_of_one_week_are_merged() {
    let mut list = SegmentList::default();
    for number in 0..40 {
        let mut segment = RemoteSegment { size_bytes: 10, ..segment(number, number..number + 1) };
        match number {
            14 => segment.size_bytes = 11,
            18 => segment.object.owner = 9,
            23..30 => segment.object = object(1, 23),
            35.. => segment.created = TimestampMs(8 * 24 * 3_600_000),
            _ => {}
        }
        list.push(segment);
    }

    let runs: Vec<_> = small_runs(&list, 2, 1, 80).iter().map(|run| run.start().0..run.end().0).collect();
    assert_eq!(runs, [2..10, 10..14, 19..23, 30..35, 35..40]);
}

#[test]
fn the_cache_drops_what_was_used_least_recently() {
    let mut cache = Cache::new(20);
    cache.insert(1, 'a', 10);
    cache.insert(2, 'b', 10);
    cache.get(1);
    cache.insert(3, 'c', 10);

    assert_eq!([1, 2, 3].map(|key| cache.get(key)), [Some('a'), None, Some('c')]);
    assert_eq!(cache.size_bytes(), 20);
}
