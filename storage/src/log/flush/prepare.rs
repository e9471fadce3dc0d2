//! Prepares a file of the active segment for its first write after the log is opened.

use std::path::Path;
use std::rc::Rc;

use thalweg_protocol::KafkaOffset;

use super::auxiliary::write_metadata;
use crate::error::StorageError;
use crate::io::DiskFile;
use crate::log::scrub::{Verdict, scrub_with_gate};
use crate::log::segment::block_tail::Staged;
use crate::log::segment::{parse_cleaned_name, parse_snapshot_name};
use crate::log::transactions::rebuild::{Locking, rebuild_transaction_index};
use crate::log::{FileKind, LogRef, file_path, is_deleted_name, parse_file_name};

/// Opens the file and checks its length against the log's state.
///
/// A crash can leave bytes past the checkpointed length. They are truncated unless direct appends rely on them. A
/// shorter file is damaged.
pub(in crate::log) async fn file_for_writing(log: &LogRef, kind: FileKind) -> Result<Rc<dyn DiskFile>, StorageError> {
    tidy_directory(log).await?;
    let (shared, path, is_pinned) = {
        let log = log.borrow();
        let base = log.segments.back().map_or(log.flushed.next_offset, |segment| segment.base_offset);
        (
            Rc::clone(&log.shared),
            file_path(&log.descriptor.dir, base, kind),
            kind == FileKind::Log && log.direct.pins(base),
        )
    };
    let opened = shared.files.open_or_create(shared.disk.as_ref(), &path).await;
    let (file, existed) = opened.map_err(StorageError::io("open", &path))?;
    if !existed {
        log.borrow_mut().disk_state.unsynced.names = true;
    }
    let Some(written) = unprepared_len(log, kind) else { return Ok(file) };
    if existed {
        file.await_earlier_writes().await.map_err(StorageError::io("take over", &path))?;
    }
    let len = file.len().await.map_err(StorageError::io("inspect", &path))?;
    if len < written && kind != FileKind::Log {
        if rebuild_active_index(log, kind).await? {
            return shared.files.open(shared.disk.as_ref(), &path).await.map_err(StorageError::io("open", &path));
        }
        // The zeros fail the index's check, so it is rebuilt after the batches are repaired.
        file.truncate(written).await.map_err(StorageError::io("extend", &path))?;
    } else if len < written {
        let problem = format!("the file is truncated: {written} bytes were written");
        return Err(StorageError::SegmentDamaged { file: path, position: len, problem });
    }
    if len > written && !is_pinned {
        file.truncate(written).await.map_err(StorageError::io("truncate", &path))?;
    }
    if let Some(active) = active(&mut log.borrow_mut()) {
        active.set_prepared(kind);
    }
    Ok(file)
}

/// Returns false if damaged batches prevent the rebuild.
async fn rebuild_active_index(log: &LogRef, kind: FileKind) -> Result<bool, StorageError> {
    let base = log.borrow().segments.back().map_or(KafkaOffset::ZERO, |segment| segment.base_offset);
    if kind != FileKind::TransactionIndex {
        return Ok(matches!(scrub_with_gate(log, base).await?, Verdict::Intact { .. }));
    }
    match rebuild_transaction_index(log, base, Locking::HoldsGate).await {
        Err(error) if error.is_damage() => {
            log.borrow().note_damage(&error);
            Ok(false)
        }
        rebuilt => rebuilt.map(|_| true),
    }
}

/// Checks the active segment's index files before a write is planned, because a rebuild changes their fragments.
pub(super) async fn prepare_indexes(log: &LogRef) -> Result<(), StorageError> {
    for kind in [FileKind::OffsetIndex, FileKind::TimeIndex, FileKind::TransactionIndex] {
        if unprepared_len(log, kind).is_some_and(|written| written > 0) {
            file_for_writing(log, kind).await?;
        }
    }
    Ok(())
}

fn active(log: &mut crate::log::PartitionLog) -> Option<&mut crate::log::Active> {
    log.segments.back_mut()?.active.as_deref_mut()
}

/// The file's expected length, or `None` if it was already checked.
fn unprepared_len(log: &LogRef, kind: FileKind) -> Option<u64> {
    let log = log.borrow();
    let active = log.segments.back()?.active.as_deref()?;
    (!active.is_prepared(kind)).then(|| active.file(kind).written)
}

pub(in crate::log) async fn write_staged(
    log: &LogRef,
    kind: FileKind,
    file: &Rc<dyn DiskFile>,
    staged: &mut Staged,
) -> Result<(), StorageError> {
    let written = staged.write(file).await;
    written.map_err(|error| {
        let log = log.borrow();
        let base = log.segments.back().map_or(log.flushed.next_offset, |segment| segment.base_offset);
        StorageError::io("write", &file_path(&log.descriptor.dir, base, kind))(error)
    })
}

/// Creates the directory, writes `partition.metadata` and removes unknown segments, once per opened log. Such segments
/// were created after the recovered checkpoint, or were pending deletion when the broker stopped.
pub(in crate::log) async fn tidy_directory(log: &LogRef) -> Result<(), StorageError> {
    let (shared, dir, tidy) = {
        let log = log.borrow();
        (Rc::clone(&log.shared), log.descriptor.dir.clone(), log.disk_state.tidy)
    };
    if tidy {
        return Ok(());
    }
    let disk = shared.disk.as_ref();
    let dir = dir.as_path();
    disk.create_dir_all(dir).await.map_err(StorageError::io("create", dir))?;
    let names = disk.read_dir(dir).await.map_err(StorageError::io("list", dir))?;
    for name in &names {
        if !is_known(log, name) {
            let path = dir.join(name);
            match disk.remove_file(&path).await {
                // Retention deletes files concurrently.
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
                removed => removed.map_err(StorageError::io("remove", &path))?,
            }
        }
    }
    // Always rewritten, because the directory may be left over from an earlier topic of the same name.
    write_metadata(log).await;
    let mut log = log.borrow_mut();
    log.note_delivered_files(&names);
    log.disk_state.tidy = true;
    log.disk_state.unsynced.names = true;
    log.disk_state.unsynced.directory = true;
    Ok(())
}

/// False for stale segment files and for producer snapshots that match no segment's base offset. Unrelated files are
/// kept.
fn is_known(log: &LogRef, name: &Path) -> bool {
    if is_deleted_name(name) {
        return false;
    }
    let log = log.borrow();
    if let Some((base, generation)) = parse_cleaned_name(name) {
        let is_current = log.segment_at(base).is_some_and(|segment| segment.rewritten.generation == generation);
        return is_current || log.may_resume_delivery(name, generation);
    }
    let is_segment = |base| log.segments.iter().any(|segment| segment.base_offset == base);
    if let Some(offset) = parse_snapshot_name(name) {
        // If the last segment is sealed, the next segment will start at this offset.
        let begins_next = log.active_segment().is_none() && offset == log.flushed.next_offset;
        return begins_next || is_segment(offset);
    }
    // A crash may have rolled back the segment's only abort.
    let has_aborts = |base| log.segment_at(base).is_some_and(|segment| segment.content.aborted > 0);
    parse_file_name(name).is_none_or(|(base, kind)| match kind {
        FileKind::TransactionIndex => has_aborts(base),
        FileKind::Log => is_segment(base) || log.direct.pins(base),
        _ => is_segment(base),
    })
}
