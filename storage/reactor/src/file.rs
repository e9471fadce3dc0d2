//! File I/O through the ring. With O_DIRECT, memory, positions and lengths must be aligned.

use std::fs;
use std::io;
use std::os::fd::OwnedFd;
use std::sync::Arc;

use crate::buffer::{ALIGNMENT_BYTES, AlignedBuffer};
use crate::executor::Local;
use crate::ops::FileFd;
use crate::unblock;

/// An open file of this core; clones are the same file.
#[derive(Clone)]
pub struct File {
    fd: FileFd,
    writes_at_once: bool,
}

impl File {
    pub fn new(file: fs::File) -> Self {
        Self { fd: Arc::new(OwnedFd::from(file)), writes_at_once: false }
    }

    /// Submits each write immediately, instead of after the ready tasks have run.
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
        let op = local.ring.write(&self.fd, position, buffer, skip);
        if self.writes_at_once {
            local.submit();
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
        let op = Local::current().ring.read(&self.fd, position, AlignedBuffer::for_reading(len), len);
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
        let op = Local::current().ring.fdatasync(&self.fd);
        op.await.0.map(|_| ())
    }

    /// # Errors
    /// The kernel's.
    pub async fn truncate(&self, len: u64) -> io::Result<()> {
        let file = Arc::clone(&self.fd);
        unblock(move || Ok(rustix::fs::ftruncate(&file, len)?)).await
    }

    /// Grows the file to `len` bytes with allocated space. Does nothing if it is that long already.
    ///
    /// # Errors
    /// The kernel's, such as EOPNOTSUPP.
    pub async fn allocate(&self, len: u64) -> io::Result<()> {
        let file = Arc::clone(&self.fd);
        let from = self.len()?;
        if from >= len {
            return Ok(());
        }
        unblock(move || Ok(rustix::fs::fallocate(&file, rustix::fs::FallocateFlags::empty(), from, len - from)?)).await
    }

    /// # Errors
    /// The kernel's.
    pub fn len(&self) -> io::Result<u64> {
        Ok(u64::try_from(rustix::fs::fstat(&self.fd)?.st_size).unwrap_or_default())
    }

    /// # Errors
    /// The kernel's.
    pub fn is_empty(&self) -> io::Result<bool> {
        Ok(self.len()? == 0)
    }
}
