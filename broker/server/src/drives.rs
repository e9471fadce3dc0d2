//! Drive failures. Like Kafka, a node continues without a failed directory. The process restarts itself, and replicas
//! whose segments or write-ahead log were on that drive are rebuilt on the others.

pub mod encryption;
mod mounts;
pub(crate) mod quarantine;
pub mod wal_dir;
pub(crate) mod wal_space;

use std::ffi::OsString;
use std::fs;
use std::io::{self, Write as _};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};
use thalweg_model::config::{Config, ShellSyntax};
use thalweg_storage::dirs::LOCK_FILE;
use thalweg_storage::io::{HostLinks, Links as _, direct_disk};
use thalweg_storage::store::losses::had_sole_copies;
use thalweg_storage::store::{LostCores, REBUILD_ADVICE, missing_cores};
use thalweg_storage::{StorageError, is_drive_error};

use self::mounts::Mounts;
use crate::startup_io::run_alone;

/// The environment variable that counts restarts in quick succession.
const RESTARTS: &str = "THALWEG_RESTARTS";
const RESTARTS_MAX: u32 = 3;
/// The uptime after which the restart count resets.
const SOON: Duration = Duration::from_secs(60);

/// The process's start time and initial CPU affinity.
static START: OnceLock<(Instant, Option<CpuSet>)> = OnceLock::new();

pub fn note_start() {
    START.get_or_init(|| (Instant::now(), sched_getaffinity(None).ok()));
}

/// Refuses to create a directory such as `~` or `"`. One that exists stays in use, whatever its name.
pub fn refuse_misspelt_dirs(config: &Config) -> Result<(), String> {
    let mounts = Mounts::read(&config.log_dirs);
    // A directory on an unmounted drive is not created either.
    let data_dirs = config.log_dirs.iter().filter(|dir| mounts.missing(dir).is_none()).map(|dir| ("log.dirs", dir));
    let audit_dir = config.audit.file_dir.iter().filter(|_| config.audit.file_enable);
    let wal_dir = config.wal_dir.iter().map(|dir| ("thalweg.wal.dir", dir));
    for (key, dir) in data_dirs.chain(wal_dir).chain(audit_dir.map(|dir| ("thalweg.audit.file.dir", dir))) {
        let Some(syntax) = ShellSyntax::find(&dir.to_string_lossy()) else { continue };
        let existing = dir.ancestors().find(|above| above.try_exists().unwrap_or(true));
        let to_create = existing.and_then(|above| dir.strip_prefix(above).ok()).unwrap_or(dir);
        if ShellSyntax::find(&to_create.to_string_lossy()).is_some() {
            return Err(format!(
                "{key} {syntax}. To use the directory {} all the same, create it first",
                dir.display()
            ));
        }
    }
    Ok(())
}

/// Excludes directories on dead or unmounted drives. If none would remain, keeps them all, so that a later step reports
/// the error.
pub fn leave_dead_ones(config: &mut Config) {
    let before = Mounts::read(&config.log_dirs);
    let (mut alive, mut lost) = (Vec::new(), Vec::new());
    for dir in &config.log_dirs {
        let problem = match before.missing(dir) {
            Some(mount) => Some(format!("nothing is mounted on {}", mount.display())),
            // Another process has it, which the next step reports.
            None if matches!(HostLinks.try_lock(&dir.join(LOCK_FILE)), Ok(None)) => None,
            None => probe(dir).err().filter(is_drive_error).map(|error| error.to_string()),
        };
        match problem {
            Some(problem) => {
                tracing::error!(dir = %dir.display(), problem, "this drive is dead: the node continues without it and rebuilds its replicas on the other drives");
                lost.push(dir.clone());
            }
            None => alive.push(dir.clone()),
        }
    }
    if !alive.is_empty() {
        (config.log_dirs, config.lost_dirs) = (alive, lost);
    }
}

/// Finds the cores that lost their write-ahead logs with a drive. Their replicas are rebuilt from other nodes.
///
/// # Errors
/// If no known drive loss explains a missing log, or the node cannot run without it.
pub fn lost_cores(config: &Config) -> Result<Option<LostCores>, String> {
    let dirs = config.log_dirs.clone();
    let missing = run_alone(async move { missing_cores(direct_disk(), &dirs).await })?;
    let missing = missing.map_err(|error| format!("the data of the last run cannot be read: {error}"))?;
    let Some(missing) = missing else { return Ok(None) };
    let listed = |dir: &Path| config.log_dirs.iter().chain(&config.lost_dirs).any(|listed| listed == dir);
    if config.lost_dirs.is_empty() && !Mounts::read(&config.log_dirs).are_all(listed) {
        // Perhaps only log.dirs is wrong.
        return Err(format!("{missing}; {REBUILD_ADVICE}"));
    }
    if config.lost_dirs.is_empty() && (config.founds_alone() || lacks_sole_copies(config, &missing)?) {
        // No dead drive can return with the cores, and no peer may have their replicas. `preflight::begin_run` decides.
        return Ok(None);
    }
    if missing.lost.contains(&0) && config.founds_alone() {
        return Err(format!(
            "{missing}. The cluster's metadata was there, and controller.quorum.bootstrap.servers names no other node that may have it: \
             put the drive back"
        ));
    }
    tracing::error!(cores = ?missing.lost, of = missing.of, "the write-ahead logs of these cores are lost: their replicas are rebuilt from other nodes");
    Ok(Some(missing))
}

