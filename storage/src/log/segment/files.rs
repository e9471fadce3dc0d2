//! An LRU cache of one core's open files. Without a limit, 10 000 partitions would keep 30 000 files open.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use thalweg_raft_types::Limit;

use crate::io::{Disk, DiskFile, OpenMode};

/// Files opened for reading and writing. An evicted file stays open until its last user drops it.
pub(crate) struct FileCache {
    limit: usize,
    state: RefCell<State>,
}

#[derive(Default)]
struct State {
    files: HashMap<PathBuf, (Rc<dyn DiskFile>, u64)>,
    /// By time of last use.
    order: BTreeMap<u64, PathBuf>,
    /// The files below a directory are neighbours here.
    paths: BTreeSet<PathBuf>,
    clock: u64,
}

const MODE: OpenMode = OpenMode { write: true, create_new: false, durable_writes: false };

impl FileCache {
    pub(in crate::log) fn new(limit: usize) -> Self {
        Self { limit: limit.max(1), state: RefCell::default() }
    }

    pub(in crate::log) async fn open(&self, disk: &dyn Disk, path: &Path) -> io::Result<Rc<dyn DiskFile>> {
        self.open_while(disk, path, || true).await
    }

    /// Caches the file only if `still_wanted` holds after the open, because another file may have taken its name.
    pub(in crate::log) async fn open_while(
        &self,
        disk: &dyn Disk,
        path: &Path,
        still_wanted: impl Fn() -> bool,
    ) -> io::Result<Rc<dyn DiskFile>> {
        if let Some(file) = self.state.borrow_mut().find(path) {
            return Ok(file);
        }
        let file = disk.open(path, MODE).await?;
        if still_wanted() {
            self.insert(path, &file);
        }
        Ok(file)
    }

    /// The second value is true if the file already existed.
    pub(in crate::log) async fn open_or_create(
        &self,
        disk: &dyn Disk,
        path: &Path,
    ) -> io::Result<(Rc<dyn DiskFile>, bool)> {
        match self.open(disk, path).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            result => return result.map(|file| (file, true)),
        }
        let file = disk.open(path, OpenMode { create_new: true, ..MODE }).await?;
        self.insert(path, &file);
        Ok((file, false))
    }

    /// Forgets the files below a directory that is about to be renamed or deleted.
    pub(crate) fn close_dir(&self, dir: &Path) {
        let mut state = self.state.borrow_mut();
        let below = state.paths.range(dir.to_path_buf()..).take_while(|path| path.starts_with(dir));
        for path in below.cloned().collect::<Vec<_>>() {
            state.remove(&path);
        }
    }

    pub(crate) fn close(&self, path: &Path) {
        self.state.borrow_mut().remove(path);
    }

    pub(crate) fn close_all(&self) {
        self.state.take();
    }

    pub(crate) fn len(&self) -> usize {
        self.state.borrow().files.len()
    }

    fn insert(&self, path: &Path, file: &Rc<dyn DiskFile>) {
        self.state.borrow_mut().insert(path, file, self.limit);
    }
}

impl State {
    fn remove(&mut self, path: &Path) {
        if let Some((_, used)) = self.files.remove(path) {
            self.order.remove(&used);
            self.paths.remove(path);
        }
    }

    fn find(&mut self, path: &Path) -> Option<Rc<dyn DiskFile>> {
        let now = self.clock + 1;
        let (file, used) = self.files.get_mut(path)?;
        self.clock = now;
        if let Some(path) = self.order.remove(used) {
            self.order.insert(now, path);
        }
        *used = now;
        Some(Rc::clone(file))
    }

    fn insert(&mut self, path: &Path, file: &Rc<dyn DiskFile>, limit: usize) {
        self.clock += 1;
        if let Some((_, used)) = self.files.insert(path.to_path_buf(), (Rc::clone(file), self.clock)) {
            self.order.remove(&used);
        }
        self.order.insert(self.clock, path.to_path_buf());
        self.paths.insert(path.to_path_buf());
        let limit = Limit::OpenFiles.for_demand(self.files.len(), limit);
        while self.files.len() > limit {
            let Some((_, oldest)) = self.order.pop_first() else { break };
            self.remove(&oldest);
        }
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use futures::executor::block_on;

    use super::*;
    use crate::io::sim::SimDisk;

    #[test]
    fn closing_a_directory_leaves_its_neighbours_open() {
        let disk = SimDisk::new(1).disk();
        let cache = FileCache::new(10);
        for path in ["/t-0/a", "/t-1/a", "/t-1/b", "/t-1.old/a", "/t-10/a"].map(Path::new) {
            block_on(disk.create_dir_all(path.parent().unwrap())).unwrap();
            block_on(cache.open_or_create(disk.as_ref(), path)).unwrap();
        }
        cache.close_dir(Path::new("/t-1"));
        assert!(cache.state.borrow().order.values().eq(["/t-0/a", "/t-1.old/a", "/t-10/a"].map(Path::new)));
    }

    #[test]
    fn keeps_no_more_than_its_limit_open() {
        let disk = SimDisk::new(1).disk();
        let cache = FileCache::new(2);
        for name in ["/a", "/b", "/c"] {
            assert!(!block_on(cache.open_or_create(disk.as_ref(), Path::new(name))).unwrap().1);
        }
        assert_eq!(cache.len(), 2);
        assert!(cache.state.borrow_mut().find(Path::new("/a")).is_none(), "used longest ago");
        assert!(block_on(cache.open_or_create(disk.as_ref(), Path::new("/a"))).unwrap().1);
        assert!(cache.state.borrow_mut().find(Path::new("/b")).is_none());
        cache.close(Path::new("/c"));
        assert_eq!(cache.len(), 1);
        assert!(block_on(cache.open(disk.as_ref(), Path::new("/missing"))).is_err());
    }
}
