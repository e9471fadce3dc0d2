//! The process's log; see `docs/operations/logging.md`.
//!
//! An event passes [`levels`] and the flood limit, becomes one line, and goes to stderr and to the ring of recent lines.
//!
//! Operators rely on the names of the loggers on that page. A module that writes their lines from another path names
//! the logger as its `target`.
//!
//! Three field names have a fixed meaning:
//! - `%group` with a number is a Raft group. The line gains its topic and partition. Pass a client's group as `&str`.
//! - `node` is the node that the line is about. The writing node is added here.
//! - `client` is a client's address.

mod flood;
pub mod levels;
mod line;
mod names;
mod recent;
mod stderr;
mod subscriber;

use std::io::{self, IsTerminal as _};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use thalweg_model::config::Config;
use thalweg_model::config::loggers::LogFormat;
use thalweg_model::metadata::ClusterImage;
use thalweg_protocol::{NodeId, PartitionIndex};
use thalweg_raft_types::GroupId;
use tracing::Level;

use self::flood::FloodLimit;
use self::line::Line;
use self::recent::Recent;
use self::stderr::Stderr;

/// How often levels expire and losses are reported.
const UPKEEP_INTERVAL: Duration = Duration::from_secs(1);
const LEVELS: [(Level, &str); 5] = [
    (Level::ERROR, "error"),
    (Level::WARN, "warn"),
    (Level::INFO, "info"),
    (Level::DEBUG, "debug"),
    (Level::TRACE, "trace"),
];

static LOG: OnceLock<Log> = OnceLock::new();
static WRITTEN: [AtomicU64; LEVELS.len()] = [const { AtomicU64::new(0) }; LEVELS.len()];
static SUPPRESSED: AtomicU64 = AtomicU64::new(0);
static DROPPED: AtomicU64 = AtomicU64::new(0);

/// Shared by all threads. Only enabled lines take its locks, and no lock is held during I/O.
struct Log {
    node: NodeId,
    format: LogFormat,
    colours: bool,
    flood: Mutex<FloodLimit>,
    recent: Mutex<Recent>,
    /// The newest image, then the one before, which still names the replicas that are being removed.
    images: Mutex<[Arc<ClusterImage>; 2]>,
    stderr: Stderr,
}

/// Line counts since the start of the process.
pub struct Stats {
    /// Lines that passed their level and the flood limit, by the level's name.
    pub lines: [(&'static str, u64); LEVELS.len()],
    /// Lines above the flood limit.
    pub suppressed: u64,
    /// Lines lost because stderr was blocked or failed.
    pub dropped: u64,
}

/// Installs the log. Earlier events are discarded.
///
/// # Errors
/// If a thread cannot start, or a log is already installed.
pub fn start(config: &Config) -> io::Result<()> {
    let stderr = Stderr::open()?;
    let log = LOG.get_or_init(|| Log {
        node: config.node_id,
        format: config.log_format,
        colours: config.log_format == LogFormat::Text && io::stderr().is_terminal(),
        flood: Mutex::new(FloodLimit::new(config.log_lines_per_second)),
        recent: Mutex::default(),
        images: Mutex::default(),
        stderr,
    });
    thalweg_replica::errors::report_fatal_with(report_exit);
    let loaded = levels::load_environment();
    tracing::subscriber::set_global_default(log).map_err(io::Error::other)?;
    if let Err(error) = loaded {
        tracing::warn!(%error, "THALWEG_LOG is invalid and ignored; expected, for example, info,thalweg_broker::net=debug");
    }
    thread::Builder::new().name("log-upkeep".to_owned()).spawn(move || {
        loop {
            thread::sleep(UPKEEP_INTERVAL);
            levels::expire(Instant::now());
            log.report_losses();
        }
    })?;
    Ok(())
}

/// Supplies the topic and partition of each Raft group.
pub fn adopt(image: &Arc<ClusterImage>) {
    let Some(log) = LOG.get() else { return };
    let [newest, _] = lock(&log.images).clone();
    // The oldest image is freed after the lock is released.
    let _old = std::mem::replace(&mut *lock(&log.images), [Arc::clone(image), newest]);
}

/// Waits briefly until stderr has all lines. Call it before the process exits or replaces itself.
pub fn flush() {
    if let Some(log) = LOG.get() {
        log.report_losses();
        log.stderr.flush();
    }
}

/// Reopens stderr by its name if it is a file, for log rotation.
pub fn reopen() {
    if let Some(Err(error)) = LOG.get().map(|log| log.stderr.reopen()) {
        tracing::error!(%error, "cannot reopen the log's file, so the log continues in this one");
    }
}

/// Writes the reason for an exit after all earlier lines, at any level. A panic hook may call it.
pub fn report_exit(reason: &str) {
    let plain = reason.lines().map(|text| format!("thalwegd: {}\n", line::escape(text))).collect();
    let Some(log) = LOG.get() else { return eprint!("{plain}") };
    log.stderr.write(match log.format {
        LogFormat::Text => plain,
        LogFormat::Json => Line::new(Level::ERROR, "thalwegd", reason).json(log.node),
    });
    log.stderr.flush();
}

/// The latest lines, oldest first.
pub fn recent() -> String {
    let lines = LOG.get().map(|log| lock(&log.recent).clone());
    lines.map(Recent::into_text).unwrap_or_default()
}

pub fn stats() -> Stats {
    let mut lines = LEVELS.map(|(_, name)| (name, 0));
    for ((_, count), written) in lines.iter_mut().zip(&WRITTEN) {
        *count = written.load(Ordering::Relaxed);
    }
    Stats { lines, suppressed: SUPPRESSED.load(Ordering::Relaxed), dropped: DROPPED.load(Ordering::Relaxed) }
}

impl Log {
    fn write(&self, line: &Line) {
        let text = match self.format {
            LogFormat::Text => line.text(self.node, false),
            LogFormat::Json => line.json(self.node),
        };
        if let Some((_, written)) = LEVELS.iter().zip(&WRITTEN).find(|((level, _), _)| *level == line.level) {
            written.fetch_add(1, Ordering::Relaxed);
        }
        lock(&self.recent).push(line.level, &text);
        self.stderr.write(if self.colours { line.text(self.node, true) } else { text });
    }

    fn partition_of(&self, group: GroupId) -> Option<(Arc<str>, PartitionIndex)> {
        if group == GroupId::CONTROLLER {
            return Some(("__cluster_metadata".into(), PartitionIndex(0)));
        }
        lock(&self.images).iter().find_map(|image| image.groups.get(&group).cloned())
    }

    fn report_losses(&self) {
        let floods = lock(&self.flood).take_suppressed();
        for (site, count) in floods {
            let line = Line::new(site.level, site.logger, "similar lines were suppressed");
            self.write(&line.with("suppressed", count).with("site", format!("{}:{}", site.file, site.line)));
        }
        if let count @ 1.. = self.stderr.take_dropped() {
            let line = Line::new(Level::WARN, module_path!(), "lines were dropped because stderr was blocked");
            self.write(&line.with("dropped", count));
        }
    }
}

/// A panic ends the process, and the log must work until then.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
