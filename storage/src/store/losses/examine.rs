//! Compares each core's files with the evidence of what they held. It changes nothing, so a refused start can be
//! repeated with the right drive.
//!
//! **Invariant:** no kill or power cut leads to a finding.

use std::path::{Path, PathBuf};

use futures::{StreamExt as _, TryStreamExt as _, stream};

use super::reach::Reach;
use super::{CHECKPOINT, OWNERS_SEEN, SALVAGED, WAL, WalId};
use crate::error::StorageError;
use crate::io::Disk;
use crate::store::cores::{core_dir, core_named, find_cores, find_missing, has_count, names_in};
use crate::store::open::{read_checkpoint, read_producer_snapshots};
use crate::store::rehome::{staged_cores, staging_in};
use crate::store::returned::aside;
use crate::types::WalSequence;
use crate::wal::extent::{Ends, Extent, Spare, WalFiles};

/// Each holds a checkpoint in memory.
const CORES_AT_ONCE: usize = 4;

/// The proof that a core has forgotten records.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Finding {
    #[error("the directory is missing, with its write-ahead log and its checkpoint")]
    NoCore,
    #[error("the write-ahead log is missing or empty")]
    NoLog,
    #[error("the write-ahead log is not the one that belongs to the checkpoint")]
    ForeignLog,
    #[error("the write-ahead log and the checkpoint are not those that this core used last")]
    ForeignCore,
    #[error("file {0:020}.wal of the write-ahead log is missing")]
    NoFile(u64),
    #[error("file {number:020}.wal of the write-ahead log has {found} bytes, and had {expected}")]
    ShortFile { number: u64, found: u64, expected: u64 },
    #[error("the write-ahead log ends at record {found}, and had reached record {expected}")]
    OlderLog { found: WalSequence, expected: WalSequence },
    #[error("the checkpoint of the write-ahead log is missing")]
    NoCheckpoint,
    #[error("the checkpoint needs {0}, which is missing")]
    NoProducerSnapshot(String),
    #[error("the checkpoint covers the write-ahead log up to record {found}, and had reached record {expected}")]
    OlderCheckpoint { found: WalSequence, expected: WalSequence },
    #[error("records {first} to {last} are neither in the checkpoint nor in the write-ahead log")]
    Gap { first: WalSequence, last: WalSequence },
    #[error("an earlier start found the write-ahead log incomplete, and was interrupted")]
    Interrupted,
    #[error("{0}")]
    Damaged(String),
    /// The core's files agree with each other, but a peer knows of later ones.
    #[error("{0}")]
    Outdated(String),
    /// The core's files agree with each other, but another core may have continued its replicas.
    #[error("thalweg/owners, the list of migrated replicas, is missing, damaged or out of date")]
    NoOwners,
}

/// The conditions that count as findings.
#[derive(Clone, Copy, Default, Debug)]
pub struct Scrutiny {
    /// Other evidence shows that the cores have run, so none may be blank.
    pub has_run: bool,
    /// A missing core is a finding. Otherwise it is left to [`crate::store::missing_cores`].
    pub reports_missing_cores: bool,
    /// Missing cores are findings if they [`had_sole_copies`].
    pub reports_missing_sole_copies: bool,
    /// Reads everything, and damage is a finding. Otherwise damage stops the core when it opens.
    pub reports_damage: bool,
}

#[derive(Clone, Debug)]
pub struct CoreReport {
    pub core: usize,
    pub dir: PathBuf,
    pub finding: Option<Finding>,
    /// The record of the core's reach knows of a replica without another voter.
    pub has_sole_copies: bool,
    /// At least the last durable sequence, if the log is the one of the last run.
    last_sequence: Option<WalSequence>,
    highest_run: u64,
    pub(super) owners_generation: u64,
}

#[derive(Clone, Debug)]
pub struct Examination {
    pub cores: Vec<CoreReport>,
    /// A core is on a lost drive, or a change of the number of cores was interrupted.
    pub is_partial: bool,
}

impl Examination {
    /// The sum of all cores' sequences, if it can be compared with that of the last run.
    pub fn progress(&self) -> Option<u64> {
        if self.is_partial {
            return None;
        }
        self.cores.iter().map(|core| Some(core.last_sequence?.0)).sum()
    }

