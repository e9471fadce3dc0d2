//! An orphan is a partition's directory whose log is lost. It becomes a stray. A partition that continues from this node
//! gets a copy of its batches: a flush in place would truncate the batches that it has not reached.
//!
//! **Invariant:** a stray's segments never change, so a crash only repeats the copy.
//!
//! **Invariant:** a stray loses its mark before its partition takes records in any log of this node.

use std::cell::RefCell;
use std::ffi::OsStr;
use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use bytes::Bytes;
use thalweg_protocol::KafkaOffset;

use crate::Stride;
use crate::error::StorageError;
use crate::io::{Disk, OpenMode};
use crate::log::forgotten::{read_step, topic_id_in};
use crate::log::{
    CacheShare, CoreLimits, CoreShared, FileKind, FlushMode, LogDescriptor, LogPoint, LogRef, PartitionLog, file_path,
    flush, parse_file_name, remove_dir,
};
use crate::rope::Rope;
use crate::store::cores::names_in;
use crate::store::deleter::name_aside;
use crate::store::space::reserve_bytes;
use crate::store::{Listings, ParkedLog, Store, with_returned};
use crate::types::{GroupId, RaftIndex, Term};

/// The file that marks a stray from which its partition may continue. Other strays belong to other histories. It holds
/// the orphan's name if the stray's name is too short for that, and is otherwise empty, which needs no free space.
const RECLAIMABLE: &str = "reclaimable";
/// The entry that stands for the records before a stray's first file.
const STRAY_START_INDEX: RaftIndex = RaftIndex(1);
const STEP_MAX_BYTES: usize = 1 << 20;
const OPEN_FILES_MAX: usize = 8;

/// The fate of orphans after they have become strays.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::store) enum Orphans {
    /// Their partitions continue with their batches.
    Reclaimed,
    LeftAside,
}

/// The replica that may continue from a stray.
struct Mark {
    topic_id: [u8; 16],
    directory_name: String,
}

impl Mark {
    async fn read(disk: &dyn Disk, stray: &Path) -> Option<Self> {
        let content = disk.read_file(&stray.join(RECLAIMABLE)).await.ok()?;
        let name = if content.is_empty() { stray.file_stem()?.as_encoded_bytes() } else { &content };
        let directory_name = String::from_utf8_lossy(name).into_owned();
        Some(Self { topic_id: topic_id_in(disk, stray).await?, directory_name })
    }

    fn is_for(&self, descriptor: &LogDescriptor) -> bool {
        self.topic_id == descriptor.topic_id && descriptor.dir.file_name() == Some(OsStr::new(&self.directory_name))
    }
}

/// The `-stray` directories of a data directory.
///
/// # Errors
/// When the disk fails.
pub async fn strays_in(disk: &dyn Disk, log_dir: &Path) -> Result<Vec<PathBuf>, StorageError> {
    let mut strays = Vec::new();
    let mut stride = Stride::default();
    for name in names_in(disk, log_dir).await? {
        stride.advance().await;
        if is_stray(&name) {
            strays.push(log_dir.join(name));
        }
    }
    Ok(strays)
}

/// Gives a directory with segments a name that no replica takes. Returns whether it had any.
pub(in crate::store) async fn set_aside(disk: &dyn Disk, dir: &Path, fate: Orphans) -> Result<bool, StorageError> {
    let names = match disk.read_dir(dir).await {
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => Vec::new(),
        names => names.map_err(StorageError::io("list", dir))?,
    };
    if !names.iter().any(|name| parse_file_name(name).is_some()) {
        return Ok(false);
    }

    // The group is unknown, so its place in the name serves as a counter.
    let named = |number| dir.with_file_name(name_aside(dir, GroupId(number), "stray"));
    let mut number = 0;
    while disk.read_dir(&named(number)).await.is_ok() {
        number += 1;
    }
    let aside = named(number);

    if fate == Orphans::Reclaimed {
        let name = dir.file_name().unwrap_or_default();
        let is_shortened = aside.file_stem() != Some(name);
        let content = if is_shortened { Bytes::copy_from_slice(name.as_encoded_bytes()) } else { Bytes::new() };
        let mark = dir.join(RECLAIMABLE);
        disk.replace_file(&mark, content).await.map_err(StorageError::io("write", &mark))?;
    }

    tracing::warn!(dir = %aside.display(), "no log names these records, so they are kept aside; read them with `thalweg log dump`");
    disk.rename(dir, &aside).await.map_err(StorageError::io("rename", dir))?;
    let parent = dir.parent().unwrap_or(dir);
    disk.sync_dir(parent).await.map_err(StorageError::sync(parent))?;
    Ok(true)
}

