//! Reads blocks for the cores, and ahead of their sequential readers.
//!
//! A block is kept only until a core has taken it, because the cores cache what they read. Indexes stay.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::{LocalBoxFuture, Shared};
use thalweg_raft_types::GroupId;
use thalweg_raft_types::remote::{ObjectId, RemoteSegment, Span};
use thalweg_service::cluster::Cluster as _;
use thalweg_storage::log::WantedBlock;
use thalweg_storage::object::{BLOCK_BYTES, Index};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::bucket::Bucket;
use crate::depth::{blocks_per_request, next_depth};
use crate::limits::{AHEAD_TIME_MAX, INDEX_LOADS_MAX, Sizes};
use crate::pages::Cache;
use crate::{Error, Result, Site};

/// An index counts as this large while it loads.
const INDEX_BYTES_MIN: usize = 1024;

/// An object, and a position in it.
type Key = (ObjectId, u32);
type Load<T> = Shared<LocalBoxFuture<'static, Result<Rc<T>>>>;

/// Each block of a request has its own share of the memory. A reader skips those that its core has cached, and they
/// must not keep the others' shares until they expire.
struct Block {
    bytes: Option<Bytes>,
    _memory: OwnedSemaphorePermit,
}

#[derive(Clone)]
struct Pending {
    load: Load<Block>,
    began: Instant,
}

pub(crate) struct Reader<S> {
    site: S,
    bucket: Rc<Bucket<S>>,
    sizes: Sizes,
    /// In KiB.
    memory: Arc<Semaphore>,
    blocks: RefCell<BTreeMap<Key, Pending>>,
    indexes: RefCell<Cache<Key, Load<Index>>>,
    index_loads: Semaphore,
    /// For each partition that is read sequentially: the blocks to be ahead by, and the time of the last read.
    streams: RefCell<BTreeMap<GroupId, (usize, Instant)>>,
}

impl<S: Site> Reader<S> {
    pub(crate) fn new(site: S, bucket: Rc<Bucket<S>>, sizes: Sizes) -> Self {
        Self {
            site,
            bucket,
            sizes,
            memory: Arc::new(Semaphore::new(sizes.blocks_bytes >> 10)),
            blocks: RefCell::default(),
            // The pages have the other half.
            indexes: RefCell::new(Cache::new(sizes.indexes_bytes / 2)),
            index_loads: Semaphore::new(INDEX_LOADS_MAX),
            streams: RefCell::default(),
        }
    }

    pub(crate) fn used_bytes(&self) -> usize {
        (((self.sizes.blocks_bytes >> 10) - self.memory.available_permits()) << 10) + self.indexes.borrow().size_bytes()
    }

    /// Frees the blocks of readers that have left.
    pub(crate) fn tidy(&self) {
        let is_recent = |at: Instant| self.site.now() - at < AHEAD_TIME_MAX;
        self.blocks.borrow_mut().retain(|_, pending| is_recent(pending.began) || pending.load.peek().is_none());
        self.streams.borrow_mut().retain(|_, (_, at)| is_recent(*at));
    }

