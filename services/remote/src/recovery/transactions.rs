//! Finds the transactions whose markers the store lacks, and decides each one whole.

use std::collections::BTreeMap;
use std::ops::Range;

use thalweg_messages::link::Stage;
use thalweg_model::internal_topics::TRANSACTIONS_TOPIC;
use thalweg_model::metadata::{ClusterImage, Topic};
use thalweg_protocol::records::{BatchHeader, Marker, batches};
use thalweg_protocol::{KafkaOffset, ProducerId};
use thalweg_raft_types::remote::Extent;
use thalweg_replica::orders::recovery::{LogState, Unfinished};

use super::decide::shares_history;
use super::stored_segment;
use crate::limits::BLOCKS_PER_REQUEST_MIN;
use crate::node::Shared;
use crate::{Error, Result, Site};

/// The first batch that a scan has seen of each transaction without a marker.
type FirstBatches = BTreeMap<ProducerId, BatchHeader>;

/// Whether a recovery must find every committed transaction without a marker. Compaction and links would take it for
/// an open one. A mirror gets its markers from its source.
pub(super) fn needs_every_marker(image: &ClusterImage, topic: &Topic) -> bool {
    match &topic.mirror {
        Some(mirror) => mirror.stage == Stage::Promoted,
        None => image.topic(TRANSACTIONS_TOPIC).is_some(),
    }
}

/// `cut` must name all transactions that are open at its end.
pub(super) async fn unfinished<S: Site>(
    shared: &Shared<S>,
    stored: &LogState,
    cut: Option<&LogState>,
    needs_every_marker: bool,
) -> Result<Vec<Unfinished>> {
    let stable = stable_offset(stored).max(stored.start);
    let mut found = FirstBatches::new();

    let mut next = scan_start(stored, cut, needs_every_marker);
    while next < stable {
        let end = piece_end(shared, stored, next).await.min(stable);
        match scan(shared, stored, next..end, &mut found).await {
            // No open transaction has records there, so the object is not worth a recovery that waits for it.
            Err(error) if error.is_fault() => {
                tracing::warn!(%error, "a recovery takes the missing markers of earlier transactions to be in this object");
                found.retain(|_, first| is_named_open(stored, first));
            }
            outcome => outcome?,
        }
        next = end;
    }
    scan(shared, stored, stable..stored.end, &mut found).await?;

    let decide =
        |first: BatchHeader| Unfinished { first, outcome: outcome(stored, first.producer_id, first.base_offset) };
    Ok(found.into_values().map(decide).collect())
}

/// A transaction with a record between the log start and this offset, and no marker in the store, has committed.
fn stable_offset(stored: &LogState) -> KafkaOffset {
    stored.list.last().map_or(stored.end, Extent::stable_offset)
}

/// A head does not name the committed transactions, so the scan begins at a cut of the same records, or at the start.
fn scan_start(stored: &LogState, cut: Option<&LogState>, needs_every_marker: bool) -> KafkaOffset {
    let first_open = |log: &LogState| log.open.iter().map(|(_, first)| *first).fold(log.end, KafkaOffset::min);
    let earlier_cut = cut.filter(|cut| cut.end <= stored.end && shares_history(cut, stored));

    let mut start = first_open(stored).min(stable_offset(stored));
    if needs_every_marker {
        start = start.min(earlier_cut.map_or(stored.start, first_open));
    }
    start.max(stored.start)
}

/// The end of the segment that holds `offset`, or of its extent if a page cannot be read.
async fn piece_end<S: Site>(shared: &Shared<S>, stored: &LogState, offset: KafkaOffset) -> KafkaOffset {
    match stored_segment(shared, stored, offset).await {
        Ok(segment) => segment.next_offset,
        Err(_) => stored.list.after(offset).next().map_or(stored.end, Extent::next_offset),
    }
}

/// Whether the store says that this batch's transaction has no marker in it.
fn is_named_open(stored: &LogState, batch: &BatchHeader) -> bool {
    stored.open.iter().any(|(producer, first)| *producer == batch.producer_id && *first <= batch.base_offset)
}

