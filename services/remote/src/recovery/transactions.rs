//! Finds the transactions whose markers the store lacks, and decides each one whole.

use std::collections::BTreeMap;
use std::ops::Range;

use thalweg_protocol::records::{BatchHeader, Marker, batches};
use thalweg_protocol::{KafkaOffset, ProducerId};
use thalweg_raft_types::RaftIndex;
use thalweg_raft_types::remote::Extent;
use thalweg_replica::orders::recovery::{LogState, Unfinished};

use super::stored_segment;
use crate::limits::BLOCKS_PER_REQUEST_MIN;
use crate::node::Shared;
use crate::{Error, Result, Site};

/// The first batch that a scan has seen of each transaction without a marker.
type FirstBatches = BTreeMap<ProducerId, BatchHeader>;

pub(super) async fn unfinished<S: Site>(
    shared: &Shared<S>,
    stored: &LogState,
    is_compacted: bool,
) -> Result<Vec<Unfinished>> {
    let stable = stable_offset(stored).max(stored.start);
    let mut found = FirstBatches::new();

    // These transactions have committed. Their markers are not worth a recovery that waits for a lost object.
    match scan(shared, stored, scan_start(stored, is_compacted)..stable, &mut found).await {
        Err(error) if error.is_fault() => {
            tracing::warn!(%error, "committed transactions of a recovered partition may stay without markers");
            found.clear();
        }
        outcome => outcome?,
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

fn scan_start(stored: &LogState, is_compacted: bool) -> KafkaOffset {
    // Compaction needs every marker, and a head does not name the committed transactions.
    let is_head = stored.list_index > RaftIndex::ZERO;
    if is_compacted && is_head {
        return stored.start;
    }

    let firsts = stored.open.iter().map(|(_, first)| *first);
    firsts.fold(stable_offset(stored), KafkaOffset::min).max(stored.start)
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
    fn the_scan_reaches_every_transaction_of_a_cut_or_a_table() {
        assert_eq!(scan_start(&stored(0, &[5, 12]), true), KafkaOffset(5));
        assert_eq!(scan_start(&stored(0, &[0]), false), KafkaOffset(2));
        assert_eq!(scan_start(&stored(7, &[12]), false), KafkaOffset(10));
        assert_eq!(scan_start(&stored(7, &[12]), true), KafkaOffset(2));
    }
}
