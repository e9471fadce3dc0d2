//! Replay within `CoreLimits::replay_bytes` (docs/internals/adr/0051-recovery-memory.md).
//!
//! The first pass keeps the records while they fit. If they do not, a second pass reads them again, and flushes
//! committed entries as it goes.
//!
//! **Invariant:** replay flushes only entries that no later record replaces, to the places that later references name.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use futures::{StreamExt as _, stream};
use thalweg_raft_types::Limit;

use super::Replay;
use super::outlook::Outlook;
use crate::Stride;
use crate::dirs::Locator;
use crate::error::StorageError;
use crate::log::{EarlyFlush, PartitionLog, flush_early};
use crate::store::{Owners, StoreConfig};
use crate::types::{GroupId, RaftIndex, WalSequence};
use crate::wal::{Wal, WalRecord};

/// Logs that are flushed at the same time.
const IN_FLIGHT_MAX: usize = 8;

/// Takes the records while the write-ahead log opens.
pub(super) struct FirstPass {
    /// The last record that the checkpoint covers.
    from: WalSequence,
    outlooks: BTreeMap<GroupId, Outlook>,
    /// `None` once they have exceeded the budget.
    records: Option<Vec<WalRecord>>,
    room_bytes: usize,
}

impl FirstPass {
    pub(super) fn new(from: WalSequence, config: &StoreConfig) -> Self {
        Self {
            from,
            outlooks: BTreeMap::new(),
            records: Some(Vec::new()),
            room_bytes: Limit::ReplayBytes.of(config.limits().replay_bytes),
        }
    }

    pub(super) fn take(&mut self, sequence: WalSequence, record: WalRecord) {
        self.outlooks.entry(record.group()).or_default().note(sequence, &record);

        let Some(records) = &mut self.records else { return };
        if let Some(room_bytes) = self.room_bytes.checked_sub(replayed_bytes(&record)) {
            self.room_bytes = room_bytes;
            records.push(record);
        } else {
            self.records = None;
        }
    }

    /// Applies all records.
    ///
    /// # Errors
    /// When a read fails. A failed flush only keeps its entries in memory.
    pub(super) async fn apply_to(
        self,
        replay: &mut Replay,
        wal: &Wal,
        config: &StoreConfig,
        owners: &Owners,
    ) -> Result<(), StorageError> {
        if let Some(records) = self.records {
            let mut stride = Stride::default();
            for record in records {
                stride.advance().await;
                replay.apply(record);
            }
            return Ok(());
        }

        tracing::info!(core = config.core, "writing the records after the last checkpoint to their segments");
        let mut second = SecondPass {
            replay,
            config,
            owners,
            outlooks: self.outlooks,
            last_entries: BTreeMap::new(),
            unflushable_bytes: 0,
        };
        wal.reread(self.from, async |sequence, record| second.take(sequence, record).await).await?;
        second.flush_all(wal.durable()).await
    }
}

/// The approximate memory that a record takes while it is kept, and then replayed.
fn replayed_bytes(record: &WalRecord) -> usize {
    let data_bytes = match record {
        WalRecord::Entry { entry, .. } => entry.data.len(),
        WalRecord::Reference { reference, .. } | WalRecord::Unconfirmed { reference, .. } => reference.size_bytes(),
        WalRecord::Installed { state, .. } => state.len(),
        _ => 0,
    };
    2 * size_of::<WalRecord>() + data_bytes
}

struct SecondPass<'a> {
    replay: &'a mut Replay,
    config: &'a StoreConfig,
    owners: &'a Owners,
    outlooks: BTreeMap<GroupId, Outlook>,
    /// The index in each group's latest record of an entry. The checkpoint may have later entries, which replay will
    /// replace.
    last_entries: BTreeMap<GroupId, RaftIndex>,
    /// The entries that stayed in memory at the last flush.
    unflushable_bytes: usize,
}

impl SecondPass<'_> {
    async fn take(&mut self, sequence: WalSequence, record: WalRecord) -> Result<(), StorageError> {
        if self.is_obsolete(sequence, &record) {
            return Ok(());
        }
        if let Some(index) = record.entry_index() {
            self.last_entries.insert(record.group(), index);
        }
        self.replay.apply(record);

        let added_bytes = self.unflushed_bytes().saturating_sub(self.unflushable_bytes);
        if added_bytes > Limit::ReplayBytes.for_demand(added_bytes, self.replay.shared.limits.replay_bytes) {
            self.flush_all(sequence).await?;
            self.unflushable_bytes = self.unflushed_bytes();
        }
        Ok(())
    }

    fn unflushed_bytes(&self) -> usize {
        self.replay.shared.memory.unflushed_bytes.get()
    }

    /// Whether the record only concerns entries that this core will not have in the end. They have no files to go to.
    fn is_obsolete(&self, sequence: WalSequence, record: &WalRecord) -> bool {
        let group = record.group();
        let concerns_entries = record.entry_index().is_some() || matches!(record, WalRecord::LogStart { .. });
        let is_discarded = self.outlooks.get(&group).is_some_and(|outlook| outlook.discards_entries_at(sequence));
        concerns_entries && is_discarded || self.owners.is_elsewhere(group, self.config.core)
    }

    /// Flushes and evicts the entries that are committed after the record `sequence`.
    async fn flush_all(&mut self, sequence: WalSequence) -> Result<(), StorageError> {
        let mut due = Vec::new();
        for (group, last_entry) in &self.last_entries {
            let Some(outlook) = self.outlooks.get(group) else { continue };
            let is_foreign = super::is_foreign(*group, self.owners, self.config);
            if is_foreign || outlook.is_replaced_after(sequence) || self.replay.failed.contains_key(group) {
                continue;
            }
            let Some(mut log) = self.replay.logs.remove(group) else { continue };
            let disk = self.replay.shared.disk.as_ref();
            Locator { disk, config: self.config, renames: &self.replay.renames }.locate(&mut log).await?;
            let early = EarlyFlush {
                last_lasting: outlook.last_lasting(sequence, *last_entry),
                log_start: outlook.log_start,
                referenced: outlook.referenced_segments(),
            };
            due.push((*log, early));
        }

        // All flushes run to their ends, because an abandoned write could overwrite a later one.
        let flushes = stream::iter(due).map(|(log, early)| flush(log, early));
        let flushed: Vec<_> = flushes.buffer_unordered(IN_FLIGHT_MAX).collect().await;
        for log in flushed {
            let log = log?;
            self.replay.logs.insert(log.group(), Box::new(log));
        }
        // Raft has no copies yet.
        self.replay.shared.take_evictable();
        Ok(())
    }
}

async fn flush(log: PartitionLog, early: EarlyFlush) -> Result<PartitionLog, StorageError> {
    let log = Rc::new(RefCell::new(log));
    flush_early(&log, early).await?;
    let Some(log) = Rc::into_inner(log) else { unreachable!("a finished flush keeps no handle of its log") };
    Ok(log.into_inner())
}
