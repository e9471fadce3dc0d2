//! The limits and intervals of the remote store. docs/operations/remote-storage.md lists those that operators meet.

use std::time::Duration;

use crate::settings::RemoteSettings;

/// The leaders' partitions are checked for work this often.
pub(crate) const SCAN_INTERVAL: Duration = Duration::from_millis(500);
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(20);
pub(crate) const RETRY_MIN: Duration = Duration::from_millis(500);
pub(crate) const RETRY_MAX: Duration = Duration::from_secs(30);
/// The uploads of one partition that are in flight together.
pub(crate) const UPLOADS_PER_PARTITION_MAX: usize = 4;
/// The requests that one job, or one node's save, has in flight.
pub(crate) const CONCURRENCY: usize = 8;
/// The same for indexes, which are small.
pub(crate) const INDEX_LOADS_MAX: usize = 64;

/// This many pieces of one level are packed again as one piece of the next.
pub(crate) const PIECES_PER_LEVEL: usize = 4;
/// A partition's packed records become a remote segment at this age, so that their packs can go.
pub(crate) const PACKED_AGE_MAX_MS: i64 = 24 * 3_600_000;
pub(crate) const BACKUPS_MAX: usize = 1000;
pub(crate) const CATALOG_PIECE_BYTES: usize = 4 << 20;
pub(crate) const SEGMENTS_PER_ENTRY_MAX: usize = 4096;
/// A job repeats a failed round for this long.
pub(crate) const JOB_PATIENCE: Duration = Duration::from_secs(60);

/// A sequential reader's blocks are fetched this far ahead.
pub(crate) const BLOCKS_AHEAD_MIN: usize = 4;
pub(crate) const BLOCKS_AHEAD_MAX: usize = 128;
/// They are divided among this many requests, unless those would be smaller than the minimum.
pub(crate) const REQUESTS_AHEAD: usize = 8;
pub(crate) const BLOCKS_PER_REQUEST_MIN: usize = 4;
/// A block that was read ahead and not asked for is dropped after this time.
pub(crate) const AHEAD_TIME_MAX: Duration = Duration::from_secs(10);

/// The sizes that follow from a node's memory.
#[derive(Clone, Copy)]
pub(crate) struct Sizes {
    pub(crate) object_bytes: usize,
    /// Fewer bytes of a partition share an object with others.
    pub(crate) packed_bytes: usize,
    /// The objects that are in memory at once.
    pub(crate) uploads: usize,
    pub(crate) blocks_bytes: usize,
    pub(crate) indexes_bytes: usize,
}

impl Sizes {
    pub(crate) fn of(settings: &RemoteSettings) -> Self {
        let (half, object_bytes) = (settings.memory_bytes / 2, (settings.memory_bytes / 16).min(256 << 20));
        let (indexes_bytes, uploads) = (half / 16, half / object_bytes);
        Self {
            object_bytes,
            packed_bytes: object_bytes / 8,
            uploads,
            blocks_bytes: half - indexes_bytes,
            indexes_bytes,
        }
    }
}
