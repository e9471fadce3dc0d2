//! `thalweg.wal.dir`. A core's `wal` is a directory in the core's state, or a symbolic link to a directory of its own in
//! `thalweg.wal.dir`. Everything else finds the write-ahead log through that name.
//!
//! A move copies the files, and then creates `wal.next` beside `wal`. From then on the move is final: `wal.next`
//! replaces `wal`, after a crash at the next start.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use super::path_file;
use super::wal_choice::{Candidate, Owner, choose};
use crate::error::StorageError;
use crate::io::{Disk, Links, Lock, PlantedBug};
use crate::log::forgotten::is_lost;
use crate::log::remove_dir;
use crate::store::{Lost, rehome};

/// A running node locks this file in each data directory.
pub const LOCK_FILE: &str = ".lock";

const WAL: &str = "wal";
const NEXT: &str = "wal.next";
const PARTIAL: &str = "wal.partial";
/// In a linked log: the directory of the core that writes it.
const OWNER: &str = "owner";
/// The same directory as `log.dirs` spells it. A link in that path may be lost together with the directory.
const OWNER_ALIAS: &str = "owner-alias";
/// The start of the names in `thalweg.wal.dir`. A random id follows, so nodes may share the directory.
const PREFIX: &str = "thalweg-wal-";

/// The parents of the cores' directories, in a data directory.
const CORES: &str = "thalweg";
const RETURNED_CORES: &str = "thalweg/returned";

/// The reason why a node cannot start with its write-ahead logs.
#[derive(Debug, thiserror::Error)]
pub enum WalDirError {
    #[error(
        "the write-ahead log of {} is missing: {} does not exist. Mount its drive, or set thalweg.wal.dir to its \
         present place. If it is lost for good, create that directory and keep all data directories",
        core.display(),
        log.display()
    )]
    Missing { core: PathBuf, log: PathBuf },

    #[error(
        "{} links to the write-ahead log {}, which another process uses. If this node is a copy, set thalweg.wal.dir \
         to the copy of that drive",
        core.display(),
        log.display()
    )]
    InUse { core: PathBuf, log: PathBuf },

    #[error("thalweg.wal.dir: {0}")]
    Storage(#[from] StorageError),

    #[error("cannot assign the existing data to this node's cores: {0}")]
    Rehome(StorageError),
}

/// The directories of a node's settings.
#[derive(Clone, Default, Debug)]
pub struct WalPlaces {
    /// The caller has locked these.
    pub log_dirs: Vec<PathBuf>,
    pub wal_dir: Option<PathBuf>,
    /// `log.dirs` of the previous start. The owner of a log that names none is sought there.
    pub former_log_dirs: Vec<PathBuf>,
    /// The names of further logs count up from this number.
    pub random_id: u128,
}

/// The linked write-ahead logs of a node. It holds their locks, and must live as long as the node writes.
#[derive(Default)]
pub struct WalDirs {
    places: WalPlaces,
    /// By resolved path.
    held: BTreeMap<PathBuf, LockedDir>,
}

struct LockedDir {
    is_writable: bool,
    _lock: Lock,
}

#[derive(Clone, Copy)]
struct Files<'a> {
    disk: &'a dyn Disk,
    links: &'a dyn Links,
}

impl WalDirs {
    /// Finds and locks each core's log. Afterwards its `wal` may be read, but not yet written.
    ///
    /// # Errors
    /// If a log is missing or in use, or its drive fails.
    pub async fn claim(disk: &dyn Disk, links: &dyn Links, places: WalPlaces) -> Result<Self, WalDirError> {
        let files = Files { disk, links };
        let mut dirs = Self { places, held: BTreeMap::new() };
        for core in dirs.cores_in(files, CORES).await? {
            dirs.claim_log_of(files, &core).await?;
        }

        for core in dirs.cores_in(files, RETURNED_CORES).await? {
            match dirs.claim_log_of(files, &core).await {
                // The node has run without this core.
                Err(WalDirError::Missing { .. }) => {}
                claimed => claimed?,
            }
        }
        Ok(dirs)
    }

