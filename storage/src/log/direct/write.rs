//! Writing held batches to the active segment.

use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use futures::future::{Either, select};
use thalweg_protocol::KafkaOffset;

use crate::error::StorageError;
use crate::log::flush::{file_for_writing, sync_files, write_staged};
use crate::log::segment::block_tail::Staged;
use crate::log::{FileKind, LogRef, PartitionLog};
use crate::types::{RaftIndex, WalSequence};
use crate::wal::BatchReference;

/// Limits the stall of the core's write-ahead log: an index rebuild can hold a log's gate for seconds.
const GATE_WAIT_MAX: Duration = Duration::from_millis(50);

/// An entry, and its record in the write-ahead log's queue.
#[derive(Clone, Copy)]
pub(crate) struct Held {
    pub(crate) index: RaftIndex,
    pub(crate) sequence: WalSequence,
}

type References = Vec<(WalSequence, BatchReference)>;

struct Plan {
    segment: KafkaOffset,
    staged: Staged,
    references: References,
}

/// Makes durable the held entries that belong in the active segment, and returns their references. The other entries go
/// into the write-ahead log in full.
///
/// # Errors
/// When the disk fails or is full. Any bytes already written stay unreferenced.
pub(crate) async fn write_direct(log: &LogRef, held: &[Held]) -> Result<References, StorageError> {
    let (gate, shared) = (log.borrow().writing.clone(), Rc::clone(&log.borrow().shared));
    let _guard = match select(pin!(gate.pass()), shared.disk.sleep(GATE_WAIT_MAX)).await {
        Either::Left((guard, _)) => guard,
        Either::Right(_) => return Ok(Vec::new()),
    };
    let plan = log.borrow().plan_direct(held);
    let Some(Plan { segment, mut staged, references }) = plan else {
        // A flush creates the segment for these entries.
        shared.want_flush(log.borrow().group);
        return Ok(Vec::new());
    };
    let file = file_for_writing(log, FileKind::Log).await?;
    write_staged(log, FileKind::Log, &file, &mut staged).await?;
    log.borrow_mut().disk_state.unsynced.note(segment);
    sync_files(log).await?;
    let mut log = log.borrow_mut();
    // The entries or the whole log may have been replaced during the write.
    if !log.takes_direct_appends() {
        return Ok(Vec::new());
    }
    references.iter().for_each(|(sequence, reference)| log.direct.note(reference, *sequence));
    Ok(references)
}

impl PartitionLog {
    /// Lays the unflushed batches out as a flush will, up to the last held one or the segment's end.
    fn plan_direct(&self, held: &[Held]) -> Option<Plan> {
        let last = held.last().filter(|_| self.takes_direct_appends())?.index;
        let mut layout = self.lay_out_active()?;
        let (segment, mut references) = (layout.base_offset(), Vec::new());
        let unflushed = self.tail.from(self.flushed.index.next()).filter(|entry| entry.is_batch());
        for entry in unflushed.map(|entry| &entry.entry).take_while(|entry| entry.index <= last) {
            let position = layout.size_bytes();
            if !layout.add(entry, self) {
                break;
            }
            let found = held.binary_search_by_key(&entry.index, |held| held.index).ok().and_then(|at| held.get(at));
            references
                .extend(found.and_then(|held| Some((held.sequence, BatchReference::to(entry, segment, position)?))));
        }
        (!references.is_empty()).then(|| Plan { segment, staged: layout.stage_log(self), references })
    }
}
