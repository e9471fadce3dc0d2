//! An in-memory disk with the faults of a real one: writes in flight complete in any order, a power cut keeps any
//! subset of the unsynced data, sectors rot, and the drive fills up or fails.
//!
//! A seed decides everything and no real time passes, so the same seed and calls give the same disk. It works under any
//! single-threaded executor.

use std::cell::RefCell;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::task::Poll;
use std::time::Instant;

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::LocalBoxFuture;
use thalweg_protocol::TimestampMs;

use self::medium::{InodeId, Medium};
use super::sectors::in_blocks;
use super::{BLOCK_SIZE_BYTES, Disk, DiskFile, DiskSpace, DmaBuffer, OpenMode, PlantedBug};
use crate::time::after;

mod brake;
mod links;
mod medium;
mod names;
mod random;
mod snapshot;

pub use self::brake::{Access, Brake, Slowness};
pub use self::links::{Tree, TreeEntry};
pub use self::random::SimRandom;

/// A range of a file that cannot be read.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Unreadable {
    pub path: PathBuf,
    pub bytes: Range<u64>,
}

/// The injected faults, apart from power cuts. [`SimDisk::set_faults`] changes them at any time.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SimFaults {
    /// A write takes up to this many polls, so that later ones overtake it. 0: every write is done at once.
    pub write_delay_polls_max: u64,
    /// Each operation returns one poll after it takes effect, so that a test can stop between any two.
    pub one_at_a_time: bool,
    /// This many more writes succeed, every later one fails with EIO.
    pub writes_until_error: Option<u64>,
    /// This many more file syncs succeed. The next fails with ENOSPC and drops its dirty data. As on Linux, later syncs
    /// succeed without writing that data.
    pub syncs_until_loss: Option<u64>,
    /// Reads of the file with this name fail with EIO where they touch these bytes.
    pub unreadable: Option<Unreadable>,
    /// The limit on the total size of all files. Growth beyond it fails with ENOSPC.
    pub capacity_bytes: Option<u64>,
    /// The part of the capacity that other programs' files use.
    pub others_bytes: u64,
    /// The mount point of a failed drive. Every operation below it fails with EIO.
    pub dead: Option<PathBuf>,
    /// Delays a killed process's writes by this many further writes, on average.
    pub late_by_writes: u64,
    /// A planted bug that tests must detect: a failed sync is treated as successful.
    pub ignores_sync_errors: bool,
    /// A planted bug: [`DiskFile::await_earlier_writes`] does not wait.
    pub ignores_late_writes: bool,
    /// A planted bug in the code that uses this disk.
    pub planted: Option<PlantedBug>,
}

/// The simulated disk. Clones are the same disk.
#[derive(Clone)]
pub struct SimDisk {
    brake: Rc<Brake>,
    medium: Rc<RefCell<Medium>>,
}

impl SimDisk {
    pub fn new(seed: u64) -> Self {
        Self { medium: Rc::new(RefCell::new(Medium::new(seed))), brake: Rc::default() }
    }

    /// A handle to this disk whose operations wait for `brake`.
    pub fn with_brake(&self, brake: &Rc<Brake>) -> Rc<dyn Disk> {
        Rc::new(Self { medium: Rc::clone(&self.medium), brake: Rc::clone(brake) })
    }

    pub fn disk(&self) -> Rc<dyn Disk> {
        Rc::new(self.clone())
    }

    /// Sets the sector size for files that are opened later, as if all were copied to another drive. A power cut still
    /// tears a write at any block.
    pub fn set_sector_bytes(&self, sector_bytes: usize) {
        self.medium.borrow_mut().sector_bytes = sector_bytes;
    }

    pub fn set_faults(&self, faults: SimFaults) {
        self.medium.borrow_mut().faults = faults;
    }

    pub fn faults(&self) -> SimFaults {
        self.medium.borrow().faults.clone()
    }

    pub fn change_faults(&self, change: impl FnOnce(&mut SimFaults)) {
        change(&mut self.medium.borrow_mut().faults);
    }

    /// Sets the time that [`Disk::wall_clock`] returns. A later one advances [`Disk::instant`] as much.
    pub fn set_wall_clock(&self, now: TimestampMs) {
        let passed_ms = now.0.saturating_sub(self.wall_clock().0);
        self.set_clocks(after(self.instant(), passed_ms), now);
    }

    /// Sets each clock. Neither advances by itself.
    pub fn set_clocks(&self, instant: Instant, wall_clock: TimestampMs) {
        let mut medium = self.medium.borrow_mut();
        medium.instant = instant;
        medium.wall_clock = wall_clock;
    }

    /// Bytes of all files together.
    pub fn used_bytes(&self) -> u64 {
        self.medium.borrow().used_bytes()
    }