    /// Replaces each log that may only be read with a copy. Afterwards every core's `wal` may be written.
    ///
    /// # Errors
    /// If a drive fails or is full.
    pub async fn make_writable(&mut self, disk: &dyn Disk, links: &dyn Links) -> Result<(), WalDirError> {
        let files = Files { disk, links };
        if let Some(dir) = &self.places.wal_dir {
            disk.create_dir_all(dir).await.map_err(StorageError::io("create", dir))?;
        }

        for (core, log) in self.linked_logs(files).await? {
            if !self.is_writable(&log) {
                self.move_log_of(files, &core).await?;
                self.held.remove(&log);
                tracing::warn!(log = %log.display(), "this node continues in a copy of this write-ahead log, and leaves it unchanged");
            }
        }
        Ok(())
    }

    /// Runs [`rehome`], and moves each log to where the settings want it. Afterwards the stores may open.
    ///
    /// # Errors
    /// If a drive fails or is full. A log whose copy fails stays where it is.
    pub async fn prepare(
        &mut self,
        disk: Rc<dyn Disk>,
        links: &dyn Links,
        cores: usize,
        lost: &Lost,
    ) -> Result<(), WalDirError> {
        let files = Files { disk: disk.as_ref(), links };
        self.make_writable(files.disk, links).await?;

        let before = self.linked_logs(files).await?;
        rehome(Rc::clone(&disk), &self.places.log_dirs, cores, lost).await.map_err(WalDirError::Rehome)?;
        let mut after: BTreeSet<PathBuf> = self.linked_logs(files).await?.into_values().collect();
        after.extend(self.kept_logs(files).await?);
        for log in before.values().filter(|log| has_prefix(log) && !after.contains(*log)) {
            // The rehoming has put its records into checkpoints.
            assert!(self.is_writable(log), "{} is not this node's", log.display());
            if !files.named(log, "").await?.iter().any(|file| is_lost(file)) {
                remove_dir(files.disk, log).await?;
            }
            self.held.remove(log);
        }

        if self.places.wal_dir.is_some() {
            for core in self.cores_in(files, CORES).await? {
                if files.link_of(&core)?.is_none() {
                    self.move_log_of(files, &core).await?;
                }
            }
        }
        self.record_aliases(files).await?;
        Ok(self.report_unused(files).await?)
    }

    async fn record_aliases(&self, files: Files<'_>) -> Result<(), StorageError> {
        let mut logs = self.linked_logs(files).await?;
        logs.retain(|_, log| has_prefix(log) && self.is_writable(log));
        if logs.is_empty() {
            return Ok(());
        }

        for log_dir in &self.places.log_dirs {
            let log_dir = std::path::absolute(log_dir).map_err(StorageError::io("find", log_dir))?;
            for alias in files.named(&log_dir.join(CORES), "core-").await? {
                if let Some(core) = files.resolve(&alias)?
                    && let Some(log) = logs.get(&core)
                {
                    path_file::refresh(files.disk, &log.join(OWNER_ALIAS), &alias).await?;
                }
            }
        }
        Ok(())
    }

    async fn claim_log_of(&mut self, files: Files<'_>, core: &Path) -> Result<(), WalDirError> {
        files.finish_move(core).await?;
        let Some(target) = files.link_of(core)? else { return Ok(()) };
        let log = self.choose_log(files, core, &target).await?;

        let in_use = || WalDirError::InUse { core: core.to_path_buf(), log: log.dir.clone() };
        let lock = files.try_lock(&log.dir)?.ok_or_else(in_use)?;
        if let Owner::Other(other) = &log.owner {
            if files.is_running(other) {
                return Err(in_use());
            }
            tracing::warn!(
                log = %log.dir.display(),
                owner = %other.display(),
                "this node is a copy without a write-ahead log of its own: the original's fits only if that node has not run after the copy was made"
            );
        }

        if log.is_writable() {
            path_file::refresh(files.disk, &log.dir.join(OWNER), core).await?;
        }
        if !links_to(files.links, core, &log.dir) {
            files.link(core, &log.dir).await?;
        }
        self.held.insert(log.dir.clone(), LockedDir { is_writable: log.is_writable(), _lock: lock });
        Ok(())
    }

