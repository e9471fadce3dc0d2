//! Snapshots of the simulated disk, as of a volume.

use std::path::Path;

use super::SimDisk;
use super::medium::Medium;

impl SimDisk {
    /// Another disk with the files as a reader sees them now, and without faults.
    #[must_use]
    pub fn snapshot(&self) -> Self {
        let snapshot = Self::new(0);
        snapshot.restore(self, Path::new("/"));
        snapshot
    }

    /// Durably replaces a file or a directory with the snapshot's. It is removed if the snapshot lacks it.
    ///
    /// # Panics
    /// When this disk is full.
    pub fn restore(&self, snapshot: &Self, path: &Path) {
        let mut medium = self.medium.borrow_mut();
        // Each of these fails only for what does not exist.
        let _ = medium.remove_file(path);
        let _ = medium.empty_dir(path).and_then(|()| medium.remove_dir(path));
        let _ = medium.sync_dir(path.parent().unwrap_or(path));
        copy(&snapshot.medium.borrow(), &mut medium, path);
    }
}

fn copy(from: &Medium, to: &mut Medium, path: &Path) {
    if let Some(content) = from.content(path) {
        assert!(to.replace_file(path, &content).is_ok(), "no room for {}", path.display());
    } else if let Ok(names) = from.read_dir(path) {
        to.create_dir_all(path);
        names.iter().for_each(|name| copy(from, to, &path.join(name)));
    }
}
