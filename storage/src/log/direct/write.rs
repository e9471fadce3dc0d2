//! Writes a log's unlogged entries to the active segment, as one run.

use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use futures::future::{Either, select};
use thalweg_protocol::KafkaOffset;

use super::space::allocate_for_run;
use super::{Ahead, Waiter, whole_blocks};
use crate::error::StorageError;
use crate::io::{DiskFile, Priority};
use crate::log::flush::{file_for_writing, sync_files, write_staged};
use crate::log::segment::block_tail::Staged;
use crate::log::{FileKind, LogRef, PartitionLog};
use crate::wal::{BatchReference, Wal, WalRecord};

/// Limits the stall of the log's producers: an index rebuild can hold its gate for seconds.
const GATE_WAIT_MAX: Duration = Duration::from_millis(50);

struct Plan {
    segment: KafkaOffset,
    staged: Staged,
    /// One for each unlogged entry.
    records: Vec<WalRecord>,
    ahead: Vec<Ahead>,
    referenced_bytes: u64,
}

/// A run that is durable in its segment.
pub(crate) struct Written {
    pub(crate) referenced_bytes: u64,
    pub(crate) waiter: Option<Waiter>,
}

/// Writes and syncs the unlogged entries, while the write-ahead log writes their references. Entries past the last whole
/// block or past the segment's end go into the write-ahead log in full.
///
/// After `None` or an error, the caller must log the entries in full.
///
/// # Errors
/// When the disk fails or is full.
pub(crate) async fn write_direct(log: &LogRef, wal: &Wal) -> Result<Option<Written>, StorageError> {
    let (gate, shared) = (log.borrow().writing.clone(), Rc::clone(&log.borrow().shared));
    let _guard = match select(pin!(gate.pass()), shared.disk.sleep(GATE_WAIT_MAX)).await {
        Either::Left((guard, _)) => guard,
        Either::Right(_) => return Ok(None),
    };
    let file = open_active(log).await?;
    let plan = file.as_ref().and_then(|_| log.borrow().plan_run());
    let Some((file, mut plan)) = file.zip(plan) else {
        // A flush creates the segment for these entries.
        shared.want_flush(log.borrow().group);
        return Ok(None);
    };
    plan.records.drain(..).for_each(|record| _ = wal.append(&record));
    let (sequence, last) = (wal.last_required(), log.borrow().last_index());
    log.borrow_mut().unlogged.begin_run(last, sequence);
    wal.hurry();
    wal.flush();

    write_staged(log, FileKind::Log, &file, &mut plan.staged).await?;
    log.borrow_mut().disk_state.unsynced.note(plan.segment);
    sync_files(log).await?;

    let mut log = log.borrow_mut();
    if log.unlogged.run.is_none() || !log.takes_direct_appends() {
        return Ok(None);
    }
    log.direct.ahead.extend(plan.ahead);
    log.direct.referenced.insert(plan.segment, sequence);
    wal.append_hint(&WalRecord::Confirmed { group: log.group });
    Ok(Some(Written { referenced_bytes: plan.referenced_bytes, waiter: log.unlogged.end_run() }))
}

/// Opens the active segment's file, with a durable name and with space for the run.
async fn open_active(log: &LogRef) -> Result<Option<Rc<dyn DiskFile>>, StorageError> {
    if !log.borrow().takes_direct_appends() || log.borrow().active_segment().is_none() {
        return Ok(None);
    }
    let file = file_for_writing(log, FileKind::Log).await?;
    // Recovery takes a reference to a missing file for damage.
    if log.borrow().disk_state.has_unsynced_names() {
        sync_files(log).await?;
    }
    allocate_for_run(log, &file).await;
    Ok(Some(file))
}

impl PartitionLog {
    /// Lays the unflushed batches out as a flush will, up to the segment's end.
    fn plan_run(&self) -> Option<Plan> {
        let first = self.unlogged.first.filter(|_| self.takes_direct_appends())?;
        let (mut layout, mut positions) = (self.lay_out_active()?, Vec::new());
        for held in self.tail.from(self.flushed.index.next()).filter(|held| held.is_batch()) {
            let position = layout.size_bytes();
            if !layout.add(&held.entry, self) {
                break;
            }
            positions.extend((held.entry.index >= first).then_some(position));
        }
        let (group, segment, file_bytes) = (self.group, layout.base_offset(), whole_blocks(layout.size_bytes()));
        let mut positions = positions.into_iter().take_while(|position| *position < file_bytes);
        let (mut records, mut ahead, mut referenced_bytes) = (Vec::new(), Vec::new(), 0);
        for held in self.tail.from(first) {
            let (entry, position) = (&held.entry, held.is_batch().then(|| positions.next()).flatten());
            ahead.extend(position.map(|position| Ahead {
                index: entry.index,
                segment,
                file_bytes: whole_blocks(position + entry.data.len() as u64),
            }));
            records.push(
                match position.and_then(|position| BatchReference::to(entry, segment, position, file_bytes)) {
                    Some(reference) => {
                        referenced_bytes += reference.size_bytes() as u64;
                        WalRecord::Unconfirmed { group, reference }
                    }
                    None => WalRecord::Entry { group, entry: entry.clone() },
                },
            );
        }
        let mut staged = (referenced_bytes > 0).then(|| layout.stage_log(self))?;
        staged.priority = Priority::Urgent;
        Some(Plan { segment, staged, records, ahead, referenced_bytes })
    }
}
