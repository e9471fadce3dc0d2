//! The real disk: files opened with O_DIRECT, through the reactor.
//!
//! Where the file system has no O_DIRECT, files are opened through the page cache instead, with one warning per
//! process: slower, equally durable (O_DSYNC and fdatasync do the same work there).

use std::cell::{Cell, RefCell};
use std::collections::{HashMap, VecDeque};
use std::fs;
use std::io;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::{Arc, Once};
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use bytes::{Bytes, BytesMut};
use futures::FutureExt as _;
use futures::future::LocalBoxFuture;
use thalweg_protocol::TimestampMs;
use thalweg_reactor::{AlignedBuffer, File, sector_bytes, sleep, unblock};

use super::backlog::{Backlog, InFlight};
use super::descriptors::{on_worker, with_retries};
use super::file_system::FileSystem;
use super::meter::{DriveMeter, Operation};
use super::sectors::in_blocks;
use super::{
    Cause, Disk, DiskFile, DiskSpace, DmaBuffer, Inner, OpenMode, Priority, blocking, padded_len, shrink, split_parts,
};

/// The largest read in one submission; longer ones are several.
const READ_SIZE_MAX_BYTES: usize = 4 << 20;

/// The file systems of this host, through the reactor of the calling thread.
pub fn direct_disk() -> Rc<dyn Disk> {
    metered_disk(Vec::new(), Vec::new())
}

/// Like [`direct_disk`], and each meter and backlog measures the files in its directory.
pub fn metered_disk(meters: Vec<Rc<DriveMeter>>, backlogs: Vec<Rc<Backlog>>) -> Rc<dyn Disk> {
    let elsewhere = Rc::new(DriveMeter::new(PathBuf::new(), 1));
    Rc::new(DirectDisk { meters, backlogs, elsewhere, file_systems: RefCell::default() })
}

struct DirectDisk {
    meters: Vec<Rc<DriveMeter>>,
    backlogs: Vec<Rc<Backlog>>,
    /// For files in other directories. It is never read.
    elsewhere: Rc<DriveMeter>,
    /// By data directory.
    file_systems: RefCell<HashMap<PathBuf, Option<Arc<FileSystem>>>>,
}

impl DirectDisk {
    async fn file_system(&self, log_dir: &Path) -> Option<Arc<FileSystem>> {
        if let Some(known) = self.file_systems.borrow().get(log_dir) {
            return known.clone();
        }
        let opened = on_path(log_dir, |dir| FileSystem::open(&dir)).await.ok()?.map(Arc::new);
        self.file_systems.borrow_mut().insert(log_dir.to_path_buf(), opened.clone());
        opened
    }

    fn meter(&self, path: &Path) -> &Rc<DriveMeter> {
        let containing = self.meters.iter().filter(|meter| path.starts_with(meter.dir()));
        containing.max_by_key(|meter| meter.dir().as_os_str().len()).unwrap_or(&self.elsewhere)
    }
}

impl Disk for DirectDisk {
    fn open<'a>(&'a self, path: &'a Path, mode: OpenMode) -> LocalBoxFuture<'a, io::Result<Rc<dyn DiskFile>>> {
        async move {
            let cause = Cause::of(path);
            let backlog = Backlog::of(&self.backlogs, path).cloned();
            let (meter, path) = (Rc::clone(self.meter(path)), path.to_path_buf());
            let inspect = |file: fs::File| (sector_bytes(&file), File::new(file));
            let (sector_bytes, file) = on_worker(move || open(&path, mode).map(inspect)).await?;
            // Durable writes delay acknowledgements, so they are submitted at once.
            let file = if mode.durable_writes { file.writing_at_once() } else { file };
            let write = if mode.durable_writes { Operation::DurableWrite } else { Operation::Write };
            Ok(in_blocks(
                Rc::new(DirectFile {
                    file,
                    sector_bytes,
                    meter,
                    backlog,
                    write,
                    cause,
                    has_urgent_write: Cell::new(false),
                }),
                mode,
            ))
        }
        .boxed_local()
    }

    fn create_dir_all<'a>(&'a self, path: &'a Path) -> LocalBoxFuture<'a, io::Result<()>> {
        on_path(path, fs::create_dir_all)
    }

    fn read_dir<'a>(&'a self, path: &'a Path) -> LocalBoxFuture<'a, io::Result<Vec<PathBuf>>> {
        on_path(path, |path| blocking::read_dir(&path))
    }