    async fn choose_log(&self, files: Files<'_>, core: &Path, target: &Path) -> Result<Candidate, WalDirError> {
        if files.disk.has_planted(PlantedBug::TrustedLinks) {
            return Ok(Candidate { dir: target.to_path_buf(), owner: Owner::ThisCore, is_named: true });
        }

        let expected = match self.places.wal_dir.as_ref().zip(target.file_name()) {
            Some((wal_dir, name)) if has_prefix(target) => wal_dir.join(name),
            _ => target.to_path_buf(),
        };
        let namesake = self.inspect(files, core, &expected).await?;
        let linked = match self.inspect(files, core, target).await {
            // The link may lead to a dead drive, or to another user's node.
            Err(_) if namesake.is_some() => None,
            linked => linked?,
        };

        let missing = if namesake.is_some() { target.to_path_buf() } else { expected };
        choose(linked, namesake).ok_or_else(|| WalDirError::Missing { core: core.to_path_buf(), log: missing })
    }

    async fn inspect(&self, files: Files<'_>, core: &Path, dir: &Path) -> Result<Option<Candidate>, StorageError> {
        let Some(dir) = files.resolve(dir)? else { return Ok(None) };
        let is_named = match &self.places.wal_dir {
            Some(wal_dir) => files.resolve(wal_dir)?.as_deref() == dir.parent(),
            // An operator's own link is a part of the data directory.
            None => !has_prefix(&dir),
        };

        let suspects: Vec<PathBuf> = match path_file::read(files.disk, &dir.join(OWNER)).await? {
            Some(recorded) if recorded == core => return Ok(Some(Candidate { dir, owner: Owner::ThisCore, is_named })),
            Some(recorded) => vec![recorded],
            None => {
                let name = core.file_name().unwrap_or_default();
                self.places.former_log_dirs.iter().map(|log_dir| log_dir.join(CORES).join(name)).collect()
            }
        };
        let other = suspects.into_iter().find(|suspect| is_rival(files.links, suspect, core, &dir));
        Ok(Some(Candidate { dir, owner: other.map_or(Owner::Nobody, Owner::Other), is_named }))
    }

    /// Copies a log to where the settings want it, and switches to the copy. A linked source stays.
    async fn move_log_of(&mut self, files: Files<'_>, core: &Path) -> Result<(), WalDirError> {
        let Some(wal_dir) = &self.places.wal_dir else {
            let copy = core.join(PARTIAL);
            files.copy_log(core, &copy).await?;
            files.disk.rename(&copy, &core.join(NEXT)).await.map_err(StorageError::io("rename", &copy))?;
            return Ok(files.finish_move(core).await?);
        };

        let wal_dir = files.resolve_existing(wal_dir)?;
        self.places.random_id = self.places.random_id.wrapping_add(1);
        let copy = wal_dir.join(format!("{PREFIX}{:032x}", self.places.random_id));
        files.copy_log(core, &copy).await?;
        path_file::refresh(files.disk, &copy.join(OWNER), core).await?;
        for parent in wal_dir.ancestors().take(2) {
            files.sync(parent).await?;
        }

        let in_use = || WalDirError::InUse { core: core.to_path_buf(), log: copy.clone() };
        let lock = files.try_lock(&copy)?.ok_or_else(in_use)?;
        files.link(core, &copy).await?;
        self.held.insert(copy, LockedDir { is_writable: true, _lock: lock });
        Ok(())
    }

