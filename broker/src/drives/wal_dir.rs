//! `thalweg.wal.dir`. A core's `wal` is a directory in the core's state, or a symbolic link to a directory of its own in
//! `thalweg.wal.dir`. Everything else finds the write-ahead log through that name.
//!
//! A move copies the files, and then creates `wal.next` beside `wal`. From then on the move is final: `wal.next`
//! replaces `wal`, after a crash at the next start.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use thalweg_model::config::Config;
use uuid::Uuid;

const WAL: &str = "wal";
const NEXT: &str = "wal.next";
const PARTIAL: &str = "wal.partial";
/// The start of the names in `thalweg.wal.dir`. A random id follows, so nodes may share the directory.
const PREFIX: &str = "thalweg-wal-";

/// The directories that the cores' links named at the start.
pub struct Linked(BTreeSet<PathBuf>);

/// Finishes interrupted moves, before any write-ahead log is read.
///
/// # Errors
/// If a write-ahead log is missing, or its drive fails.
pub fn find(config: &Config) -> Result<Linked, String> {
    for core in core_dirs(&config.log_dirs) {
        finish_move(&core).map_err(|error| cannot_move(&core, &error))?;
        if let Some(target) = link_in(&core).filter(|target| !target.is_dir()) {
            return Err(format!(
                "the write-ahead log of {} is missing: {} does not exist. Mount its drive, or empty all data \
                 directories so that this node rebuilds its replicas from its peers",
                core.display(),
                target.display()
            ));
        }
    }
    Ok(Linked(linked(&config.log_dirs)))
}

/// Moves each core's write-ahead log to where the setting wants it, and removes those of cores that are gone.
///
/// # Errors
/// If a copy fails. The write-ahead log then stays where it is.
pub fn place(config: &Config, before: &Linked) -> Result<(), String> {
    let wanted = config.wal_dir.as_deref().map(|dir| {
        let created = fs::create_dir_all(dir).and_then(|()| dir.canonicalize());
        created.map_err(|error| format!("thalweg.wal.dir: cannot create {}: {error}", dir.display()))
    });
    let wanted = wanted.transpose()?;
    before.0.difference(&linked(&config.log_dirs)).for_each(|gone| discard(gone));
    for core in core_dirs(&config.log_dirs) {
        if link_in(&core).as_deref().and_then(Path::parent) != wanted.as_deref() {
            move_to(&core, wanted.as_deref()).map_err(|error| cannot_move(&core, &error))?;
        }
    }
    let in_use = linked(&config.log_dirs);
    let unused: Vec<_> = wanted.iter().flat_map(|dir| named(dir, PREFIX)).filter(|dir| !in_use.contains(dir)).collect();
    if !unused.is_empty() && config.lost_dirs.is_empty() {
        tracing::info!(?unused, "this node does not use these write-ahead logs: delete them unless another node does");
    }
    Ok(())
}

fn cannot_move(core: &Path, error: &io::Error) -> String {
    format!("thalweg.wal.dir: cannot move the write-ahead log of {}: {error}", core.display())
}

/// The entries of `dir` whose names start with `prefix`.
fn named(dir: &Path, prefix: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    entries.filter(|entry| entry.file_name().to_string_lossy().starts_with(prefix)).map(|entry| entry.path()).collect()
}

fn core_dirs(log_dirs: &[PathBuf]) -> Vec<PathBuf> {
    log_dirs.iter().flat_map(|dir| named(&dir.join("thalweg"), "core-")).collect()
}

/// The target of a link that this module made. An operator's own link counts as a directory, and is left alone.
fn link_in(core: &Path) -> Option<PathBuf> {
    let is_ours = |target: &PathBuf| target.file_name().is_some_and(|name| name.to_string_lossy().starts_with(PREFIX));
    fs::read_link(core.join(WAL)).ok().filter(is_ours)
}

fn linked(log_dirs: &[PathBuf]) -> BTreeSet<PathBuf> {
    core_dirs(log_dirs).iter().filter_map(|core| link_in(core)).collect()
}

fn move_to(core: &Path, dir: Option<&Path>) -> io::Result<()> {
    let copy = dir.map_or_else(|| core.join(PARTIAL), |dir| dir.join(format!("{PREFIX}{}", Uuid::new_v4().simple())));
    copy_files(&core.join(WAL), &copy).inspect_err(|_| _ = remove(&copy))?;
    match dir {
        Some(dir) => {
            dir.ancestors().take(2).try_for_each(sync)?;
            symlink(&copy, core.join(NEXT))?;
        }
        None => fs::rename(&copy, core.join(NEXT))?,
    }
    sync(core)?;
    tracing::info!(core = %core.display(), to = %dir.unwrap_or(core).display(), "a write-ahead log moves");
    finish_move(core)
}

fn copy_files(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir(to)?;
    if from.try_exists()? {
        for entry in fs::read_dir(from)? {
            let entry = entry?;
            let mut copy = fs::File::create_new(to.join(entry.file_name()))?;
            io::copy(&mut fs::File::open(entry.path())?, &mut copy)?;
            copy.sync_all()?;
        }
    }
    sync(to)
}

fn finish_move(core: &Path) -> io::Result<()> {
    remove(&core.join(PARTIAL))?;
    if core.join(NEXT).symlink_metadata().is_err() {
        return Ok(());
    }
    link_in(core).iter().for_each(|old| discard(old));
    remove(&core.join(WAL))?;
    fs::rename(core.join(NEXT), core.join(WAL))?;
    sync(core)
}

/// A service manager may have made the previous drive read-only.
fn discard(wal: &Path) {
    if let Err(error) = remove(wal) {
        tracing::warn!(dir = %wal.display(), %error, "cannot remove a write-ahead log that is no longer used: delete it");
    }
}

/// Removes a directory or a link, if it exists.
fn remove(path: &Path) -> io::Result<()> {
    fs::remove_dir_all(path).or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) })
}

fn sync(dir: &Path) -> io::Result<()> {
    fs::File::open(dir)?.sync_all()
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn an_interrupted_move_is_undone_before_its_marker_and_finished_after_it() {
        for (copy, expected) in [(PARTIAL, "old"), (NEXT, "copied")] {
            let core = tempfile::tempdir().unwrap();
            for (dir, content) in [(WAL, "old"), (copy, "copied")] {
                fs::create_dir(core.path().join(dir)).unwrap();
                fs::write(core.path().join(dir).join("1.wal"), content).unwrap();
            }
            finish_move(core.path()).unwrap();
            assert_eq!(fs::read_to_string(core.path().join("wal/1.wal")).unwrap(), expected);
            assert_eq!(named(core.path(), WAL), [core.path().join(WAL)]);
        }
    }
}
