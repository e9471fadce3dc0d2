//! The steps before any store opens: [`Inquiry::open`], and then [`Inquiry::begin_run`].
//!
//! Between them, the host of a node that has forgotten makes another directory id durable. The evidence stays until the
//! salvage is complete, so a crash repeats these steps.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use thalweg_storage::StorageError;
use thalweg_storage::io::Disk;
use thalweg_storage::log::LogDescriptor;
use thalweg_storage::quarantine;
use thalweg_storage::store::Owners;
use thalweg_storage::store::losses::{
    CoreReport, Examination, Finding, Salvage, Scrutiny, Slots, derive_lost_owners, examine, salvage,
};
use uuid::Uuid;

use super::runs::{Memory, Run, Runs};
use super::witness::{Beginning, Witness};

const RUNS: &str = "runs";
/// Both get the same value in turn, so a torn write or a flipped bit leaves one.
const RUN_SLOTS: usize = 2;
const PEERS: &str = "peers";
/// Holds a peer's proof, or [`Finding::NoOwners`], until the salvage is complete.
pub(super) const OUTDATED: &str = "outdated";
pub(super) const ACCEPTED: &str = "loss-accepted";

/// A write-ahead log of the default size covers less. Without an accepted loss, other nodes have the batches.
const ACCEPTED_READ_ON_MAX_BYTES: usize = 512 << 20;

/// The host's facts about a node before it starts.
pub struct Premises {
    pub log_dirs: Vec<PathBuf>,
    pub lost_dirs: Vec<PathBuf>,
    /// A data directory that the node has used, and that has none of its state.
    pub emptied_dir: Option<PathBuf>,
    /// Its settings name no other node.
    pub is_alone: bool,
    /// Something outside `thalweg/` shows that its cores have run.
    pub has_run: bool,
    /// An operator is about to accept a loss, so damaged files count as one.
    pub is_accepting: bool,
    /// Differs in a copy of the files.
    pub place: Option<u64>,
}

pub struct NewRun {
    /// No earlier process of the node had it.
    pub id: u64,
    pub directory: Uuid,
    pub cores: usize,
    /// For a node whose controller's log is gone.
    pub controller: LogDescriptor,
    /// The memory of one core for unflushed entries.
    pub unflushed_bytes: usize,
}

/// The evidence in a node's files about its past.
pub struct Inquiry {
    premises: Premises,
    /// `thalweg/` in the first data directory.
    home: PathBuf,
    examination: Examination,
    runs: Option<Runs>,
    memory: Memory,
    memory_file: PathBuf,
    is_accepted: bool,
    /// Replaces a lost list.
    derived_owners: Option<Owners>,
}

impl Inquiry {
    /// Changes no file.
    ///
    /// # Errors
    /// When the disk fails.
    pub async fn open(disk: &Rc<dyn Disk>, premises: Premises) -> Result<Self, StorageError> {
        let inquiry = Self::examine_cores(disk.as_ref(), premises).await?;
        inquiry.examine_owners(disk).await
    }

    async fn examine_cores(disk: &dyn Disk, premises: Premises) -> Result<Self, StorageError> {
        let home = premises.log_dirs.first().cloned().unwrap_or_default().join("thalweg");
        let is_accepted = read(disk, &home.join(ACCEPTED)).await?.is_some();
        let found = find_memory(disk, &premises.log_dirs).await?;
        let (memory_file, memory) = found.unwrap_or_else(|| (home.join(PEERS), Memory::default()));

        let mut stored = Vec::new();
        for log_dir in &premises.log_dirs {
            stored.extend(Slots::read(disk, &log_dir.join("thalweg").join(RUNS)).await?);
        }
        let runs = stored.iter().filter_map(|text| decode::<Runs>(text)).max_by_key(|runs| runs.current.number);

        let scrutiny = Scrutiny {
            // With runs, each core that has started has a record of its reach.
            has_run: premises.has_run && runs.is_none(),
            reports_missing_cores: premises.is_alone && premises.lost_dirs.is_empty(),
            reports_missing_sole_copies: premises.lost_dirs.is_empty(),
            reports_damage: is_accepted || premises.is_accepting,
        };
        let mut examination = examine(disk, &premises.log_dirs, scrutiny).await?;

        if let Some(proof) = read(disk, &home.join(OUTDATED)).await? {
            let proof = String::from_utf8_lossy(&proof).into_owned();
            let finding =
                if proof == Finding::NoOwners.to_string() { Finding::NoOwners } else { Finding::Outdated(proof) };
            for core in &mut examination.cores {
                core.finding.get_or_insert_with(|| finding.clone());
            }
        }
        Ok(Self { premises, home, examination, runs, memory, memory_file, is_accepted, derived_owners: None })
    }

