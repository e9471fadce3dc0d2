//! A `read_committed` consumer that filters records as Kafka's client does (`CompletedFetch`).

use std::collections::BTreeSet;

use thalweg_protocol::records::{BatchView, ControlRecord, Marker, batches};

use super::*;
use crate::log::AbortedTransaction;

/// The offsets that the consumer passes to its application from one fetch response.
pub(super) fn committed_records(bytes: &[u8], from: KafkaOffset, aborted: &[AbortedTransaction]) -> Vec<KafkaOffset> {
    let mut aborted: Vec<_> = aborted.to_vec();
    aborted.sort_by_key(|aborted| aborted.first_offset);
    let mut aborted = aborted.into_iter().peekable();
    let (mut aborted_producers, mut seen) = (BTreeSet::new(), Vec::new());
    for view in batches(bytes) {
        let view = view.unwrap();
        while let Some(begun) = aborted.next_if(|aborted| aborted.first_offset <= view.header.last_offset()) {
            aborted_producers.insert(begun.producer.0);
        }
        if view.header.attributes.is_control() {
            if is_abort(&view) {
                aborted_producers.remove(&view.header.producer_id.0);
            }
            continue;
        }
        if view.header.attributes.is_transactional() && aborted_producers.contains(&view.header.producer_id.0) {
            continue;
        }
        let records = view.records(1 << 20).unwrap().map(|record| record.unwrap().offset);
        seen.extend(records.filter(|offset| *offset >= from));
    }
    seen
}

/// A marker batch that compaction emptied is not an abort.
fn is_abort(view: &BatchView<'_>) -> bool {
    let record = view.records(1 << 20).unwrap().next();
    let control = record.map(|record| ControlRecord::parse(&record.unwrap()).unwrap());
    matches!(control, Some(ControlRecord::TransactionEnd { marker: Marker::Abort, .. }))
}
