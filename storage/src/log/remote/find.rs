//! Finds remote segments, also below the pages of the list.

use std::sync::Arc;

use thalweg_protocol::KafkaOffset;
use thalweg_raft_types::Limit;
use thalweg_raft_types::remote::{Extent, RemoteSegment, SegmentList};

use crate::error::StorageError;
use crate::log::{LogRef, PartitionLog};

/// The most segments that a read-ahead reaches into.
const FOLLOWING_MAX: usize = 16;

/// An extent that the list had when the search returned.
struct Found {
    extent: Extent,
    /// The extents of its page, unless it is in the list itself.
    siblings: Option<Arc<SegmentList>>,
}

/// A search for the first extent that ends after `from` and is wanted.
pub(super) struct Search<'a> {
    pub(super) from: KafkaOffset,
    /// A page for which it is false is skipped whole.
    pub(super) is_wanted: &'a dyn Fn(&Extent) -> bool,
    /// Whether to search within a wanted page. Otherwise the page is the result.
    pub(super) enters: &'a dyn Fn(&Extent) -> bool,
}

impl Search<'_> {
    pub(super) async fn run(self, log: &LogRef) -> Result<Option<Extent>, StorageError> {
        Ok(self.find(log).await?.map(|found| found.extent))
    }

    fn first_in(&self, list: &SegmentList) -> Option<Extent> {
        list.after(self.from).find(|extent| (self.is_wanted)(extent)).cloned()
    }

    async fn find(mut self, log: &LogRef) -> Result<Option<Found>, StorageError> {
        'search: loop {
            let Some(root) = self.first_in(log.borrow().remote.segments()) else { return Ok(None) };
            let mut found = Found { extent: root.clone(), siblings: None };

            while let Extent::Page(page) = &found.extent
                && (self.enters)(&found.extent)
            {
                let reading = log.borrow().remote_reader()?.page((**page).clone());
                let read = reading.await;

                // A page that has left the list may be deleted, so even a failure counts only after this check.
                log.borrow().check_not_replaced()?;
                if log.borrow().remote.segments().after(root.base_offset()).next() != Some(&root) {
                    continue 'search;
                }

                let siblings = read?;
                let Some(extent) = self.first_in(&siblings) else {
                    self.from = page.next_offset;
                    continue 'search;
                };
                found = Found { extent, siblings: Some(siblings) };
            }
            return Ok(Some(found));
        }
    }
}

impl PartitionLog {
    pub(super) fn check_not_replaced(&self) -> Result<(), StorageError> {
        if self.disk_state.removed {
            return Err(StorageError::LogReplaced { dir: self.descriptor.dir.clone() });
        }
        Ok(())
    }
}

/// The remote segment that holds `offset`, or the first one after it.
///
/// # Errors
/// When a page cannot be read.
pub async fn find_remote_segment(log: &LogRef, offset: KafkaOffset) -> Result<Option<RemoteSegment>, StorageError> {
    let found = Search { from: offset, is_wanted: &|_| true, enters: &|_| true }.run(log).await?;
    Ok(found.and_then(|extent| extent.as_segment().copied()))
}

/// Some segments after this one and before the local start. It needs no pages but those above this segment.
pub(super) async fn following(log: &LogRef, segment: &RemoteSegment) -> Result<Vec<RemoteSegment>, StorageError> {
    let found = Search { from: segment.base_offset, is_wanted: &|_| true, enters: &|_| true }.find(log).await?;
    let siblings = found.and_then(|found| found.siblings);

    let log = log.borrow();
    let list = siblings.as_deref().unwrap_or(log.remote.segments());
    let mut following = Vec::new();
    for next in list.after(segment.next_offset).map_while(Extent::as_segment) {
        let is_local = next.base_offset >= log.first_local_offset();
        if is_local || Limit::SegmentsAhead.is_reached(following.len(), FOLLOWING_MAX) {
            break;
        }
        following.push(*next);
    }
    Ok(following)
}
