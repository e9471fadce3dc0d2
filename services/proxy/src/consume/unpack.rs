//! Takes a page's records out of fetched batches. A worker reads those that are not light (ADR 0076), because they can
//! take seconds, and wait for the node's budget for decompression.

use std::sync::Arc;

use bytes::Bytes;
use thalweg_client::driver::Fetched;
use thalweg_client::fetch::{Position, Reading, Visit};
use thalweg_protocol::FetchedPartition;
use thalweg_protocol::records::{Record, batches};
use thalweg_service::workers::Workers;
use tokio::sync::{Mutex, OwnedMutexGuard};

/// A header counts as at least this, so that empty ones fill a page too.
const HEADER_BYTES_MIN: usize = 16;

/// The limits of a page. Its first record may exceed them.
#[derive(Clone, Copy)]
pub(super) struct PageLimits {
    pub(super) bytes: usize,
    pub(super) records: usize,
}

/// The records that a page wants of one partition.
#[derive(Clone, Copy)]
pub(super) struct Wish {
    pub(super) from: Position,
    pub(super) limits: PageLimits,
    pub(super) is_page_empty: bool,
    pub(super) read_committed: bool,
}

pub(super) struct Unpacked {
    pub(super) records: Vec<Record>,
    /// The limits that are left.
    pub(super) limits: PageLimits,
    /// The position after the records, or the damage that follows them.
    pub(super) end: thalweg_client::Result<Position>,
}

/// The worker serves one page at a time, because no budget pays for a page's records.
pub(crate) struct Unpacker {
    guard: Arc<Mutex<()>>,
    worker: Workers,
}

/// The exclusive use of the worker.
pub(super) type UnpackGuard = OwnedMutexGuard<()>;

impl Unpacker {
    pub(crate) fn new() -> Self {
        Self { guard: Arc::default(), worker: Workers::new(1) }
    }

    /// `partition` is part of `response`. A page keeps its `guard`, and ends early if it has records and would have to
    /// wait for one.
    pub(super) async fn unpack(
        &self,
        response: &Arc<Fetched>,
        partition: &FetchedPartition<'_>,
        wish: Wish,
        guard: &mut Option<UnpackGuard>,
    ) -> Unpacked {
        if wish.is_light(partition) {
            return wish.unpack(partition);
        }
        if guard.is_none() {
            let next = Arc::clone(&self.guard);
            *guard = if wish.is_page_empty { Some(next.lock_owned().await) } else { next.try_lock_owned().ok() };
        }
        if wish.limits.records == 0 || guard.is_none() {
            return Unpacked {
                records: Vec::new(),
                limits: PageLimits { records: 0, ..wish.limits },
                end: Ok(wish.from),
            };
        }

        let response = Arc::clone(response);
        let address = partition.records.as_ptr().addr();
        let work = move || {
            let view = response.view().expect("the caller has parsed the response");
            let found = view.partitions().flatten().find(|found| found.records.as_ptr().addr() == address);
            wish.unpack(&found.expect("the partition is part of the response"))
        };
        self.worker.run(work).await
    }
}

impl Wish {
    fn is_light(self, partition: &FetchedPartition<'_>) -> bool {
        let mut all = batches(partition.records).map_while(Result::ok);
        all.all(|batch| batch.header.last_offset().0 < self.from.offset || batch.is_light())
    }

    fn unpack(self, partition: &FetchedPartition<'_>) -> Unpacked {
        let mut position = self.from;
        let mut limits = self.limits;
        let mut records = Vec::new();
        let outcome = Reading::new(self.read_committed).records(partition, &mut position, |record| {
            let bytes = size_bytes(record);
            let is_first = self.is_page_empty && records.is_empty();
            if limits.records == 0 || bytes > limits.bytes && !is_first {
                limits.records = 0;
                return Visit::Leave;
            }
            limits = PageLimits { bytes: limits.bytes.saturating_sub(bytes), records: limits.records - 1 };
            records.push(detached(record));
            Visit::Next
        });
        Unpacked { records, limits, end: outcome.map(|_| position) }
    }
}

pub(super) fn size_bytes(record: &Record) -> usize {
    let length = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len);
    let headers = record.headers.iter().map(|(name, value)| HEADER_BYTES_MIN.max(name.len() + length(value)));
    length(&record.key) + length(&record.value) + headers.sum::<usize>()
}

/// A copy that does not keep its whole decompressed batch in memory.
fn detached(record: &Record) -> Record {
    let copy = |bytes: &Option<Bytes>| bytes.as_deref().map(Bytes::copy_from_slice);
    let headers = record.headers.iter().map(|(name, value)| (Bytes::copy_from_slice(name), copy(value)));
    Record { key: copy(&record.key), value: copy(&record.value), headers: headers.collect(), ..*record }
}
