//! Derives a segment's transaction index from the batches, to verify or replace its file.
//!
//! A transaction may start in an earlier segment. The scan therefore starts ever earlier, until its result matches the
//! index's checksum or it has covered the whole log. That includes the records that only the remote store has.

use bytes::Bytes;
use thalweg_protocol::records::{RecordError, batches};
use thalweg_protocol::{KafkaOffset, TimestampMs};

use super::aborted::{ENTRY_LEN, TransactionIndex};
use super::{AbortedTransaction, Part, Transactions};
use crate::error::StorageError;
use crate::io::yield_now;
use crate::log::index::rebuild::replace_indexes;
use crate::log::read::piece::{Scan, SegmentView};
use crate::log::remote::find_remote_segment;
use crate::log::remote::read::{RemoteError, block};
use crate::log::{FileKind, LogRef, Segment};

const SCAN_CHUNK_BYTES: usize = 256 << 10;

/// Whether the caller already holds the log's gate.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::log) enum Locking {
    HoldsGate,
    /// The gate is taken only after most of the work, so that flushes continue.
    TakeGate,
}

/// Verifies the file of the segment's transaction index, if it has one, and rebuilds it if necessary.
pub(in crate::log) async fn check_transaction_index(
    log: &LogRef,
    base: KafkaOffset,
    locking: Locking,
) -> Result<(), StorageError> {
    let has_aborted = log.borrow().segment_at(base).is_some_and(|segment| segment.content.aborted > 0);
    let Some(wanted) = log.borrow().wanted_index(base, FileKind::TransactionIndex) else { return Ok(()) };
    if !has_aborted || wanted.is_trusted && wanted.read().await?.is_some() {
        return Ok(());
    }
    rebuild_transaction_index(log, base, locking).await.map(|_| ())
}

/// Returns the entries, which are empty if the segment is gone.
pub(in crate::log) async fn rebuild_transaction_index(
    log: &LogRef,
    base: KafkaOffset,
    locking: Locking,
) -> Result<Bytes, StorageError> {
    loop {
        match try_rebuild(log, base, locking).await {
            Err(StorageError::SegmentReplaced { .. }) => {}
            rebuilt => return rebuilt,
        }
    }
}

async fn try_rebuild(log: &LogRef, base: KafkaOffset, locking: Locking) -> Result<Bytes, StorageError> {
    let (views, sum, wanted) = {
        let log = log.borrow();
        let Some(wanted) = log.wanted_index(base, FileKind::TransactionIndex) else { return Ok(Bytes::new()) };
        let up_to_base = log.segments.iter().take_while(|segment| segment.base_offset <= base);
        let views: Vec<_> = up_to_base.map(|segment| log.view(segment)).collect();
        (views, log.segment_at(base).and_then(|segment| segment.content.aborted_sum), wanted)
    };
    let Some((own, earlier)) = views.split_last() else { return Ok(Bytes::new()) };
    let stored = wanted.read().await?;
    let expected = sum.or(stored.as_deref().map(crc32c::crc32c));
    let mut depth = match (sum, &stored) {
        (Some(_), _) => 0,
        (None, Some(stored)) => claimed_depth(earlier, TransactionIndex { base, bytes: stored.clone() }),
        (None, None) => earlier.len(),
    };
    let start = views.first().map_or(base, |first| first.base_offset);
    let claimed: Vec<_> = stored.iter().flat_map(|bytes| entries_of(base, bytes)).collect();
    let (mut derived, mut is_as_expected) = loop {
        let (skipped, mut open) = (earlier.len().saturating_sub(depth), Vec::new());
        if skipped == 0 {
            // Only the file knows the transactions that started in deleted segments.
            open.extend(
                claimed
                    .iter()
                    .filter(|it| (KafkaOffset::ZERO..start).contains(&it.first_offset))
                    .map(|it| (it.producer, it.first_offset)),
            );
        }
        let mut derived = Derived::scan(Transactions::begun(&open), earlier.iter().skip(skipped), own).await?;
        if let Some(stored) = stored.as_ref().filter(|_| derived.confirms(base, &claimed, start)) {
            derived.entries = stored.to_vec();
        }
        let is_as_expected = expected == Some(crc32c::crc32c(&derived.entries));
        if is_as_expected || skipped == 0 {
            break (derived, is_as_expected);
        }
        depth = 2 * depth + 1;
    };

    if !is_as_expected && stored.is_none() && log.borrow().log_start_offset() < start {
        // As damage, the store's trouble concerns only this log, and the rebuild is tried again.
        let open = open_in_store(log, start).await.map_err(|error| match error {
            StorageError::Remote(error) => {
                own.damaged(0, format!("the rebuild of its transaction index needs the remote store: {error}"))
            }
            error => error,
        })?;
        derived = Derived::scan(open, earlier.iter(), own).await?;
        is_as_expected = expected == Some(crc32c::crc32c(&derived.entries));
    }

    let gate = log.borrow().writing.clone();
    let _guard = if locking == Locking::TakeGate { Some(gate.pass().await) } else { None };
    own.check()?;
    let grown = log.borrow().segment_at(base).map(|segment| log.borrow().view(segment));
    derived.scan.extend(grown.unwrap_or_else(|| own.clone()));
    derived.take_batches().await?;
    let entries = Bytes::from(derived.entries);
    match put_index(log, base, &entries, is_as_expected).await {
        // Readers use the derived index from memory.
        Err(error) if error.is_disk_full() && locking == Locking::TakeGate => Ok(entries),
        put => put.map(|()| entries),
    }
}