    /// Such logs are never deleted: their node may be stopped, or its data directory may be away.
    async fn report_unused(&self, files: Files<'_>) -> Result<(), StorageError> {
        let Some(wal_dir) = &self.places.wal_dir else { return Ok(()) };
        let mut unused = files.named(&files.resolve_existing(wal_dir)?, PREFIX).await?;
        unused.retain(|log| !self.held.contains_key(log));
        if !unused.is_empty() {
            tracing::info!(
                ?unused,
                "this node does not use these write-ahead logs; a log's file `owner` names its core"
            );
        }
        Ok(())
    }

    fn is_writable(&self, log: &Path) -> bool {
        self.held.get(log).is_some_and(|held| held.is_writable)
    }

    /// The resolved directories of the cores.
    async fn cores_in(&self, files: Files<'_>, parent: &str) -> Result<Vec<PathBuf>, StorageError> {
        let mut cores = Vec::new();
        for log_dir in &self.places.log_dirs {
            for core in files.named(&log_dir.join(parent), "core-").await? {
                // An operator may have set one aside as `core-1.damaged`.
                let number = core.file_name().and_then(|name| name.to_str()?.strip_prefix("core-"));
                if number.is_some_and(|number| number.parse::<usize>().is_ok()) {
                    cores.push(files.resolve_existing(&core)?);
                }
            }
        }
        Ok(cores)
    }

    /// The logs of the returned drives' states that the quarantine keeps.
    async fn kept_logs(&self, files: Files<'_>) -> Result<Vec<PathBuf>, StorageError> {
        let mut logs = Vec::new();
        for log_dir in &self.places.log_dirs {
            for state in files.named(&log_dir.join(CORES), "returned-").await? {
                for core in files.named(&state, "core-").await? {
                    if let Some(target) = files.link_of(&core)? {
                        logs.extend(files.resolve(&target)?);
                    }
                }
            }
        }
        Ok(logs)
    }

    /// The existing logs that cores link to, by core.
    async fn linked_logs(&self, files: Files<'_>) -> Result<BTreeMap<PathBuf, PathBuf>, StorageError> {
        let mut logs = BTreeMap::new();
        for parent in [CORES, RETURNED_CORES] {
            for core in self.cores_in(files, parent).await? {
                if let Some(target) = files.link_of(&core)?
                    && let Some(log) = files.resolve(&target)?
                {
                    logs.insert(core, log);
                }
            }
        }
        Ok(logs)
    }
}