    /// Runs a load to its end, whether its readers wait for it or not.
    fn start<T: 'static>(&self, load: impl Future<Output = Result<Rc<T>>> + 'static) -> Load<T> {
        let load = load.boxed_local().shared();
        self.site.spawn(load.clone().map(drop));
        load
    }

    pub(crate) fn index(self: &Rc<Self>, segment: RemoteSegment) -> Load<Index> {
        let key = (segment.object, segment.index.position);
        let mut indexes = self.indexes.borrow_mut();
        let known = indexes.get(key).filter(|load| !matches!(load.peek(), Some(Err(_))));
        let load = known.unwrap_or_else(|| {
            let reader = Rc::clone(self);
            self.start(async move {
                let _turn = reader.index_loads.acquire().await;
                reader.bucket.index(&segment).await.map(Rc::new)
            })
        });
        // Decoded, an index is about as large as stored.
        let size_bytes = INDEX_BYTES_MIN + segment.index.len as usize;
        indexes.insert(key, load.clone(), size_bytes);
        load
    }

    pub(crate) async fn block(self: &Rc<Self>, wanted: WantedBlock) -> Result<Option<Bytes>> {
        let WantedBlock { group, segment, from, at, following } = wanted;
        let index = self.index(segment).await?;
        let mut blocks = index.blocks.iter().enumerate().skip_while(|(_, block)| block.next_offset <= from);
        let Some((number, block)) = blocks.find(|(_, block)| block.max_timestamp >= at) else { return Ok(None) };
        let key = (segment.object, block.span.position);
        let has_failed = |pending: &Pending| matches!(pending.load.peek(), Some(Err(_)));
        if self.blocks.borrow().get(&key).is_none_or(has_failed) {
            let memory = self.reserve(block.span).await?;
            if self.blocks.borrow().get(&key).is_none_or(has_failed) {
                self.load(segment, vec![block.span], memory);
            }
        }
        let Pending { load, began } = self.blocks.borrow().get(&key).cloned().ok_or(Error::Moved)?;
        if let Some(following) = following {
            let room = self.room_ahead(group, load.peek().map(|_| self.site.now() - began));
            self.read_ahead(room, (segment, number + 1), following);
        }
        let loaded = load.await;
        self.blocks.borrow_mut().remove(&key);
        Ok(loaded?.bytes.clone())
    }

    /// A block above half of the memory displaces those that were read ahead. It would otherwise wait until they expire.
    async fn reserve(&self, span: Span) -> Result<OwnedSemaphorePermit> {
        let cost_kib = self.cost(&[span]);
        if cost_kib as usize > self.half_kib().max(self.memory.available_permits()) {
            tracing::debug!(cost_kib, "a large block displaces the read-ahead");
            self.blocks.borrow_mut().clear();
        }
        Arc::clone(&self.memory).acquire_many_owned(cost_kib).await.map_err(|_| Error::Moved)
    }

    const fn half_kib(&self) -> usize {
        (self.sizes.blocks_bytes >> 10) / 2
    }

    /// A response and its opened blocks are in memory together for a moment, which the reserve of the budget covers.
    fn cost(&self, spans: &[Span]) -> u32 {
        let total_kib: usize = spans.iter().map(size_kib).sum();
        total_kib.min(self.sizes.blocks_bytes >> 10) as u32
    }

    fn load(&self, segment: RemoteSegment, spans: Vec<Span>, memory: OwnedSemaphorePermit) {
        let bucket = Rc::clone(&self.bucket);
        let wanted = spans.clone();
        let request = async move { bucket.open(&segment, &wanted).await };

        for (span, block) in spans.iter().zip(divide(request, &spans, memory)) {
            let pending = Pending { load: self.start(block), began: self.site.now() };
            self.blocks.borrow_mut().insert((segment.object, span.position), pending);
        }
    }

    /// Notes a sequential read. Returns the bytes to be ahead by, up to the partition's share of half the memory.
    fn room_ahead(&self, group: GroupId, ready_age: Option<Duration>) -> usize {
        let mut streams = self.streams.borrow_mut();
        let depth = next_depth(streams.get(&group).map_or(0, |(depth, _)| *depth), ready_age);
        streams.insert(group, (depth, self.site.now()));
        (depth * BLOCK_BYTES).min(self.sizes.blocks_bytes / 2 / streams.len())
    }

    fn read_ahead(
        self: &Rc<Self>,
        mut room: usize,
        (first, mut skip): (RemoteSegment, usize),
        later: Vec<RemoteSegment>,
    ) {
        let per_request = blocks_per_request(room / BLOCK_BYTES);
        for segment in [first].into_iter().chain(later) {
            let load = self.index(segment);
            let Some(Ok(index)) = load.peek() else {
                // A later read finds the index.
                room = room.saturating_sub(segment.size_bytes as usize);
                if room == 0 { return } else { continue }
            };
            let spans: Vec<_> = index.blocks.iter().skip(std::mem::take(&mut skip)).map(|block| block.span).collect();
            let is_missing = |span: &Span| !self.blocks.borrow().contains_key(&(segment.object, span.position));
            let mut rest = spans.as_slice();
            while let Some(next) = rest.first() {
                let missing = rest.iter().take(per_request).take_while(|it| is_missing(it));
                let (run, after) = rest.split_at(missing.count().max(1));
                // Waiting until a whole run fits keeps the requests large.
                let Some(left) = room.checked_sub(run.iter().map(|span| span.len as usize).sum()) else { return };
                (room, rest) = (left, after);
                if is_missing(next) {
                    // Half stays free, because an abandoned block keeps its memory until it expires.
                    let left_kib = self.memory.available_permits().saturating_sub(self.cost(run) as usize);
                    let is_spare = left_kib >= self.half_kib();
                    let memory = is_spare.then(|| Arc::clone(&self.memory).try_acquire_many_owned(self.cost(run)));
                    let Some(Ok(memory)) = memory else { return };
                    self.load(segment, run.to_vec(), memory);
                }
            }
        }
    }
}

const fn size_kib(span: &Span) -> usize {
    (span.len as usize).div_ceil(1024)
}

/// A future for each block of a request.
fn divide(
    request: impl Future<Output = Result<Vec<Bytes>>> + 'static,
    spans: &[Span],
    mut memory: OwnedSemaphorePermit,
) -> Vec<LocalBoxFuture<'static, Result<Rc<Block>>>> {
    let response = async { Ok::<_, Error>(Rc::new(RefCell::new(request.await?))) }.shared();

    let blocks = spans.iter().enumerate().map(|(slot, span)| {
        let share = memory.split(size_kib(span).min(memory.num_permits())).expect("the share is at most the rest");
        let response = response.clone();
        let block = async move {
            let bytes = response.await?.borrow_mut().get_mut(slot).map(std::mem::take);
            Ok(Rc::new(Block { bytes, _memory: share }))
        };
        block.boxed_local()
    });
    blocks.collect()
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn a_skipped_block_keeps_only_its_own_memory() {
        let memory = Arc::new(Semaphore::new(7));
        let spans = [1024, 2000, 4096].map(|len| Span { len, ..Span::default() });
        let request = async { Ok(["taken", "skipped", "taken"].map(Bytes::from).to_vec()) };
        let loads = divide(request, &spans, Arc::clone(&memory).try_acquire_many_owned(7).unwrap());

        let mut blocks: Vec<_> = loads.into_iter().map(|load| load.now_or_never().unwrap().unwrap()).collect();
        assert_eq!(memory.available_permits(), 0);
        blocks.retain(|block| block.bytes == Some("skipped".into()));
        assert_eq!(memory.available_permits(), 5);
    }
}