    /// Simulates a power cut. The seed decides for each unsynced sector, including those of writes in flight, whether
    /// it survives. Files opened earlier fail from then on.
    pub fn power_cut(&self) {
        self.medium.borrow_mut().power_cut();
    }

    /// Simulates `kill -9`. Each write in flight is dropped, reaches the drive's cache, or lands during the next
    /// process's writes unless that process waits for it.
    pub fn kill(&self) {
        self.medium.borrow_mut().kill();
    }

    /// The number of writes of killed processes that have yet to land.
    pub fn late_writes(&self) -> usize {
        self.medium.borrow().late.len()
    }

    /// Flips bits of one byte on the medium. False when no such byte exists.
    pub fn rot(&self, path: &Path, position: u64, flip: u8) -> bool {
        self.medium.borrow_mut().rot(path, position, flip)
    }

    /// The file's current content, as a reader would see it.
    pub fn content(&self, path: &Path) -> Option<Vec<u8>> {
        self.medium.borrow().content(path)
    }

    /// The number of writes started and their bytes, for measuring the cost of a flush.
    pub fn writes(&self) -> (u64, u64) {
        self.medium.borrow().writes_begun
    }

    fn run_at<'a, T: 'a>(
        &'a self,
        path: &'a Path,
        action: impl FnOnce(&mut Medium) -> io::Result<T> + 'a,
    ) -> LocalBoxFuture<'a, io::Result<T>> {
        async move {
            self.brake.pass(path, Access::Write).await;
            let result = self.medium.borrow_mut().at(path).and_then(action);
            pause(&self.medium).await;
            result
        }
        .boxed_local()
    }
}

/// Yields after an operation if [`SimFaults::one_at_a_time`] is set.
async fn pause(medium: &RefCell<Medium>) {
    let count = u64::from(medium.borrow().faults.one_at_a_time);
    polls(count).await;
}

impl Disk for SimDisk {
    fn open<'a>(&'a self, path: &'a Path, mode: OpenMode) -> LocalBoxFuture<'a, io::Result<Rc<dyn DiskFile>>> {
        self.run_at(path, move |medium| {
            let inode = medium.open(path, mode.create_new)?;
            let (path, power_cuts) = (path.to_path_buf(), medium.power_cuts);
            let brake = Rc::clone(&self.brake);
            let sector_bytes = medium.sector_bytes;
            let file = SimFile { brake, medium: Rc::clone(&self.medium), path, inode, power_cuts, mode, sector_bytes };
            Ok(in_blocks(Rc::new(file), mode))
        })
    }

    fn create_dir_all<'a>(&'a self, path: &'a Path) -> LocalBoxFuture<'a, io::Result<()>> {
        self.run_at(path, move |medium| {
            medium.create_dir_all(path);
            Ok(())
        })
    }

    fn read_dir<'a>(&'a self, path: &'a Path) -> LocalBoxFuture<'a, io::Result<Vec<PathBuf>>> {
        self.run_at(path, move |medium| medium.read_dir(path))
    }

    fn remove_file<'a>(&'a self, path: &'a Path) -> LocalBoxFuture<'a, io::Result<()>> {
        self.run_at(path, move |medium| medium.remove_file(path))
    }

    fn remove_dir_all<'a>(&'a self, path: &'a Path) -> LocalBoxFuture<'a, io::Result<()>> {
        async move {
            self.run_at(path, |medium| medium.empty_dir(path)).await?;
            self.run_at(path, |medium| medium.remove_dir(path)).await
        }
        .boxed_local()
    }

    fn rename<'a>(&'a self, from: &'a Path, to: &'a Path) -> LocalBoxFuture<'a, io::Result<()>> {
        self.run_at(from, move |medium| medium.rename(from, to))
    }

    fn sync_dir<'a>(&'a self, path: &'a Path) -> LocalBoxFuture<'a, io::Result<()>> {
        self.run_at(path, move |medium| medium.sync_dir(path))
    }

    fn can_sync_file_system<'a>(&'a self, _: &'a Path) -> LocalBoxFuture<'a, bool> {
        async { true }.boxed_local()
    }

    fn sync_file_system<'a>(&'a self, log_dir: &'a Path, _: Vec<PathBuf>) -> LocalBoxFuture<'a, io::Result<()>> {
        self.run_at(log_dir, move |medium| medium.sync_below(log_dir))
    }

    fn read_file<'a>(&'a self, path: &'a Path) -> LocalBoxFuture<'a, io::Result<Bytes>> {
        self.run_at(path, move |medium| medium.read_file(path))
    }

    fn replace_file<'a>(&'a self, path: &'a Path, content: Bytes) -> LocalBoxFuture<'a, io::Result<()>> {
        self.run_at(path, move |medium| medium.replace_file(path, &content))
    }

    fn write_file<'a>(&'a self, path: &'a Path, content: Bytes) -> LocalBoxFuture<'a, io::Result<()>> {
        self.run_at(path, move |medium| medium.write_file(path, &content))
    }

    fn allocate(&self, len: usize) -> DmaBuffer {
        DmaBuffer::heap(len)
    }

    fn space<'a>(&'a self, path: &'a Path) -> LocalBoxFuture<'a, io::Result<DiskSpace>> {
        self.run_at(path, move |medium| {
            let Some(total_bytes) = medium.faults.capacity_bytes else {
                return Ok(DiskSpace { free_bytes: 1 << 40, total_bytes: 1 << 40 });
            };
            let used_bytes = medium.used_bytes() + medium.faults.others_bytes;
            Ok(DiskSpace { free_bytes: total_bytes.saturating_sub(used_bytes), total_bytes })
        })
    }

    fn sleep(&self, _time: std::time::Duration) -> LocalBoxFuture<'_, ()> {
        std::future::pending().boxed_local()
    }

    fn instant(&self) -> Instant {
        self.medium.borrow().instant
    }

    fn wall_clock(&self) -> TimestampMs {
        self.medium.borrow().wall_clock
    }

    #[cfg(debug_assertions)]
    fn planted(&self) -> Option<PlantedBug> {
        self.medium.borrow().faults.planted
    }
}