impl Files<'_> {
    fn link_of(self, core: &Path) -> Result<Option<PathBuf>, StorageError> {
        let wal = core.join(WAL);
        let target = self.links.read_link(&wal).map_err(StorageError::io("read", &wal))?;
        Ok(target.map(|target| core.join(target)))
    }

    /// Releases before 0.4.0 lock only their data directories.
    fn is_running(self, core: &Path) -> bool {
        let Some(log_dir) = core.ancestors().nth(2) else { return false };
        matches!(self.links.try_lock(&log_dir.join(LOCK_FILE)), Ok(None))
    }

    async fn copy_log(self, core: &Path, to: &Path) -> Result<(), StorageError> {
        assert!(self.resolve(to)?.is_none(), "{} exists", to.display());
        tracing::info!(core = %core.display(), to = %to.display(), "a write-ahead log moves");
        self.disk.create_dir_all(to).await.map_err(StorageError::io("create", to))?;

        let mut sources = self.named(&core.join(WAL), "").await?;
        sources.retain(|file| !file.ends_with(OWNER) && !file.ends_with(OWNER_ALIAS));
        for file in &sources {
            let copy = to.join(file.file_name().unwrap_or_default());
            if let Err(error) = self.links.copy_file(file, &copy) {
                // The drive may be full. Only the first error is reported.
                let _ = remove_dir(self.disk, to).await;
                return Err(StorageError::io("copy a write-ahead log to", &copy)(error));
            }
        }
        self.sync(to).await
    }

    async fn link(self, core: &Path, log: &Path) -> Result<(), StorageError> {
        let next = core.join(NEXT);
        self.links.create_link(&next, log).map_err(StorageError::io("create", &next))?;
        self.finish_move(core).await
    }

    /// Changes only the core's own directory: the removal of a link leaves its target.
    async fn finish_move(self, core: &Path) -> Result<(), StorageError> {
        remove_dir(self.disk, &core.join(PARTIAL)).await?;
        let next = core.join(NEXT);
        if !self.named(core, NEXT).await?.contains(&next) {
            return Ok(());
        }

        self.sync(core).await?;
        remove_dir(self.disk, &core.join(WAL)).await?;
        self.disk.rename(&next, &core.join(WAL)).await.map_err(StorageError::io("rename", &next))?;
        self.sync(core).await
    }

    /// The entries of `dir` whose names start with `prefix`.
    async fn named(self, dir: &Path, prefix: &str) -> Result<Vec<PathBuf>, StorageError> {
        let names = match self.disk.read_dir(dir).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            names => names.map_err(StorageError::io("list", dir))?,
        };
        let matching = names.iter().filter(|name| name.to_string_lossy().starts_with(prefix));
        Ok(matching.map(|name| dir.join(name)).collect())
    }

    fn resolve(self, path: &Path) -> Result<Option<PathBuf>, StorageError> {
        self.links.resolve(path).map_err(StorageError::io("find", path))
    }

    fn resolve_existing(self, path: &Path) -> Result<PathBuf, StorageError> {
        self.resolve(path)?.ok_or_else(|| StorageError::io("find", path)(io::ErrorKind::NotFound.into()))
    }

    fn try_lock(self, path: &Path) -> Result<Option<Lock>, StorageError> {
        self.links.try_lock(path).map_err(StorageError::io("lock", path))
    }

    async fn sync(self, dir: &Path) -> Result<(), StorageError> {
        self.disk.sync_dir(dir).await.map_err(StorageError::sync(dir))
    }
}

/// The cores that the logs in `wal_dir` name, by their resolved and their configured paths.
/// Unreadable logs are skipped, as they may be another user's.
pub async fn recorded_cores(disk: &dyn Disk, wal_dir: &Path) -> Vec<PathBuf> {
    let names = disk.read_dir(wal_dir).await.unwrap_or_default();
    let mut cores = Vec::new();
    for name in names.iter().filter(|name| has_prefix(name)) {
        for file in [OWNER, OWNER_ALIAS] {
            cores.extend(path_file::read(disk, &wal_dir.join(name).join(file)).await.unwrap_or_default());
        }
    }
    cores
}

/// For offline tools: the core that owns the log behind the link `wal`, if that is not the link's own core.
pub fn other_owner(
    links: &dyn Links,
    wal: &Path,
    read_file: impl FnOnce(PathBuf) -> io::Result<Vec<u8>>,
) -> Option<PathBuf> {
    let core = links.resolve(wal.parent()?).ok()??;
    let log = links.resolve(wal).ok()??;
    let recorded = path_file::decode(&read_file(log.join(OWNER)).ok()?)?;
    is_rival(links, &recorded, &core, &log).then_some(recorded)
}

/// Whether `suspect` is another core than `core`, and links to `log`.
fn is_rival(links: &dyn Links, suspect: &Path, core: &Path, log: &Path) -> bool {
    match links.resolve(suspect) {
        Ok(Some(suspect)) => suspect != core && links_to(links, &suspect, log),
        Ok(None) => false,
        // It may belong to another user. The doubt costs only a copy of the log.
        Err(_) => links_to(links, core, log),
    }
}

fn links_to(links: &dyn Links, core: &Path, log: &Path) -> bool {
    links.resolve(&core.join(WAL)).is_ok_and(|target| target.as_deref() == Some(log))
}

fn has_prefix(log: &Path) -> bool {
    log.file_name().is_some_and(|name| name.to_string_lossy().starts_with(PREFIX))
}
