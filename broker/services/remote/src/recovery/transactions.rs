//! Finds the transactions whose markers the store lacks, and decides each one whole.

use std::collections::BTreeMap;
use std::ops::Range;

use thalweg_protocol::records::{BatchHeader, Marker, batches};
use thalweg_protocol::{KafkaOffset, ProducerId};
use thalweg_raft_types::RaftIndex;
use thalweg_raft_types::remote::Extent;
use thalweg_replica::orders::recovery::{LogState, Unfinished};

use super::stored_segment;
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
        Err(error) if error.is_fault() => found.clear(),
        outcome => outcome?,
    }
    scan(shared, stored, stable..stored.end, &mut found).await?;

    let decide = |first: BatchHeader| Unfinished { first, outcome: outcome(stored, first.producer_id) };
    Ok(found.into_values().map(decide).collect())
}

/// A transaction that began before this offset, and has no marker in the store, has committed.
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

fn outcome(stored: &LogState, producer: ProducerId) -> Marker {
    let stable = stable_offset(stored);
    let may_have_aborted = stored.open.iter().any(|(open, first)| *open == producer && *first >= stable);
    if may_have_aborted { Marker::Abort } else { Marker::Commit }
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

        for block in index.blocks.iter().filter(|block| block.next_offset > next) {
            let bytes = shared.bucket.open(&segment, &[block.span]).await?;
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

    #[test]
    fn a_transaction_is_aborted_unless_its_commit_is_known() {
        let outcomes = [9, 10, 15].map(|producer| outcome(&stored(0, &[9, 10]), ProducerId(producer)));
        assert_eq!(outcomes, [Marker::Commit, Marker::Abort, Marker::Commit]);
    }

    #[test]
    fn the_scan_reaches_every_transaction_of_a_cut_or_a_table() {
        assert_eq!(scan_start(&stored(0, &[5, 12]), true), KafkaOffset(5));
        assert_eq!(scan_start(&stored(0, &[0]), false), KafkaOffset(2));
        assert_eq!(scan_start(&stored(7, &[12]), false), KafkaOffset(10));
        assert_eq!(scan_start(&stored(7, &[12]), true), KafkaOffset(2));
    }
}
