//! File I/O. With O_DIRECT, memory, positions and lengths must be aligned.

use std::fs;
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::MetadataExt as _;
use std::sync::Arc;

use rustix::fs::{AtFlags, StatxFlags, statx};

use crate::buffer::{ALIGNMENT_BYTES, AlignedBuffer};
use crate::call::DriveId;
use crate::executor::Local;
use crate::ops::{FileFd, OpenFile};
use crate::unblock;

/// The largest logical sector that Linux supports.
pub const SECTOR_MAX_BYTES: usize = 64 << 10;

/// The unit of positions and lengths for O_DIRECT on a regular file: a power of two from [`ALIGNMENT_BYTES`] to
/// [`SECTOR_MAX_BYTES`]. It is the former if the kernel tells no such size, as before Linux 6.1. May block.
pub fn sector_bytes(file: &fs::File) -> usize {
    // The kernel zeroes a field that it does not fill.
    let status = statx(file, c"", AtFlags::EMPTY_PATH, StatxFlags::DIOALIGN);
    let told = status.map_or(0, |status| status.stx_dio_offset_align as usize);
    if told.is_power_of_two() && told <= SECTOR_MAX_BYTES { told.max(ALIGNMENT_BYTES) } else { ALIGNMENT_BYTES }
}

/// The crate `libc` does not name it. It is the same on all supported architectures.
const F_SETSIG: libc::c_int = 10;

/// Returns whether this is the only open handle of its file, in any process. Others then cannot open the file before
/// the handle is closed. False if the file system has no leases, or another user owns the file.
#[expect(unsafe_code, reason = "leases have no safe interface")]
pub fn try_lease(file: &fs::File) -> bool {
    // SAFETY: both commands take a number.
    let set = |command, value: libc::c_int| unsafe { libc::fcntl(file.as_raw_fd(), command, value) } == 0;
    // An attempt to open the file signals the lease's holder. SIGURG is ignored, whereas SIGIO would end the process.
    set(F_SETSIG, libc::SIGURG) && set(libc::F_SETLEASE, libc::F_WRLCK)
}

/// An open file of this core; clones are the same file.
#[derive(Clone)]
pub struct File {
    open: FileFd,
    writes_at_once: bool,
}

impl File {
    /// Asks the file system for the file's drive, so it is best called on the thread that opened the file.
    pub fn new(file: fs::File) -> Self {
        // No drive has the number 0. A file that cannot be inspected reports its trouble with its first operation.
        let drive = DriveId(file.metadata().map_or(0, |metadata| metadata.dev()));
        Self { open: Arc::new(OpenFile { fd: file.into(), drive }), writes_at_once: false }
    }

    /// Starts each write immediately: before the ready tasks have run, and without waiting for other files' writes.
    #[must_use]
    pub fn writing_at_once(self) -> Self {
        Self { writes_at_once: true, ..self }
    }

    /// One write, which may be short, of the buffer from `skip` on to `position + skip`.
    pub async fn write_at(
        &self,
        position: u64,
        buffer: AlignedBuffer,
        skip: usize,
    ) -> (io::Result<usize>, AlignedBuffer) {
        let local = Local::current();
        let op = local.driver.write(&self.open, position, buffer, skip, self.writes_at_once);
        if self.writes_at_once {
            local.driver.flush();
        }
        drop(local);
        let (written, (_, buffer)) = op.await;
        (written.map(|written| written as usize), buffer)
    }

    /// One read, which may be short, of `len` bytes rounded up to whole pages.
    ///
    /// # Errors
    /// The kernel's.
    pub async fn read_at(&self, position: u64, len: usize) -> io::Result<AlignedBuffer> {
        let len = len.next_multiple_of(ALIGNMENT_BYTES);
        let op = Local::current().driver.read(&self.open, position, AlignedBuffer::for_reading(len), len);
        let (read, (_, mut buffer)) = op.await;
        let read = read? as usize;
        #[expect(unsafe_code, reason = "the kernel filled the buffer")]
        // SAFETY: the kernel wrote this many bytes from the start on.
        unsafe {
            buffer.set_filled(read);
        }
        Ok(buffer)
    }

    /// # Errors
    /// The kernel's.
    pub async fn fdatasync(&self) -> io::Result<()> {
        let op = Local::current().driver.fdatasync(&self.open);
        op.await.0.map(|_| ())
    }

    /// # Errors
    /// The kernel's.
    pub async fn truncate(&self, len: u64) -> io::Result<()> {
        let file = Arc::clone(&self.open);
        unblock(move || Ok(rustix::fs::ftruncate(&file.fd, len)?)).await
    }

    /// Grows the file to `len` bytes with allocated space. Does nothing if it is that long already.
    ///
    /// # Errors
    /// The kernel's, such as EOPNOTSUPP.
    pub async fn allocate(&self, len: u64) -> io::Result<()> {
        let file = Arc::clone(&self.open);
        let from = self.len()?;
        if from >= len {
            return Ok(());
        }
        unblock(move || Ok(rustix::fs::fallocate(&file.fd, rustix::fs::FallocateFlags::empty(), from, len - from)?))
            .await
    }

    /// # Errors
    /// The kernel's.
    pub fn len(&self) -> io::Result<u64> {
        Ok(u64::try_from(rustix::fs::fstat(&self.open.fd)?.st_size).unwrap_or_default())
    }

    /// # Errors
    /// The kernel's.
    pub fn is_empty(&self) -> io::Result<bool> {
        Ok(self.len()? == 0)
    }
}
