//! The pages of partitions' lists (docs/internals/adr/0054-pages.md).
//!
//! | module | job |
//! |---|---|
//! | [`Pages`] | reads pages, through a cache |
//! | `tree` | decides what a page holds, and how one is unfolded |
//! | `merge` | copies small objects into one |
//! | [`Pager`] | has a leader do both, and record the result |

mod cache;
mod merge;
mod pager;
mod tree;

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use thalweg_protocol::KafkaOffset;
use thalweg_raft_types::remote::{Extent, PageId, PageRef, RemoteSegment, SegmentList};
use tokio::sync::Semaphore;

pub(crate) use self::cache::Cache;
pub(crate) use self::pager::Pager;
use crate::bucket::Bucket;
use crate::limits::Sizes;
use crate::{Error, Result, Site};

/// The requests for pages that are in flight together.
const LOADS_MAX: usize = 32;
/// The memory of a cached extent, with its share of spare capacity and of references.
const EXTENT_BYTES: usize = 256;

/// A node's reader of pages.
pub(crate) struct Pages<S> {
    bucket: Rc<Bucket<S>>,
    cache: RefCell<Cache<PageId, Arc<SegmentList>>>,
    loads: Semaphore,
}

impl<S: Site> Pages<S> {
    pub(crate) fn new(bucket: Rc<Bucket<S>>, sizes: Sizes) -> Self {
        // The indexes have the other half.
        let cache = RefCell::new(Cache::new(sizes.indexes_bytes / 2));
        Self { bucket, cache, loads: Semaphore::new(LOADS_MAX) }
    }

    pub(crate) fn used_bytes(&self) -> usize {
        self.cache.borrow().size_bytes()
    }

    /// The extents that the reference names, as the store has them now.
    pub(crate) async fn read(&self, page: &PageRef) -> Result<SegmentList> {
        let _turn = self.loads.acquire().await;
        let place = RemoteSegment { object: page.object, key: page.key, ..RemoteSegment::default() };
        let content = self.bucket.open(&place, &[page.span]).await?.pop().unwrap_or_default();

        let named = page.decode_content(&content);
        named.ok_or("it is not the page that the list describes").map_err(Error::unreadable(&page.object))
    }

    /// Like [`Self::read`], through the cache.
    pub(crate) async fn open(&self, page: &PageRef) -> Result<Arc<SegmentList>> {
        if let Some(named) = self.cache.borrow_mut().get(page.id()) {
            return Ok(named);
        }

        let named = Arc::new(self.read(page).await?);
        let size_bytes = (1 + named.extents().len()) * EXTENT_BYTES;
        self.cache.borrow_mut().insert(page.id(), Arc::clone(&named), size_bytes);
        Ok(named)
    }

    /// The segment that holds `offset`, or the first one after it.
    pub(crate) async fn segment_at(&self, list: &SegmentList, offset: KafkaOffset) -> Result<Option<RemoteSegment>> {
        let mut extent = list.after(offset).next().cloned();
        while let Some(Extent::Page(page)) = extent {
            extent = self.open(&page).await?.after(offset).next().cloned();
        }
        Ok(extent.and_then(|extent| extent.as_segment().copied()))
    }
}

#[cfg(test)]
mod tests;
