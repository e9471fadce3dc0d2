//! Loads a sequential reader's next window while the reader is busy with the current one.

use std::rc::Rc;

use thalweg_protocol::KafkaOffset;

use super::cache::read_memory_bytes;
use super::{Allowance, Wanted, try_load_window};
use crate::log::LogRef;

/// The read of the window at `from`, which [`super::ReadResult::ahead`] names. The caller spawns it. `None` if the
/// records are in memory or on their way, or if too much was read ahead and is still unused.
///
/// A failure is ignored here. The reader's own read repeats and reports it.
pub fn read_ahead(log: &LogRef, from: KafkaOffset) -> Option<impl Future<Output = ()> + use<>> {
    let (mut segment, wanted, shared) = {
        let log = log.borrow();
        let is_cached = log.tail.covers(from) || log.shared.windows.peek(log.group, from, |_| ()).is_some();
        if is_cached || log.remote_segment_for(from).is_some() || log.check_read(from).is_err() {
            return None;
        }
        let size_max_bytes = log.shared.limits.read_ahead_bytes;
        let wanted = Wanted { group: log.group, from, up_to: log.high_watermark(), size_max_bytes };
        (log.segment_for(from)?, wanted, Rc::clone(&log.shared))
    };
    let memory_bytes = read_memory_bytes(wanted.size_max_bytes);
    let loading = shared.windows.loads.begin_ahead((wanted.group, from), memory_bytes, shared.windows.room_ahead())?;
    let log = Rc::clone(log);
    Some(async move {
        let _turn = loading.turn().await;
        let _ = try_load_window(&log, &mut segment, wanted, Allowance { memory_bytes, is_ahead: true }).await;
    })
}
