//! The library's `Storage`: the log's tail in memory, and the terms of the entries that are only on disk.

use std::cell::RefCell;
use std::collections::VecDeque;

use raft::{GetEntriesContext, RaftState, Storage, StorageError, eraftpb};
use thalweg_raft_types::{ENTRY_OVERHEAD_BYTES, Limit, LogEntry, RaftIndex};

use crate::convert;
use crate::message::PeerSnapshot;
use crate::queue::pop_front_if;
use crate::terms::TermRuns;

/// The limit on a group's pending disk reads. Each lagging follower needs one. Further reads are dropped, and requested
/// again at the follower's next heartbeat.
const READS_MAX: usize = 16;

/// Invariant: `compacted <= evicted <= last`, and `entries` are exactly those at `evicted + 1 ..= last`.
pub(crate) struct Tail {
    initial: RaftState,
    /// Entries up to this index are deleted.
    compacted: u64,
    /// Entries up to this index are only on disk.
    evicted: u64,
    terms: TermRuns,
    entries: VecDeque<LogEntry>,
    /// In a `RefCell`, because `Storage` methods take `&self` but must record requests that complete later.
    requests: RefCell<Requests>,
}

/// Reads and snapshots requested from the application, and their results.
#[derive(Default)]
struct Requests {
    reads: VecDeque<PendingRead>,
    /// The result of a read, kept only during the library's `on_entries_fetched`.
    fetched: Vec<LogEntry>,
    snapshot_wanted: Option<u64>,
    snapshot: Option<Box<PeerSnapshot>>,
}

struct PendingRead {
    low: u64,
    high: u64,
    reported: bool,
    contexts: Vec<GetEntriesContext>,
}

impl Tail {
    pub(crate) fn new(initial: RaftState, compacted: u64, evicted: u64, terms: TermRuns) -> Self {
        Self { initial, compacted, evicted, terms, entries: VecDeque::new(), requests: RefCell::default() }
    }

    pub(crate) fn last(&self) -> u64 {
        self.evicted + self.entries.len() as u64
    }

    pub(crate) fn compacted(&self) -> u64 {
        self.compacted
    }

    pub(crate) fn term_runs(&self) -> &[(u64, u64)] {
        self.terms.runs()
    }

    pub(crate) fn term_at(&self, index: u64) -> Option<u64> {
        if index > self.last() { None } else { self.terms.at(index) }
    }

    /// Appends an entry, first truncating any conflicting suffix.
    pub(crate) fn append(&mut self, entry: LogEntry) {
        let index = entry.index.0;
        assert!(index > self.evicted, "entry {index} is committed: entries up to {} are evicted", self.evicted);
        assert!(index <= self.last() + 1, "entry {index} leaves a gap after {}", self.last());
        if index <= self.last() {
            self.entries.truncate(self.position(index));
            self.terms.truncate(index);
        }
        self.terms.push(index, entry.term.0);
        self.entries.push_back(entry);
    }

    pub(crate) fn evict(&mut self, up_to: u64) {
        let up_to = up_to.min(self.last());
        if up_to > self.evicted {
            self.entries.drain(..self.position(up_to + 1));
            self.evicted = up_to;
            // Free the capacity left by a burst, which would add up over ten thousand idle groups.
            if self.entries.len() < self.entries.capacity() / 4 {
                self.entries.shrink_to(self.entries.len() * 2);
            }
        }
    }

    pub(crate) fn compact(&mut self, up_to: u64) {
        let up_to = up_to.min(self.last());
        self.evict(up_to);
        if up_to > self.compacted {
            self.compacted = up_to;
            self.terms.compact(up_to);
            let requests = self.requests.get_mut();
            requests.snapshot.take_if(|snapshot| snapshot.index.0 < up_to);
        }
    }

    /// Replaces the log with a snapshot at `index`.
    pub(crate) fn restart_at(&mut self, index: u64, term: u64) {
        self.compacted = index;
        self.evicted = index;
        self.terms = TermRuns::new(index, term);
        self.entries.clear();
        *self.requests.get_mut() = Requests::default();
    }

    /// The position in `entries` of an index that is in memory, or that directly follows the last.
    fn position(&self, index: u64) -> usize {
        usize::try_from(index - self.evicted - 1).unwrap_or(usize::MAX)
    }

    /// Takes the read request and the snapshot request for the application. Each is returned once.
    pub(crate) fn take_requests(&mut self) -> (Option<(RaftIndex, RaftIndex)>, Option<u64>) {
        let requests = self.requests.get_mut();
        let read = requests.reads.front_mut().filter(|read| !read.reported).map(|read| {
            read.reported = true;
            (RaftIndex(read.low), RaftIndex(read.high))
        });
        (read, requests.snapshot_wanted.take())
    }

