//! Background deletion. As in Kafka, a file is renamed at once and removed after `file.delete.delay.ms`.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use thalweg_protocol::KafkaOffset;

use super::Inner;
use super::move_log::{FUTURE_SUFFIX, UnfinishedMove};
use super::open::listings::{Listing, Listings};
use super::set_aside::{keep_if_marked, rescue};
use crate::Stride;
use crate::error::StorageError;
use crate::event::Gate;
use crate::io::Disk;
use crate::log::{FileKind, LogDescriptor, LogRef, SNAPSHOT_SUFFIX, cleaned_path, deleted_path, file_name, remove_dir};
use crate::time::after;
use crate::types::{GroupId, Incarnation, WalSequence};
use crate::wal::WalRecord;

mod gradual;
mod interrupted;

/// The pending deletions of one core.
#[derive(Default)]
pub(super) struct Deleter {
    /// Those of the start, until [`Self::find_misplaced`] has used them.
    listings: Cell<Listings>,
    /// Removed replicas, each with the sequence of its `Remove` record.
    removals: RefCell<VecDeque<(LogRef, WalSequence)>>,
    /// The directories with unsynced renames, and the replicas that were renamed in them.
    renamed_in: RefCell<BTreeSet<PathBuf>>,
    renamed: RefCell<Vec<GroupId>>,
    /// The sequence of the last `Cleared` record.
    cleared: Cell<WalSequence>,
    /// The directories that moved replicas have left. Each goes after a checkpoint, or else with its replica.
    vacated: RefCell<BTreeMap<GroupId, PathBuf>>,
    doomed: RefCell<Vec<Doomed>>,
    gate: Gate,
}

/// A renamed file or directory that waits for its removal.
#[derive(Clone)]
struct Doomed {
    path: PathBuf,
    is_directory: bool,
    due: Instant,
    /// The broker lacked the right to remove it.
    was_refused: bool,
}

/// The replica that has a directory's name now.
#[derive(Clone, Copy)]
pub(super) struct PathUser {
    pub(super) group: GroupId,
    pub(super) topic_id: [u8; 16],
    /// Another directory of its partition may belong to an earlier incarnation, and have records that this one lacks.
    pub(super) is_recovered: bool,
}

impl PathUser {
    pub(super) fn new(group: GroupId, descriptor: &LogDescriptor) -> Self {
        Self { group, topic_id: descriptor.topic_id, is_recovered: descriptor.incarnation > Incarnation::ZERO }
    }

    fn of(log: &LogRef) -> Self {
        let log = log.borrow();
        Self::new(log.group(), log.descriptor())
    }
}

/// The limit on a file name's length. `UnifiedLog.logDeleteDirName` also shortens the topic to fit.
const NAME_LEN_MAX: usize = 255;

const REFUSED_RETRY_INTERVAL: Duration = Duration::from_mins(1);

impl Deleter {
    pub(super) fn remove_log(&self, log: LogRef, sequence: WalSequence) {
        self.removals.borrow_mut().push_back((log, sequence));
    }

    /// Renames the directories of removed replicas, so that a topic of the same name can be created. Waits for the
    /// `Cleared` records, because recovery must not delete a directory that another core has created since.
    pub(super) async fn finish_removals(&self, inner: &Inner) -> Result<(), StorageError> {
        // The gate is not held while waiting for the write-ahead log. Only a checkpoint frees a full log, and it needs
        // the gate.
        loop {
            let next = self.removals.borrow().front().map(|(_, sequence)| *sequence);
            let Some(sequence) = next else { break };
            inner.wait_durable(sequence).await?;
            self.rename_up_to(inner, sequence).await?;
        }
        self.clear(inner).await?;
        inner.wait_durable(self.cleared.get()).await
    }

    /// Syncs the renames, and appends their `Cleared` records.
    async fn clear(&self, inner: &Inner) -> Result<(), StorageError> {
        let _guard = self.gate.pass().await;
        let renamed_in = self.renamed_in.borrow().clone();
        for dir in renamed_in {
            is_done(inner.shared.disk.sync_dir(&dir).await).map_err(StorageError::sync(&dir))?;
            self.renamed_in.borrow_mut().remove(&dir);
        }
        for group in self.renamed.take() {
            self.cleared.set(inner.wal.append(&WalRecord::Cleared { group }));
        }
        Ok(())
    }

    /// Completes the removals up to `covered`, before a checkpoint covers their records. Recovery will not repeat them.
    pub(super) async fn settle_removals(&self, inner: &Inner, covered: WalSequence) -> Result<(), StorageError> {
        self.rename_up_to(inner, covered).await?;
        self.clear(inner).await
    }

