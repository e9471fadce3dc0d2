//! Allocates space ahead in the active segment's file. A write that extends its file takes a kernel thread, and
//! interleaves the file's blocks with those of other logs.

use std::rc::Rc;

use super::{DirectAppends, whole_blocks};
use crate::io::DiskFile;
use crate::log::LogRef;

/// A direct append allocates for this many more runs, or for this part of the file's length if that is more.
const RUNS_AHEAD: u64 = 4;
const LENGTH_SHARE_AHEAD: u64 = 4;
const AHEAD_MAX_BYTES: u64 = 32 << 20;
/// A flush allocates for this many more flushes, and for less, because a core may flush thousands of logs.
const FLUSHES_AHEAD: u64 = 8;
const FLUSH_AHEAD_MAX_BYTES: u64 = 1 << 20;
/// One file gets at most this part of the core's share of the free space.
const ROOM_SHARE: u64 = 64;

/// Before a direct append of the log's waiting entries.
pub(super) async fn allocate_for_run(log: &LogRef, file: &Rc<dyn DiskFile>) {
    let (end, run_bytes) = {
        let log = log.borrow();
        let Some(segment) = log.active_segment() else { return };
        let run_bytes = log.unlogged.waiting.bytes as u64;
        (log.direct.file_bytes(segment.base_offset).max(segment.content.size_bytes) + run_bytes, run_bytes)
    };
    let ahead_bytes = (run_bytes * RUNS_AHEAD).max(end / LENGTH_SHARE_AHEAD).min(AHEAD_MAX_BYTES);
    allocate(log, file, end, run_bytes, ahead_bytes).await;
}

/// Before a flush of `bytes` that ends at position `end`. Only the files of logs that take direct appends may end in zeros.
pub(in crate::log) async fn allocate_for_flush(log: &LogRef, file: &Rc<dyn DiskFile>, end: u64, bytes: u64) {
    let is_allowed = {
        let log = log.borrow();
        log.direct.allowed != DirectAppends::Never && log.takes_direct_appends()
    };
    if is_allowed {
        allocate(log, file, end, bytes, (bytes * FLUSHES_AHEAD).min(FLUSH_AHEAD_MAX_BYTES)).await;
    }
}

/// Does nothing if the file has space up to `end`, or if the space ahead would not hold another write of `write_bytes`.
async fn allocate(log: &LogRef, file: &Rc<dyn DiskFile>, end: u64, write_bytes: u64, ahead_bytes: u64) {
    let len = {
        let mut log = log.borrow_mut();
        let Some(segment) = log.active_segment().map(|segment| segment.base_offset) else { return };
        let ahead_bytes = ahead_bytes.min(log.shared.room_bytes.get() / ROOM_SHARE);
        let len = whole_blocks((end + ahead_bytes).min(log.config.segment_bytes));
        if log.direct.allocated >= (segment, end) || len <= end + write_bytes {
            return;
        }
        log.direct.allocated = (segment, len);
        len
    };
    if let Err(error) = file.allocate(len).await {
        tracing::debug!(group = %log.borrow().group, %error, "cannot allocate space ahead");
    }
}
