//! Keeps a node's files from the host's other users. The metadata can hold passwords.
//!
//! The owner and the group keep their rights, because platforms give a volume to a container through its group.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use rustix::fs::Mode;
use rustix::process::umask;
use thalweg_cluster::controller::LOG_TOPIC;
use thalweg_model::config::Config;

/// The rights of users who are neither the owner nor in the group.
const OTHERS: Mode = Mode::RWXO;

/// Applies to every file that the process creates afterwards. It must precede the first one.
pub fn close_new_files() {
    let inherited = umask(OTHERS);
    umask(inherited | OTHERS);
}

/// Closes the existing files that can hold metadata, which an earlier release or a copy may have left open.
///
/// A failure is only logged: some file systems have no modes, and a file may belong to another member of the group.
pub(super) fn close_metadata(config: &Config) {
    let wal_dir = config.wal_dir.as_ref().and_then(|dir| dir.canonicalize().ok());
    for dir in &config.log_dirs {
        if let Err(error) = close_metadata_in(dir, wal_dir.as_deref()) {
            tracing::warn!(?dir, %error, "other users may be able to read the metadata: run `chmod o= DIR`");
        }
    }
}

/// `thalweg` has the write-ahead logs and the checkpoints. The controller's log may also lie aside under a longer name.
fn close_metadata_in(dir: &Path, wal_dir: Option<&Path>) -> io::Result<()> {
    let mut outcome = Ok(());
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if entry.file_name().to_str().is_some_and(|name| name == "thalweg" || name.starts_with(LOG_TOPIC)) {
            outcome = outcome.and(close_tree(&entry.path(), wal_dir));
        }
    }
    outcome
}

/// Follows a link only into `wal_dir`, because a node changes only the directories that its settings name.
fn close_tree(path: &Path, wal_dir: Option<&Path>) -> io::Result<()> {
    let metadata = fs::symlink_metadata(path)?;
    if metadata.is_symlink() {
        return match (path.canonicalize(), wal_dir) {
            (Ok(target), Some(wal_dir)) if target.starts_with(wal_dir) => close_tree(&target, None),
            _ => Ok(()),
        };
    }

    let mode = metadata.permissions().mode();
    let mut outcome = Ok(());
    if mode & OTHERS.bits() != 0 {
        outcome = fs::set_permissions(path, Permissions::from_mode(mode & !OTHERS.bits()));
    }
    if metadata.is_dir() {
        for entry in fs::read_dir(path)? {
            outcome = outcome.and(close_tree(&entry?.path(), wal_dir));
        }
    }
    outcome
}
