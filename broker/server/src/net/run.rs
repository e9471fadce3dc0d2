//! Batches that a response has given back, and reads again when its socket has room.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use thalweg_protocol::KafkaOffset;
use thalweg_protocol::records::{BatchHeader, BatchView, batches, is_filler};
use thalweg_raft_types::GroupId;
use thalweg_reactor::{sleep, within};
use thalweg_storage::StorageError;
use thalweg_storage::io::BLOCK_SIZE_BYTES;
use thalweg_storage::log::{LogRef, ReadResult, RemoteError, read_within};

use crate::clients::fetch::memory::FetchReservation;
use crate::cores::Core;
use crate::reads::remote::awaits_store;

/// A larger run is a single batch.
const RUN_BYTES: usize = 256 << 10;
/// A smaller read would take several steps from the index's entry to its batch.
const READ_MIN_BYTES: usize = 16 << 10;

/// A replica may be between two cores, and records may be on their way from the remote store.
const ATTEMPTS_MAX: usize = 200;
const ATTEMPT_PAUSE: Duration = Duration::from_millis(50);

/// Consecutive batches of one partition.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Run {
    pub(super) group: GroupId,
    pub(super) size_bytes: usize,
    offsets: Range<KafkaOffset>,
    /// A response usually omits the fillers between its batches.
    has_fillers: bool,
    /// A hash of the batches' headers, which include the checksums of their records.
    fingerprint: u64,
}

/// The reason why a run cannot be read again.
#[derive(Debug, thiserror::Error)]
pub(super) enum Unreadable {
    #[error("they were deleted, compacted or replaced meanwhile")]
    Changed,
    #[error("their replica or the remote store is unavailable")]
    Unavailable,
    #[error(transparent)]
    Storage(StorageError),
}

/// A run in memory.
pub(super) struct Reread {
    pub(super) records: Bytes,
    pub(super) reservation: FetchReservation,
    /// A share of the budget `rereads`.
    pub(super) turn: thalweg_reactor::Permit,
}

impl Run {
    /// `None` unless the chunks consist of whole batches.
    pub(super) fn divide(group: GroupId, chunks: &[Bytes]) -> Option<Vec<Self>> {
        let mut runs: Vec<Self> = Vec::new();
        for chunk in chunks {
            let mut views = batches(chunk);
            for batch in &mut views {
                let batch = batch.ok()?;
                if runs.last().is_none_or(|run| run.size_bytes + batch.bytes.len() > RUN_BYTES) {
                    let offsets = batch.header.base_offset..batch.header.base_offset;
                    runs.push(Self { group, size_bytes: 0, offsets, has_fillers: false, fingerprint: 0 });
                }
                runs.last_mut()?.push(&batch);
            }
            if !views.rest().is_empty() {
                return None;
            }
        }
        Some(runs)
    }

    fn push(&mut self, batch: &BatchView<'_>) {
        let mut hasher = DefaultHasher::new();
        self.fingerprint.hash(&mut hasher);
        batch.bytes.get(..BatchHeader::LEN).hash(&mut hasher);

        self.fingerprint = hasher.finish();
        self.size_bytes += batch.bytes.len();
        self.offsets.end = batch.header.next_offset();
        self.has_fillers |= is_filler(&batch.header);
    }

    /// Reserves memory on this core, and has the owner read exactly the bytes that were given back.
    pub(super) async fn read_again(&self, core: &Core) -> Result<Reread, Unreadable> {
        let memory_bytes = self.read_bytes() + if self.is_copied() { self.size_bytes } else { 0 };
        for _ in 0..ATTEMPTS_MAX {
            let turn = core.budgets.rereads.take(memory_bytes).await;
            let mut reservation = core.budgets.fetches.take(memory_bytes, memory_bytes).await;

            let run = self.clone();
            let read = core.on(core.owner(self.group), move |owner| run.read_on_owner(owner));
            match read.await.map_err(|_| Unreadable::Unavailable)? {
                Ok((records, held_bytes)) => {
                    reservation.set(held_bytes);
                    return Ok(Reread { records, reservation, turn });
                }
                Err(Unreadable::Unavailable) => drop((reservation, turn)),
                Err(error) => return Err(error),
            }
            sleep(ATTEMPT_PAUSE).await;
        }
        Err(Unreadable::Unavailable)
    }

    /// Small batches are copied, because a slice would keep its whole window allocated.
    const fn is_copied(&self) -> bool {
        self.size_bytes <= RUN_BYTES
    }

    fn read_bytes(&self) -> usize {
        self.size_bytes.max(READ_MIN_BYTES) + 2 * BLOCK_SIZE_BYTES
    }

    /// Returns the records, and the memory that they hold.
    async fn read_on_owner(self, core: Core) -> Result<(Bytes, usize), Unreadable> {
        let log = core.with_partition(self.group, |partition| Rc::clone(&partition.log));
        let log = log.ok_or(Unreadable::Unavailable)?;

        let mut held_bytes = self.size_bytes;
        let records = if self.is_copied() {
            self.copy(&core, &log).await?
        } else {
            let read = self.read_from(&core, &log, self.offsets.start).await?;
            held_bytes = read.held_bytes;
            read.batches.into_iter().next().unwrap_or_default()
        };

        let found = Self::divide(self.group, std::slice::from_ref(&records));
        if found == Some(vec![self]) { Ok((records, held_bytes)) } else { Err(Unreadable::Changed) }
    }

    async fn copy(&self, core: &Core, log: &LogRef) -> Result<Bytes, Unreadable> {
        let mut records = BytesMut::with_capacity(self.size_bytes);
        let mut next = self.offsets.start;
        while records.len() < self.size_bytes {
            let from = next;
            let read = self.read_from(core, log, from).await?;
            for batch in read.batches.iter().flat_map(|chunk| batches(chunk).map_while(Result::ok)) {
                next = batch.header.next_offset();
                if self.has_fillers || !is_filler(&batch.header) {
                    records.extend_from_slice(batch.bytes);
                }
            }
            if next <= from {
                return Err(Unreadable::Changed);
            }
        }
        Ok(records.freeze())
    }

    async fn read_from(&self, core: &Core, log: &LogRef, from: KafkaOffset) -> Result<ReadResult, Unreadable> {
        // The log may start within the first batch.
        let from = from.max(log.borrow().log_start_offset());
        if awaits_store(core, log, from) {
            return Err(Unreadable::Unavailable);
        }

        let is_remote = log.borrow().remote_segment_for(from).is_some();
        let time_max = if is_remote { core.config().remote.fetch_wait } else { Duration::MAX };
        match within(time_max, read_within(log, from, self.offsets.end, self.size_bytes, self.read_bytes())).await {
            None | Some(Err(StorageError::Remote(RemoteError::Unavailable(_)))) => Err(Unreadable::Unavailable),
            Some(read) => read.map_err(Unreadable::Storage),
        }
    }
}
