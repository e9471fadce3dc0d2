//! Symbolic links and locks. Only a node's start needs them, before its cores run, so the calls block.

use std::any::Any;
use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

/// An exclusive lock. It ends when it is dropped, or with its process.
pub type Lock = Box<dyn Any + Send + Sync>;

/// The part of a file system that [`super::Disk`] lacks.
pub trait Links {
    /// A link's target. `None` if the path is missing or is no link.
    fn read_link(&self, path: &Path) -> io::Result<Option<PathBuf>>;
    fn create_link(&self, path: &Path, target: &Path) -> io::Result<()>;
    /// The absolute path without links. `None` if nothing is there.
    fn resolve(&self, path: &Path) -> io::Result<Option<PathBuf>>;
    /// Locks an existing file or directory, and changes nothing in it. `None` if it is locked already.
    fn try_lock(&self, path: &Path) -> io::Result<Option<Lock>>;
    /// Copies a file of any size, and syncs the copy.
    fn copy_file(&self, from: &Path, to: &Path) -> io::Result<()>;
}

/// The file systems of this host.
pub struct HostLinks;

impl Links for HostLinks {
    fn read_link(&self, path: &Path) -> io::Result<Option<PathBuf>> {
        match fs::read_link(path) {
            Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::InvalidInput) => Ok(None),
            target => target.map(Some),
        }
    }

    fn create_link(&self, path: &Path, target: &Path) -> io::Result<()> {
        std::os::unix::fs::symlink(target, path)
    }

    fn resolve(&self, path: &Path) -> io::Result<Option<PathBuf>> {
        match path.canonicalize() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            resolved => resolved.map(Some),
        }
    }

    fn try_lock(&self, path: &Path) -> io::Result<Option<Lock>> {
        let file = File::open(path)?;
        match file.try_lock() {
            Ok(()) => Ok(Some(Box::new(file))),
            Err(TryLockError::WouldBlock) => Ok(None),
            Err(TryLockError::Error(error)) => Err(error),
        }
    }

    fn copy_file(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut copy = File::create_new(to)?;
        io::copy(&mut File::open(from)?, &mut copy)?;
        copy.sync_all()
    }
}
