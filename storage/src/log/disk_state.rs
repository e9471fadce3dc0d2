//! The state of a log's files relative to its state in memory.

use thalweg_protocol::KafkaOffset;

use super::copy::Moving;

/// Tracks unsynced writes, pending deletions, and the conditions that must be checked before a write.
#[derive(Default)]
pub(crate) struct DiskState {
    /// The directory exists and holds no segment files that are unknown to this log.
    pub(crate) tidy: bool,
    pub(crate) unsynced: Unsynced,
    /// Earlier writes, which wait for a checkpoint's sync of the file system. Any sync of the log covers them too.
    deferred: Unsynced,
    /// The log has changed since a clean shutdown last completed its files.
    pub(crate) incomplete: bool,
    /// Segments that were dropped from the log and whose files await deletion. The generation is set if compaction
    /// rewrote the segment and its files still have their temporary names.
    pub(crate) doomed: Vec<(KafkaOffset, Option<u32>)>,
    /// The replica was removed or the log was replaced. No further writes are allowed.
    pub(crate) removed: bool,
    /// The log's drive has failed. Its files are not accessed.
    pub(crate) lost: bool,
    /// A flush failed for a reason specific to this log. The log accepts no writes until a flush succeeds.
    pub(crate) unwritable: bool,
    /// The log is in the core's list of logs with committed, unflushed entries.
    pub(crate) awaits_flush: bool,
    /// Set while the log's files are being copied to another directory.
    pub(crate) moving: Option<Moving>,
}

impl DiskState {
    pub(crate) fn has_unsynced_segments(&self) -> bool {
        !self.unsynced.segments.is_empty() || !self.deferred.segments.is_empty()
    }

    pub(crate) const fn has_unsynced_names(&self) -> bool {
        self.unsynced.names || self.deferred.names
    }

    pub(crate) fn take_unsynced(&mut self) -> Unsynced {
        self.unsynced.put_back(std::mem::take(&mut self.deferred));
        std::mem::take(&mut self.unsynced)
    }

    /// Returns false if nothing needs a sync.
    pub(crate) fn defer_sync(&mut self) -> bool {
        self.deferred = self.take_unsynced();
        self.has_unsynced_segments() || self.deferred.names || self.deferred.directory
    }

    /// After a sync of the file system that began after [`Self::defer_sync`].
    pub(crate) fn note_deferred_synced(&mut self) {
        self.deferred = Unsynced::default();
    }
}

/// Writes that have not been synced yet.
#[derive(Default)]
pub(crate) struct Unsynced {
    /// Base offsets of segments.
    pub(crate) segments: Vec<KafkaOffset>,
    /// Files were created.
    pub(crate) names: bool,
    /// The directory itself may be new.
    pub(crate) directory: bool,
}

impl Unsynced {
    pub(crate) fn note(&mut self, base: KafkaOffset) {
        if !self.segments.contains(&base) {
            self.segments.push(base);
        }
    }

    pub(crate) fn put_back(&mut self, other: Self) {
        other.segments.into_iter().for_each(|base| self.note(base));
        self.names |= other.names;
        self.directory |= other.directory;
    }
}