impl PartitionLog {
    /// Whether the log starts with a stray's first file, and so may lack records that were never deleted.
    pub fn starts_with_stray(&self) -> bool {
        let first = self.descriptor().start;
        first.index == STRAY_START_INDEX && first.next_offset == self.log_start_offset()
    }
}

impl Store {
    /// Keeps the segments that a lost log has left under the descriptor's name, which [`Self::create`] would delete.
    /// Returns whether the group now has a durable log with their batches. That log votes only in a later incarnation.
    /// It may be on another drive than the descriptor names.
    ///
    /// # Errors
    /// When the disk fails, or no drive has room for the copy. The call may be repeated.
    ///
    /// # Panics
    /// When the group exists.
    pub async fn reclaim_orphan(&self, group: GroupId, descriptor: &LogDescriptor) -> Result<bool, StorageError> {
        assert!(self.log(group).is_none(), "group {group} has a log, so its directory is no orphan");
        let disk = self.inner.shared.disk.as_ref();
        let name = descriptor.dir.file_name().unwrap_or_default();
        self.inner.marked_topics.borrow_mut().insert(descriptor.topic_id);

        // A directory beside a marked stray is an interrupted copy.
        let is_first_attempt = self.marked_strays(descriptor).await?.is_empty();
        let fate = if is_first_attempt { Orphans::Reclaimed } else { Orphans::LeftAside };
        self.set_orphans_aside(name, fate).await?;

        // A restored partition gets its remote segments only while its log is empty.
        if descriptor.start != LogPoint::default() {
            return Ok(false);
        }
        let strays = self.marked_strays(descriptor).await?;
        let Some(stray) = self.longest_of(&strays).await? else { return Ok(false) };

        let dir = self.drive_for_copy(stray).await?.join(name);
        self.continue_from_stray(group, &LogDescriptor { dir, ..descriptor.clone() }, stray).await?;
        for stray in &strays {
            spend_mark(disk, stray).await;
        }
        Ok(true)
    }

    /// Makes strays of the segments that a lost log has left under the descriptor's name, before [`Self::create`].
    ///
    /// # Errors
    /// When the disk fails.
    ///
    /// # Panics
    /// When the group exists.
    pub async fn spare_orphan(&self, group: GroupId, descriptor: &LogDescriptor) -> Result<(), StorageError> {
        assert!(self.log(group).is_none(), "group {group} has a log, so its directory is no orphan");
        self.set_orphans_aside(descriptor.dir.file_name().unwrap_or_default(), Orphans::LeftAside).await
    }

    async fn set_orphans_aside(&self, name: &OsStr, fate: Orphans) -> Result<(), StorageError> {
        self.finish_removals().await?;
        for log_dir in &self.inner.config.log_dirs {
            set_aside(self.inner.shared.disk.as_ref(), &log_dir.join(name), fate).await?;
        }
        Ok(())
    }

    /// Removes the marks of a partition that gets an empty log here. It has continued without those strays.
    pub(in crate::store) async fn give_up_strays(&self, descriptor: &LogDescriptor) -> Result<(), StorageError> {
        if self.inner.marked_topics.borrow().contains(&descriptor.topic_id) {
            for stray in self.marked_strays(descriptor).await? {
                spend_mark(self.inner.shared.disk.as_ref(), &stray).await;
            }
        }
        Ok(())
    }

    /// Removes the marks that a crash or a dead drive has left beside logs, before those partitions take records.
    pub(in crate::store) async fn remove_spent_marks(&self, listings: &Listings) -> Result<(), StorageError> {
        let disk = self.inner.shared.disk.as_ref();
        for log_dir in &self.inner.config.log_dirs {
            let names = listings.of(disk, log_dir).await?;
            for stray in names.others().filter(|name| is_stray(name)).map(|name| log_dir.join(name)) {
                let Some(mark) = Mark::read(disk, &stray).await else { continue };
                let has_log = self.inner.logs.borrow().values().any(|log| mark.is_for(log.borrow().descriptor()));
                if has_log {
                    spend_mark(disk, &stray).await;
                } else {
                    self.inner.marked_topics.borrow_mut().insert(mark.topic_id);
                }
            }
        }
        Ok(())
    }

