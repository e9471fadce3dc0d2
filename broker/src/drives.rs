//! Drives that die. The node goes on without them, as Kafka does with directories that fail: the process starts itself anew, and replicas that
//! lay there, or whose write-ahead log did, are made again on others.

mod mounts;

use std::ffi::OsString;
use std::fs;
use std::io::{self, Write as _};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};
use thalweg_model::config::Config;
use thalweg_storage::io::direct_disk;
use thalweg_storage::store::{BEGIN_ANEW, LostCores, missing_cores};
use thalweg_storage::{StorageError, is_of_drive};

use self::mounts::Mounts;
use crate::cores::run_alone;

/// How often this process has started itself anew, one time soon after the other.
const RESTARTS: &str = "THALWEG_RESTARTS";
const RESTARTS_MAX: u32 = 3;
/// Whoever has run for so long was not started in vain.
const SOON: Duration = Duration::from_secs(60);

/// As of the process's start: when that was, and on which CPUs it may run.
static START: OnceLock<(Instant, Option<CpuSet>)> = OnceLock::new();

pub fn note_start() {
    START.get_or_init(|| (Instant::now(), sched_getaffinity(None).ok()));
}

/// Leaves directories out whose drives are dead, or not mounted. Where that leaves nothing, whoever needs them says what is wrong.
pub fn leave_dead_ones(config: &mut Config) {
    let before = Mounts::read(&config.log_dirs);
    let (mut alive, mut lost) = (Vec::new(), Vec::new());
    for dir in &config.log_dirs {
        let problem = match before.missing(dir) {
            Some(mount) => Some(format!("nothing is mounted on {}", mount.display())),
            None => probe(dir).err().filter(is_of_drive).map(|error| error.to_string()),
        };
        match problem {
            Some(problem) => {
                tracing::error!(dir = %dir.display(), problem, "this drive is dead: the node goes on without it, and makes its replicas again on others");
                lost.push(dir.clone());
            }
            None => alive.push(dir.clone()),
        }
    }
    if !alive.is_empty() {
        (config.log_dirs, config.lost_dirs) = (alive, lost);
    }
}

/// Cores whose write-ahead logs went with their drives: what was on them is made again from other nodes.
///
/// # Errors
/// When nobody knows that a drive went, or this node needs it.
pub fn lost_cores(config: &Config) -> Result<Option<LostCores>, String> {
    let dirs = config.log_dirs.clone();
    let missing = run_alone(async move { missing_cores(direct_disk(), &dirs).await })?;
    let missing = missing.map_err(|error| format!("the data of the last run cannot be read: {error}"))?;
    let Some(missing) = missing else { return Ok(None) };
    let listed = |dir: &Path| config.log_dirs.iter().chain(&config.lost_dirs).any(|listed| listed == dir);
    if config.lost_dirs.is_empty() && !Mounts::read(&config.log_dirs).are_all(listed) {
        // Perhaps only log.dirs is wrong.
        return Err(format!("{missing}; {BEGIN_ANEW}"));
    }
    if missing.lost.contains(&0) && config.founds_alone() {
        return Err(format!(
            "{missing}. The cluster's metadata was there, and controller.quorum.bootstrap.servers names no other node that may have it: \
             put the drive back"
        ));
    }
    tracing::error!(cores = ?missing.lost, of = missing.of, "the write-ahead logs of these cores are lost: their replicas are made again from other nodes");
    Ok(Some(missing))
}

/// What is left to do where what a core wrote down is damaged. Says nothing where its drive did not give it, or a newer release wrote it.
pub fn way_on_without(config: &Config, core: usize, error: &StorageError) -> String {
    if error.path().is_some() || matches!(error, StorageError::NewerVersion { .. }) {
        return String::new();
    }
    let dir = config.core_dir(core);
    let dir = dir.display();
    if config.founds_alone() {
        return format!("; no other node has what {dir} holds: only a backup of log.dirs helps");
    }
    format!(
        "; to go on without it, move {dir} away and start again: other nodes then give this core's replicas anew, and what has no other \
         replica is lost"
    )
}

/// What the cores of a drive knew that is back counts no more.
pub fn put_aside(dir: &Path) -> Result<(), String> {
    tracing::warn!(dir = %dir.display(), "this drive is back: what other nodes have made anew counts, not what it had");
    let owned = dir.to_path_buf();
    let put = run_alone(async move { thalweg_storage::store::put_aside(direct_disk(), &owned).await })?;
    put.map_err(|error| format!("the old state on {} is in the way: {error}", dir.display()))
}

/// Writes down which drives there are, for the next start.
pub fn note_mounts(config: &Config) {
    Mounts::read(&config.log_dirs).of_now(config).write(&config.log_dirs);
}

/// Whether a drive that made trouble is dead: starts the process anew then, which goes on without it. Returns where it is not, or the node
/// cannot do without it, or that was of no use.
pub fn restart_without(config: &Config, dir: &Path) {
    let Some(log_dir) = config.log_dirs.iter().find(|log_dir| dir.starts_with(log_dir)) else { return };
    let has_metadata = config.log_dirs.first() == Some(log_dir);
    if config.log_dirs.len() < 2 || has_metadata && config.founds_alone() {
        return;
    }
    match probe(log_dir) {
        Err(error) if is_of_drive(&error) => restart(log_dir, &error),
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
    tracing::error!(dir = %log_dir.display(), %error, "this drive is dead: starting anew without it");
    replace_process(count);
}

/// Once the process has stopped. Only returns, with why, where it cannot.
pub fn start_anew() -> String {
    replace_process(0)
}

fn replace_process(restarts: u32) -> String {
    // A thread that was pinned would leave the new process a single CPU.
    if let Some(cpus) = START.get().and_then(|(_, cpus)| *cpus) {
        let _ = sched_setaffinity(None, &cpus);
    }
    let arguments: Vec<OsString> = std::env::args_os().skip(1).collect();
    // The kernel ends what is under way to the drives before the new program begins.
    let failed = Command::new("/proc/self/exe").args(arguments).env(RESTARTS, restarts.to_string()).exec();
    let why = format!("the process cannot start itself anew: {failed}");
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
