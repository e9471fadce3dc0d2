//! Checks and tuning of a broker's host, for `thalweg host`, the broker's start and `thalweg-bench probe`.
//!
//! A check reads `/proc` and `/sys` and returns [`Finding`]s. A finding that a setting can fix carries its [`Change`]s.
//!
//! **Invariant:** only [`Change::apply`] writes anything.

mod checks;
mod credentials;
mod device;
mod drives;
mod encryption;
mod interrupts;
mod kernel;
mod limits;
mod rings;
#[cfg(test)]
mod tests;
mod topology;
mod wal_drive;

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use serde::Serialize;
pub use thalweg_reactor::{Backend, is_ring_refusal, sector_bytes, try_rings};
use thalweg_resources::read;
pub use thalweg_resources::{Mount, Resources};

pub use self::checks::{CHECKS, Check};
pub use self::device::{Device, PROBE_FILE_NAME};
pub use self::encryption::Encryption;
pub use self::limits::Limits;
pub use self::rings::{RingObstacle, explain_ring_error};
pub use self::topology::cpus_in_order;
pub use self::wal_drive::{WalDrive, WalSpace};

/// The host as a broker would see it.
#[derive(Debug)]
pub struct Host {
    /// The parent of `proc` and `sys`.
    root: PathBuf,
    limits: Limits,
    cores: usize,
    drives: Vec<Drive>,
    wal_drive: Option<WalDrive>,
    requires_encryption: bool,
    /// `None` stands for `thalweg.io.backend=auto`.
    demanded_backend: Option<Backend>,
    /// Whether the checks run in another process than the broker's.
    is_seen_from_outside: bool,
    /// Creates this many rings at once.
    try_rings: fn(usize) -> io::Result<()>,
}

#[derive(Debug)]
struct Drive {
    dir: PathBuf,
    /// `None` if the directory cannot be inspected.
    device: Option<Device>,
}

impl Drive {
    fn of(dir: &Path) -> Self {
        let absolute = std::path::absolute(dir).unwrap_or_else(|_| dir.to_path_buf());
        Self { dir: dir.to_path_buf(), device: absolute.ancestors().find_map(|parent| Device::of(parent).ok()) }
    }
}

impl Host {
    /// A data directory that does not exist yet counts as its nearest parent.
    pub fn new(limits: Limits, cores: usize, data_dirs: &[PathBuf]) -> Self {
        let drives = data_dirs.iter().map(|dir| Drive::of(dir)).collect();
        Self {
            root: "/".into(),
            limits,
            cores,
            drives,
            wal_drive: None,
            requires_encryption: false,
            demanded_backend: None,
            is_seen_from_outside: false,
            try_rings,
        }
    }

    /// For a broker with `thalweg.encryption.required`.
    #[must_use]
    pub fn requiring_encryption(self, requires_encryption: bool) -> Self {
        Self { requires_encryption, ..self }
    }

    /// For a tool, whose user need not be the broker's.
    #[must_use]
    pub fn seen_from_outside(self) -> Self {
        Self { is_seen_from_outside: true, ..self }
    }

    /// For a broker with `thalweg.io.backend`.
    #[must_use]
    pub fn demanding_backend(self, demanded_backend: Option<Backend>) -> Self {
        Self { demanded_backend, ..self }
    }

    /// For a broker with `thalweg.wal.dir`. Its drive also gets the checks of a data directory.
    #[must_use]
    pub fn with_wal_drive(mut self, wal_drive: Option<WalDrive>) -> Self {
        self.drives.extend(wal_drive.iter().map(|drive| Drive::of(&drive.dir)));
        Self { wal_drive, ..self }
    }

    /// Runs all checks.
    pub fn findings(&self) -> impl Iterator<Item = (&'static Check, Finding)> {
        CHECKS.iter().flat_map(|check| check.findings(self).into_iter().map(move |finding| (check, finding)))
    }

    fn read(&self, path: impl AsRef<Path>) -> Option<String> {
        read(&self.root.join(path))
    }

    /// The names in a directory, sorted.
    fn list(&self, path: impl AsRef<Path>) -> Vec<String> {
        let entries = fs::read_dir(self.root.join(path)).into_iter().flatten().flatten();
        let mut names: Vec<_> = entries.filter_map(|entry| entry.file_name().into_string().ok()).collect();
        names.sort();
        names
    }

    fn change(&self, path: impl AsRef<Path>, value: impl ToString) -> Change {
        Change { path: self.root.join(path), value: value.to_string() }
    }

    /// The first of these programs that runs.
    fn running(&self, programs: &[&str]) -> Option<String> {
        processes(&self.root).map(|(_, name)| name).find(|name| programs.contains(&name.as_str()))
    }
}

/// How well the host suits a broker, from best to worst.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Status {
    Ok,
    /// The host does not tell.
    Unknown,
    /// The broker runs, but is slower or less safe than it could be.
    Warning,
    /// The broker does not start.
    Failed,
}

/// The result of a check, for the host or for one of its drives.
#[derive(Clone, Debug, Serialize)]
pub struct Finding {
    pub status: Status,
    pub found: String,
    /// The remedy, by hand.
    pub how: Option<String>,
    /// The remedy as kernel settings, if it is safe to automate.
    pub changes: Vec<Change>,
}

impl Finding {
    fn ok(found: impl Into<String>) -> Self {
        Self { status: Status::Ok, found: found.into(), how: None, changes: Vec::new() }
    }

    fn unknown(found: impl Into<String>) -> Self {
        Self { status: Status::Unknown, ..Self::ok(found) }
    }

    fn warning(found: impl Into<String>, how: impl Into<String>) -> Self {
        Self { status: Status::Warning, how: Some(how.into()), ..Self::ok(found) }
    }

    fn failed(found: impl Into<String>, how: impl Into<String>) -> Self {
        Self { status: Status::Failed, ..Self::warning(found, how) }
    }

    fn tunable(found: impl Into<String>, changes: Vec<Change>) -> Self {
        let more = if changes.len() > 1 { format!(", and {} more", changes.len() - 1) } else { String::new() };
        let how = changes.first().map(|first| format!("echo {} > {}{more}", first.value, first.path.display()));
        Self { status: Status::Warning, how, changes, ..Self::ok(found) }
    }
}

/// A value for a file in `/proc` or `/sys`. It lasts until the next boot.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Change {
    pub path: PathBuf,
    pub value: String,
}

impl Change {
    pub fn apply(&self) -> io::Result<()> {
        fs::File::options().write(true).truncate(true).open(&self.path)?.write_all(self.value.as_bytes())
    }
}

/// `none [mq-deadline] kyber` gives `mq-deadline`.
fn chosen(choices: &str) -> &str {
    choices.split_once('[').and_then(|(_, rest)| rest.split_once(']')).map_or(choices, |(chosen, _)| chosen)
}

/// The directory and the name of each visible process.
fn processes(root: &Path) -> impl Iterator<Item = (PathBuf, String)> {
    let dirs = fs::read_dir(root.join("proc")).into_iter().flatten().flatten().map(|entry| entry.path());
    dirs.filter_map(|dir| read(&dir.join("comm")).map(|name| (dir, name)))
}
