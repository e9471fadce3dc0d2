//! An LRU cache of whole segment indexes, with a budget per core.

use std::cell::RefCell;
use std::collections::VecDeque;

use bytes::Bytes;
use thalweg_protocol::KafkaOffset;
use thalweg_raft_types::Limit;

use crate::log::segment::FileKind;
use crate::types::GroupId;

/// Identifies one index of one segment.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct IndexKey {
    pub(crate) group: GroupId,
    pub(crate) base: KafkaOffset,
    pub(crate) kind: FileKind,
}

pub(crate) struct IndexCache {
    budget_bytes: usize,
    /// The most recently used index is last. The list is short: it covers only the segments of lagging readers.
    held: RefCell<VecDeque<(IndexKey, Bytes)>>,
}

impl IndexCache {
    pub(in crate::log) fn new(budget_bytes: usize) -> Self {
        Self { budget_bytes, held: RefCell::default() }
    }

    /// Returns a cached index only if it has at least `len` bytes, because the active segment's indexes grow.
    pub(in crate::log) fn get(&self, key: IndexKey, len: u64) -> Option<Bytes> {
        let mut held = self.held.borrow_mut();
        let at = held.iter().rposition(|(other, bytes)| *other == key && bytes.len() as u64 >= len)?;
        let found = held.remove(at)?;
        let bytes = found.1.clone();
        held.push_back(found);
        Some(bytes)
    }

    pub(in crate::log) fn put(&self, key: IndexKey, bytes: Bytes) {
        let mut held = self.held.borrow_mut();
        held.retain(|(other, _)| *other != key);
        held.push_back((key, bytes));
        let mut total: usize = held.iter().map(|(_, bytes)| bytes.len()).sum();
        let budget_bytes = Limit::IndexCacheBytes.for_demand(total, self.budget_bytes);
        while total > budget_bytes && held.len() > 1 {
            total -= held.pop_front().map_or(0, |(_, bytes)| bytes.len());
        }
    }

    pub(crate) fn forget(&self, group: GroupId, gone: impl Fn(KafkaOffset) -> bool) {
        self.held.borrow_mut().retain(|(key, _)| key.group != group || !gone(key.base));
    }
}