/// A commit needs proof. `seen` is the offset at which the scan has met the transaction.
fn outcome(stored: &LogState, producer: ProducerId, seen: KafkaOffset) -> Marker {
    let named = stored.open.iter().find(|(open, _)| *open == producer).map(|(_, first)| *first);
    let has_committed = if stored.names_the_uncommitted {
        named.is_none()
    } else {
        named.unwrap_or(seen).max(stored.start) < stable_offset(stored)
    };
    if has_committed { Marker::Commit } else { Marker::Abort }
}

async fn scan<S: Site>(
    shared: &Shared<S>,
    stored: &LogState,
    offsets: Range<KafkaOffset>,
    found: &mut FirstBatches,
) -> Result<()> {
    let mut next = offsets.start;
    while next < offsets.end {
        let segment = stored_segment(shared, stored, next).await?;
        let end = segment.next_offset.min(offsets.end);
        let index = shared.bucket.index(&segment).await?;

        let blocks = index.blocks.iter().filter(|block| block.next_offset > next);
        let spans: Vec<_> = blocks.map(|block| block.span).collect();
        for run in spans.chunks(BLOCKS_PER_REQUEST_MIN) {
            let bytes = shared.bucket.open(&segment, run).await?;
            for batch in bytes.iter().flat_map(|bytes| batches(bytes)) {
                let header = batch.map_err(Error::unreadable(&segment.object))?.header;
                let is_listed = next < header.next_offset() && header.base_offset < end;
                if is_listed && header.attributes.is_control() {
                    found.remove(&header.producer_id);
                } else if is_listed && header.attributes.is_transactional() {
                    found.entry(header.producer_id).or_insert(header);
                }
            }
        }
        next = end;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use thalweg_raft_types::remote::RemoteSegment;

    use super::super::decide::tests::head;
    use super::*;

    /// Offsets 2 to 20, stable up to 10. Each open transaction begins at its producer's id.
    fn stored(list_index: u64, open: &[i64]) -> LogState {
        let log = head(2..20, 1, list_index);
        let segment = RemoteSegment {
            base_offset: log.start,
            next_offset: log.end,
            stable_offset: KafkaOffset(10),
            ..RemoteSegment::default()
        };
        let open = open.iter().map(|first| (ProducerId(*first), KafkaOffset(*first))).collect();
        LogState { list: vec![segment].into(), open, ..log }
    }

    fn outcomes<const N: usize>(stored: &LogState, producers: [i64; N]) -> [Marker; N] {
        producers.map(|producer| outcome(stored, ProducerId(producer), KafkaOffset(producer)))
    }

    #[test]
    fn a_transaction_is_aborted_unless_it_began_before_the_stable_offset() {
        let expected = [Marker::Commit, Marker::Commit, Marker::Abort, Marker::Abort];
        assert_eq!(outcomes(&stored(0, &[9, 10]), [8, 9, 10, 15]), expected);
    }

    #[test]
    fn a_stable_offset_at_the_log_start_proves_nothing() {
        let trimmed = LogState { start: KafkaOffset(10), ..stored(0, &[9]) };
        assert_eq!(outcomes(&trimmed, [8, 9]), [Marker::Abort; 2]);
    }

    #[test]
    fn a_list_of_the_uncommitted_decides_alone() {
        let head = LogState { names_the_uncommitted: true, ..stored(7, &[9]) };
        assert_eq!(outcomes(&head, [9, 15]), [Marker::Abort, Marker::Commit]);
    }

    #[test]
    fn the_scan_reaches_every_transaction_of_a_cut() {
        let cut = stored(0, &[5, 12]);
        assert_eq!(scan_start(&cut, Some(&cut), true), KafkaOffset(5));
        assert_eq!(scan_start(&stored(0, &[0]), None, false), KafkaOffset(2));
    }

    #[test]
    fn the_scan_of_a_head_begins_at_an_earlier_cut_of_its_records_or_at_the_start() {
        let later = stored(7, &[12]);
        let with_open = LogState { open: vec![(ProducerId(1), KafkaOffset(4))], ..head(2..8, 1, 0) };
        for (cut, start) in [(head(2..8, 1, 0), 8), (with_open, 4), (head(2..8, 9, 0), 2), (head(2..30, 1, 0), 2)] {
            assert_eq!(scan_start(&later, Some(&cut), true), KafkaOffset(start), "{cut:?}");
        }
        assert_eq!(scan_start(&later, None, true), KafkaOffset(2));
        assert_eq!(scan_start(&later, None, false), KafkaOffset(10));
    }
}