    /// The highest run that the identity of any log names.
    pub fn highest_run(&self) -> u64 {
        self.cores.iter().map(|core| core.highest_run).max().unwrap_or(0)
    }
}

/// Examines the cores of the last run. Must precede [`crate::store::rehome`].
///
/// # Errors
/// When the disk fails.
pub async fn examine(disk: &dyn Disk, log_dirs: &[PathBuf], scrutiny: Scrutiny) -> Result<Examination, StorageError> {
    for log_dir in log_dirs {
        if staged_cores(disk, &staging_in(log_dir)).await?.is_some() {
            return Ok(Examination { cores: Vec::new(), is_partial: true });
        }
    }

    let found = find_cores(disk, log_dirs).await?;
    // The start ends with a message about a core that has two directories.
    if found.iter().zip(found.iter().skip(1)).any(|((core, _), (next, _))| core == next) {
        return Ok(Examination { cores: Vec::new(), is_partial: true });
    }
    let examined = stream::iter(&found).map(|(core, dir)| examine_core(disk, log_dirs, *core, dir, scrutiny));
    let mut cores: Vec<CoreReport> = examined.buffered(CORES_AT_ONCE).try_collect().await?;

    let missing = match find_missing(disk, log_dirs, &found).await? {
        Some(missing) if scrutiny.reports_missing_cores => missing.lost,
        Some(missing) => {
            let is_reported =
                scrutiny.reports_missing_sole_copies && had_sole_copies(disk, log_dirs, &missing.lost).await?;
            if !is_reported {
                return Ok(Examination { cores, is_partial: true });
            }
            missing.lost
        }
        // The number of cores is gone. A node that has run had at least the first.
        None if !has_count(disk, log_dirs).await? => {
            let count = count_recorded_cores(disk, log_dirs).await?.max(usize::from(scrutiny.has_run));
            (0..count).filter(|core| found.iter().all(|(other, _)| other != core)).collect()
        }
        None => Vec::new(),
    };
    for core in missing {
        let report = examine_core(disk, log_dirs, core, &core_dir(log_dirs, core), scrutiny).await?;
        cores.push(CoreReport { finding: Some(Finding::NoCore), ..report });
    }
    Ok(Examination { cores, is_partial: false })
}