fn lacks_sole_copies(config: &Config, missing: &LostCores) -> Result<bool, String> {
    let dirs = config.log_dirs.clone();
    let cores = missing.lost.clone();
    let answer = run_alone(async move { had_sole_copies(direct_disk().as_ref(), &dirs, &cores).await })?;
    answer.map_err(|error| format!("the data of the last run cannot be read: {error}"))
}

/// Recovery advice for a core with damaged state. Empty for an I/O error or a newer release's format.
pub fn failure_advice(config: &Config, core: usize, error: &StorageError) -> String {
    if error.path().is_some() || matches!(error, StorageError::NewerVersion { .. }) {
        return String::new();
    }
    let dir = config.core_dir(core);
    let dir = dir.display();
    if config.founds_alone() {
        return format!(
            "; no other node has the data in {dir}: restore a backup of log.dirs, or run the same command once with --accept-data-loss to continue with what is left"
        );
    }
    format!(
        "; to continue with what is left, run the same command once with --accept-data-loss. If all of this core's \
         partitions have other replicas, you can instead move {dir} away and start again"
    )
}

/// Sets aside the outdated core state on a drive that has returned.
pub fn put_aside(dir: &Path) -> Result<(), String> {
    tracing::warn!(dir = %dir.display(), "this drive is back: setting its outdated state aside in favour of the rebuilt replicas");
    let owned = dir.to_path_buf();
    let put = run_alone(async move { thalweg_storage::store::put_aside(direct_disk(), &owned).await })?;
    put.map_err(|error| format!("cannot set aside the outdated state in {}: {error}", dir.display()))
}

/// A data directory of the last start that has none of the node's state, such as a wrong or replaced volume.
pub(crate) fn emptied_dir(config: &Config) -> Option<&PathBuf> {
    let former = Mounts::read(&config.log_dirs).into_dirs();
    if former.is_empty() && config.founds_alone() {
        return wal_dir::outlived_dir(config);
    }
    config.log_dirs.iter().find(|dir| former.contains(dir) && !dir.join("thalweg").exists())
}

/// Records the mount points for the next start.
pub fn note_mounts(config: &Config) {
    Mounts::read(&config.log_dirs).of_now(config).write(&config.log_dirs);
}

/// Tests a drive after an error, and restarts the process without it if it is dead. Returns if the drive works, the
/// node needs it, or the restart limit is reached.
pub fn restart_without(config: &Config, dir: &Path) {
    let Some(log_dir) = config.log_dirs.iter().find(|log_dir| dir.starts_with(log_dir)) else { return };
    let has_metadata = config.log_dirs.first() == Some(log_dir);
    if config.log_dirs.len() < 2 || has_metadata && config.founds_alone() {
        return;
    }
    match probe(log_dir) {
        Err(error) if is_drive_error(&error) => restart(log_dir, &error),
        _ => {}
    }
}

fn restart(log_dir: &Path, error: &io::Error) {
    let before = std::env::var(RESTARTS).ok().and_then(|count| count.parse::<u32>().ok()).unwrap_or(0);
    let began = START.get().map_or_else(Instant::now, |(began, _)| *began);
    let count = if began.elapsed() < SOON { before + 1 } else { 1 };
    if count > RESTARTS_MAX {
        return;
    }
    tracing::error!(dir = %log_dir.display(), %error, "this drive is dead: restarting without it");
    replace_process(count);
}

/// Re-executes the process after shutdown. Returns only on failure, with the reason.
pub fn start_anew() -> String {
    replace_process(0)
}

fn replace_process(restarts: u32) -> String {
    // A thread that was pinned would leave the new process a single CPU.
    if let Some(cpus) = START.get().and_then(|(_, cpus)| *cpus) {
        let _ = sched_setaffinity(None, &cpus);
    }
    let arguments: Vec<OsString> = std::env::args_os().skip(1).collect();
    crate::logging::flush();
    // The kernel ends all I/O in flight before the new program starts.
    let failed = Command::new("/proc/self/exe").args(arguments).env(RESTARTS, restarts.to_string()).exec();
    let why = format!("the process cannot restart itself: {failed}");
    tracing::error!("{why}");
    why
}

/// Writes a small file and makes it durable.
fn probe(dir: &Path) -> io::Result<()> {
    fs::create_dir_all(dir)?;
    let path: PathBuf = dir.join(".probe");
    let mut file = fs::File::create(&path)?;
    file.write_all(b"is it there?")?;
    file.sync_all()?;
    fs::remove_file(&path)
}
