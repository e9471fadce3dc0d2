//! The simulated disk's locks, and its symbolic links to directories.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use super::SimDisk;
use crate::io::{Links, Lock};

/// A link is also an empty directory of the medium, and as durable. Its target has no further link.
#[derive(Clone, Default)]
pub(super) struct LinkTable {
    targets: BTreeMap<PathBuf, PathBuf>,
    locks: BTreeMap<PathBuf, Weak<()>>,
}

impl LinkTable {
    pub(super) fn follow<'a>(&self, path: &'a Path) -> Cow<'a, Path> {
        match self.targets.get(path) {
            Some(target) => Cow::Owned(target.clone()),
            None => self.follow_parent(path),
        }
    }

    /// For the operations that affect a link itself.
    pub(super) fn follow_parent<'a>(&self, path: &'a Path) -> Cow<'a, Path> {
        for (link, target) in &self.targets {
            if let Ok(rest) = path.strip_prefix(link)
                && path != link
            {
                return Cow::Owned(target.join(rest));
            }
        }
        Cow::Borrowed(path)
    }

    pub(super) fn remove_below(&mut self, path: &Path) {
        self.targets.retain(|link, _| !link.starts_with(path));
    }

    pub(super) fn move_links(&mut self, moved: impl Fn(&PathBuf) -> PathBuf) {
        let targets = std::mem::take(&mut self.targets);
        self.targets = targets.into_iter().map(|(link, target)| (moved(&link), target)).collect();
    }
}

/// A name in a [`Tree`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum TreeEntry {
    Directory,
    File(Vec<u8>),
    Link(PathBuf),
}

/// All that a directory holds, by relative path, as `cp -a` would copy it.
pub type Tree = BTreeMap<PathBuf, TreeEntry>;

impl SimDisk {
    pub fn read_tree(&self, root: &Path) -> Tree {
        let medium = self.medium.borrow();
        let mut tree = Tree::new();
        let mut unread = medium.read_dir(root).unwrap_or_default();
        while let Some(name) = unread.pop() {
            let path = root.join(&name);
            let entry = if let Some(target) = medium.links.targets.get(&path) {
                TreeEntry::Link(target.clone())
            } else if let Some(content) = medium.content(&path) {
                TreeEntry::File(content)
            } else {
                let children = medium.read_dir(&path).unwrap_or_default();
                unread.extend(children.iter().map(|child| name.join(child)));
                TreeEntry::Directory
            };
            tree.insert(name, entry);
        }
        tree
    }

    /// Creates `root` durably, with this content.
    pub fn write_tree(&self, root: &Path, tree: &Tree) -> io::Result<()> {
        self.medium.borrow_mut().create_dir_all(root);
        for (name, entry) in tree {
            let path = root.join(name);
            match entry {
                TreeEntry::Directory => self.medium.borrow_mut().create_dir_all(&path),
                TreeEntry::File(content) => self.medium.borrow_mut().replace_file(&path, content)?,
                TreeEntry::Link(target) => self.create_link(&path, target)?,
            }
        }
        Ok(())
    }
}

impl Links for SimDisk {
    fn read_link(&self, path: &Path) -> io::Result<Option<PathBuf>> {
        Ok(self.medium.borrow().links.targets.get(path).cloned())
    }

    fn create_link(&self, path: &Path, target: &Path) -> io::Result<()> {
        if self.resolve(path)?.is_some() {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        let mut medium = self.medium.borrow_mut();
        medium.create_dir_all(path);
        medium.links.targets.insert(path.to_path_buf(), target.to_path_buf());
        Ok(())
    }

    fn resolve(&self, path: &Path) -> io::Result<Option<PathBuf>> {
        let medium = self.medium.borrow();
        let path = medium.links.follow(path);
        let exists = medium.read_dir(&path).is_ok() || medium.content(&path).is_some();
        Ok(exists.then(|| path.into_owned()))
    }

    fn try_lock(&self, path: &Path) -> io::Result<Option<Lock>> {
        let path = self.resolve(path)?.ok_or(io::ErrorKind::NotFound)?;
        let mut medium = self.medium.borrow_mut();
        let holder = medium.links.locks.entry(path).or_default();
        if holder.strong_count() > 0 {
            return Ok(None);
        }

        let lock = Arc::new(());
        *holder = Arc::downgrade(&lock);
        Ok(Some(Box::new(lock)))
    }

    fn copy_file(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut medium = self.medium.borrow_mut();
        let content = medium.read_file(from)?;
        medium.replace_file(to, &content)
    }
}
