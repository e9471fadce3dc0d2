//! The one error type of this crate. Variants carry the evidence: which file, where in it, what was expected.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::types::{GroupId, WalSequence};

/// What can go wrong with durable bytes.
///
/// `Clone`, because one failed write is told to everybody who waited for it.
#[derive(Clone, Debug, thiserror::Error)]
pub enum StorageError {
    /// The operating system refused.
    #[error("cannot {action} {}: {source}", path.display())]
    Io { action: &'static str, path: PathBuf, source: Arc<io::Error> },

    /// A record that was durable is gone: the medium lost it, or somebody else wrote into the file. Never cut silently.
    #[error(
        "write-ahead log is damaged: {} at byte {position}: block {expected_block} is missing there ({found}), \
         yet {evidence}",
        file.display()
    )]
    WalCorrupt { file: PathBuf, position: u64, expected_block: u64, found: String, evidence: String },

    /// A block is whole by its checksum, but what it holds makes no sense to this version.
    #[error("write-ahead log: {} at byte {position}: {problem}", file.display())]
    WalMalformed { file: PathBuf, position: u64, problem: String },

    /// Nothing is wrong with it: a newer release wrote it.
    #[error("{} was written by a newer release: {problem}", file.display())]
    NewerVersion { file: PathBuf, problem: String },

    /// The log begins behind what the checkpoint covers: records in between are gone.
    #[error("write-ahead log: records {first_missing} to {last_missing} are missing before {}", file.display())]
    WalGap { file: PathBuf, first_missing: WalSequence, last_missing: WalSequence },

    /// A segment file is not what this log wrote.
    #[error("segment {} at byte {position}: {problem}", file.display())]
    SegmentDamaged { file: PathBuf, position: u64, problem: String },

    /// Compaction gave the segment other files while these were read: look again. Does not leave this crate.
    #[error("segment {} was replaced by its compacted form", file.display())]
    SegmentReplaced { file: PathBuf },

    /// The replica began again from a snapshot while this was read: whoever asks again finds the new log.
    #[error("log {} was replaced while it was read", dir.display())]
    LogReplaced { dir: PathBuf },

    /// The store is being closed. Does not leave this crate.
    #[error("compaction was stopped")]
    CompactionStopped,

    /// A checkpoint, descriptor or other whole file cannot be understood.
    #[error("{}: {problem}", file.display())]
    FileDamaged { file: PathBuf, problem: String },

    /// The write-ahead log holds something for this group that cannot follow what came before.
    #[error("group {group} cannot be recovered from the write-ahead log: {problem}")]
    ReplayFailed { group: GroupId, problem: String },

    /// Never to be tried again: Linux tells of a lost write once, and the next sync succeeds without it. The process must stop; the
    /// write-ahead log still has what was to be synced.
    #[error("cannot sync {}: {source}", path.display())]
    SyncFailed { path: PathBuf, source: Arc<io::Error> },

    /// A durable write failed before; nothing after it may be believed durable. The process must stop.
    #[error("the write-ahead log stopped after a failed write: {source}")]
    WalPoisoned { source: Arc<io::Error> },

    /// The log was closed before what was waited for became durable.
    #[error("the write-ahead log is closed")]
    WalClosed,
}

impl StorageError {
    /// Names the action and file of an I/O error; for `map_err`.
    pub fn io<'a>(action: &'static str, path: &'a Path) -> impl FnOnce(io::Error) -> Self + use<'a> {
        move |source| Self::Io { action, path: path.to_path_buf(), source: Arc::new(source) }
    }

    /// The same for a sync.
    pub fn sync(path: &Path) -> impl FnOnce(io::Error) -> Self + use<'_> {
        move |source| Self::SyncFailed { path: path.to_path_buf(), source: Arc::new(source) }
    }

    /// Files of one log are missing, unreadable or not what was written.
    pub(crate) fn is_damage(&self) -> bool {
        match self {
            Self::SegmentDamaged { .. } => true,
            Self::Io { source, .. } => source.kind() == io::ErrorKind::NotFound || is_of_drive(source),
            _ => false,
        }
    }

    /// The file that an error of the system is about.
    pub fn path(&self) -> Option<&Path> {
        match self {
            Self::Io { path, .. } | Self::SyncFailed { path, .. } => Some(path),
            _ => None,
        }
    }

    /// A drive, or the file system on it, does not do what it is asked.
    pub fn is_of_drive(&self) -> bool {
        match self {
            Self::Io { source, .. } | Self::SyncFailed { source, .. } | Self::WalPoisoned { source } => {
                is_of_drive(source)
            }
            _ => false,
        }
    }

    /// No space on the device, or a quota is used up: worth trying again once something was deleted.
    pub fn is_disk_full(&self) -> bool {
        match self {
            Self::Io { source, .. } => is_disk_full(source),
            _ => false,
        }
    }
}

/// What Linux says of bytes that a drive, or a file system on it, no longer gives: EIO, ENXIO, ENODEV, EROFS, ENODATA, EBADMSG, EUCLEAN.
const LOST: [i32; 7] = [5, 6, 19, 30, 61, 74, 117];

/// See [`StorageError::is_of_drive`].
pub fn is_of_drive(error: &io::Error) -> bool {
    error.raw_os_error().is_some_and(|code| LOST.contains(&code))
}

/// ENOSPC or EDQUOT.
pub fn is_disk_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}