    fn remove_file<'a>(&'a self, path: &'a Path) -> LocalBoxFuture<'a, io::Result<()>> {
        on_path(path, fs::remove_file)
    }

    fn remove_dir_all<'a>(&'a self, path: &'a Path) -> LocalBoxFuture<'a, io::Result<()>> {
        on_path(path, fs::remove_dir_all)
    }

    fn shrink_unused<'a>(&'a self, path: &'a Path, step_bytes: u64) -> LocalBoxFuture<'a, io::Result<bool>> {
        on_path(path, move |path| shrink::shrink_unused(&path, step_bytes))
    }

    fn link_if_longer<'a>(
        &'a self,
        path: &'a Path,
        alias: &Path,
        size_bytes: u64,
    ) -> LocalBoxFuture<'a, io::Result<bool>> {
        let alias = alias.to_path_buf();
        on_path(path, move |path| shrink::link_if_longer(&path, &alias, size_bytes))
    }

    fn rename<'a>(&'a self, from: &'a Path, to: &'a Path) -> LocalBoxFuture<'a, io::Result<()>> {
        let to = to.to_path_buf();
        on_path(from, move |from| fs::rename(from, to))
    }

    fn sync_dir<'a>(&'a self, path: &'a Path) -> LocalBoxFuture<'a, io::Result<()>> {
        on_path(path, |path| blocking::sync_dir(&path))
    }

    fn can_sync_file_system<'a>(&'a self, log_dir: &'a Path) -> LocalBoxFuture<'a, bool> {
        async move { self.file_system(log_dir).await.is_some() }.boxed_local()
    }

    fn sync_file_system<'a>(&'a self, log_dir: &'a Path, dirs: Vec<PathBuf>) -> LocalBoxFuture<'a, io::Result<()>> {
        async move {
            let file_system = self.file_system(log_dir).await.ok_or(io::ErrorKind::Unsupported)?;
            on_worker(move || file_system.sync(&dirs)).await
        }
        .boxed_local()
    }

    fn read_file<'a>(&'a self, path: &'a Path) -> LocalBoxFuture<'a, io::Result<Bytes>> {
        on_path(path, |path| blocking::read_file(&path))
    }

    fn replace_file<'a>(&'a self, path: &'a Path, content: Bytes) -> LocalBoxFuture<'a, io::Result<()>> {
        self.replace_file_with_parts(path, vec![content])
    }

    fn replace_file_with_parts<'a>(&'a self, path: &'a Path, parts: Vec<Bytes>) -> LocalBoxFuture<'a, io::Result<()>> {
        self.meter(path).note_written(Cause::of(path), parts.iter().map(Bytes::len).sum());
        let path = path.to_path_buf();
        unblock(move || blocking::replace_file(&path, parts)).boxed_local()
    }

    fn write_file<'a>(&'a self, path: &'a Path, content: Bytes) -> LocalBoxFuture<'a, io::Result<()>> {
        self.meter(path).note_written(Cause::of(path), content.len());
        on_path(path, move |path| blocking::write_file(&path, &content))
    }

    fn allocate(&self, len: usize) -> DmaBuffer {
        aligned(len)
    }

    fn space<'a>(&'a self, path: &'a Path) -> LocalBoxFuture<'a, io::Result<DiskSpace>> {
        on_path(path, |path| blocking::space(&path))
    }

    fn sleep(&self, time: std::time::Duration) -> LocalBoxFuture<'_, ()> {
        sleep(time).boxed_local()
    }

    fn wall_clock(&self) -> TimestampMs {
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        TimestampMs(i64::try_from(since.as_millis()).unwrap_or(i64::MAX))
    }
}

fn aligned(len: usize) -> DmaBuffer {
    DmaBuffer { inner: Inner::Aligned(AlignedBuffer::for_writing(len)), content_bytes: len }
}

fn on_path<T: Send + 'static>(
    path: &Path,
    action: impl FnOnce(PathBuf) -> io::Result<T> + Clone + Send + 'static,
) -> LocalBoxFuture<'_, io::Result<T>> {
    let path = path.to_path_buf();
    on_worker(move || action(path)).boxed_local()
}

