//! Offsets committed in open transactions. They are invisible until the transaction's marker.
//!
//! The marker applies or discards them. A plain commit later in the log wins over a transactional one, regardless of
//! marker order (Kafka's `OffsetMetadataManager.replayEndTransactionMarker`).

use std::collections::{BTreeMap, BTreeSet};

use thalweg_protocol::{ProducerEpoch, ProducerId, StrBytes};

use super::Offsets;
use crate::group::append::Transaction;
use crate::group::classic::{CommittedOffset, Group};
use crate::group::record::OffsetKey;
use crate::group::shard::GroupShard;

/// A record's relative position in its partition. Later records are larger.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(crate) struct LogOrder(pub(crate) i64);

/// The offsets that one transaction has committed for a group, by topic and partition.
type OfTransaction = BTreeMap<(StrBytes, i32), (CommittedOffset, LogOrder)>;

/// The pending offsets of one group.
#[derive(Debug, Default)]
pub(crate) struct PendingOffsets {
    by_producer: BTreeMap<ProducerId, OfTransaction>,
    /// The epoch of each producer in `by_producer`.
    epochs: BTreeMap<ProducerId, ProducerEpoch>,
    size_bytes: usize,
}

/// An offset that takes effect if its transaction commits.
pub(crate) struct PendingOffset<'a> {
    pub(crate) producer: ProducerId,
    pub(crate) epoch: ProducerEpoch,
    pub(crate) topic: &'a StrBytes,
    pub(crate) partition: i32,
    pub(crate) value: &'a CommittedOffset,
    order: LogOrder,
}

/// The minimum cost of a transaction, because a B-tree node has space for eleven entries.
const TRANSACTION_BYTES: usize = 12 * size_of::<((StrBytes, i32), (CommittedOffset, LogOrder))>();

/// The cost of one offset, assuming half-full B-tree nodes.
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

    /// The name and id of each offset's topic.
    pub(crate) fn topics(&self) -> impl Iterator<Item = (&StrBytes, uuid::Uuid)> {
        self.by_producer.values().flatten().map(|((name, _), (offset, _))| (name, offset.topic_id))
    }

    pub(crate) fn count(&self) -> usize {
        self.by_producer.values().map(BTreeMap::len).sum()
    }

    pub(crate) fn size_bytes(&self) -> usize {
        self.size_bytes
    }

    /// Those that no later commit in `stored` supersedes, in the order of the log.
    pub(crate) fn not_superseded(&self, stored: &Offsets) -> Vec<PendingOffset<'_>> {
        let mut found = Vec::new();
        for ((&producer, offsets), &epoch) in self.by_producer.iter().zip(self.epochs.values()) {
            for ((topic, partition), (value, order)) in offsets {
                if stored.of(topic, *partition).is_none_or(|known| known.order < *order) {
                    found.push(PendingOffset { producer, epoch, topic, partition: *partition, value, order: *order });
                }
            }
        }
        found.sort_by_key(|pending| pending.order);
        found
    }

    fn put(&mut self, transaction: Transaction, key: &OffsetKey, value: CommittedOffset, order: LogOrder) {
        let Self { by_producer, epochs, size_bytes } = self;
        epochs.insert(transaction.producer, transaction.epoch);
        let of_transaction = by_producer.entry(transaction.producer).or_insert_with(|| {
            *size_bytes += TRANSACTION_BYTES;
            OfTransaction::new()
        });
        *size_bytes += size_of_offset(&key.topic, &value);
        if let Some((before, _)) = of_transaction.insert((key.topic.clone(), key.partition), (value, order)) {
            *size_bytes -= size_of_offset(&key.topic, &before);
        }
    }

    /// Removes the offset from all open transactions.
    pub(crate) fn remove(&mut self, key: &OffsetKey) {
        let gone = (key.topic.clone(), key.partition);
        let Self { by_producer, epochs, size_bytes } = self;
        by_producer.retain(|producer, offsets| {
            if let Some((offset, _)) = offsets.remove(&gone) {
                *size_bytes -= size_of_offset(&key.topic, &offset);
            }
            if offsets.is_empty() {
                *size_bytes -= TRANSACTION_BYTES;
                epochs.remove(producer);
            }
            !offsets.is_empty()
        });
    }

    fn take(&mut self, producer: ProducerId) -> OfTransaction {
        let Some(taken) = self.by_producer.remove(&producer) else { return OfTransaction::new() };
        self.epochs.remove(&producer);
        let of_offsets = taken.iter().map(|((topic, _), (offset, _))| size_of_offset(topic, offset));
        self.size_bytes -= TRANSACTION_BYTES + of_offsets.sum::<usize>();
        taken
    }
}

/// The groups with pending offsets, by transaction. May include groups that have none left.
pub(crate) type GroupsOfTransactions = BTreeMap<ProducerId, BTreeSet<StrBytes>>;

impl GroupShard {
    /// The producers whose open transactions have offsets of these topics.
    pub fn staging_producers(&self, is_topic: impl Fn(&str) -> bool) -> Vec<ProducerId> {
        let has_staged = |producer: &ProducerId, id: &StrBytes| {
            let offsets = self.groups.get(id).and_then(|group| group.pending.by_producer.get(producer));
            offsets.is_some_and(|offsets| offsets.keys().any(|(topic, _)| is_topic(topic)))
        };
        let staging = self.transactions.iter().filter(|(producer, ids)| ids.iter().any(|id| has_staged(producer, id)));
        staging.map(|(producer, _)| *producer).collect()
    }

    /// Holds a durable transactional offset until its marker.
    pub(crate) fn hold_offset(
        &mut self,
        transaction: Transaction,
        key: &OffsetKey,
        value: CommittedOffset,
        order: LogOrder,
    ) {
        let group = self.create_group(&key.group);
        group.pending.put(transaction, key, value, order);
        let id = group.id.clone();
        self.transactions.entry(transaction.producer).or_default().insert(id);
    }

    /// Applies or discards a transaction's offsets once its marker is durable.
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
