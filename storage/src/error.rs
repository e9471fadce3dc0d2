//! The error type of this crate. Variants carry the evidence: the file, the position and the expected value.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::types::{GroupId, WalSequence};

/// A failure of storage.
///
/// `Clone`, because all tasks that wait for a write get its error.
#[derive(Clone, Debug, thiserror::Error)]
pub enum StorageError {
    /// A system call failed.
    #[error("cannot {action} {}: {source}", path.display())]
    Io { action: &'static str, path: PathBuf, source: Arc<io::Error> },

    /// A durable record is missing, because the drive lost it or another program wrote to the file.
    #[error(
        "write-ahead log is damaged: {} at byte {position}: block {expected_block} is missing there ({found}), \
         yet {evidence}",
        file.display()
    )]
    WalCorrupt { file: PathBuf, position: u64, expected_block: u64, found: String, evidence: String },

    /// A block has a valid checksum, but this version cannot decode it.
    #[error("write-ahead log: {} at byte {position}: {problem}", file.display())]
    WalMalformed { file: PathBuf, position: u64, problem: String },

    /// An intact file has the format of a newer release.
    #[error("{} was written by a newer release: {problem}", file.display())]
    NewerVersion { file: PathBuf, problem: String },

    /// Records are missing between the checkpoint and the start of the write-ahead log.
    #[error("write-ahead log: records {first_missing} to {last_missing} are missing before {}", file.display())]
    WalGap { file: PathBuf, first_missing: WalSequence, last_missing: WalSequence },

    /// A segment's file is corrupt, truncated or missing.
    #[error("segment {} at byte {position}: {problem}", file.display())]
    SegmentDamaged { file: PathBuf, position: u64, problem: String },

    /// The segment's files were replaced during the read, which must be repeated. Does not leave this crate.
    /// A reader can get it after any `.await`.
    #[error("segment {} was replaced by its compacted form", file.display())]
    SegmentReplaced { file: PathBuf },

    /// A snapshot replaced the log during the read. A repeated request finds the new log.
    #[error("log {} was replaced while it was read", dir.display())]
    LogReplaced { dir: PathBuf },

    /// A read from the remote store failed. The replica is intact.
    #[error("cannot read from the remote store: {0}")]
    Remote(#[from] crate::log::RemoteError),

    /// The store is being closed. Does not leave this crate.
    #[error("compaction was stopped")]
    CompactionStopped,

    /// A checkpoint, a descriptor, another whole file or a peer's message cannot be decoded.
    #[error("{}: {problem}", file.display())]
    FileDamaged { file: PathBuf, problem: String },

    /// A record of this group in the write-ahead log contradicts the earlier ones.
    #[error("group {group} cannot be recovered from the write-ahead log: {problem}")]
    ReplayFailed { group: GroupId, problem: String },

    /// A sync must not be retried: Linux reports a lost write once, and the next sync succeeds without the data. The
    /// process must stop. The write-ahead log still has the data.
    #[error("cannot sync {}: {source}", path.display())]
    SyncFailed { path: PathBuf, source: Arc<io::Error> },

    /// An earlier write failed, so no later one counts as durable. The process must stop.
    #[error("the write-ahead log stopped after a failed write: {source}")]
    WalPoisoned { source: Arc<io::Error> },

    /// The write-ahead log was closed before the awaited record became durable.
    #[error("the write-ahead log is closed")]
    WalClosed,
}

impl StorageError {
    /// Names the action and file of an I/O error; for `map_err`.
    pub fn io<'a>(action: &'static str, path: &'a Path) -> impl FnOnce(io::Error) -> Self + use<'a> {
        move |source| Self::Io { action, path: path.to_path_buf(), source: Arc::new(source) }
    }

    /// Names the file of a failed sync; for `map_err`.
    pub fn sync(path: &Path) -> impl FnOnce(io::Error) -> Self + use<'_> {
        move |source| Self::SyncFailed { path: path.to_path_buf(), source: Arc::new(source) }
    }

    /// Like [`Self::sync`], for a log's directory. A missing directory is damage of that log, and loses no write.
    pub(crate) fn sync_dir(path: &Path) -> impl FnOnce(io::Error) -> Self + use<'_> {
        move |source| match source.kind() {
            io::ErrorKind::NotFound => Self::io("open", path)(source),
            _ => Self::sync(path)(source),
        }
    }

    /// Whether files of one log are missing, unreadable or corrupt.
    pub fn is_damage(&self) -> bool {
        match self {
            Self::SegmentDamaged { .. } => true,
            Self::Io { source, .. } => source.kind() == io::ErrorKind::NotFound || is_drive_error(source),
            _ => false,
        }
    }

    /// The file of a failed system call.
    pub fn path(&self) -> Option<&Path> {
        match self {
            Self::Io { path, .. } | Self::SyncFailed { path, .. } => Some(path),
            _ => None,
        }
    }

    /// Whether a drive or its file system has failed.
    pub fn is_drive_error(&self) -> bool {
        match self {
            Self::Io { source, .. } | Self::SyncFailed { source, .. } | Self::WalPoisoned { source } => {
                is_drive_error(source)
            }
            _ => false,
        }
    }

    /// Whether the device or a quota is full. A retry can succeed after a deletion.
    pub fn is_disk_full(&self) -> bool {
        match self {
            Self::Io { source, .. } => is_disk_full(source),
            _ => false,
        }
    }
}

/// Linux's errors for a failed drive or file system: EIO, ENXIO, ENODEV, EROFS, ENODATA, EBADMSG, EUCLEAN.
const LOST: [i32; 7] = [5, 6, 19, 30, 61, 74, 117];

/// See [`StorageError::is_drive_error`].
pub fn is_drive_error(error: &io::Error) -> bool {
    error.raw_os_error().is_some_and(|code| LOST.contains(&code))
}

/// ENOSPC or EDQUOT.
pub fn is_disk_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}
