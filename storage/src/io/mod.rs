//! The crate's interface to the disk. It has two implementations: O_DIRECT files through the reactor, and a simulated
//! disk.
//!
//! It is used as `Rc<dyn Disk>`, because a type parameter would spread to every signature. A boxed future costs little
//! compared with an I/O.
//!
//! **Invariant:** within this crate, only this folder uses the reactor, tests aside.

use std::collections::VecDeque;
use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Instant;

use bytes::Bytes;
use futures::future::LocalBoxFuture;
use thalweg_protocol::TimestampMs;
use thalweg_reactor::AlignedBuffer;

mod backlog;
mod blocking;
mod canary;
mod cause;
mod costs;
pub mod descriptors;
mod direct;
mod file_system;
mod links;
mod meter;
mod planted;
mod queue;
mod sectors;
mod shrink;
pub mod sim;
mod worker;

pub use self::backlog::Backlog;
pub use self::canary::Canary;
pub use self::cause::Cause;
pub use self::direct::{direct_disk, metered_disk};
pub use self::links::{HostLinks, Links, Lock};
pub use self::meter::{DriveMeter, DriveUsage};
pub use self::planted::PlantedBug;
pub(crate) use self::worker::on_worker;
pub(crate) use thalweg_reactor::{step_time, yield_now};

/// Alignment of the positions and lengths of writes, on any drive. Also the unit in which a write can be torn.
pub const BLOCK_SIZE_BYTES: usize = thalweg_reactor::ALIGNMENT_BYTES;

/// How a file is opened.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct OpenMode {
    pub write: bool,
    /// Create the file; an error if it exists.
    pub create_new: bool,
    /// Every write returns only once it is durable (O_DSYNC).
    pub durable_writes: bool,
}

/// A file system on one drive.
pub trait Disk {
    fn open<'a>(&'a self, path: &'a Path, mode: OpenMode) -> LocalBoxFuture<'a, io::Result<Rc<dyn DiskFile>>>;
    fn create_dir_all<'a>(&'a self, path: &'a Path) -> LocalBoxFuture<'a, io::Result<()>>;
    /// Names in a directory, sorted; a missing directory is an error of kind `NotFound`.
    fn read_dir<'a>(&'a self, path: &'a Path) -> LocalBoxFuture<'a, io::Result<Vec<PathBuf>>>;
    fn remove_file<'a>(&'a self, path: &'a Path) -> LocalBoxFuture<'a, io::Result<()>>;
    fn remove_dir_all<'a>(&'a self, path: &'a Path) -> LocalBoxFuture<'a, io::Result<()>>;
    /// Frees the last bytes of a file that awaits its removal, unless it is small or still in use. Returns whether
    /// it did.
    fn shrink_unused<'a>(&'a self, _path: &'a Path, _step_bytes: u64) -> LocalBoxFuture<'a, io::Result<bool>> {
        Box::pin(async { Ok(false) })
    }
    /// Gives a file above this size a second name, for [`Self::shrink_unused`]. Returns whether it did.
    fn link_if_longer<'a>(
        &'a self,
        _path: &'a Path,
        _alias: &Path,
        _size_bytes: u64,
    ) -> LocalBoxFuture<'a, io::Result<bool>> {
        Box::pin(async { Ok(false) })
    }
    fn rename<'a>(&'a self, from: &'a Path, to: &'a Path) -> LocalBoxFuture<'a, io::Result<()>>;
    /// Makes creations, removals and renames in this directory durable.
    fn sync_dir<'a>(&'a self, path: &'a Path) -> LocalBoxFuture<'a, io::Result<()>>;
    /// Whether [`Self::sync_file_system`] works for this data directory.
    fn can_sync_file_system<'a>(&'a self, _log_dir: &'a Path) -> LocalBoxFuture<'a, bool> {
        Box::pin(async { false })
    }
    /// Makes a data directory durable, with the files and names in its `dirs`.
    fn sync_file_system<'a>(&'a self, _log_dir: &'a Path, _dirs: Vec<PathBuf>) -> LocalBoxFuture<'a, io::Result<()>> {
        Box::pin(async { Err(io::ErrorKind::Unsupported.into()) })
    }
    /// Reads a whole small file, such as a checkpoint, an index or metadata, through the page cache.
    fn read_file<'a>(&'a self, path: &'a Path) -> LocalBoxFuture<'a, io::Result<Bytes>>;
    /// Writes a whole file under a temporary name, syncs it, renames it into place and syncs the directory.
    fn replace_file<'a>(&'a self, path: &'a Path, content: Bytes) -> LocalBoxFuture<'a, io::Result<()>>;
    /// As [`Self::replace_file`]. A real disk needs no memory for the joined parts.
    fn replace_file_with_parts<'a>(&'a self, path: &'a Path, parts: Vec<Bytes>) -> LocalBoxFuture<'a, io::Result<()>> {
        self.replace_file(path, parts.concat().into())
    }
    /// Writes a whole small auxiliary file without syncing it. A crash may leave it old, torn or empty.
    fn write_file<'a>(&'a self, path: &'a Path, content: Bytes) -> LocalBoxFuture<'a, io::Result<()>>;
    /// A buffer for `DiskFile::write_at`, with unspecified contents. `len` is a multiple of [`BLOCK_SIZE_BYTES`].
    fn allocate(&self, len: usize) -> DmaBuffer;
    /// Free and total bytes of the file system that holds `path`.
    fn space<'a>(&'a self, path: &'a Path) -> LocalBoxFuture<'a, io::Result<DiskSpace>>;
    /// The timer for background work. On the simulated disk no time passes, so it never completes.
    fn sleep(&self, time: std::time::Duration) -> LocalBoxFuture<'_, ()>;
    /// The host's wall clock. On the simulated disk, the time set by [`sim::SimDisk::set_wall_clock`].
    fn wall_clock(&self) -> TimestampMs;
    /// The monotonic clock, for deadlines.
    fn instant(&self) -> Instant {
        Instant::now()
    }
    /// `None` for a real disk.
    #[cfg(debug_assertions)]
    fn planted(&self) -> Option<PlantedBug> {
        None
    }
}

