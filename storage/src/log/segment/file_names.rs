//! The files of a segment and their names, which are Kafka's.

use std::path::{Path, PathBuf};

use thalweg_protocol::KafkaOffset;

/// The files of a segment, by their suffix.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub(crate) enum FileKind {
    Log,
    OffsetIndex,
    TimeIndex,
    /// Exists only for segments with aborted transactions.
    TransactionIndex,
}

impl FileKind {
    pub(crate) const ALL: [Self; 4] = [Self::Log, Self::OffsetIndex, Self::TimeIndex, Self::TransactionIndex];

    pub(crate) fn suffix(self) -> &'static str {
        match self {
            Self::Log => "log",
            Self::OffsetIndex => "index",
            Self::TimeIndex => "timeindex",
            Self::TransactionIndex => "txnindex",
        }
    }

    /// Selects this kind's element from an array in the order of [`Self::ALL`].
    pub(in crate::log) fn of<T>(self, [log, offsets, times, transactions]: &[T; Self::ALL.len()]) -> &T {
        match self {
            Self::Log => log,
            Self::OffsetIndex => offsets,
            Self::TimeIndex => times,
            Self::TransactionIndex => transactions,
        }
    }

    pub(in crate::log) fn of_mut<T>(self, [log, offsets, times, transactions]: &mut [T; Self::ALL.len()]) -> &mut T {
        match self {
            Self::Log => log,
            Self::OffsetIndex => offsets,
            Self::TimeIndex => times,
            Self::TransactionIndex => transactions,
        }
    }
}

/// The suffix of producer snapshots.
pub(crate) const SNAPSHOT_SUFFIX: &str = "snapshot";

/// `<dir>/<base offset, 20 digits>.<suffix>` (`LogFileUtils.filenamePrefixFromOffset`).
pub(crate) fn file_path(dir: &Path, base_offset: KafkaOffset, kind: FileKind) -> PathBuf {
    dir.join(file_name(base_offset, kind.suffix()))
}

/// The suffix of a file that waits for its deletion.
const DELETED_SUFFIX: &str = "deleted";

/// `<path>.deleted`
pub(crate) fn deleted_path(path: &Path) -> PathBuf {
    let mut renamed = path.as_os_str().to_owned();
    renamed.push(format!(".{DELETED_SUFFIX}"));
    renamed.into()
}

pub(crate) fn is_deleted_name(name: &Path) -> bool {
    name.extension().is_some_and(|suffix| suffix == DELETED_SUFFIX)
}

/// The suffix of compaction output that has not yet replaced the original files. Kafka deletes such files at startup.
/// This log also deletes them, unless its checkpoint names their generation.
const CLEANED_SUFFIX: &str = "cleaned";

/// `<dir>/<base offset>.<suffix>.<generation>.cleaned`
pub(crate) fn cleaned_path(dir: &Path, base_offset: KafkaOffset, kind: FileKind, generation: u32) -> PathBuf {
    dir.join(format!("{:020}.{}.{generation}.{CLEANED_SUFFIX}", base_offset.0, kind.suffix()))
}

/// The base offset and generation in a `.cleaned` file's name.
pub(crate) fn parse_cleaned_name(name: &Path) -> Option<(KafkaOffset, u32)> {
    let (offset, rest) = parse_name(name)?;
    let (rest, suffix) = rest.rsplit_once('.')?;
    let (_, generation) = rest.rsplit_once('.').filter(|_| suffix == CLEANED_SUFFIX)?;
    generation.parse().ok().map(|generation| (offset, generation))
}

/// The base offset in the path of a segment's `.log` file, under its final or its `.cleaned` name.
pub(crate) fn parse_log_path(path: &Path) -> Option<KafkaOffset> {
    let (offset, rest) = parse_name(path.file_name()?.as_ref())?;
    (rest.split('.').next() == Some(FileKind::Log.suffix())).then_some(offset)
}

pub(crate) fn file_name(base_offset: KafkaOffset, suffix: &str) -> String {
    format!("{:020}.{suffix}", base_offset.0)
}

/// The base offset in a segment file's name.
pub(crate) fn parse_file_name(name: &Path) -> Option<(KafkaOffset, FileKind)> {
    let (offset, suffix) = parse_name(name)?;
    FileKind::ALL.into_iter().find(|kind| kind.suffix() == suffix).map(|kind| (offset, kind))
}

/// The offset in a producer snapshot's name.
pub(crate) fn parse_snapshot_name(name: &Path) -> Option<KafkaOffset> {
    parse_name(name).filter(|(_, suffix)| *suffix == SNAPSHOT_SUFFIX).map(|(offset, _)| offset)
}

fn parse_name(name: &Path) -> Option<(KafkaOffset, &str)> {
    let (digits, suffix) = name.to_str()?.split_once('.')?;
    if digits.len() != 20 || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    digits.parse().ok().map(|offset| (KafkaOffset(offset), suffix))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_cleaned_files() {
        let path = cleaned_path(Path::new("/d"), KafkaOffset(7), FileKind::OffsetIndex, 12);
        assert_eq!(path, Path::new("/d/00000000000000000007.index.12.cleaned"));
        let name = Path::new("00000000000000000007.index.12.cleaned");
        assert_eq!(parse_cleaned_name(name), Some((KafkaOffset(7), 12)));
        for other in
            ["00000000000000000007.log", "00000000000000000007.log.cleaned", "00000000000000000007.log.x.cleaned"]
        {
            assert_eq!(parse_cleaned_name(Path::new(other)), None, "{other}");
        }
    }

    #[test]
    fn names_are_kafkas() {
        let path = file_path(Path::new("/d/t-0"), KafkaOffset(42), FileKind::TimeIndex);
        assert_eq!(path, Path::new("/d/t-0/00000000000000000042.timeindex"));
        let name = Path::new("00000000000000000042.index");
        assert_eq!(parse_file_name(name), Some((KafkaOffset(42), FileKind::OffsetIndex)));
        for other in
            ["42.log", "00000000000000000042.log.deleted", "leader-epoch-checkpoint", "0000000000000000004x.log"]
        {
            assert_eq!(parse_file_name(Path::new(other)), None, "{other}");
        }
    }
}
