//! The quarantine: the records that a node no longer serves, and that the serving logs may lack (ADR 0079).
//!
//! Each data directory has a folder `quarantine`. An entry is `<slot>/<topic>-<partition>` in it, with a replica's
//! files. The slot is a number, or `offered` for the entry from which a recovery of its partition may continue.
//!
//! **Invariant:** a segment leaves only through [`remove`], for an operator, or through [`free_known`].

mod former;
mod free;
mod leftovers;
pub(crate) mod segments;

use std::ffi::OsStr;
use std::io;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use thalweg_protocol::{KafkaOffset, uuid_text};

pub use self::former::{adopt_former, remove_unreplayed, unreplayed_bytes, unreplayed_files};
pub(crate) use self::former::{adopt_lost_segments, keep_unreplayed, remove_state};
pub use self::free::free_known;
pub use self::leftovers::{admit_leftover, leftover_aside, partition_dirs};
pub use self::segments::{Span, span_of};
use crate::Stride;
use crate::error::StorageError;
use crate::io::{Disk, OpenMode};
use crate::log::forgotten::topic_id_in;
use crate::log::{FileKind, LogDescriptor, file_path, parse_file_name, remove_dir};

const FOLDER: &str = "quarantine";
const OFFERED: &str = "offered";
const TOPIC_FILE: &str = "partition.metadata";
/// An empty file in an entry that has lost segments after its first.
const HOLE_FILE: &str = "incomplete";

/// A directory in the quarantine.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Entry {
    pub dir: PathBuf,
}

impl Entry {
    /// The topic and the partition. `None` for a name that an earlier release has shortened.
    pub fn partition(&self) -> Option<(&str, i32)> {
        let (topic, partition) = self.dir.file_name()?.to_str()?.rsplit_once('-')?;
        Some((topic, partition.parse().ok()?))
    }

    pub fn is_offered(&self) -> bool {
        self.dir.parent().and_then(Path::file_name) == Some(OsStr::new(OFFERED))
    }

    /// `None` if the file that has it is missing or damaged.
    pub async fn topic_id(&self, disk: &dyn Disk) -> Option<[u8; 16]> {
        topic_id_in(disk, &self.dir).await
    }

    /// The base offsets of its segments, in order.
    pub async fn segments(&self, disk: &dyn Disk) -> Result<Vec<KafkaOffset>, StorageError> {
        segments::bases_in(disk, &self.dir).await
    }

    /// Whether segments after its first were freed. No log may continue from such an entry.
    pub async fn has_hole(&self, disk: &dyn Disk) -> Result<bool, StorageError> {
        Ok(names_in(disk, &self.dir).await?.iter().any(|name| name == Path::new(HOLE_FILE)))
    }

    async fn mark_hole(&self, disk: &dyn Disk) -> Result<(), StorageError> {
        // An empty file needs no block, so a full drive takes it.
        write(disk, &self.dir.join(HOLE_FILE), Vec::new()).await
    }

    pub fn segment_path(&self, base: KafkaOffset) -> PathBuf {
        file_path(&self.dir, base, FileKind::Log)
    }

    /// The size of its segments.
    pub async fn size_bytes(&self, disk: &dyn Disk) -> Result<u64, StorageError> {
        let mut size_bytes = 0;
        for base in self.segments(disk).await? {
            size_bytes += file_bytes(disk, &self.segment_path(base)).await?;
        }
        Ok(size_bytes)
    }

    /// The data directory that has the entry.
    pub fn log_dir(&self) -> &Path {
        self.dir.ancestors().nth(3).unwrap_or(&self.dir)
    }

    fn name(&self) -> &OsStr {
        self.dir.file_name().unwrap_or_default()
    }
}

pub async fn file_bytes(disk: &dyn Disk, path: &Path) -> Result<u64, StorageError> {
    let file = disk.open(path, OpenMode::default()).await.map_err(StorageError::io("open", path))?;
    file.len().await.map_err(StorageError::io("measure", path))
}

/// The entries of these data directories. It opens none of them.
pub async fn list(disk: &dyn Disk, log_dirs: &[PathBuf]) -> Result<Vec<Entry>, StorageError> {
    let mut entries = Vec::new();
    let mut stride = Stride::default();
    for folder in log_dirs.iter().map(|log_dir| log_dir.join(FOLDER)) {
        for slot in names_in(disk, &folder).await?.into_iter().map(|slot| folder.join(slot)) {
            for name in names_in(disk, &slot).await? {
                stride.advance().await;
                entries.push(Entry { dir: slot.join(name) });
            }
        }
    }
    Ok(entries)
}

/// Deletes an entry for good.
pub async fn remove(disk: &dyn Disk, entry: &Entry) -> Result<(), StorageError> {
    let folder = entry.dir.ancestors().nth(2).and_then(Path::file_name);
    assert!(folder == Some(OsStr::new(FOLDER)), "{} is not in the quarantine", entry.dir.display());
    remove_dir(disk, &entry.dir).await?;
    sync_parent(disk, &entry.dir).await
}

/// Lets a recovery of the entry's partition continue from it. It replaces the offer on its drive.
pub async fn offer(disk: &dyn Disk, entry: &Entry) -> Result<Entry, StorageError> {
    if entry.is_offered() {
        return Ok(entry.clone());
    }
    move_to_offered(disk, &entry.dir, entry.log_dir(), entry.name()).await
}