impl dyn Disk + '_ {
    #[cfg(debug_assertions)]
    pub fn has_planted(&self, bug: PlantedBug) -> bool {
        self.planted() == Some(bug)
    }

    /// A constant, so the programs that users get have no code of a planted bug.
    #[cfg(not(debug_assertions))]
    #[inline(always)]
    pub const fn has_planted(&self, _bug: PlantedBug) -> bool {
        false
    }
}

/// An open file, read and written directly.
///
/// Concurrent writes to a file must use one handle, and no write may follow an abandoned one: they could share a sector.
#[expect(clippy::len_without_is_empty, reason = "no caller asks whether a file is empty")]
pub trait DiskFile {
    /// The drive's unit of writing, in whole blocks. A write of a part of it has to read the rest first.
    fn sector_bytes(&self) -> usize {
        BLOCK_SIZE_BYTES
    }
    /// The bytes that cost its drive as much as a direct append's sync, once that is measured.
    fn break_even_bytes(&self) -> Option<usize> {
        None
    }
    /// This core's share of its drive's budget of flushes, as the time between two. `None` for a drive without one.
    fn flush_interval(&self) -> Option<std::time::Duration> {
        None
    }
    /// Writes the whole buffer at an aligned position. Writes in flight may reach the drive in any order.
    fn write_at(&self, position: u64, buffer: DmaBuffer) -> LocalBoxFuture<'_, io::Result<()>>;
    /// Writes `parts`, padded with zeros to whole blocks. They are copied only when the drive's queue admits the write,
    /// so a write that waits takes no memory.
    fn write_parts(&self, position: u64, parts: Vec<Bytes>, _: Priority) -> LocalBoxFuture<'_, io::Result<()>> {
        self.write_at(position, DmaBuffer::heap(padded_len(&parts)).filled_with(&parts))
    }
    /// Grows the file to at least `len` bytes with allocated space, which reads as zeros.
    fn allocate(&self, len: u64) -> LocalBoxFuture<'_, io::Result<()>>;
    /// Reads up to `len` bytes from any position; fewer only at the end of the file.
    fn read_at(&self, position: u64, len: usize) -> LocalBoxFuture<'_, io::Result<Bytes>>;
    /// Like [`Self::read_at`], within the drive's window for background work.
    fn read_in_background(&self, position: u64, len: usize) -> LocalBoxFuture<'_, io::Result<Bytes>> {
        self.read_at(position, len)
    }
    fn fdatasync(&self) -> LocalBoxFuture<'_, io::Result<()>>;
    fn truncate(&self, len: u64) -> LocalBoxFuture<'_, io::Result<()>>;
    /// Waits for writes that a killed process left in flight. The kernel completes them after the process has exited,
    /// so they could overwrite later writes. The file must have no other writer meanwhile.
    fn await_earlier_writes(&self) -> LocalBoxFuture<'_, io::Result<()>>;
    fn len(&self) -> LocalBoxFuture<'_, io::Result<u64>>;
}

/// An operation's class in its drive's queue.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Priority {
    /// A client waits for it.
    Urgent,
    Background,
}

fn padded_len(parts: &[Bytes]) -> usize {
    parts.iter().map(Bytes::len).sum::<usize>().next_multiple_of(BLOCK_SIZE_BYTES)
}

/// Removes the first `len` bytes.
pub(crate) fn split_parts(parts: &mut VecDeque<Bytes>, mut len: usize) -> Vec<Bytes> {
    let mut taken = Vec::new();
    while len > 0
        && let Some(part) = parts.front_mut()
    {
        let piece = part.split_to(part.len().min(len));
        if part.is_empty() {
            parts.pop_front();
        }
        len -= piece.len();
        taken.push(piece);
    }
    taken
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DiskSpace {
    pub free_bytes: u64,
    pub total_bytes: u64,
}

/// Memory that a disk writes from.
pub struct DmaBuffer {
    inner: Inner,
    /// The rest is padding. A buffer without content zeroes its file.
    pub(crate) content_bytes: usize,
}

enum Inner {
    /// For the simulated disk; not aligned.
    Heap(Vec<u8>),
    Aligned(AlignedBuffer),
}

impl DmaBuffer {
    /// A heap buffer, for disks that need no alignment. It holds a non-zero pattern, to expose code that expects zeros.
    pub(crate) fn heap(len: usize) -> Self {
        Self { inner: Inner::Heap(vec![0xa5; len]), content_bytes: len }
    }

    /// Copies `parts` to the start, and zeroes the rest.
    fn filled_with(mut self, parts: &[Bytes]) -> Self {
        let mut rest = self.as_mut_slice();
        for part in parts {
            let target;
            (target, rest) = rest.split_at_mut(part.len());
            target.copy_from_slice(part);
        }
        rest.fill(0);
        let padding_bytes = rest.len();
        self.content_bytes = self.len() - padding_bytes;
        self
    }

    pub fn len(&self) -> usize {
        self.as_slice().len()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub fn as_slice(&self) -> &[u8] {
        match &self.inner {
            Inner::Heap(bytes) => bytes,
            Inner::Aligned(buffer) => buffer.as_slice(),
        }
    }

    pub fn as_mut_slice(&mut self) -> &mut [u8] {
        match &mut self.inner {
            Inner::Heap(bytes) => bytes,
            Inner::Aligned(buffer) => buffer.as_mut_slice(),
        }
    }
}