/// Whether one of these missing cores had a replica without another voter, by the records of their reach. A core whose
/// state is set aside on a returned drive does not count: the node restores its sole copies from there.
///
/// # Errors
/// When the disk fails.
pub async fn had_sole_copies(disk: &dyn Disk, log_dirs: &[PathBuf], missing: &[usize]) -> Result<bool, StorageError> {
    for core in missing.iter().copied() {
        let mut records = Records::default();
        let mut has_returned = false;
        for log_dir in log_dirs {
            records.all.extend(Reach::read(disk, log_dir, core).await?);
            let returned = names_in(disk, &aside(log_dir)).await?;
            has_returned |= returned.iter().any(|name| core_named(name) == Some(core));
        }

        if !has_returned && records.newest().is_some_and(|reach| reach.has_sole_copies) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The number of cores that the records of their reach prove. An earlier run may have had more than the last one.
async fn count_recorded_cores(disk: &dyn Disk, log_dirs: &[PathBuf]) -> Result<usize, StorageError> {
    let mut count = 0;
    for log_dir in log_dirs {
        let names = names_in(disk, &log_dir.join("thalweg")).await?;
        let cores = names.iter().filter_map(|name| name.to_str()?.strip_prefix("reach-")?.parse::<u16>().ok());
        count = cores.map(|core| usize::from(core) + 1).fold(count, usize::max);
    }
    Ok(count)
}

/// The end of an examination that did not find a core whole.
enum Unsound {
    Found(Finding),
    Failed(StorageError),
}

impl From<Finding> for Unsound {
    fn from(finding: Finding) -> Self {
        Self::Found(finding)
    }
}

impl From<StorageError> for Unsound {
    fn from(error: StorageError) -> Self {
        match error {
            StorageError::WalGap { first_missing, last_missing, .. } => {
                Self::Found(Finding::Gap { first: first_missing, last: last_missing })
            }
            other => Self::Failed(other),
        }
    }
}

/// Whether a file was read, and has invalid contents.
pub(super) const fn is_invalid(error: &StorageError) -> bool {
    use StorageError::{FileDamaged, ReplayFailed, WalCorrupt, WalGap, WalMalformed};
    matches!(error, FileDamaged { .. } | ReplayFailed { .. } | WalCorrupt { .. } | WalGap { .. } | WalMalformed { .. })
}

async fn examine_core(
    disk: &dyn Disk,
    log_dirs: &[PathBuf],
    core: usize,
    dir: &Path,
    scrutiny: Scrutiny,
) -> Result<CoreReport, StorageError> {
    let mut records = Records::default();
    for log_dir in log_dirs {
        let reach = Reach::read(disk, log_dir, core).await?;
        if dir.starts_with(log_dir) {
            records.id_on_own_drive = reach.as_ref().map(|reach| reach.id);
        }
        records.all.extend(reach);
    }

    let seen = disk.read_file(&dir.join(OWNERS_SEEN)).await.unwrap_or_default();
    let seen_generation: u64 = String::from_utf8_lossy(&seen).parse().unwrap_or(0);

    let mut report = CoreReport {
        core,
        dir: dir.to_path_buf(),
        finding: None,
        has_sole_copies: records.newest().is_some_and(|reach| reach.has_sole_copies),
        last_sequence: None,
        highest_run: records.newest().map_or(0, |reach| reach.id.run),
        owners_generation: records.newest().map_or(0, |reach| reach.owners_generation).max(seen_generation),
    };
    match check_core(disk, dir, &records, scrutiny).await {
        Ok(last_sequence) => report.last_sequence = last_sequence,
        Err(Unsound::Found(finding)) => report.finding = Some(finding),
        Err(Unsound::Failed(error)) if is_invalid(&error) && scrutiny.reports_damage => {
            report.finding = Some(Finding::Damaged(error.to_string()));
        }
        // The core reports these itself.
        Err(Unsound::Failed(error)) if is_invalid(&error) || matches!(error, StorageError::NewerVersion { .. }) => {}
        Err(Unsound::Failed(error)) => return Err(error),
    }
    Ok(report)
}

/// The records of one core's reach on all drives. Some may describe its earlier logs.
#[derive(Default)]
struct Records {
    all: Vec<Reach>,
    id_on_own_drive: Option<WalId>,
}

impl Records {
    fn newest(&self) -> Option<&Reach> {
        self.all.iter().max_by_key(|reach| (reach.id.run, reach.extent.durable, reach.extent.next_file_number))
    }

    /// The newest record of the log `id`.
    fn of(&self, id: WalId) -> Result<Option<&Reach>, Finding> {
        if self.id_on_own_drive.is_some_and(|recorded| recorded != id) {
            return Err(Finding::ForeignCore);
        }
        match self.newest() {
            Some(reach) if reach.id == id => Ok(Some(reach)),
            Some(reach) if reach.id.run >= id.run => Err(Finding::ForeignCore),
            _ => Ok(None),
        }
    }
}

/// Returns the last sequence of a whole log that has an identity.
async fn check_core(
    disk: &dyn Disk,
    dir: &Path,
    records: &Records,
    scrutiny: Scrutiny,
) -> Result<Option<WalSequence>, Unsound> {
    let names = names_in(disk, dir).await?;
    if names.iter().any(|name| name == Path::new(SALVAGED)) {
        return Err(Finding::Interrupted.into());
    }

    let checkpoint = checkpoint_sequence(disk, dir, &names).await?;
    let covered = checkpoint.unwrap_or_default();

    let named = WalId::among(&names);
    let wal_names = names_in(disk, &dir.join(WAL)).await?;
    let files = WalFiles::open(disk, &dir.join(WAL), &wal_names).await?;
    if files.highest_number().is_none() {
        // A change of the number of cores leaves a checkpoint with sequence 0, and no log yet.
        let was_emptied = checkpoint.is_none() && (scrutiny.has_run || !records.all.is_empty());
        let had_log = named.is_some() || covered > WalSequence::ZERO || was_emptied;
        return if had_log { Err(Finding::NoLog.into()) } else { Ok(None) };
    }

    let found = WalId::among(&wal_names);
    let reach = match named {
        Some(_) if named != found => return Err(Finding::ForeignLog.into()),
        Some(id) => records.of(id)?,
        None => records.newest().filter(|reach| Some(reach.id) == found),
    };

    let ends = files.ends(covered).await?;
    if let Some(reach) = reach {
        check_checkpoint(reach, checkpoint)?;
        check_files(&reach.extent, &files, ends, covered)?;
        check_successor(&reach.extent, &files, ends)?;
    }

    let expected = reach.map_or(covered, |reach| reach.extent.durable.max(covered));
    if ends.last_sequence < expected || ends.first_needed_file.is_none() || scrutiny.reports_damage {
        files.read(covered, &mut |_, _| ()).await?;
    }

    // A crash can leave all blocks in recycled files, if the checkpoint covers them. The next write then replaces them.
    let is_recycled = reach.is_some() && ends.newest_file.is_none() && expected == covered;
    if ends.last_sequence < expected && !is_recycled {
        let found = files.highest_sequence().await?;
        if found < expected {
            return Err(Finding::OlderLog { found, expected }.into());
        }
    }
    Ok(named.map(|_| ends.last_sequence.max(expected)))
}

/// `names` are the files in the core's directory.
async fn checkpoint_sequence(disk: &dyn Disk, dir: &Path, names: &[PathBuf]) -> Result<Option<WalSequence>, Unsound> {
    let Some(mut checkpoint) = read_checkpoint(disk, &dir.join(CHECKPOINT)).await? else { return Ok(None) };
    let mut producer_snapshots = checkpoint.producer_snapshot_paths().into_iter().map(|(number, _)| number.file_name());
    if let Some(missing) = producer_snapshots.find(|snapshot| names.iter().all(|name| name != Path::new(snapshot))) {
        return Err(Finding::NoProducerSnapshot(missing).into());
    }

    read_producer_snapshots(disk, &mut checkpoint).await?;
    Ok(Some(checkpoint.head.sequence))
}

fn check_checkpoint(reach: &Reach, checkpoint: Option<WalSequence>) -> Result<(), Finding> {
    let expected = reach.extent.covered;
    match checkpoint {
        None if reach.has_checkpoint => Err(Finding::NoCheckpoint),
        Some(found) if found < expected => Err(Finding::OlderCheckpoint { found, expected }),
        _ => Ok(()),
    }
}

/// The files also vouch for the records that were written after `recorded`.
fn check_files(recorded: &Extent, files: &WalFiles, ends: Ends, covered: WalSequence) -> Result<(), Finding> {
    let may_be_renamed = files.highest_number() >= Some(recorded.next_file_number);

    for file in &recorded.files {
        let number = file.number;
        // The last file may have taken further records.
        let is_complete = Some(file) != recorded.files.last() || ends.first_needed_file > Some(number);
        match files.len_bytes(number) {
            _ if is_complete && file.last_sequence <= covered => {}
            None if may_be_renamed => {}
            None => return Err(Finding::NoFile(number)),
            Some(found) if found < file.len_bytes => {
                return Err(Finding::ShortFile { number, found, expected: file.len_bytes });
            }
            Some(_) => {}
        }
    }
    Ok(())
}

/// The writer may have gone on to a spare after `recorded`. Without its blocks, the log looks as if it had not.
fn check_successor(recorded: &Extent, files: &WalFiles, ends: Ends) -> Result<(), Finding> {
    if let Some(Spare { number, len_bytes: expected }) = recorded.spare
        && ends.first_needed_file <= Some(number)
        && let Some(found) = files.len_bytes(number)
        && found < expected
    {
        return Err(Finding::ShortFile { number, found, expected });
    }

    let Some(last) = recorded.files.last() else { return Ok(()) };
    let successor = recorded.spare.map_or(last.number + 1, |spare| spare.number);

    let has_successor = ends.newest_file > Some(last.number) || files.len_bytes(successor).is_some();
    if has_successor || files.count() >= recorded.files_min { Ok(()) } else { Err(Finding::NoFile(successor)) }
}