    async fn rename_up_to(&self, inner: &Inner, sequence: WalSequence) -> Result<(), StorageError> {
        let _guard = self.gate.pass().await;
        loop {
            let next = self.removals.borrow().front().filter(|(_, removal)| *removal <= sequence).cloned();
            let Some((log, _)) = next else { return Ok(()) };
            self.rename_directory(inner, &log).await?;
            self.removals.borrow_mut().pop_front();
        }
    }

    /// The removed replicas whose directories still exist. A checkpoint must include them, so that recovery can repeat
    /// the removal.
    pub(super) fn pending(&self) -> Vec<LogRef> {
        self.removals.borrow().iter().map(|(log, _)| LogRef::clone(log)).collect()
    }

    async fn rename_directory(&self, inner: &Inner, log: &LogRef) -> Result<(), StorageError> {
        let gate = log.borrow().writing.clone();
        // A flush in progress ends first, and so does a move's switch.
        let _guard = gate.pass().await;
        self.discard_vacated(inner, log).await?;
        let (group, dir, delay_ms, is_lost) = {
            let log = log.borrow();
            (log.group(), log.descriptor().dir.clone(), log.config().file_delete_delay_ms, log.disk_state.lost)
        };
        inner.shared.files.close_dir(&dir);
        inner.shared.windows.forget(group, |_| true);
        inner.shared.indexes.forget(group, |_| true);
        if is_lost {
            self.renamed.borrow_mut().push(group);
            return Ok(());
        }
        let disk = inner.shared.disk.as_ref();
        if !keep_if_marked(disk, &dir, group).await? {
            let to = dir.with_file_name(name_aside(&dir, group, "delete"));
            // An earlier removal of the same group may have left a directory with this name.
            remove_dir(disk, &to).await?;
            if is_done(disk.rename(&dir, &to).await).map_err(StorageError::io("rename", &dir))? {
                self.renamed_in.borrow_mut().extend(dir.parent().map(Path::to_path_buf));
                self.doom(inner, to, true, delay_ms);
            }
        }
        self.renamed.borrow_mut().push(group);
        Ok(())
    }

    /// Deletes the segments that retention dropped, after the log start is durable. Segments that recovery may read
    /// stay until a checkpoint.
    pub(super) async fn delete_segments(&self, inner: &Inner, log: &LogRef) -> Result<(), StorageError> {
        let (dir, gone, delay_ms) = {
            let mut log = log.borrow_mut();
            let log = &mut *log;
            if log.disk_state.removed {
                // The log was replaced or removed while retention waited. Its successor may use the same file names.
                return Ok(());
            }
            let gone: Vec<_> = log.disk_state.doomed.extract_if(.., |(base, _)| !log.direct.pins(*base)).collect();
            (log.descriptor().dir.clone(), gone, log.config().file_delete_delay_ms)
        };
        for (base, generation) in gone {
            self.delete_segment(inner, &dir, base, delay_ms).await?;
            let waiting = FileKind::ALL.into_iter().zip(generation.into_iter().cycle());
            for (kind, generation) in waiting {
                self.delete_file(inner, cleaned_path(&dir, base, kind, generation), delay_ms).await?;
            }
        }
        Ok(())
    }

    /// Deletes the segments that compaction merged into others, after a durable checkpoint refers to those.
    pub(super) async fn delete_merged(
        &self,
        inner: &Inner,
        log: &LogRef,
        merged: &[KafkaOffset],
    ) -> Result<(), StorageError> {
        let (dir, delay_ms) = {
            let log = log.borrow();
            (log.descriptor().dir.clone(), log.config().file_delete_delay_ms)
        };
        for base in merged {
            self.delete_segment(inner, &dir, *base, delay_ms).await?;
        }
        Ok(())
    }

    async fn delete_segment(
        &self,
        inner: &Inner,
        dir: &Path,
        base: KafkaOffset,
        delay_ms: i64,
    ) -> Result<(), StorageError> {
        for suffix in FileKind::ALL.map(FileKind::suffix).into_iter().chain([SNAPSHOT_SUFFIX]) {
            self.delete_file(inner, dir.join(file_name(base, suffix)), delay_ms).await?;
        }
        Ok(())
    }

    async fn delete_file(&self, inner: &Inner, path: PathBuf, delay_ms: i64) -> Result<(), StorageError> {
        inner.shared.files.close(&path);
        let to = deleted_path(&path);
        if is_done(inner.shared.disk.rename(&path, &to).await).map_err(StorageError::io("rename", &path))? {
            self.doom(inner, to, false, delay_ms);
        }
        Ok(())
    }

    pub(super) fn doom(&self, inner: &Inner, path: PathBuf, is_directory: bool, delay_ms: i64) {
        let due = after(inner.shared.instant(), delay_ms);
        self.doomed.borrow_mut().push(Doomed { path, is_directory, due, was_refused: false });
    }

