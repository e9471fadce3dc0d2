//! The part of a log that is in the remote store (docs/internals/adr/0042-remote-store.md).
//!
//! The list of remote segments is replicated state. The *local start* is the first offset on this replica's drive. It
//! is the replica's own, and reads before it go to the store.
//!
//! - **Invariant:** the list covers the offsets from the log start to the local start.
//! - **Invariant:** only committed entries change the list, and their effect depends on no state of the process.

mod download;
mod find;
mod list;
mod local;
pub(super) mod read;
mod shape;
mod upload;

use std::collections::{BTreeSet, VecDeque};
use std::time::Instant;

use thalweg_protocol::KafkaOffset;
use thalweg_raft_types::remote::{Extent, RemoteChange};

pub(crate) use self::download::{download, install_download};
pub use self::find::find_remote_segment;
pub use self::list::{RemoteList, Tiering};
pub(crate) use self::local::drop_uploaded;
pub use self::shape::ListShape;
use super::PartitionLog;
use crate::types::RaftIndex;

/// The state about the store that a log keeps in memory only.
#[derive(Default)]
pub(super) struct Transient {
    /// The offsets that [`read::warm_up`] is reading.
    warming: BTreeSet<KafkaOffset>,
    /// The offsets that it has read, or found damaged, and that no reader has asked for since.
    warmed: VecDeque<KafkaOffset>,
    /// Compaction waits for an upload until then.
    pub(super) is_held_until: Option<Instant>,
}

impl PartitionLog {
    pub fn remote(&self) -> &RemoteList {
        &self.remote
    }

    /// The offset at which this replica's segments begin. It may be before the log start.
    fn first_local_offset(&self) -> KafkaOffset {
        self.segments.front().map_or(self.flushed.next_offset, |first| first.base_offset)
    }

    /// The first readable offset on this replica's drive.
    pub fn local_start_offset(&self) -> KafkaOffset {
        if self.remote.is_empty() { self.log_start } else { self.first_local_offset().max(self.log_start) }
    }

    /// The extents that hold readable offsets before the local start, oldest first. The last is cut there.
    pub(super) fn remote_only(&self) -> impl Iterator<Item = Extent> {
        let end = self.first_local_offset();
        let readable = self.remote.segments().after(self.log_start);
        let before = readable.map_while(move |extent| extent.within(KafkaOffset::ZERO, end));
        before.filter(|extent| extent.next_offset() > self.log_start)
    }

    /// The size by which retention counts one of [`Self::remote_only`]. A page's share by offsets could be far too
    /// high, and earlier records would then be deleted too soon.
    pub(super) fn retained_bytes(&self, extent: &Extent) -> u64 {
        if !extent.is_clipped() {
            return extent.size_bytes();
        }

        match self.remote.segments().after(extent.base_offset()).next() {
            Some(whole) if !whole.is_clipped() && !self.config.compact_enabled => {
                let later_bytes = self.bytes_from(whole.next_offset());
                let local_bytes = self.bytes_from(KafkaOffset::ZERO).saturating_sub(later_bytes);
                whole.size_bytes().saturating_sub(local_bytes)
            }
            _ => 0,
        }
    }

    /// The size of one copy of the committed records, on the drive or only in the remote store. A trimmed segment
    /// counts by its share of the offsets.
    pub fn stored_bytes(&self) -> u64 {
        self.bytes_from(self.log_start) + self.remote_only().map(|extent| self.retained_bytes(&extent)).sum::<u64>()
    }

    /// The remote segment or page that holds `offset`, or the first one after it, if the drive lacks that offset.
    pub fn remote_segment_for(&self, offset: KafkaOffset) -> Option<&Extent> {
        let local = self.first_local_offset();
        self.remote.segments().after(offset).next().filter(|extent| offset.max(extent.base_offset()) < local)
    }

    /// Whether a transaction that began before the drive's first record may have its abort marker after it. A replica
    /// that replays that marker cannot tell which records it aborts, so it needs this one's transaction index.
    pub(super) fn may_abort_remote_records(&self) -> bool {
        let local = self.first_local_offset();
        let list = self.remote.segments();
        let is_undecided = list.last().is_some_and(|last| last.stable_offset() < local);
        self.log_start < local && (is_undecided || list.after(local).any(|extent| extent.aborts_from() < local))
    }

    /// Whether a change has left extents before the log start. They leave the list when that start is committed again.
    pub fn lists_deleted_records(&self) -> bool {
        self.remote.segments().first().is_some_and(|first| first.next_offset() <= self.log_start)
    }

    pub(super) fn commit_remote(&mut self, index: RaftIndex, change: RemoteChange) {
        // A checkpoint's list, or a snapshot's, may include entries that follow it.
        if index <= self.remote.applied {
            return;
        }

        let restored_start = match change {
            RemoteChange::Restored { log_start, .. } => Some(log_start.min(self.high_watermark)),
            _ => None,
        };
        // Retention passes a page only whole, so it may get further once the page is divided.
        let changes_pages = matches!(change, RemoteChange::Splice(_));
        self.remote.apply(index, change);

        // No other change may be trimmed: a restored log gets its list first, and only then its lower start.
        if let Some(start) = restored_start {
            self.log_start = start;
            self.replicated_start = start;
            self.remote.forget_before(start);
        }
        if self.remote.tiering == Tiering::On || changes_pages {
            self.shared.want_retention(self.group);
        }
    }

    /// The list and the log start for a replica whose log begins at `start`. `None` if it needs neither.
    pub fn remote_at(&self, start: KafkaOffset) -> Option<(RemoteList, KafkaOffset)> {
        let mut list = (!self.remote.is_unused()).then(|| self.remote.clone())?;
        let log_start = if list.is_empty() { start } else { self.log_start.min(start) };
        list.epochs = self.epochs_before(start);
        Some((list, log_start))
    }

    /// Gives an empty log the result of [`Self::remote_at`].
    pub(crate) fn inherit_remote(&mut self, (list, log_start): (RemoteList, KafkaOffset)) {
        (self.remote, self.log_start) = (list, log_start.min(self.log_start));
    }

    fn epochs_before(&self, offset: KafkaOffset) -> Vec<(thalweg_protocol::LeaderEpoch, KafkaOffset)> {
        self.epochs().into_iter().filter(|(_, first)| *first < offset).collect()
    }
}
