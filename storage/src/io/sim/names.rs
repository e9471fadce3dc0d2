//! The simulated disk's file names. They are grouped by directory, because most lookups concern one name or one
//! directory.

use std::collections::{BTreeMap, HashMap};
use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};

use super::medium::InodeId;

#[derive(Clone, Default)]
pub(super) struct Names {
    directories: HashMap<PathBuf, BTreeMap<OsString, InodeId>>,
}

impl Names {
    pub(super) fn get(&self, path: &Path) -> Option<InodeId> {
        let (directory, name) = split(path)?;
        self.directories.get(directory)?.get(name).copied()
    }

    pub(super) fn insert(&mut self, path: &Path, inode: InodeId) {
        let Some((directory, name)) = split(path) else { return };
        match self.directories.get_mut(directory) {
            Some(names) => drop(names.insert(name.to_owned(), inode)),
            None => drop(self.directories.insert(directory.to_owned(), BTreeMap::from([(name.to_owned(), inode)]))),
        }
    }

    pub(super) fn remove(&mut self, path: &Path) -> Option<InodeId> {
        let (directory, name) = split(path)?;
        self.directories.get_mut(directory)?.remove(name)
    }

    /// The file names directly in a directory.
    pub(super) fn list(&self, directory: &Path) -> impl Iterator<Item = &OsString> {
        self.directories.get(directory).into_iter().flat_map(BTreeMap::keys)
    }

    /// Replaces a directory's entries with those that it has in `source`.
    pub(super) fn copy_directory_from(&mut self, source: &Self, directory: &Path) {
        match source.directories.get(directory) {
            Some(names) => drop(self.directories.insert(directory.to_owned(), names.clone())),
            None => drop(self.directories.remove(directory)),
        }
    }

    pub(super) fn remove_below(&mut self, path: &Path) {
        self.directories.retain(|directory, _| !directory.starts_with(path));
    }

    pub(super) fn any_below(&self, path: &Path) -> bool {
        self.directories.iter().any(|(directory, names)| directory.starts_with(path) && !names.is_empty())
    }

    /// Renames each directory to `moved(path)`.
    pub(super) fn move_directories(&mut self, moved: impl Fn(&PathBuf) -> PathBuf) {
        let directories = std::mem::take(&mut self.directories);
        self.directories = directories.into_iter().map(|(path, names)| (moved(&path), names)).collect();
    }

    pub(super) fn inodes(&self) -> impl Iterator<Item = InodeId> {
        self.directories.values().flat_map(BTreeMap::values).copied()
    }
}

fn split(path: &Path) -> Option<(&Path, &OsStr)> {
    Some((path.parent()?, path.file_name()?))
}
