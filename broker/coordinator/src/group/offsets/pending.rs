//! Offsets that were committed within transactions which have not ended: nobody sees them before the marker.
//!
//! With a marker they become the group's offsets or are dropped. A plain commit that came later in the log than a
//! transaction's stays, whatever the order of the markers (Kafka's `OffsetMetadataManager.replayEndTransactionMarker`).

use std::collections::{BTreeMap, BTreeSet};

use thalweg_protocol::{ProducerId, StrBytes};

use crate::group::classic::{CommittedOffset, Group};
use crate::group::record::OffsetKey;
use crate::group::shard::GroupShard;

/// Place of a record among all of its partition: later ones are larger.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(crate) struct LogOrder(pub(crate) i64);

/// The offsets that one transaction has committed for a group, by topic and partition.
type OfTransaction = BTreeMap<(StrBytes, i32), (CommittedOffset, LogOrder)>;

/// Of one group.
#[derive(Debug, Default)]
pub(crate) struct PendingOffsets {
    by_producer: BTreeMap<ProducerId, OfTransaction>,
    size_bytes: usize,
}

/// A map allocates room for eleven entries at once, so a transaction takes this much however few offsets it has.
const TRANSACTION_BYTES: usize = 12 * size_of::<((StrBytes, i32), (CommittedOffset, LogOrder))>();

/// What one offset takes, as maps are half full.
fn size_of_offset(topic: &StrBytes, offset: &CommittedOffset) -> usize {
    2 * size_of::<((StrBytes, i32), (CommittedOffset, LogOrder))>() + topic.len() + offset.metadata.len()
}

impl PendingOffsets {
    pub(crate) fn is_empty(&self) -> bool {
        self.by_producer.is_empty()
    }

    pub(crate) fn has(&self, topic: &StrBytes, partition: i32) -> bool {
        !self.is_empty() && {
            let key = (topic.clone(), partition);
            self.by_producer.values().any(|offsets| offsets.contains_key(&key))
        }
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &(StrBytes, i32)> {
        self.by_producer.values().flat_map(BTreeMap::keys)
    }

    pub(crate) fn size_bytes(&self) -> usize {
        self.size_bytes
    }

    fn put(&mut self, producer: ProducerId, key: &OffsetKey, value: CommittedOffset, order: LogOrder) {
        let Self { by_producer, size_bytes } = self;
        let of_transaction = by_producer.entry(producer).or_insert_with(|| {
            *size_bytes += TRANSACTION_BYTES;
            OfTransaction::new()
        });
        *size_bytes += size_of_offset(&key.topic, &value);
        if let Some((before, _)) = of_transaction.insert((key.topic.clone(), key.partition), (value, order)) {
            *size_bytes -= size_of_offset(&key.topic, &before);
        }
    }

    /// The offset is removed, also where it is only about to be.
    pub(crate) fn remove(&mut self, key: &OffsetKey) {
        let gone = (key.topic.clone(), key.partition);
        let Self { by_producer, size_bytes } = self;
        by_producer.retain(|_, offsets| {
            if let Some((offset, _)) = offsets.remove(&gone) {
                *size_bytes -= size_of_offset(&key.topic, &offset);
            }
            if offsets.is_empty() {
                *size_bytes -= TRANSACTION_BYTES;
            }
            !offsets.is_empty()
        });
    }

    fn take(&mut self, producer: ProducerId) -> OfTransaction {
        let Some(taken) = self.by_producer.remove(&producer) else { return OfTransaction::new() };
        let of_offsets = taken.iter().map(|((topic, _), (offset, _))| size_of_offset(topic, offset));
        self.size_bytes -= TRANSACTION_BYTES + of_offsets.sum::<usize>();
        taken
    }
}

/// Which groups each open transaction has offsets of. May name groups that have none left.
pub(crate) type GroupsOfTransactions = BTreeMap<ProducerId, BTreeSet<StrBytes>>;

impl GroupShard {
    /// An offset of a transaction is durable.
    pub(crate) fn hold_offset(
        &mut self,
        producer: ProducerId,
        key: &OffsetKey,
        value: CommittedOffset,
        order: LogOrder,
    ) {
        let group = self.create_group(&key.group);
        group.pending.put(producer, key, value, order);
        let id = group.id.clone();
        self.transactions.entry(producer).or_default().insert(id);
    }

    /// A marker is durable: what the transaction committed becomes visible, or is dropped.
    pub(crate) fn release_offsets(&mut self, producer: ProducerId, commit: bool) {
        for id in self.transactions.remove(&producer).unwrap_or_default() {
            let Some(group) = self.groups.get_mut(&id) else { continue };
            let released = group.pending.take(producer);
            if commit {
                group.materialise(released);
            }
            self.take_stock(&id);
        }
    }
}

impl Group {
    fn materialise(&mut self, released: OfTransaction) {
        for ((topic, partition), (value, order)) in released {
            let known = self.offsets.get(&topic).and_then(|partitions| partitions.get(&partition));
            if known.is_none_or(|known| known.order < order) {
                let key = OffsetKey { group: self.id.clone(), topic, partition };
                self.set_offset(&key, Some(CommittedOffset { order, ..value }));
            }
        }
    }
}