/// May block.
fn open(path: &Path, mode: OpenMode) -> io::Result<fs::File> {
    match options(mode, libc::O_DIRECT).open(path) {
        Err(error) if error.raw_os_error() == Some(libc::EINVAL) => {}
        opened => return opened,
    }
    // The failed attempt may have created the file already.
    let created = mode.create_new && path.exists();
    let mode = OpenMode { create_new: mode.create_new && !created, ..mode };
    let file = with_retries(|| options(mode, 0).open(path))?;
    static WARNED: Once = Once::new();
    WARNED.call_once(|| {
        tracing::warn!(path = %path.display(), "this file system has no O_DIRECT; files there go through the page cache");
    });
    Ok(file)
}

fn options(mode: OpenMode, flags: i32) -> fs::OpenOptions {
    let durable = if mode.durable_writes { libc::O_DSYNC } else { 0 };
    let mut options = fs::OpenOptions::new();
    options.read(true).write(mode.write || mode.create_new).create_new(mode.create_new).custom_flags(flags | durable);
    options
}

/// Writes only whole sectors.
struct DirectFile {
    file: File,
    sector_bytes: usize,
    meter: Rc<DriveMeter>,
    backlog: Option<Rc<Backlog>>,
    /// The kind of this file's writes.
    write: Operation,
    cause: Cause,
    /// A direct append awaits its sync.
    has_urgent_write: Cell<bool>,
}

impl DirectFile {
    fn in_flight(&self) -> Option<InFlight<'_>> {
        self.backlog.as_deref().map(Backlog::begin)
    }

    async fn write_piece(&self, position: u64, parts: Vec<Bytes>, priority: Priority) -> io::Result<()> {
        let len = padded_len(&parts);
        let _turn = self.meter.queue.admit(len, priority, Instant::now()).await;
        if priority == Priority::Urgent {
            self.has_urgent_write.set(true);
        } else if let Some(pause) = self.meter.queue.pause_before_write(len, Instant::now()) {
            sleep(pause).await;
        }

        let buffer = aligned(len).filled_with(&parts);
        drop(parts);
        self.write_metered(position, buffer).await
    }

    async fn write_metered(&self, position: u64, buffer: DmaBuffer) -> io::Result<()> {
        let _in_flight = self.in_flight();
        let mut timed = self.meter.begin(self.write);
        let content_bytes = buffer.content_bytes;
        let blank_bytes = buffer.len() - content_bytes;
        write(&self.file, self.sector_bytes, position, buffer).await?;

        timed.written_bytes = content_bytes;
        self.meter.note_written(self.cause, content_bytes);
        self.meter.note_written(if content_bytes == 0 { Cause::Zeroing } else { Cause::Padding }, blank_bytes);
        Ok(())
    }
}

impl DiskFile for DirectFile {
    fn sector_bytes(&self) -> usize {
        self.sector_bytes
    }

    fn flush_interval(&self) -> Option<std::time::Duration> {
        self.meter.queue.flush_interval()
    }

    fn break_even_bytes(&self) -> Option<usize> {
        self.meter.costs.get().break_even_bytes()
    }