/// Ends the offer of a partition, if this drive has one.
pub(crate) async fn withdraw(disk: &dyn Disk, log_dir: &Path, name: &OsStr) -> Result<(), StorageError> {
    let offered = offered_in(log_dir, name);
    if !names_in(disk, &offered.dir).await?.is_empty() {
        let entry = reserve(disk, log_dir, name).await?;
        relocate(disk, &offered.dir, &entry).await?;
    }
    Ok(())
}

/// The place of a partition's offered entry, which may be empty.
pub(crate) fn offered_in(log_dir: &Path, name: &OsStr) -> Entry {
    Entry { dir: log_dir.join(FOLDER).join(OFFERED).join(name) }
}

/// Moves a replica's directory into the quarantine of its drive. Returns false, and leaves it, if it has no segment.
pub(crate) async fn admit(disk: &dyn Disk, dir: &Path) -> Result<bool, StorageError> {
    let Some((log_dir, name)) = dir.parent().zip(dir.file_name()) else { return Ok(false) };
    if segments::bases_in(disk, dir).await?.is_empty() {
        return Ok(false);
    }

    let entry = reserve(disk, log_dir, name).await?;
    relocate(disk, dir, &entry).await?;
    report(&entry);
    Ok(true)
}

/// Like [`admit`] for a directory whose log is lost, and offers it unless an offered entry covers it.
pub(crate) async fn admit_and_offer(disk: &dyn Disk, dir: &Path) -> Result<(), StorageError> {
    let Some((log_dir, name)) = dir.parent().zip(dir.file_name()) else { return Ok(()) };
    let Some(span) = span_of(disk, dir).await? else { return admit(disk, dir).await.map(drop) };

    let offered = offered_in(log_dir, name);
    let is_covered = span_of(disk, &offered.dir).await?.is_some_and(|other| other.covers(span));
    if is_covered && offered.topic_id(disk).await == topic_id_in(disk, dir).await {
        return admit(disk, dir).await.map(drop);
    }
    report(&move_to_offered(disk, dir, log_dir, name).await?);
    Ok(())
}

/// Creates an entry for some of a log's records. The caller adds their segments.
pub(crate) async fn begin_entry(
    disk: &dyn Disk,
    log_dir: &Path,
    descriptor: &LogDescriptor,
) -> Result<Entry, StorageError> {
    let entry = reserve(disk, log_dir, descriptor.dir.file_name().unwrap_or_default()).await?;
    disk.create_dir_all(&entry.dir).await.map_err(StorageError::io("create", &entry.dir))?;
    sync_parent(disk, &entry.dir).await?;

    let id = uuid_text(&descriptor.topic_id);
    write(disk, &entry.dir.join(TOPIC_FILE), vec![format!("version: 0\ntopic_id: {id}\n").into()]).await?;
    report(&entry);
    Ok(entry)
}

pub(crate) async fn write(disk: &dyn Disk, path: &Path, parts: Vec<Bytes>) -> Result<(), StorageError> {
    disk.replace_file_with_parts(path, parts).await.map_err(StorageError::io("write", path))
}

/// Moves a file or a directory durably.
pub(crate) async fn move_durably(disk: &dyn Disk, from: &Path, to: &Path) -> Result<(), StorageError> {
    disk.rename(from, to).await.map_err(StorageError::io("rename", from))?;
    sync_parent(disk, to).await?;
    sync_parent(disk, from).await
}

async fn relocate(disk: &dyn Disk, dir: &Path, entry: &Entry) -> Result<(), StorageError> {
    assert!(entry.dir != dir, "{} cannot replace itself", dir.display());
    move_durably(disk, dir, &entry.dir).await
}

async fn move_to_offered(disk: &dyn Disk, dir: &Path, log_dir: &Path, name: &OsStr) -> Result<Entry, StorageError> {
    withdraw(disk, log_dir, name).await?;
    let offered = offered_in(log_dir, name);
    create_slot(disk, &offered).await?;
    relocate(disk, dir, &offered).await?;
    Ok(offered)
}

/// The first numbered place that is free for this name. Only the partition's own core uses the name.
async fn reserve(disk: &dyn Disk, log_dir: &Path, name: &OsStr) -> Result<Entry, StorageError> {
    let mut number = 1_u64;
    loop {
        let entry = Entry { dir: log_dir.join(FOLDER).join(number.to_string()).join(name) };
        if names_in(disk, &entry.dir).await?.is_empty() {
            create_slot(disk, &entry).await?;
            return Ok(entry);
        }
        number += 1;
    }
}

async fn create_slot(disk: &dyn Disk, entry: &Entry) -> Result<(), StorageError> {
    let slot = entry.dir.parent().unwrap_or(&entry.dir);
    disk.create_dir_all(slot).await.map_err(StorageError::io("create", slot))?;
    for created in slot.ancestors().take(2) {
        sync_parent(disk, created).await?;
    }
    Ok(())
}

async fn sync_parent(disk: &dyn Disk, path: &Path) -> Result<(), StorageError> {
    let parent = path.parent().unwrap_or(path);
    disk.sync_dir(parent).await.map_err(StorageError::sync(parent))
}

/// Empty if `dir` is missing or is a file.
async fn names_in(disk: &dyn Disk, dir: &Path) -> Result<Vec<PathBuf>, StorageError> {
    match disk.read_dir(dir).await {
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => Ok(Vec::new()),
        names => names.map_err(StorageError::io("list", dir)),
    }
}

fn base_of_segment(name: &Path) -> Option<KafkaOffset> {
    let (base, kind) = parse_file_name(name)?;
    (kind == FileKind::Log).then_some(base)
}

fn report(entry: &Entry) {
    tracing::warn!(
        dir = %entry.dir.display(),
        "records that their partition may lack are in the quarantine; see `thalweg quarantine list`"
    );
}
