//! Makes a log writable again after its files were lost, in the same or another directory.

use std::path::Path;
use std::rc::Rc;

use super::patch::open_or_create;
use crate::error::StorageError;
use crate::io::{BLOCK_SIZE_BYTES, OpenMode, yield_now};
use crate::log::read::piece::SegmentView;
use crate::log::segment::block_tail::BlockTail;
use crate::log::{CoreShared, FileKind, LogRef, PartitionLog, file_path};

const CHUNK_BYTES: usize = 1 << 20;

/// Creates the log's directory durably if it is missing.
pub(super) async fn create_directory(log: &LogRef) -> Result<(), StorageError> {
    let (shared, dir) = (Rc::clone(&log.borrow().shared), log.borrow().descriptor.dir.clone());
    if log.borrow().disk_state.removed || shared.disk.read_dir(&dir).await.is_ok() {
        return Ok(());
    }
    create_durably(&shared, &dir).await?;
    shared.files.close_dir(&dir);
    let mut log = log.borrow_mut();
    log.disk_state.tidy = false;
    log.disk_state.incomplete = true;
    if let Some(active) = log.segments.back_mut().and_then(|segment| segment.active.as_mut()) {
        active.prepared = Default::default();
    }
    Ok(())
}

async fn create_durably(shared: &CoreShared, dir: &Path) -> Result<(), StorageError> {
    shared.disk.create_dir_all(dir).await.map_err(StorageError::io("create", dir))?;
    let parent = dir.parent().unwrap_or(dir);
    shared.disk.sync_dir(parent).await.map_err(StorageError::sync(parent))
}

/// Fills a missing or truncated active file with zeros, so that flushes can continue after the damage. A checkpoint
/// must already list the segment as a suspect, because the next start would take the file for complete.
pub(super) async fn extend_active_file(log: &LogRef) -> Result<(), StorageError> {
    let gate = log.borrow().writing.clone();
    let _guard = gate.pass().await;
    let view = {
        let log = log.borrow();
        let active = log.segments.back().filter(|segment| segment.active.is_some() && !log.disk_state.removed);
        active.filter(|segment| log.is_suspect(segment.base_offset)).map(|segment| log.view(segment))
    };
    let Some(view) = view else { return Ok(()) };
    let (file, path) = (open_or_create(log, &view).await?, &view.place.path);
    if file.len().await.map_err(StorageError::io("inspect", path))? < view.written {
        file.truncate(view.written).await.map_err(StorageError::io("extend", path))?;
    }
    Ok(())
}

/// Switches the log to the absent directory `dir`, and makes all segments suspects. Unless the drive is dead, the
/// readable blocks are copied first. The caller holds the gate for checkpoints, and then takes one.
pub(crate) async fn continue_in(log: &LogRef, dir: &Path) -> Result<(), StorageError> {
    let gate = log.borrow().writing.clone();
    let _guard = gate.pass().await;
    // A later topic may have a removed log's name.
    check_not_removed(&log.borrow())?;
    let (shared, views) = {
        let log = log.borrow();
        let readable = log.segments.iter().filter(|_| !log.disk_state.lost);
        (Rc::clone(&log.shared), readable.map(|segment| log.view(segment)).collect::<Vec<_>>())
    };
    create_durably(&shared, dir).await?;
    for view in &views {
        salvage(&shared, view, &file_path(dir, view.base_offset, FileKind::Log)).await?;
    }
    shared.disk.sync_dir(dir).await.map_err(StorageError::sync(dir))?;
    let mut log = log.borrow_mut();
    check_not_removed(&log)?;
    let problem = format!("its files in {} are unreachable", log.descriptor.dir.display());
    log.change_directory(dir);
    (log.disk_state.lost, log.disk_state.unwritable) = (false, false);
    log.damage.repairs += 1;
    log.segments.iter().for_each(|segment| log.suspect(segment.base_offset));
    // The first error described the old directory.
    shared.damages.forget(log.group);
    log.note_damage(&StorageError::SegmentDamaged { file: dir.to_path_buf(), position: 0, problem });
    Ok(())
}

fn check_not_removed(log: &PartitionLog) -> Result<(), StorageError> {
    if log.disk_state.removed { Err(StorageError::LogReplaced { dir: log.descriptor.dir.clone() }) } else { Ok(()) }
}

/// Copies a segment's file, with zeros for its unreadable blocks.
async fn salvage(shared: &CoreShared, view: &SegmentView, to: &Path) -> Result<(), StorageError> {
    let Ok(source) = view.open().await else { return Ok(()) };
    let mode = OpenMode { write: true, create_new: true, durable_writes: false };
    let file = shared.disk.open(to, mode).await.map_err(StorageError::io("create", to))?;
    let mut tail = BlockTail::default();
    let mut failed_up_to = 0;
    while tail.len() < view.written {
        let position = tail.len();
        let step = if position < failed_up_to { BLOCK_SIZE_BYTES } else { CHUNK_BYTES };
        let len = step.min((view.written - position) as usize);
        let mut bytes = match source.read_at(position, len).await {
            Ok(bytes) => bytes.to_vec(),
            Err(_) if step == CHUNK_BYTES => {
                failed_up_to = position + len as u64;
                continue;
            }
            Err(_) => Vec::new(),
        };
        bytes.resize(len, 0);
        let mut staged = tail.stage(&[bytes.into()]);
        staged.write(&file).await.map_err(StorageError::io("write", to))?;
        tail = staged.next;
        yield_now().await;
    }
    tail.stage_fragment().write(&file).await.map_err(StorageError::io("write", to))?;
    file.fdatasync().await.map_err(StorageError::sync(to))
}