    async fn marked_strays(&self, descriptor: &LogDescriptor) -> Result<Vec<PathBuf>, StorageError> {
        let disk = self.inner.shared.disk.as_ref();
        let name = descriptor.dir.file_name().unwrap_or_default().as_encoded_bytes();

        let mut marked = Vec::new();
        for log_dir in &self.inner.config.log_dirs {
            for stray in strays_in(disk, log_dir).await? {
                let has_name = name.starts_with(stray.file_stem().unwrap_or_default().as_encoded_bytes());
                if has_name && Mark::read(disk, &stray).await.is_some_and(|mark| mark.is_for(descriptor)) {
                    marked.push(stray);
                }
            }
        }
        Ok(marked)
    }

    /// The stray that reaches furthest. A loss during a copy, or during a move between drives, leaves two.
    async fn longest_of<'a>(&self, strays: &'a [PathBuf]) -> Result<Option<&'a Path>, StorageError> {
        let disk = self.inner.shared.disk.as_ref();
        let mut longest = None;
        for stray in strays {
            let last_base = segments_in(disk, stray).await?.pop();
            let end = match last_base {
                Some(base) => Some((base, segment_bytes(disk, stray, base).await?)),
                None => None,
            };
            if longest.is_none_or(|(_, longest_end)| end > longest_end) {
                longest = Some((stray.as_path(), end));
            }
        }
        Ok(longest.map(|(stray, _)| stray))
    }

    /// The stray's own data directory, or else the first with room. A copy that filled its drive would stop the writes
    /// of all other partitions.
    async fn drive_for_copy<'a>(&'a self, stray: &'a Path) -> Result<&'a Path, StorageError> {
        let disk = self.inner.shared.disk.as_ref();
        let mut copy_bytes = 0;
        for base in segments_in(disk, stray).await? {
            copy_bytes += segment_bytes(disk, stray, base).await?;
        }

        let all = self.inner.config.log_dirs.iter().map(PathBuf::as_path);
        for log_dir in stray.parent().into_iter().chain(all) {
            let space = disk.space(log_dir).await.map_err(StorageError::io("measure", log_dir))?;
            if copy_bytes + reserve_bytes(space) <= space.free_bytes {
                return Ok(log_dir);
            }
        }
        Err(no_room_for(stray))
    }

    /// Whether a drive has returned with the state of a core, from which the node may yet restore replicas.
    ///
    /// # Errors
    /// When the disk fails.
    pub async fn has_returned_cores(&self) -> Result<bool, StorageError> {
        let returned = with_returned(Rc::clone(&self.inner.shared.disk), &self.inner.config.log_dirs).await?;
        Ok(!returned.is_empty())
    }

    /// The log is built outside the store, and joins it as after a migration.
    async fn continue_from_stray(
        &self,
        group: GroupId,
        descriptor: &LogDescriptor,
        stray: &Path,
    ) -> Result<(), StorageError> {
        let disk = self.inner.shared.disk.as_ref();
        let dir = descriptor.dir.as_path();
        let bases = segments_in(disk, stray).await?;

        if !segments_in(disk, dir).await?.is_empty() {
            // No copy may overwrite an orphan.
            return Err(StorageError::io("create", dir)(io::Error::from(io::ErrorKind::AlreadyExists)));
        }
        disk.create_dir_all(dir).await.map_err(StorageError::io("create", dir))?;
        let log = self.detached_log(group, descriptor, bases.first().copied().unwrap_or_default());
        if let Err(error) = self.copy_stray(&log, stray, &bases).await {
            assert!(self.log(group).is_none(), "only a copy that no log uses is deleted");
            remove_dir(disk, dir).await?;
            return Err(error);
        }

        let mut state = Rope::new();
        log.borrow().encode_state(&mut state);
        let taken = self.take_parked(group, ParkedLog { encoded: state.into_bytes(), aborts: Vec::new() }).await;
        self.resume(group);
        if !matches!(taken, Ok(true)) {
            // A checkpoint may have the log all the same, so its removal needs a record.
            self.remove(group);
            return Err(taken.err().unwrap_or_else(|| no_room_for(stray)));
        }

        let end_offset = log.borrow().next_offset();
        tracing::warn!(stray = %stray.display(), %end_offset, "a partition continues with a copy of this stray's records before that offset");
        Ok(())
    }

    fn detached_log(&self, group: GroupId, descriptor: &LogDescriptor, first_offset: KafkaOffset) -> LogRef {
        let limits = CoreLimits { open_files_max: OPEN_FILES_MAX, ..self.limits() };
        let shared = CoreShared::new(Rc::clone(&self.inner.shared.disk), limits, CacheShare::default());
        shared.writes_checksums.set(self.inner.shared.writes_checksums.get());
        shared.last_tick.set(self.inner.shared.last_tick.get());

        let mut descriptor = LogDescriptor { votes_from: LogDescriptor::NEVER_VOTES, ..descriptor.clone() };
        if first_offset > KafkaOffset::ZERO {
            // One entry stands for the deleted records, so that a later replica starts from a snapshot.
            descriptor.start = LogPoint { index: STRAY_START_INDEX, term: Term(1), next_offset: first_offset };
        }
        let config = Rc::new(self.inner.config.log_config.clone());
        Rc::new(RefCell::new(PartitionLog::new(group, descriptor, config, shared)))
    }

    /// Copies the batches before the first gap or damage, and makes them durable.
    async fn copy_stray(&self, log: &LogRef, stray: &Path, bases: &[KafkaOffset]) -> Result<(), StorageError> {
        for base in bases.iter().copied() {
            if base != log.borrow().next_offset() {
                break;
            }
            self.copy_stray_segment(log, &file_path(stray, base, FileKind::Log)).await?;
        }
        flush(log, FlushMode::ForCheckpoint).await
    }

    async fn copy_stray_segment(&self, log: &LogRef, path: &Path) -> Result<(), StorageError> {
        let step_bytes = self.limits().replay_bytes.min(STEP_MAX_BYTES);
        let mut position = 0;

        while !self.inner.closing.get() {
            match read_step(log, path, position, step_bytes).await {
                Ok(0) => return Ok(()),
                Ok(read_bytes) => position += read_bytes,
                Err(error) => {
                    tracing::error!(%error, "the rest of this stray is not copied");
                    return Ok(());
                }
            }
            flush(log, FlushMode::FullBlocks).await?;
            log.borrow_mut().evict_all();
        }
        Err(StorageError::WalClosed)
    }
}

