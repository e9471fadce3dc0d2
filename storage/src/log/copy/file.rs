//! Copies a segment's files, throttled to the move rate.

use std::io;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use thalweg_protocol::KafkaOffset;

use super::LogCopy;
use crate::error::StorageError;
use crate::io::{BLOCK_SIZE_BYTES, DiskFile, OpenMode, Priority, yield_now};
use crate::log::segment::FilePlace;
use crate::log::{FileKind, file_path};

/// Bytes read and written at once.
const CHUNK_SIZE_BYTES: usize = 1 << 20;
/// Shorter pauses are not worth a timer.
const PAUSE_LEAST: Duration = Duration::from_millis(1);
/// The longest pause before the copy checks for cancellation or a changed rate.
const PAUSE_MAX: Duration = Duration::from_secs(10);

/// The outcome of copying one file.
pub(super) enum FileCopy {
    Done,
    /// The source is missing or shorter than expected, as after retention or compaction.
    Changed,
}

impl LogCopy {
    /// Copies a sealed segment's index. A missing or replaced index is skipped, and rebuilt on its next read.
    pub(super) async fn copy_index(&self, place: &FilePlace, to: &Path) -> Result<(), StorageError> {
        if let Some(file) = self.open_source(place).await? {
            let len = file.len().await.map_err(StorageError::io("inspect", &place.path))?;
            if matches!(self.copy_bytes(&file, place, to, 0..len, |_, _| {}).await?, FileCopy::Done) {
                return Ok(());
            }
        }
        self.remove_file(to).await
    }

    /// Passes each chunk to `inspect`, with its position.
    pub(super) async fn copy_file(
        &self,
        place: &FilePlace,
        to: &Path,
        range: std::ops::Range<u64>,
        inspect: impl FnMut(u64, Bytes),
    ) -> Result<FileCopy, StorageError> {
        if range.is_empty() {
            return Ok(FileCopy::Done);
        }
        let Some(file) = self.open_source(place).await? else { return Ok(FileCopy::Changed) };
        self.copy_bytes(&file, place, to, range, inspect).await
    }

    async fn open_source(&self, place: &FilePlace) -> Result<Option<Rc<dyn DiskFile>>, StorageError> {
        for path in place.candidates() {
            match self.disk.open(path, OpenMode::default()).await {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                opened => return opened.map(Some).map_err(StorageError::io("open", path)),
            }
        }
        Ok(None)
    }

    /// `range` starts at a block boundary.
    async fn copy_bytes(
        &self,
        from: &Rc<dyn DiskFile>,
        place: &FilePlace,
        to: &Path,
        range: std::ops::Range<u64>,
        mut inspect: impl FnMut(u64, Bytes),
    ) -> Result<FileCopy, StorageError> {
        debug_assert!(range.start.is_multiple_of(BLOCK_SIZE_BYTES as u64), "copies resume at block boundaries");
        let file = self.open_target(to).await?;
        let mut at = range.start;
        while at < range.end {
            if self.is_cancelled() {
                return Ok(FileCopy::Changed);
            }
            let len = CHUNK_SIZE_BYTES.min((range.end - at) as usize);
            let bytes = from.read_in_background(at, len).await.map_err(StorageError::io("read", &place.path))?;
            if bytes.len() < len {
                return Ok(FileCopy::Changed);
            }
            file.write_parts(at, vec![bytes.clone()], Priority::Background)
                .await
                .map_err(StorageError::io("write", to))?;
            inspect(at, bytes);
            at += len as u64;
            self.pause(len).await;
        }
        if !range.end.is_multiple_of(BLOCK_SIZE_BYTES as u64) {
            file.truncate(range.end).await.map_err(StorageError::io("truncate", to))?;
        }
        Ok(FileCopy::Done)
    }

    /// Yields to the core's other tasks and applies the throttle.
    async fn pause(&self, bytes: usize) {
        yield_now().await;
        if self.hurries {
            return;
        }
        let shared = Rc::clone(&self.log.borrow().shared);
        let rate = shared.pools.borrow().moves.share_of(shared.move_rate.get());
        let pause = Duration::try_from_secs_f64(bytes as f64 / rate).unwrap_or(PAUSE_MAX).min(PAUSE_MAX);
        if pause >= PAUSE_LEAST {
            self.disk.sleep(pause).await;
        }
    }

    async fn open_target(&self, path: &Path) -> Result<Rc<dyn DiskFile>, StorageError> {
        let mode = OpenMode { write: true, ..OpenMode::default() };
        let opened = match self.disk.open(path, mode).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                self.disk.open(path, OpenMode { create_new: true, ..mode }).await
            }
            opened => opened,
        };
        opened.map_err(StorageError::io("open", path))
    }

    pub(super) async fn sync(&self, base: KafkaOffset) -> Result<(), StorageError> {
        for kind in FileKind::ALL {
            let path = file_path(&self.dir, base, kind);
            match self.disk.open(&path, OpenMode { write: true, ..OpenMode::default() }).await {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                opened => {
                    let file = opened.map_err(StorageError::io("open", &path))?;
                    file.fdatasync().await.map_err(StorageError::sync(&path))?;
                }
            }
        }
        Ok(())
    }
}
