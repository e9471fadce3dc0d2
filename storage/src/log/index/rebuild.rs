//! Replaces a segment's index files with rebuilt ones. The caller holds the log's gate.

use std::rc::Rc;

use bytes::Bytes;
use thalweg_protocol::KafkaOffset;

use crate::error::StorageError;
use crate::io::BLOCK_SIZE_BYTES;
use crate::log::LogRef;
use crate::log::segment::block_tail::BlockTail;
use crate::log::segment::{FileKind, Segment};

/// Writes the given indexes. An active segment keeps the remainder after the last whole block in memory. `update` then
/// changes the segment's checksums, in the same step as its fragments.
pub(in crate::log) async fn replace_indexes(
    log: &LogRef,
    base: KafkaOffset,
    indexes: &[(FileKind, &Bytes)],
    update: impl FnOnce(&mut Segment),
) -> Result<(), StorageError> {
    let shared = Rc::clone(&log.borrow().shared);
    let mut tails = Vec::new();
    for &(kind, bytes) in indexes {
        let (path, is_active) = {
            let log = log.borrow();
            let Some(segment) = log.segment_at(base).filter(|_| !log.disk_state.removed) else { return Ok(()) };
            let place = segment.place(&log.descriptor.dir, kind);
            (place.cleaned.unwrap_or(place.path), segment.active.is_some())
        };
        let whole = if is_active { bytes.len() - bytes.len() % BLOCK_SIZE_BYTES } else { bytes.len() };
        shared.files.close(&path);
        shared.disk.replace_file(&path, bytes.slice(..whole)).await.map_err(StorageError::io("write", &path))?;
        let fragment = Bytes::copy_from_slice(&bytes.slice(whole..));
        tails.push((kind, BlockTail { written: whole as u64, fragment }));
    }
    let mut log = log.borrow_mut();
    shared.indexes.forget(log.group, |other| other == base);
    let Some(segment) = log.segment_at_mut(base) else { return Ok(()) };
    update(segment);
    let Some(active) = &mut segment.active else { return Ok(()) };
    for (kind, tail) in tails {
        *active.file_mut(kind) = tail;
        active.set_prepared(kind);
    }
    // The files lack their fragments until the next clean shutdown.
    log.disk_state.incomplete |= !indexes.is_empty();
    Ok(())
}