    /// Without the list of owners any core may hold an outdated replica, so all have forgotten.
    async fn examine_owners(mut self, disk: &Rc<dyn Disk>) -> Result<Self, StorageError> {
        let reports_damage = self.is_accepted || self.premises.is_accepting;
        self.derived_owners =
            derive_lost_owners(disk, &self.premises.log_dirs, &self.examination.cores, reports_damage).await?;

        if self.derived_owners.is_some() {
            for core in &mut self.examination.cores {
                if matches!(core.finding, None | Some(Finding::Outdated(_))) {
                    core.finding = Some(Finding::NoOwners);
                }
            }
        }
        Ok(self)
    }

    fn losses(&self) -> impl Iterator<Item = (&CoreReport, &Finding)> {
        self.examination.cores.iter().filter_map(|core| Some((core, core.finding.as_ref()?)))
    }

    /// The node's losses, in one line.
    pub fn loss(&self) -> Option<String> {
        let (core, finding) = self.losses().next()?;
        let first = format!("{}: {finding}", core.dir.display());
        Some(match self.losses().count() {
            1 => first,
            count => format!("{first} ({count} cores are affected)"),
        })
    }

    /// The loss of a directory, in one line. By itself it needs no salvage: its replicas only count as damaged.
    pub fn emptied_dir(&self) -> Option<String> {
        let dir = self.premises.emptied_dir.as_ref()?;
        Some(format!("the data directory {} has lost its files", dir.display()))
    }

    /// The loss that stops the start, because no other node has some of the records.
    pub fn refusal(&self) -> Option<String> {
        if self.is_accepted {
            return None;
        }
        match self.loss() {
            Some(loss) => self.losses().any(|(core, _)| self.has_sole_copies(core)).then_some(loss),
            None if self.has_any_sole_copy() => self.emptied_dir(),
            None => None,
        }
    }

    pub fn needs_acceptance(&self) -> bool {
        self.refusal().is_some()
    }

    fn has_any_sole_copy(&self) -> bool {
        if self.examination.cores.is_empty() {
            return self.is_single() && !self.examination.is_partial;
        }
        self.examination.cores.iter().any(|core| self.has_sole_copies(core))
    }

    fn has_sole_copies(&self, core: &CoreReport) -> bool {
        self.is_single() || core.has_sole_copies
    }

    fn is_single(&self) -> bool {
        self.premises.is_alone && self.memory.peers.is_empty()
    }

    /// Whether the node has peers, and its files are not those that it last ran with.
    pub fn is_copy(&self) -> bool {
        let places = self.memory.place.zip(self.premises.place);
        !self.memory.peers.is_empty() && places.is_some_and(|(before, now)| before != now)
    }

    /// Lets the next start continue with what is left.
    ///
    /// # Errors
    /// When the disk fails.
    pub async fn accept(&self, disk: &dyn Disk) -> Result<(), StorageError> {
        disk.create_dir_all(&self.home).await.map_err(StorageError::io("create", &self.home))?;
        let path = self.home.join(ACCEPTED);
        disk.replace_file(&path, Bytes::new()).await.map_err(StorageError::io("write", &path))
    }

    /// Salvages the cores that have forgotten, and records the run.
    ///
    /// # Errors
    /// When the disk fails or is full.
    pub async fn begin_run(self, disk: &Rc<dyn Disk>, new: NewRun) -> Result<Witness, StorageError> {
        for log_dir in &self.premises.log_dirs {
            match quarantine::adopt_former(disk.as_ref(), log_dir).await {
                Ok(()) => {}
                Err(error @ StorageError::SyncFailed { .. }) => return Err(error),
                // A full drive must not stop the start, and the directories stay as they are.
                Err(error) => tracing::error!(%error, "cannot move a directory into the quarantine"),
            }
        }
        if self.loss().is_some() {
            self.salvage(disk, &new).await?;
        }

        let is_blank = !self.examination.is_partial && self.losses().count() == self.examination.cores.len();
        let is_copy = self.is_copy() && !is_blank;
        let last_number = self.runs.as_ref().map_or(0, |runs| runs.current.number).max(self.examination.highest_run());
        let run = Run { number: last_number + 1, id: new.id, directory: new.directory, progress: 0 };
        let is_outdated = self.losses().any(|(_, finding)| matches!(finding, Finding::Outdated(_) | Finding::NoOwners));
        let runs = match self.runs {
            Some(runs) if !is_blank && !is_outdated => runs.followed_by(run, self.examination.progress()),
            _ => Runs::only(run),
        };

        for log_dir in &self.premises.log_dirs {
            let dir = log_dir.join("thalweg");
            disk.create_dir_all(&dir).await.map_err(StorageError::io("create", &dir))?;
            let slots = Slots::open(disk.as_ref(), &dir.join(RUNS), RUN_SLOTS).await?;
            for slot in 0..RUN_SLOTS {
                slots.write(slot, &encode(&runs)).await?;
            }
        }
        remove(disk.as_ref(), &self.home, OUTDATED).await?;

        let beginning = Beginning {
            home: self.home,
            memory_file: self.memory_file,
            runs,
            place: self.premises.place,
            is_blank,
            is_copy,
            is_accepted: self.is_accepted,
        };
        Ok(Witness::new(beginning, self.memory, new.cores))
    }