    fn write_at(&self, position: u64, buffer: DmaBuffer) -> LocalBoxFuture<'_, io::Result<()>> {
        async move {
            let queue = &self.meter.queue;
            let _turn = match self.write {
                // The write-ahead log has its own bound, and waits for no other write.
                Operation::DurableWrite => queue.begin_urgent(buffer.content_bytes, Instant::now()),
                _ => queue.admit(buffer.len(), Priority::Background, Instant::now()).await,
            };
            self.write_metered(position, buffer).await
        }
        .boxed_local()
    }

    fn write_parts(&self, position: u64, parts: Vec<Bytes>, priority: Priority) -> LocalBoxFuture<'_, io::Result<()>> {
        async move {
            let piece_bytes = || self.meter.queue.piece_bytes(Instant::now());
            let len = padded_len(&parts);
            if priority == Priority::Urgent || len <= piece_bytes() {
                return self.write_piece(position, parts, priority).await;
            }

            let mut rest = VecDeque::from(parts);
            let mut done = 0;
            while done < len {
                let piece = split_parts(&mut rest, piece_bytes());
                let start = position + done as u64;
                done += padded_len(&piece);
                self.write_piece(start, piece, priority).await?;
            }
            Ok(())
        }
        .boxed_local()
    }

    fn allocate(&self, len: u64) -> LocalBoxFuture<'_, io::Result<()>> {
        self.file.allocate(len).boxed_local()
    }

    fn read_at(&self, position: u64, len: usize) -> LocalBoxFuture<'_, io::Result<Bytes>> {
        async move {
            let _in_flight = self.in_flight();
            let _timed = self.meter.begin(Operation::Read);
            read(&self.file, self.sector_bytes, position, len).await.inspect(|bytes| self.meter.note_read(bytes.len()))
        }
        .boxed_local()
    }

    fn read_in_background(&self, position: u64, len: usize) -> LocalBoxFuture<'_, io::Result<Bytes>> {
        async move {
            let queue = &self.meter.queue;
            let mut joined = BytesMut::new();
            loop {
                let piece_bytes = queue.piece_bytes(Instant::now()).min(len - joined.len());
                let _turn = queue.admit(piece_bytes, Priority::Background, Instant::now()).await;
                let piece = self.read_at(position + joined.len() as u64, piece_bytes).await?;
                if piece_bytes == len {
                    return Ok(piece);
                }

                joined.reserve(len - joined.len());
                joined.extend_from_slice(&piece);
                if piece.len() < piece_bytes || joined.len() == len {
                    return Ok(joined.freeze());
                }
            }
        }
        .boxed_local()
    }

    fn fdatasync(&self) -> LocalBoxFuture<'_, io::Result<()>> {
        async {
            let _in_flight = self.in_flight();
            let mut timed = self.meter.begin(Operation::Sync);
            self.file.fdatasync().await.inspect(|()| timed.ends_direct_append = self.has_urgent_write.take())
        }
        .boxed_local()
    }

    fn truncate(&self, len: u64) -> LocalBoxFuture<'_, io::Result<()>> {
        self.file.truncate(len).boxed_local()
    }

    /// Grows the file by a byte and shrinks it again. File systems wait for direct writes in flight before they shrink
    /// a file (`inode_dio_wait`), because they must not free blocks under them. A sync does not wait, and on ext4
    /// neither does truncating a file to its current length.
    fn await_earlier_writes(&self) -> LocalBoxFuture<'_, io::Result<()>> {
        async {
            let len = self.file.len()?;
            self.file.truncate(len + 1).await?;
            self.file.truncate(len).await
        }
        .boxed_local()
    }

    fn len(&self) -> LocalBoxFuture<'_, io::Result<u64>> {
        async { self.file.len() }.boxed_local()
    }
}

/// Continues after a short write, as on a drive that fills up. The write of the remainder then returns the error.
async fn write(file: &File, sector_bytes: usize, position: u64, buffer: DmaBuffer) -> io::Result<()> {
    assert!(position.is_multiple_of(sector_bytes as u64), "write at {position}: not aligned");
    assert!(buffer.len().is_multiple_of(sector_bytes), "write of {} bytes: not aligned", buffer.len());
    let Inner::Aligned(mut buffer) = buffer.inner else { panic!("the buffer belongs to another disk") };
    let mut done = 0;
    while done < buffer.len() {
        let (written, returned) = file.write_at(position, buffer, done).await;
        buffer = returned;
        // The rest must be aligned again.
        let progress = written? / sector_bytes * sector_bytes;
        if progress == 0 {
            return Err(io::ErrorKind::WriteZero.into());
        }
        done += progress;
    }
    Ok(())
}

/// Reads the whole blocks that cover the range. The data is copied only in the rare case that it takes several reads.
/// On sectors larger than a block, the range must end with a sector.
async fn read(file: &File, sector_bytes: usize, position: u64, len: usize) -> io::Result<Bytes> {
    let skip = (position % sector_bytes as u64) as usize;
    let aligned = position - skip as u64;
    let wanted = skip + len;
    let first = file.read_at(aligned, wanted.min(READ_SIZE_MAX_BYTES)).await?;
    if first.len() >= wanted || is_last(&first, sector_bytes) {
        let end = wanted.min(first.len());
        return Ok(Bytes::from_owner(first).slice(skip.min(end)..end));
    }
    let mut read = BytesMut::from(first.as_slice());
    while read.len() < wanted {
        let size = (wanted - read.len()).min(READ_SIZE_MAX_BYTES);
        let piece = file.read_at(aligned + read.len() as u64, size).await?;
        let take = piece.len().min(wanted - read.len());
        read.extend_from_slice(piece.as_slice().get(..take).unwrap_or_default());
        if is_last(&piece, sector_bytes) {
            break;
        }
    }
    let skip = skip.min(read.len());
    Ok(read.freeze().slice(skip..))
}

/// Whether a read reached the end of the file: it is empty or ends within a sector. Any other may just be short.
fn is_last(piece: &AlignedBuffer, sector_bytes: usize) -> bool {
    piece.is_empty() || !piece.len().is_multiple_of(sector_bytes)
}