    fn postpone(&self, refused: Doomed, now: Instant) {
        let due = now + REFUSED_RETRY_INTERVAL;
        self.doomed.borrow_mut().push(Doomed { due, was_refused: true, ..refused });
    }

    /// Removes the files and directories whose delay has passed. Removed replicas do not keep a drive full that long.
    pub(super) async fn sweep(&self, inner: &Inner, now: Instant) -> Result<(), StorageError> {
        loop {
            // A checkpoint needs the gate, and must not wait for a whole sweep: the write-ahead log would fill.
            let _guard = self.gate.pass().await;
            let due = {
                let mut doomed = self.doomed.borrow_mut();
                let is_full = inner.is_low_on_space.get();
                let is_urgent = |doomed: &Doomed| is_full && doomed.is_directory && !doomed.was_refused;
                let at = doomed.iter().position(|doomed| doomed.due <= now || is_urgent(doomed));
                at.map(|at| doomed.swap_remove(at))
            };
            let Some(due) = due else { return Ok(()) };
            match remove(inner.shared.disk.as_ref(), &due).await {
                Ok(()) => {}
                // The files are no longer part of any log, so they only cost space.
                Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
                    tracing::error!(path = %due.path.display(), "cannot remove deleted records; correct their owner");
                    self.postpone(due, now);
                }
                Err(error) => return Err(StorageError::io("remove", &due.path)(error)),
            }
        }
    }

    /// Removes the unused copy of a log whose move between data directories was interrupted. That copy has a log's
    /// name, but is not the directory of any log.
    pub(super) async fn find_misplaced(&self, inner: &Inner) -> Result<(), StorageError> {
        let listings = self.listings.take();
        if inner.config.log_dirs.len() < 2 {
            return Ok(());
        }
        for log_dir in &inner.config.log_dirs {
            let names = listings.of(inner.shared.disk.as_ref(), log_dir).await?;
            let mut stride = Stride::default();
            for log in inner.all_logs().into_iter().chain(self.pending()) {
                stride.advance().await;
                if let Some(path) = self.unused_copy(inner, &log, log_dir, &names) {
                    self.remove_twin(inner, &path, &log).await?;
                }
            }
        }
        Ok(())
    }

    /// `names` are the entries of `log_dir`.
    fn unused_copy(&self, inner: &Inner, log: &LogRef, log_dir: &Path, names: &Listing) -> Option<PathBuf> {
        let group = log.borrow().group();
        let descriptor = log.borrow().descriptor().clone();
        let name = Path::new(descriptor.dir.file_name()?);
        // The other copy of a damaged log may hold the last intact version of a batch.
        if !names.contains(name) || descriptor.dir.parent() == Some(log_dir) || inner.shared.damages.has(group) {
            return None;
        }

        let path = log_dir.join(name);
        let mut held = inner.all_logs().into_iter().chain(self.pending());
        let is_used = held.any(|other| other.borrow().descriptor().dir == path);
        (!is_used && log.borrow().disk_state.moving.is_none()).then_some(path)
    }

    /// Removes an unused directory with the log's name, unless a later topic may have that name by now.
    pub(super) async fn remove_twin(&self, inner: &Inner, dir: &Path, log: &LogRef) -> Result<(), StorageError> {
        let _guard = self.gate.pass().await;
        let group = log.borrow().group();
        let is_live = inner.logs.borrow().get(&group).is_some_and(|live| LogRef::ptr_eq(live, log));
        let is_pending = self.removals.borrow().iter().any(|(removed, _)| LogRef::ptr_eq(removed, log));
        if is_live || is_pending { self.discard(inner, dir, PathUser::of(log)).await } else { Ok(()) }
    }

    pub(super) fn note_vacated(&self, group: GroupId, dir: PathBuf) {
        self.vacated.borrow_mut().insert(group, dir);
    }

    /// Removes the directory that a move has left, after a checkpoint names the other one.
    pub(super) async fn remove_vacated(&self, inner: &Inner, log: &LogRef) -> Result<(), StorageError> {
        let _guard = self.gate.pass().await;
        self.discard_vacated(inner, log).await
    }

    /// The caller holds the gate.
    async fn discard_vacated(&self, inner: &Inner, log: &LogRef) -> Result<(), StorageError> {
        // The move has copied this very log.
        let user = PathUser { is_recovered: false, ..PathUser::of(log) };
        let vacated = self.vacated.borrow().get(&user.group).cloned();
        if let Some(dir) = vacated.filter(|dir| *dir != log.borrow().descriptor().dir) {
            self.discard(inner, &dir, user).await?;
        }
        self.vacated.borrow_mut().remove(&user.group);
        Ok(())
    }

    /// Renames an unused directory, and schedules its removal, unless the quarantine takes it. The caller holds the gate.
    async fn discard(&self, inner: &Inner, dir: &Path, user: PathUser) -> Result<(), StorageError> {
        let (disk, to) = (inner.shared.disk.as_ref(), dir.with_file_name(name_aside(dir, user.group, "delete")));
        if !rescue(disk, dir, user).await? {
            return Ok(());
        }
        let mut renamed = is_done(disk.rename(dir, &to).await);
        if renamed.is_err() {
            // An earlier move of the same replica may have left a directory with this name.
            remove_dir(disk, &to).await?;
            renamed = is_done(disk.rename(dir, &to).await);
        }
        if renamed.map_err(StorageError::io("rename", dir))? {
            self.doom(inner, to, true, 0);
        }
        Ok(())
    }

    /// Removes directories with the name of a log that is being created. They can be left from a replica whose
    /// write-ahead log was lost with its drive.
    pub(super) async fn remove_stale_directories(
        &self,
        inner: &Inner,
        dir: &Path,
        user: PathUser,
    ) -> Result<(), StorageError> {
        let others = inner.config.log_dirs.iter().filter_map(|log_dir| Some(log_dir.join(dir.file_name()?)));
        let twins: Vec<PathBuf> = others.filter(|other| other != dir).collect();
        let _guard = self.gate.pass().await;
        for place in [dir].into_iter().chain(twins.iter().map(PathBuf::as_path)) {
            self.discard(inner, place, user).await?;
        }
        Ok(())
    }

    /// Schedules the removal of directories that were renamed before the last stop, and of unfinished copies, whose
    /// moves restart.
    pub(super) async fn find_leftovers(&self, inner: &Inner, listings: Listings) -> Result<(), StorageError> {
        self.listings.set(listings.clone());
        for log_dir in &inner.config.log_dirs {
            let names = listings.of(inner.shared.disk.as_ref(), log_dir).await?;
            let mut stride = Stride::default();
            for name in names.others() {
                stride.advance().await;
                let text = name.to_str().unwrap_or_default();
                let unfinished = UnfinishedMove::parse(log_dir, text);
                let core = unfinished.as_ref().map_or(0, |it| inner.owners_at_start.of(it.group, inner.config.cores));
                let is_leftover = text.ends_with("-delete") || text.ends_with(FUTURE_SUFFIX);
                if is_leftover && core == inner.config.core {
                    self.doom(inner, log_dir.join(name), true, 0);
                    inner.unfinished_moves.borrow_mut().extend(unfinished);
                }
            }
        }
        Ok(())
    }
}