/// The transactions that are open at `end`, where the local segments begin. Some that commit later may be missing.
async fn open_in_store(log: &LogRef, end: KafkaOffset) -> Result<Transactions, StorageError> {
    let mut transactions = Transactions::default();
    let last = find_remote_segment(log, end.plus(-1)).await?;
    let Some(last) = last.and_then(|last| last.within(KafkaOffset::ZERO, end)) else { return Ok(transactions) };

    let mut next = last.stable_offset.max(log.borrow().log_start_offset());
    while next < end
        && let Some(listed) = find_remote_segment(log, next).await?
        && let Some(segment) = listed.within(KafkaOffset::ZERO, end)
    {
        let Some((bytes, block_end)) = block(log, segment, next, TimestampMs::NONE, false).await? else {
            next = segment.next_offset;
            continue;
        };

        let unreadable =
            |error: RecordError| RemoteError::Unreadable(format!("the object {}: {error}", segment.object));
        for batch in batches(&bytes) {
            let batch = batch.map_err(unreadable)?;
            if let Some(part) = Part::parse(&batch.header, &bytes.slice_ref(batch.bytes)).map_err(unreadable)? {
                transactions.apply(part, batch.header.base_offset);
            }
        }
        next = block_end;
    }
    Ok(transactions)
}

fn entries_of(base: KafkaOffset, bytes: &[u8]) -> Vec<AbortedTransaction> {
    TransactionIndex { base, bytes: Bytes::copy_from_slice(bytes) }.entries().collect()
}

/// The number of earlier segments to scan for an index without a checksum: one more than its entries refer to, because
/// a first offset may have been changed to a later one.
fn claimed_depth(earlier: &[SegmentView], index: TransactionIndex) -> usize {
    let first = index.entries().map(|aborted| aborted.first_offset.min(aborted.last_stable_offset)).min();
    1 + earlier.iter().rev().take_while(|view| first.is_some_and(|first| first < view.next_offset)).count()
}

/// The index entries of the segment that is being scanned.
struct Derived {
    scan: Scan,
    transactions: Transactions,
    entries: Vec<u8>,
}

impl Derived {
    async fn scan(
        transactions: Transactions,
        earlier: impl Iterator<Item = &SegmentView>,
        own: &SegmentView,
    ) -> Result<Self, StorageError> {
        let scan = |view: &SegmentView| Scan::new(view.clone(), SCAN_CHUNK_BYTES);
        let mut derived = Self { scan: scan(own), transactions, entries: Vec::new() };
        for view in earlier {
            derived.scan = scan(view);
            derived.take_batches().await?;
        }
        (derived.scan, derived.entries) = (scan(own), Vec::new());
        derived.take_batches().await?;
        Ok(derived)
    }

    /// Whether the entries equal `claimed`, except for last stable offsets in the deleted segments before `start`. Too
    /// low a last stable offset only prolongs a lookup.
    fn confirms(&self, base: KafkaOffset, claimed: &[AbortedTransaction], start: KafkaOffset) -> bool {
        let derived = entries_of(base, &self.entries);
        let agree = |(claimed, derived): (&AbortedTransaction, &AbortedTransaction)| {
            let last_stable_offset = claimed.last_stable_offset;
            let is_deleted = (KafkaOffset::ZERO..start.min(derived.last_stable_offset)).contains(&last_stable_offset);
            claimed == derived || is_deleted && *claimed == AbortedTransaction { last_stable_offset, ..*derived }
        };
        claimed.len() == derived.len() && claimed.iter().zip(&derived).all(agree)
    }

    async fn take_batches(&mut self) -> Result<(), StorageError> {
        let mut unyielded_bytes = 0;
        while let Some((header, position, batch)) = self.scan.next().await? {
            let part = Part::parse(&header, &batch).map_err(|error| self.scan.damaged(position, error.to_string()))?;
            let aborted = part.and_then(|part| self.transactions.apply(part, header.base_offset));
            self.entries.extend(aborted.iter().flat_map(AbortedTransaction::encode));
            unyielded_bytes += batch.len();
            if unyielded_bytes >= SCAN_CHUNK_BYTES {
                unyielded_bytes = 0;
                yield_now().await;
            }
        }
        Ok(())
    }
}

/// Stores the entries and their checksum. The caller holds the log's gate.
async fn put_index(log: &LogRef, base: KafkaOffset, entries: &Bytes, is_as_expected: bool) -> Result<(), StorageError> {
    let kind = FileKind::TransactionIndex;
    let Some(wanted) = log.borrow().wanted_index(base, kind) else { return Ok(()) };
    let is_stored = wanted.read().await?.as_ref() == Some(entries);
    let compacted_up_to = log.borrow().rewritten_up_to().filter(|_| !is_as_expected);
    let update = |segment: &mut Segment| {
        segment.content.aborted = u32::try_from(entries.len() / ENTRY_LEN).unwrap_or(u32::MAX);
        segment.content.aborted_sum = Some(crc32c::crc32c(entries));
        // These entries omit aborted records that compaction removed, so a repair must not bring those back.
        if let Some(offset) = compacted_up_to {
            let purged_up_to = &mut segment.rewritten.purged_up_to;
            *purged_up_to = offset.max(segment.content.next_offset).max(*purged_up_to);
        }
    };
    if is_stored {
        if let Some(segment) = log.borrow_mut().segment_at_mut(base) {
            update(segment);
        }
        return Ok(());
    }
    tracing::warn!(group = %log.borrow().group, %base, ?kind, "rebuilding a missing or damaged index");
    replace_indexes(log, base, &[(kind, entries)], update).await
}