    async fn salvage(&self, disk: &Rc<dyn Disk>, new: &NewRun) -> Result<(), StorageError> {
        assert!(!self.needs_acceptance(), "a sole copy is salvaged only after an operator has accepted its loss");
        let keeps_directory = self.runs.as_ref().is_some_and(|runs| runs.current.directory == new.directory);
        assert!(!keeps_directory, "a node that has forgotten takes another directory id first");

        if let Some(owners) = &self.derived_owners {
            self.replace_owners(disk.as_ref(), owners).await?;
        }

        let how = Salvage {
            log_dirs: self.premises.log_dirs.clone(),
            lost_dirs: self.premises.lost_dirs.clone(),
            controller: new.controller.clone(),
            read_on_max_bytes: if self.is_accepted { ACCEPTED_READ_ON_MAX_BYTES } else { new.unflushed_bytes },
            // Metadata that has forgotten a topic would let another take its name.
            sets_orphans_aside: self.is_accepted && self.premises.is_alone && !self.examination.is_partial,
        };
        salvage(disk, &self.examination.cores, &how).await
    }

    async fn replace_owners(&self, disk: &dyn Disk, owners: &Owners) -> Result<(), StorageError> {
        for log_dir in &self.premises.log_dirs {
            let dir = log_dir.join("thalweg");
            disk.create_dir_all(&dir).await.map_err(StorageError::io("create", &dir))?;
            disk.sync_dir(log_dir).await.map_err(StorageError::sync(log_dir))?;
        }

        // The list removes the evidence, and a crash must still repeat the salvage.
        let proof = self.home.join(OUTDATED);
        let text = Bytes::from(Finding::NoOwners.to_string());
        disk.replace_file(&proof, text).await.map_err(StorageError::io("write", &proof))?;
        owners.spread(disk, &self.premises.log_dirs).await
    }
}

/// The memory of the peers, and its file. That stays in its directory when `log.dirs` changes its order.
async fn find_memory(disk: &dyn Disk, log_dirs: &[PathBuf]) -> Result<Option<(PathBuf, Memory)>, StorageError> {
    for log_dir in log_dirs {
        let path = log_dir.join("thalweg").join(PEERS);
        if let Some(text) = read(disk, &path).await? {
            return Ok(Some((path, decode(&text).unwrap_or_default())));
        }
    }
    Ok(None)
}

async fn read(disk: &dyn Disk, path: &Path) -> Result<Option<Bytes>, StorageError> {
    match disk.read_file(path).await {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        read => read.map(Some).map_err(StorageError::io("read", path)),
    }
}

pub(super) async fn remove(disk: &dyn Disk, dir: &Path, name: &str) -> Result<(), StorageError> {
    let path = dir.join(name);
    match disk.remove_file(&path).await {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        Err(error) => Err(StorageError::io("remove", &path)(error)),
        Ok(()) => disk.sync_dir(dir).await.map_err(StorageError::sync(dir)),
    }
}

/// A line of JSON, and a line with its checksum.
pub(super) fn encode(value: &impl Serialize) -> Bytes {
    let json = serde_json::to_string(value).expect("numbers and ids are valid JSON");
    format!("{json}\n{:08x}\n", crc32c::crc32c(json.as_bytes())).into()
}

/// Ignores later lines, which a longer text may have left. A torn text proves nothing.
fn decode<T: DeserializeOwned>(text: &[u8]) -> Option<T> {
    let mut lines = text.split(|byte| *byte == b'\n');
    let json = lines.next()?;
    let checksum = format!("{:08x}", crc32c::crc32c(json));
    if lines.next()? == checksum.as_bytes() { serde_json::from_slice(json).ok() } else { None }
}
