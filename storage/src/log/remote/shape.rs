//! Tells which parts of a list its leader folds into pages, and which pages it unfolds. Sans-IO.

use thalweg_raft_types::Limit;
use thalweg_raft_types::remote::{Extent, PageRef, SegmentList};

/// This many segments after the last page are folded.
const TAIL_SEGMENTS_MAX: usize = 64;
/// A longer list is folded whole. Uploads within its pages can divide it so far.
const EXTENTS_MAX: usize = 256;

/// The work that a list has for its leader.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum ListShape {
    #[default]
    Settled,
    /// The extents from this position on belong into pages.
    Long { fold_from: usize },
    /// It has some [`ListShape::coarse_pages`].
    Coarse,
}

impl ListShape {
    /// `lost` has the folders whose objects are gone. The time does not grow with the list.
    pub fn of(list: &SegmentList, lost: &[u64]) -> Self {
        let extents = list.extents();
        if extents.len() > EXTENTS_MAX {
            return Self::Long { fold_from: Self::head_segments() };
        }

        let last_page = extents.iter().rposition(|extent| extent.as_page().is_some());
        let fold_from = last_page.map_or(Self::head_segments(), |position| position + 1);
        if Limit::TailSegments.is_reached(extents.len().saturating_sub(fold_from), TAIL_SEGMENTS_MAX) {
            return Self::Long { fold_from };
        }

        if Self::coarse_pages(list, lost).next().is_some() { Self::Coarse } else { Self::Settled }
    }

    /// The number of first segments that stay outside pages, where retention sees each of them.
    pub fn head_segments() -> usize {
        Limit::TailSegments.of(TAIL_SEGMENTS_MAX).div_ceil(8)
    }

    /// The pages that hold retention back: one at the list's start, and those whose size is an estimate.
    pub fn coarse_pages<'a>(list: &'a SegmentList, lost: &'a [u64]) -> impl Iterator<Item = &'a PageRef> {
        let pages = list.extents().iter().filter_map(Extent::as_page);
        let readable = pages.filter(|page| !lost.contains(&page.object.owner));
        readable.filter(|page| page.is_clipped || page.base_offset == list.start())
    }
}
