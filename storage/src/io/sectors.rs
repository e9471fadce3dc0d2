//! Blocks of 4 KiB on a drive with larger sectors (docs/internals/adr/0053-large-sectors.md).
//!
//! A read is widened to whole sectors. A write that covers a part of a sector reads the rest, and writes it back
//! unchanged. Files get the same bytes and lengths as on any other drive.

use std::io;
use std::ops::Range;
use std::rc::Rc;

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::LocalBoxFuture;
use thalweg_reactor::{Budget, Permit};

use super::{BLOCK_SIZE_BYTES, DiskFile, DmaBuffer, OpenMode, Priority, padded_len};

#[cfg(test)]
mod tests;

/// Makes a file that takes only whole sectors take blocks. A file whose sectors fit a block is returned as it is.
pub(super) fn in_blocks(file: Rc<dyn DiskFile>, mode: OpenMode) -> Rc<dyn DiskFile> {
    if file.sector_bytes() == BLOCK_SIZE_BYTES {
        return file;
    }
    let priority = if mode.durable_writes { Priority::Urgent } else { Priority::Background };
    Rc::new(LargeSectorFile { inner: file, priority, lock: Budget::new(usize::MAX) })
}

type Read = for<'a> fn(&'a (dyn DiskFile + 'static), u64, usize) -> LocalBoxFuture<'a, io::Result<Bytes>>;

struct LargeSectorFile {
    inner: Rc<dyn DiskFile>,
    /// The class of a write that names none.
    priority: Priority,
    /// A fair readers-writer lock. A partial write holds it alone, because it would undo any change to its sectors or
    /// to the file's length. Reads need none: the bytes beside a write keep their values.
    lock: Budget,
}

impl LargeSectorFile {
    async fn lock_shared(&self) -> Permit {
        self.lock.take(1).await
    }

    async fn lock_exclusive(&self) -> Permit {
        self.lock.take(self.lock.total_bytes()).await
    }

    fn is_whole_sectors(&self, position: u64, len: usize) -> bool {
        let sector_bytes = self.sector_bytes();
        position.is_multiple_of(sector_bytes as u64) && len.is_multiple_of(sector_bytes)
    }

    fn sectors_around(&self, position: u64, len: usize) -> Range<u64> {
        let sector_bytes = self.sector_bytes() as u64;
        position - position % sector_bytes..(position + len as u64).next_multiple_of(sector_bytes)
    }

    async fn write_partial(&self, position: u64, parts: Vec<Bytes>, priority: Priority) -> io::Result<()> {
        assert!(position.is_multiple_of(BLOCK_SIZE_BYTES as u64), "write at {position}: not aligned");
        let len = padded_len(&parts);
        let padding = vec![0; len - parts.iter().map(Bytes::len).sum::<usize>()];
        let end = position + len as u64;
        let sectors = self.sectors_around(position, len);

        let _exclusive = self.lock_exclusive().await;
        let file_len = self.inner.len().await?;
        let mut widened = vec![self.read_beside(sectors.start..position, file_len).await?];
        widened.extend(parts);
        widened.push(padding.into());
        widened.push(self.read_beside(end..sectors.end, file_len).await?);
        self.inner.write_parts(sectors.start, widened, priority).await?;

        // Only the zeros that filled the last sector are cut off.
        let exact_len = file_len.max(end);
        if exact_len < sectors.end {
            self.inner.truncate(exact_len).await?;
        }
        Ok(())
    }

    async fn read_with(&self, read: Read, position: u64, len: usize) -> io::Result<Bytes> {
        if len == 0 {
            return Ok(Bytes::new());
        }
        if self.is_whole_sectors(position, len) {
            return read(&*self.inner, position, len).await;
        }
        let sectors = self.sectors_around(position, len);
        let read = read(&*self.inner, sectors.start, (sectors.end - sectors.start) as usize).await?;

        // A slice would keep whole sectors in memory, and budgets count only its length.
        let skip = (position - sectors.start) as usize;
        let wanted = read.get(skip..read.len().min(skip + len)).unwrap_or_default();
        Ok(Bytes::copy_from_slice(wanted))
    }

    /// The bytes that share a sector with a write. Those past the end of the file are zeros.
    async fn read_beside(&self, range: Range<u64>, file_len: u64) -> io::Result<Bytes> {
        let present_len = range.end.min(file_len).saturating_sub(range.start) as usize;
        let mut bytes = Vec::from(self.read_at(range.start, present_len).await?);
        // Zeros must not take the place of stored bytes.
        if bytes.len() < present_len {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }

        bytes.resize((range.end - range.start) as usize, 0);
        Ok(bytes.into())
    }
}

impl DiskFile for LargeSectorFile {
    fn sector_bytes(&self) -> usize {
        self.inner.sector_bytes()
    }

    fn write_at(&self, position: u64, buffer: DmaBuffer) -> LocalBoxFuture<'_, io::Result<()>> {
        if !self.is_whole_sectors(position, buffer.len()) {
            return self.write_parts(position, vec![Bytes::copy_from_slice(buffer.as_slice())], self.priority);
        }
        async move {
            let _shared = self.lock_shared().await;
            self.inner.write_at(position, buffer).await
        }
        .boxed_local()
    }

    fn write_parts(&self, position: u64, parts: Vec<Bytes>, priority: Priority) -> LocalBoxFuture<'_, io::Result<()>> {
        if !self.is_whole_sectors(position, padded_len(&parts)) {
            return self.write_partial(position, parts, priority).boxed_local();
        }
        async move {
            let _shared = self.lock_shared().await;
            self.inner.write_parts(position, parts, priority).await
        }
        .boxed_local()
    }

    fn allocate(&self, len: u64) -> LocalBoxFuture<'_, io::Result<()>> {
        async move {
            let _shared = self.lock_shared().await;
            self.inner.allocate(len).await
        }
        .boxed_local()
    }

    fn read_at(&self, position: u64, len: usize) -> LocalBoxFuture<'_, io::Result<Bytes>> {
        self.read_with(DiskFile::read_at, position, len).boxed_local()
    }

    fn read_in_background(&self, position: u64, len: usize) -> LocalBoxFuture<'_, io::Result<Bytes>> {
        self.read_with(DiskFile::read_in_background, position, len).boxed_local()
    }

    fn flush_interval(&self) -> Option<std::time::Duration> {
        self.inner.flush_interval()
    }

    fn break_even_bytes(&self) -> Option<usize> {
        self.inner.break_even_bytes()
    }

    fn fdatasync(&self) -> LocalBoxFuture<'_, io::Result<()>> {
        self.inner.fdatasync()
    }

    fn truncate(&self, len: u64) -> LocalBoxFuture<'_, io::Result<()>> {
        async move {
            let _shared = self.lock_shared().await;
            self.inner.truncate(len).await
        }
        .boxed_local()
    }

    fn await_earlier_writes(&self) -> LocalBoxFuture<'_, io::Result<()>> {
        self.inner.await_earlier_writes()
    }

    fn len(&self) -> LocalBoxFuture<'_, io::Result<u64>> {
        async move {
            let _shared = self.lock_shared().await;
            self.inner.len().await
        }
        .boxed_local()
    }
}
