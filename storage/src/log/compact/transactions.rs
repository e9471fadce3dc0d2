//! Derives the outcomes of transactions from the log, and decides when their markers may be removed
//! (`CleanedTransactionMetadata`).

use std::collections::{HashMap, HashSet};

use thalweg_protocol::records::{BatchHeader, Marker};
use thalweg_protocol::{KafkaOffset, ProducerId};

use crate::log::transactions::Control;

/// The aborted transactions, found by a scan of all batches in order.
#[derive(Default)]
pub(super) struct Decisions {
    /// The first offset of each open transaction.
    open: HashMap<ProducerId, KafkaOffset>,
    /// The first offset and the marker offset of each aborted transaction.
    aborted: HashMap<ProducerId, Vec<(KafkaOffset, KafkaOffset)>>,
}

impl Decisions {
    pub(super) fn note_data(&mut self, header: &BatchHeader) {
        if header.attributes.is_transactional() && header.has_producer_id() {
            self.open.entry(header.producer_id).or_insert(header.base_offset);
        }
    }

    pub(super) fn note_control(&mut self, header: &BatchHeader, control: Control) {
        if control == Control::Other {
            return;
        }
        let Some(first) = self.open.remove(&header.producer_id) else { return };
        if matches!(control, Control::End { marker: Marker::Abort, .. }) {
            self.aborted.entry(header.producer_id).or_default().push((first, header.base_offset));
        }
    }

    pub(super) fn first_undecided(&self) -> Option<KafkaOffset> {
        self.open.values().min().copied()
    }

    pub(super) fn is_aborted(&self, header: &BatchHeader) -> bool {
        let at = header.base_offset;
        header.attributes.is_transactional()
            && self.aborted.get(&header.producer_id).is_some_and(|ranges| {
                // A producer's transactions never overlap.
                let begun = ranges.partition_point(|(first, _)| *first <= at);
                begun.checked_sub(1).and_then(|last| ranges.get(last)).is_some_and(|(_, marker)| at < *marker)
            })
    }
}

/// Follows the batches in order, and determines for each marker whether its transaction still has batches.
///
/// A batch counts even if the current pass removes it. The marker must stay until the pass is durable, and for readers
/// that are in the middle of the transaction.
#[derive(Default)]
pub(super) struct MarkerWalk {
    seen: HashSet<ProducerId>,
}

impl MarkerWalk {
    pub(super) fn data(&mut self, header: &BatchHeader) {
        if header.attributes.is_transactional() {
            self.seen.insert(header.producer_id);
        }
    }

    /// Whether the transaction has no batches left.
    pub(super) fn ends_nothing(&mut self, header: &BatchHeader, control: Control) -> bool {
        match control {
            Control::End { .. } => !self.seen.remove(&header.producer_id),
            Control::Emptied => true,
            Control::Other => false,
        }
    }
}
