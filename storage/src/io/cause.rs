//! The reasons for which bytes are written to a drive.

use std::path::Path;

use crate::producer_snapshot::SnapshotNumber;

/// Each written byte has one cause.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Cause {
    /// Records of the write-ahead log, with their headers.
    Log,
    /// The first fill of a file of the write-ahead log.
    Zeroing,
    /// The rest of a write's last block.
    Padding,
    /// Flushes, direct appends, and moves between directories.
    Segments,
    /// Segments that compaction, a segment transfer or a repair has written.
    Rewrites,
    Indexes,
    /// With their producer snapshots.
    Checkpoints,
    /// Small files, such as producer snapshots.
    Other,
}

impl Cause {
    /// In the order of their declaration.
    pub const ALL: [Self; 8] = [
        Self::Log,
        Self::Zeroing,
        Self::Padding,
        Self::Segments,
        Self::Rewrites,
        Self::Indexes,
        Self::Checkpoints,
        Self::Other,
    ];

    pub const fn name(self) -> &'static str {
        match self {
            Self::Log => "log",
            Self::Zeroing => "zeroing",
            Self::Padding => "padding",
            Self::Segments => "segments",
            Self::Rewrites => "rewrites",
            Self::Indexes => "indexes",
            Self::Checkpoints => "checkpoints",
            Self::Other => "other",
        }
    }

    /// The cause of a file's content.
    pub(super) fn of(path: &Path) -> Self {
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        match name.split('.').nth(1) {
            Some("wal") => Self::Log,
            Some("log") if name.ends_with(".cleaned") => Self::Rewrites,
            Some("log") => Self::Segments,
            Some("index" | "timeindex" | "txnindex") => Self::Indexes,
            _ if name == "checkpoint" || SnapshotNumber::of_file(name.as_ref()).is_some() => Self::Checkpoints,
            _ => Self::Other,
        }
    }
}