    pub(crate) fn has_requests(&self) -> bool {
        let requests = self.requests.borrow();
        requests.snapshot_wanted.is_some() || requests.reads.front().is_some_and(|read| !read.reported)
    }

    /// Completes the reported read if it starts at `low`. Returns the contexts to pass to `on_entries_fetched`.
    pub(crate) fn finish_read(&mut self, low: u64, entries: Vec<LogEntry>) -> Vec<GetEntriesContext> {
        let requests = self.requests.get_mut();
        let Some(read) = pop_front_if(&mut requests.reads, |read| read.reported && read.low == low) else {
            return Vec::new();
        };
        let fits = entries.iter().zip(low..).all(|(entry, index)| {
            entry.index.0 == index && index < read.high && self.terms.at(index) == Some(entry.term.0)
        });
        if entries.is_empty() || !fits || low <= self.compacted {
            return Vec::new();
        }
        requests.fetched = entries;
        read.contexts
    }

    pub(crate) fn clear_fetched(&mut self) {
        self.requests.get_mut().fetched = Vec::new();
    }

    pub(crate) fn set_snapshot(&mut self, snapshot: PeerSnapshot) {
        self.requests.get_mut().snapshot = Some(Box::new(snapshot));
    }

    /// Discards the snapshot, as a membership change requires: a new member rejects a snapshot that does not list it.
    pub(crate) fn drop_snapshot(&mut self) {
        self.requests.get_mut().snapshot = None;
    }

    fn request_read(&self, low: u64, high: u64, context: GetEntriesContext) {
        let mut requests = self.requests.borrow_mut();
        if let Some(read) = requests.reads.iter_mut().find(|read| read.low == low) {
            // A follower repeats its request at each heartbeat, so the latest contexts cover all followers.
            if read.contexts.len() >= READS_MAX {
                read.contexts.remove(0);
            }
            read.contexts.push(context);
        } else if !Limit::FollowerReads.is_reached(requests.reads.len(), READS_MAX) {
            requests.reads.push_back(PendingRead { low, high, reported: false, contexts: vec![context] });
        }
    }
}

/// Converts the entries that fit in `size_max` bytes, and always the first.
fn limit_size<'a>(entries: impl Iterator<Item = &'a LogEntry>, size_max: u64) -> Vec<eraftpb::Entry> {
    let mut size = 0;
    let mut made = Vec::new();
    for entry in entries {
        size += (entry.data.len() + ENTRY_OVERHEAD_BYTES) as u64;
        if size > size_max && !made.is_empty() {
            Limit::AppendBytes.count_if(|| true);
            break;
        }
        made.push(convert::library_entry(entry));
    }
    made
}

impl Storage for Tail {
    fn initial_state(&self) -> raft::Result<RaftState> {
        Ok(self.initial.clone())
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        context: GetEntriesContext,
    ) -> raft::Result<Vec<eraftpb::Entry>> {
        let size_max = max_size.into().unwrap_or(u64::MAX);
        if low <= self.compacted {
            return Err(StorageError::Compacted.into());
        }
        assert!(
            low < high && high <= self.last() + 1,
            "raft requested {low}..{high} of a log that ends at {}",
            self.last()
        );
        if low > self.evicted {
            let range = self.position(low)..self.position(high);
            return Ok(limit_size(self.entries.range(range), size_max));
        }
        let high = high.min(self.evicted + 1);
        let requests = self.requests.borrow();
        if requests.fetched.first().is_some_and(|entry| entry.index.0 == low) {
            return Ok(limit_size(requests.fetched.iter().take_while(|entry| entry.index.0 < high), size_max));
        }
        drop(requests);
        assert!(context.can_async(), "raft needs entries {low}..{high} at once, but they were evicted");
        self.request_read(low, high, context);
        Err(StorageError::LogTemporarilyUnavailable.into())
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        if index > self.last() {
            return Err(StorageError::Unavailable.into());
        }
        self.terms.at(index).ok_or_else(|| StorageError::Compacted.into())
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(self.compacted + 1)
    }

    fn last_index(&self) -> raft::Result<u64> {
        Ok(self.last())
    }

    /// Returns the application's snapshot if it is recent enough, and otherwise requests one.
    fn snapshot(&self, request_index: u64, to: u64) -> raft::Result<eraftpb::Snapshot> {
        let mut requests = self.requests.borrow_mut();
        match &requests.snapshot {
            Some(made) if made.index.0 >= request_index && made.index.0 >= self.compacted => {
                let mut offered = made.clone();
                if !offered.membership.contains(to) {
                    offered.membership.learners.push(to);
                }
                Ok(convert::library_snapshot(&offered))
            }
            _ => {
                requests.snapshot_wanted = Some(to);
                Err(StorageError::SnapshotTemporarilyUnavailable.into())
            }
        }
    }
}