async fn remove(disk: &dyn Disk, due: &Doomed) -> io::Result<()> {
    let removed =
        if due.is_directory { disk.remove_dir_all(&due.path).await } else { disk.remove_file(&due.path).await };
    match is_done(removed) {
        // The replica's core has renamed another directory to this name meanwhile, and removes that itself.
        Err(error) if error.kind() == io::ErrorKind::DirectoryNotEmpty => Ok(()),
        removed => removed.map(drop),
    }
}

/// Returns false if the path does not exist.
fn is_done(result: io::Result<()>) -> io::Result<bool> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        result => result.map(|()| true),
    }
}

/// `<topic>-<partition>.<group>-<fate>`, such as Kafka's `-delete` directories. The group's id makes the name unique.
pub(crate) fn name_aside(dir: &Path, group: GroupId, fate: &str) -> String {
    let name = dir.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
    let suffix = format!(".{:032x}-{fate}", group.0);
    let kept: String = name.chars().take(NAME_LEN_MAX - suffix.len()).collect();
    kept + &suffix
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use bytes::Bytes;
    use futures::FutureExt as _;
    use futures::executor::block_on;

    use super::*;
    use crate::io::sim::SimDisk;

    /// The first core removes the directories from before the start, whichever core has their replicas.
    #[test]
    fn a_name_may_be_reused_while_another_core_removes_its_directory() {
        let (sim, aside, next) = (SimDisk::new(1), Path::new("/data/t-0.1-delete"), Path::new("/data/t-0"));
        for dir in [aside, next] {
            block_on(sim.create_dir_all(dir)).unwrap();
            block_on(sim.write_file(&dir.join("file"), Bytes::from_static(b"old"))).unwrap();
        }
        sim.change_faults(|faults| faults.one_at_a_time = true);
        let due = Doomed { path: aside.to_path_buf(), is_directory: true, due: Instant::now(), was_refused: false };
        let mut removal = Box::pin(remove(&sim, &due));
        assert!((&mut removal).now_or_never().is_none());
        block_on(sim.rename(next, aside)).unwrap();
        block_on(removal).unwrap();
        assert!(sim.content(&aside.join("file")).is_some());
    }
}
