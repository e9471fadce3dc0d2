//! Decides what a page holds, and how one is unfolded. Sans-IO.
//!
//! Each page is written as the list's root: references to all earlier offsets, and then some segments. The next root
//! copies those references, and adds one to the segments. So a fold writes one object, and leaves none unused.
//!
//! ```text
//! page 1: a b
//! page 2: 1[a b] c d
//! page 3: 1[a b] 2[c d] e f
//! page 4: 3[a b c d e f] g h      with two references to a level
//! ```

use thalweg_raft_types::Limit;
use thalweg_raft_types::remote::{Extent, PageRef, SegmentList};
use thalweg_storage::log::ListShape;

/// The extents that one page takes from the list.
pub(super) const FOLDED_PER_PAGE_MAX: usize = 1024;
/// This many references of one height become one.
const REFERENCES_PER_LEVEL: usize = 16;
/// The extents that a page copies from the root before it.
const INHERITED_MAX: usize = 256;

/// A page, with the extents that its reference names.
pub(super) struct OpenPage {
    pub(super) page: PageRef,
    pub(super) named: SegmentList,
}

impl OpenPage {
    /// The extents with which the next root begins.
    pub(super) fn inheritance(&self) -> SegmentList {
        let extents = self.named.extents();
        let count_last =
            |end: usize, height: u32| extents.range(..end).rev().take_while(|extent| extent.height() <= height).count();

        let mut copied = extents.len() - count_last(extents.len(), 0);
        let mut height = 1;
        while Limit::PageEntries.is_reached(count_last(copied, height), REFERENCES_PER_LEVEL) {
            copied -= count_last(copied, height);
            height += 1;
        }
        if copied > INHERITED_MAX {
            copied = 0;
        }

        let mut inherited: SegmentList = extents.range(..copied).cloned().collect();
        let referred: SegmentList = extents.range(copied..).cloned().collect();
        if !referred.is_empty() {
            inherited.push(self.page.narrowed_to(&referred));
        }
        inherited
    }

    /// The page's offsets as few extents, among which each coarse page is lower than this one.
    ///
    /// At the list's start the extents double in length. Retention passes those that have expired whole, so it reaches
    /// any segment after a logarithmic number of unfoldings.
    pub(super) fn unfold(&self, is_first: bool) -> SegmentList {
        let mut unfolded = SegmentList::default();
        let mut rest = self.named.walk().peekable();

        let mut run_max = usize::MAX;
        if is_first {
            while unfolded.extents().len() < ListShape::head_segments()
                && let Some(segment) = rest.next_if(|extent| extent.as_segment().is_some())
            {
                unfolded.push(segment);
            }
            run_max = unfolded.extents().len().max(1);
        }

        while let Some(first) = rest.next() {
            let mut run = SegmentList::default();
            run.push(first.clone());
            while !first.is_clipped()
                && run.extents().len() < run_max
                && let Some(next) = rest.next_if(|extent| !extent.is_clipped())
            {
                run.push(next);
            }

            let is_single = run.extents().len() == 1;
            unfolded.push(if is_single { first } else { Extent::from(self.page.narrowed_to(&run)) });
            run_max = run_max.saturating_mul(2);
        }
        unfolded
    }
}