struct SimFile {
    brake: Rc<Brake>,
    medium: Rc<RefCell<Medium>>,
    /// The path at the time of opening.
    path: PathBuf,
    inode: InodeId,
    /// The disk's count of power cuts at the time of opening. Another power cut invalidates this handle.
    power_cuts: u64,
    mode: OpenMode,
    sector_bytes: usize,
}

impl SimFile {
    fn assert_whole_sectors(&self, position: u64, len: usize) {
        assert!(position.is_multiple_of(self.sector_bytes as u64), "byte {position} is within a sector");
        assert!(len.is_multiple_of(self.sector_bytes), "{len} bytes are not whole sectors");
    }

    fn medium<T>(&self, action: impl FnOnce(&mut Medium) -> io::Result<T>) -> io::Result<T> {
        let mut medium = self.medium.borrow_mut();
        if medium.power_cuts != self.power_cuts {
            return Err(io::Error::other("this file was open when the power was cut"));
        }
        medium.at(&self.path).and_then(action)
    }
}

impl DiskFile for SimFile {
    fn sector_bytes(&self) -> usize {
        self.sector_bytes
    }

    fn write_at(&self, position: u64, buffer: DmaBuffer) -> LocalBoxFuture<'_, io::Result<()>> {
        async move {
            assert!(self.mode.write || self.mode.create_new, "write into a file opened for reading");
            self.assert_whole_sectors(position, buffer.len());
            let (write, delay) = self.medium(|medium| medium.begin_write(self.inode, position, buffer))?;
            polls(delay).await;
            self.brake.pass(&self.path, Access::Write).await;
            let result = self.medium(|medium| medium.finish_write(write, self.mode.durable_writes));
            pause(&self.medium).await;
            result
        }
        .boxed_local()
    }

    fn read_at(&self, position: u64, len: usize) -> LocalBoxFuture<'_, io::Result<Bytes>> {
        async move {
            if self.sector_bytes > BLOCK_SIZE_BYTES {
                self.assert_whole_sectors(position, len);
            }
            self.brake.pass(&self.path, Access::Read).await;
            self.medium(|medium| medium.read(self.inode, position, len))
        }
        .boxed_local()
    }

    fn fdatasync(&self) -> LocalBoxFuture<'_, io::Result<()>> {
        async move {
            self.brake.pass(&self.path, Access::Write).await;
            let result = self.medium(|medium| medium.sync(self.inode));
            pause(&self.medium).await;
            result
        }
        .boxed_local()
    }

    fn truncate(&self, len: u64) -> LocalBoxFuture<'_, io::Result<()>> {
        async move {
            let result = self.medium(|medium| medium.truncate(self.inode, len));
            pause(&self.medium).await;
            result
        }
        .boxed_local()
    }

    fn allocate(&self, len: u64) -> LocalBoxFuture<'_, io::Result<()>> {
        async move { self.truncate(len.max(self.len().await?)).await }.boxed_local()
    }

    fn await_earlier_writes(&self) -> LocalBoxFuture<'_, io::Result<()>> {
        async move {
            let result = self.medium(|medium| medium.await_earlier_writes(self.inode));
            pause(&self.medium).await;
            result
        }
        .boxed_local()
    }

    fn len(&self) -> LocalBoxFuture<'_, io::Result<u64>> {
        async move { self.medium(|medium| medium.len(self.inode)) }.boxed_local()
    }
}

/// Ready after being polled this many times.
pub async fn polls(mut left: u64) {
    std::future::poll_fn(|context| {
        if left == 0 {
            return Poll::Ready(());
        }
        left -= 1;
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}