/// The base offsets, in order.
async fn segments_in(disk: &dyn Disk, dir: &Path) -> Result<Vec<KafkaOffset>, StorageError> {
    let names = names_in(disk, dir).await?;
    let files = names.iter().filter_map(|name| parse_file_name(name));
    Ok(files.filter(|(_, kind)| *kind == FileKind::Log).map(|(base, _)| base).collect())
}

async fn segment_bytes(disk: &dyn Disk, dir: &Path, base: KafkaOffset) -> Result<u64, StorageError> {
    let path = file_path(dir, base, FileKind::Log);
    let file = disk.open(&path, OpenMode::default()).await.map_err(StorageError::io("open", &path))?;
    file.len().await.map_err(StorageError::io("measure", &path))
}

fn no_room_for(stray: &Path) -> StorageError {
    StorageError::io("copy", stray)(io::Error::from(io::ErrorKind::StorageFull))
}

fn is_stray(name: &Path) -> bool {
    name.to_string_lossy().ends_with("-stray")
}

/// The mark must not outlast the partition's next records: a later loss would return to this stray.
async fn spend_mark(disk: &dyn Disk, stray: &Path) {
    if let Err(error) = remove_mark(disk, stray).await {
        tracing::error!(%error, "delete the file `{RECLAIMABLE}` of this stray");
    }
}

async fn remove_mark(disk: &dyn Disk, stray: &Path) -> Result<(), StorageError> {
    let mark = stray.join(RECLAIMABLE);
    disk.remove_file(&mark).await.map_err(StorageError::io("remove", &mark))?;
    disk.sync_dir(stray).await.map_err(StorageError::sync(stray))
}
