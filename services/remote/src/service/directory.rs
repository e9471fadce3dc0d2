//! Lists a directory store page by page. `object_store` can only list a directory whole.

use std::collections::{BinaryHeap, VecDeque};
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt as _;
use std::panic::resume_unwind;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::thread;

use thalweg_protocol::TimestampMs;

use crate::{Listing, PageToken, Stored};

const NAMES_PER_PAGE: usize = 1000;
/// One scan of a folder yields the names of this many pages.
const PAGES_PER_SCAN: usize = 50;
/// A listing whose scan was dropped scans again.
const SCANS_KEPT_MAX: usize = 4;

/// A token is `PAGE/NAME`: a number that no other page has, and the page's last name.
pub(super) struct Directory {
    root: PathBuf,
    names_per_page: usize,
    paused: Mutex<Paused>,
}

#[derive(Default)]
struct Paused {
    pages: u64,
    scans: VecDeque<(PageToken, Scan)>,
}

/// The next names of a folder, ascending.
#[derive(Default)]
struct Scan {
    /// Each ends with a slash.
    names: String,
    /// The length of those that are on earlier pages.
    taken_len: usize,
    /// The folder has further names.
    is_partial: bool,
}

impl Directory {
    pub(super) fn new(root: PathBuf) -> Self {
        Self { root, names_per_page: NAMES_PER_PAGE, paused: Mutex::default() }
    }

    /// An absent or empty root is a mount point without its file system, and says nothing about a file. Blocks.
    pub(super) fn check_mounted(&self) -> io::Result<()> {
        match std::fs::read_dir(&self.root).map(|mut entries| entries.next()) {
            Ok(Some(_)) => Ok(()),
            Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
            Ok(None) | Err(_) => Err(io::Error::other(format!(
                "{} is empty or absent: mount it, or run `thalweg remote reset` if its content is lost",
                self.root.display()
            ))),
        }
    }

    /// Blocks.
    pub(super) fn list(&self, folder: &str, from: Option<&PageToken>) -> io::Result<Listing> {
        let dir = self.root.join(folder);
        let after = from.and_then(|token| token.0.split_once('/')).map_or("", |(_, name)| name);
        let mut scan = match from.and_then(|token| self.resume(token)) {
            Some(scan) => scan,
            None => Scan::on_own_thread(&dir, after, self.names_per_page * PAGES_PER_SCAN)?,
        };

        let names = scan.take(self.names_per_page);
        if names.is_empty() && !folder.is_empty() {
            self.check_mounted()?;
        }

        let mut listing = Listing::default();
        if scan.is_partial || !scan.rest().is_empty() {
            listing.next = names.last().map(|last| self.pause(scan, last));
        }

        for name in names {
            match std::fs::metadata(dir.join(&name)) {
                Ok(found) if found.is_dir() => listing.folders.push(name),
                Ok(found) => {
                    let modified =
                        TimestampMs(found.mtime().saturating_mul(1000).saturating_add(found.mtime_nsec() / 1_000_000));
                    listing.objects.push(Stored { name, size_bytes: found.len(), modified });
                }
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(error) => return Err(error),
            }
        }
        Ok(listing)
    }

    fn pause(&self, scan: Scan, last_name: &str) -> PageToken {
        let mut paused = self.paused.lock().unwrap_or_else(PoisonError::into_inner);
        paused.pages += 1;
        let token = PageToken(format!("{}/{last_name}", paused.pages));
        if !scan.rest().is_empty() {
            paused.scans.push_front((token.clone(), scan));
            paused.scans.truncate(SCANS_KEPT_MAX);
        }
        token
    }

    fn resume(&self, token: &PageToken) -> Option<Scan> {
        let mut paused = self.paused.lock().unwrap_or_else(PoisonError::into_inner);
        let position = paused.scans.iter().position(|(paused_at, _)| paused_at == token)?;
        paused.scans.remove(position).map(|(_, scan)| scan)
    }
}

impl Scan {
    /// The allocator keeps about 10 MB for each living thread that has scanned a large folder, and a pool has many.
    fn on_own_thread(dir: &Path, after: &str, count_max: usize) -> io::Result<Self> {
        thread::scope(|scope| {
            let scanner = thread::Builder::new().name("remote-scan".to_owned());
            match scanner.spawn_scoped(scope, || Self::of(dir, after, count_max)) {
                Ok(scanner) => scanner.join().unwrap_or_else(|panic| resume_unwind(panic)),
                // The process is at its limit on threads.
                Err(_) => Self::of(dir, after, count_max),
            }
        })
    }

    fn of(dir: &Path, after: &str, count_max: usize) -> io::Result<Self> {
        let entries = match std::fs::read_dir(dir) {
            // As in a bucket, a folder comes with its first object.
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Self::default()),
            entries => entries?,
        };

        let mut lowest = BinaryHeap::new();
        let mut is_partial = false;
        for entry in entries {
            let Ok(name) = entry?.file_name().into_string() else { continue };
            // `object_store` writes an object as `NAME#1`, and then renames it.
            if name.as_str() > after && !name.contains('#') {
                lowest.push(name);
            }
            if lowest.len() > count_max {
                lowest.pop();
                is_partial = true;
            }
        }

        let mut names = String::with_capacity(lowest.iter().map(|name| name.len() + 1).sum());
        for name in lowest.into_sorted_vec() {
            names.push_str(&name);
            names.push('/');
        }
        Ok(Self { names, taken_len: 0, is_partial })
    }

    fn rest(&self) -> &str {
        self.names.split_at(self.taken_len).1
    }

    fn take(&mut self, count_max: usize) -> Vec<String> {
        let names: Vec<_> = self.rest().split_terminator('/').take(count_max).map(str::to_owned).collect();
        self.taken_len += names.iter().map(|name| name.len() + 1).sum::<usize>();
        names
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_show_each_file_once_despite_repeats_and_deletions() -> io::Result<()> {
        let root = std::env::temp_dir().join(format!("thalweg-pages-{}", std::process::id()));
        std::fs::create_dir_all(&root)?;
        let names: Vec<_> = (0..251).map(|number| format!("{number:03}")).collect();
        for name in names.iter().map(String::as_str).chain(["100#1"]) {
            std::fs::write(root.join(name), "")?;
        }

        let directory = Directory { names_per_page: 2, ..Directory::new(root.clone()) };
        let mut listed = Vec::new();
        let mut from = None;
        loop {
            let page = directory.list("", from.as_ref())?;
            assert!(page.objects.len() <= 2);
            assert_eq!(directory.list("", from.as_ref())?.objects, page.objects);
            for stored in page.objects {
                std::fs::remove_file(root.join(&stored.name))?;
                listed.push(stored.name);
            }
            from = page.next;
            if from.is_none() {
                break;
            }
        }
        assert_eq!(listed, names);

        assert!(directory.list("cuts", None)?.objects.is_empty());
        std::fs::remove_file(root.join("100#1"))?;
        assert!(directory.list("cuts", None).is_err(), "an empty root may be unmounted");
        std::fs::remove_dir_all(root)
    }
}
