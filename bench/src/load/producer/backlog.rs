//! The record accumulator: one open batch and a queue of closed batches per partition.
//!
//! Queues list the partitions that have work, so that a round's cost depends on them only. With ten thousand
//! partitions, most are idle at any moment.

use std::collections::VecDeque;

use anyhow::Result;
use bytes::Bytes;
use thalweg_protocol::records::{BatchBuilder, Compression, increment_sequence};
use thalweg_protocol::{ProducerEpoch, ProducerId, TimestampMs};

use crate::load::records::Due;

/// A record in a batch: its due time and its value's size.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct PendingRecord {
    pub(super) due_ns: u64,
    pub(super) bytes: u32,
}

/// A closed batch.
#[derive(Debug)]
pub(super) struct Batch {
    pub(super) partition: usize,
    pub(super) bytes: Bytes,
    pub(super) records: Vec<PendingRecord>,
    pub(super) value_bytes: usize,
    /// Increases with each batch of the producer. Retries follow this order.
    pub(super) number: u64,
    /// For a replayed batch, the due time of all its records.
    pub(super) queued_ns: Option<u64>,
}

struct Open {
    builder: BatchBuilder,
    records: Vec<PendingRecord>,
    value_bytes: usize,
    number: u64,
}

/// An idempotent producer's id and epoch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Identity {
    pub(super) id: i64,
    pub(super) epoch: i16,
    pub(super) transactional: bool,
}

#[derive(Default)]
struct Partition {
    /// The channel of the partition's leader.
    channel: usize,
    open: Option<Open>,
    /// The open batch's linger time is over. It accepts records until a request can carry it, because closing it
    /// earlier would only make many small batches.
    due: bool,
    closed: VecDeque<Batch>,
    /// The next batch's sequence, for the identity stored with it.
    sequence: i32,
    identity: Option<Identity>,
    in_flight: usize,
    /// The batches to retry, in their original order, once none of the partition's is in flight.
    failed: Vec<Batch>,
    /// The partition is in its channel's ready list.
    listed: bool,
    /// One of this producer's batches is complete.
    is_known: bool,
}

impl Partition {
    /// Kafka takes any sequence from an unknown producer. If it refused the first batch and took the second, the first
    /// one's retry would be out of order. So the first batch goes alone.
    fn may_send(&self) -> bool {
        let awaits_first = self.identity.is_some() && !self.is_known && self.in_flight > 0;
        self.failed.is_empty() && !awaits_first
    }
}

/// All partitions of one producer.
pub(super) struct Backlog {
    partitions: Vec<Partition>,
    compression: Compression,
    batch_bytes: usize,
    linger_ns: u64,
    pub(super) identity: Option<Identity>,
    /// The linger deadlines of open batches, in order. An entry is stale if its number is not the open batch's.
    lingering: VecDeque<(u64, usize, u64)>,
    /// For each channel, the partitions with something to send.
    ready: Vec<VecDeque<usize>>,
    batches: u64,
    /// Of the last batch. The next one gets as much room.
    last_bytes: usize,
    last_records: usize,
    /// The value bytes of all unacknowledged records.
    pub(super) held_bytes: usize,
}

impl Backlog {
    pub(super) fn new(partitions: usize, compression: Compression, batch_bytes: usize, linger_ns: u64) -> Self {
        Self {
            partitions: (0..partitions).map(|_| Partition::default()).collect(),
            compression,
            batch_bytes,
            linger_ns,
            identity: None,
            lingering: VecDeque::new(),
            ready: Vec::new(),
            batches: 0,
            last_bytes: 0,
            last_records: 0,
            held_bytes: 0,
        }
    }

    /// Whether every record has been acknowledged or abandoned.
    pub(super) const fn is_empty(&self) -> bool {
        self.held_bytes == 0
    }

    pub(super) fn push(&mut self, now_ns: u64, at: TimestampMs, due: &Due<'_>) -> Result<()> {
        let Some(partition) = self.partitions.get_mut(due.partition) else { return Ok(()) };
        let compression = self.compression;
        let open = partition.open.get_or_insert_with(|| {
            self.batches += 1;
            self.lingering.push_back((now_ns + self.linger_ns, due.partition, self.batches));
            Open {
                builder: BatchBuilder::new().with_compression(compression).with_capacity(self.last_bytes),
                records: Vec::with_capacity(self.last_records),
                value_bytes: 0,
                number: self.batches,
            }
        });
        open.builder.push(at, due.key, Some(due.value), &[])?;
        open.records.push(PendingRecord { due_ns: due.due_ns, bytes: u32::try_from(due.value.len())? });
        open.value_bytes += due.value.len();
        self.held_bytes += due.value.len();
        if open.builder.size_bytes() >= self.batch_bytes {
            self.close(due.partition)?;
        }
        Ok(())
    }

    /// Marks the batches whose linger time is over as ready; with `all`, every batch.
    pub(super) fn note_due(&mut self, now_ns: u64, all: bool) {
        while let Some((closes_ns, index, number)) = self.lingering.front().copied() {
            if self.is_open(index, number) {
                if closes_ns > now_ns && !all {
                    break;
                }
                if let Some(partition) = self.partitions.get_mut(index) {
                    partition.due = true;
                }
                self.list(index);
            }
            self.lingering.pop_front();
        }
        // With a long linger and batches that fill quickly, stale entries would pile up after the first.
        if self.lingering.len() > 2 * self.partitions.len() + 1024 {
            let mut lingering = std::mem::take(&mut self.lingering);
            lingering.retain(|(_, partition, number)| self.is_open(*partition, *number));
            self.lingering = lingering;
        }
    }

    /// The next linger deadline.
    pub(super) fn next_due_ns(&self) -> Option<u64> {
        self.lingering.front().map(|(closes_ns, ..)| *closes_ns)
    }

    fn is_open(&self, partition: usize, number: u64) -> bool {
        let open = self.partitions.get(partition).and_then(|partition| partition.open.as_ref());
        open.is_some_and(|open| open.number == number)
    }

    fn close(&mut self, index: usize) -> Result<()> {
        let Some(partition) = self.partitions.get_mut(index) else { return Ok(()) };
        partition.due = false;
        let Some(Open { mut builder, records, value_bytes, number }) = partition.open.take() else { return Ok(()) };
        if let Some(identity) = self.identity {
            if partition.identity != Some(identity) {
                (partition.identity, partition.sequence) = (Some(identity), 0);
            }
            builder = builder.with_producer(ProducerId(identity.id), ProducerEpoch(identity.epoch), partition.sequence);
            partition.sequence = increment_sequence(partition.sequence, builder.records_count());
            if identity.transactional {
                builder = builder.transactional();
            }
        }
        self.last_bytes = builder.size_bytes();
        self.last_records = records.len();
        let bytes = builder.build()?.freeze();
        partition.closed.push_back(Batch { partition: index, bytes, records, value_bytes, number, queued_ns: None });
        self.list(index);
        Ok(())
    }

    /// Assigns the partition to a channel.
    pub(super) fn set_channel(&mut self, index: usize, channel: usize) {
        if self.ready.len() <= channel {
            self.ready.resize_with(channel + 1, VecDeque::new);
        }
        if let Some(partition) = self.partitions.get_mut(index) {
            partition.channel = channel;
        }
    }

    /// Rebuilds the ready lists after a leader change.
    pub(super) fn list_again(&mut self) {
        let listed: Vec<usize> = self.ready.iter_mut().flat_map(std::mem::take).collect();
        for index in listed {
            if let Some(partition) = self.partitions.get_mut(index) {
                partition.listed = false;
            }
            self.list(index);
        }
    }

    /// Puts a partition into its channel's list, if it has something to send.
    fn list(&mut self, index: usize) {
        let Some(partition) = self.partitions.get_mut(index) else { return };
        let has_some = partition.due || !partition.closed.is_empty();
        if partition.listed || !has_some || !partition.may_send() {
            return;
        }
        if let Some(ready) = self.ready.get_mut(partition.channel) {
            partition.listed = true;
            ready.push_back(index);
        }
    }

    pub(super) fn is_ready(&self, channel: usize) -> bool {
        self.ready.get(channel).is_some_and(|ready| !ready.is_empty())
    }

    /// Takes the batches of one request: at most one per partition, as many as fit, and at least one if any is ready.
    /// Fails if a batch cannot be encoded.
    pub(super) fn gather(&mut self, channel: usize, bytes_max: usize) -> Result<Vec<Batch>> {
        let mut batches: Vec<Batch> = Vec::new();
        let mut bytes = 0;
        let listed = self.ready.get(channel).map_or(0, VecDeque::len);
        for _ in 0..listed {
            let Some(index) = self.ready.get(channel).and_then(|ready| ready.front().copied()) else { break };
            let Some(partition) = self.partitions.get(index) else { break };
            let may_be_sent = partition.channel == channel && partition.may_send();
            if may_be_sent && partition.due && partition.closed.is_empty() {
                self.close(index)?;
            }
            let Some(partition) = self.partitions.get_mut(index) else { break };
            let next = partition.closed.front().filter(|_| may_be_sent);
            bytes += next.map_or(0, |batch| batch.bytes.len());
            if bytes > bytes_max && !batches.is_empty() {
                break;
            }
            partition.listed = false;
            if may_be_sent && let Some(batch) = partition.closed.pop_front() {
                partition.in_flight += 1;
                batches.push(batch);
            }
            if let Some(ready) = self.ready.get_mut(channel) {
                ready.pop_front();
            }
            self.list(index); // At the end of the list, or in its new leader's list.
        }
        Ok(batches)
    }

    /// Completes a batch, acknowledged or refused. Returns whether the partition's failed batches can now be retried.
    pub(super) fn done(&mut self, batch: &Batch) -> bool {
        self.held_bytes = self.held_bytes.saturating_sub(batch.value_bytes);
        if let Some(partition) = self.partitions.get_mut(batch.partition) {
            partition.is_known = true;
        }
        self.list(batch.partition);
        self.leave_flight(batch.partition)
    }

    /// Makes the batches so far the only ones. A partition keeps its open batch only if it has no full one.
    pub(super) fn stock_for_replay(&mut self) -> Result<()> {
        for partition in self.partitions.iter_mut().filter(|partition| !partition.closed.is_empty()) {
            self.held_bytes -= partition.open.take().map_or(0, |open| open.value_bytes);
        }
        (0..self.partitions.len()).try_for_each(|index| self.close(index))
    }

    /// Queues a complete batch again.
    pub(super) fn replay(&mut self, batch: Batch, now_ns: u64) {
        let index = batch.partition;
        if let Some(partition) = self.partitions.get_mut(index) {
            self.held_bytes += batch.value_bytes;
            partition.closed.push_back(Batch { queued_ns: Some(now_ns), ..batch });
        }
        self.list(index);
    }

    /// Marks a batch for a retry. Returns whether it can be retried now, because its partition has nothing in flight.
    pub(super) fn failed(&mut self, batch: Batch) -> bool {
        let index = batch.partition;
        if let Some(partition) = self.partitions.get_mut(index) {
            partition.failed.push(batch);
        }
        self.leave_flight(index)
    }

    /// Whether an earlier batch of the partition awaits a retry, which makes later ones fail.
    pub(super) fn has_failed(&self, index: usize) -> bool {
        self.partitions.get(index).is_some_and(|partition| !partition.failed.is_empty())
    }

    fn leave_flight(&mut self, index: usize) -> bool {
        let Some(partition) = self.partitions.get_mut(index) else { return false };
        partition.in_flight = partition.in_flight.saturating_sub(1);
        partition.in_flight == 0 && !partition.failed.is_empty()
    }

    /// Queues the failed batches first, in their original order.
    pub(super) fn send_again(&mut self, index: usize) {
        let Some(partition) = self.partitions.get_mut(index) else { return };
        partition.failed.sort_by_key(|batch| batch.number);
        for batch in std::mem::take(&mut partition.failed).into_iter().rev() {
            partition.closed.push_front(batch);
        }
        self.list(index);
    }

    /// Discards the unsent batches, open or closed.
    pub(super) fn abandon(&mut self) -> Vec<PendingRecord> {
        let mut left = Vec::new();
        for partition in &mut self.partitions {
            partition.due = false;
            left.extend(partition.open.take().into_iter().flat_map(|open| open.records));
            let batches = partition.closed.drain(..).chain(partition.failed.drain(..));
            left.extend(batches.flat_map(|batch| batch.records));
        }
        let bytes: u64 = left.iter().map(|pending| u64::from(pending.bytes)).sum();
        self.held_bytes = self.held_bytes.saturating_sub(usize::try_from(bytes).unwrap_or(usize::MAX));
        left
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

    use thalweg_protocol::records::BatchHeader;

    use super::*;

    fn backlog(partitions: usize, batch_bytes: usize, linger_ns: u64) -> Backlog {
        let mut backlog = Backlog::new(partitions, Compression::None, batch_bytes, linger_ns);
        (0..partitions).for_each(|index| backlog.set_channel(index, 0));
        backlog
    }

    fn push(backlog: &mut Backlog, partition: usize, now_ns: u64) {
        let due = Due { partition, due_ns: now_ns, key: None, value: &[7; 100] };
        backlog.push(now_ns, TimestampMs(0), &due).unwrap();
    }

    /// The partition and the records' due times of each batch.
    fn gather(backlog: &mut Backlog) -> Vec<(usize, Vec<u64>)> {
        let batches = backlog.gather(0, usize::MAX).unwrap();
        for batch in &batches {
            assert!(!backlog.done(batch));
        }
        batches
            .iter()
            .map(|batch| (batch.partition, batch.records.iter().map(|pending| pending.due_ns).collect()))
            .collect()
    }

    fn sequences(batches: &[Batch]) -> Vec<i32> {
        batches.iter().map(|batch| BatchHeader::parse(&batch.bytes).unwrap().base_sequence).collect()
    }

    #[test]
    fn a_batch_is_closed_when_it_is_full_or_has_lingered() {
        let mut backlog = backlog(3, 300, 5);
        for (now_ns, partition) in [(0, 1), (1, 1), (1, 2), (2, 1), (3, 1)] {
            push(&mut backlog, partition, now_ns);
        }
        assert_eq!(gather(&mut backlog), [(1, vec![0, 1, 2])], "three records fill it");
        backlog.note_due(5, false);
        assert_eq!((gather(&mut backlog), backlog.next_due_ns()), (vec![], Some(6)));
        backlog.note_due(6, false);
        assert_eq!((gather(&mut backlog), backlog.next_due_ns()), (vec![(2, vec![1])], Some(8)));
        assert!(!backlog.is_empty());
        backlog.note_due(6, true);
        assert_eq!((gather(&mut backlog), backlog.next_due_ns()), (vec![(1, vec![3])], None));
        assert!(backlog.is_empty() && !backlog.is_ready(0));
    }

    #[test]
    fn a_request_has_one_batch_of_each_partition_and_a_limit() {
        let mut backlog = backlog(3, 200, 0);
        for partition in [0, 0, 0, 0, 1, 1, 2, 2] {
            push(&mut backlog, partition, 0);
        }
        let partitions = |batches: &[Batch]| batches.iter().map(|batch| batch.partition).collect::<Vec<_>>();
        assert_eq!(partitions(&backlog.gather(0, 600).unwrap()), [0, 1], "a batch has less than 300 bytes");
        assert_eq!(partitions(&backlog.gather(0, 1).unwrap()), [2]);
        backlog.set_channel(0, 1);
        assert_eq!(partitions(&backlog.gather(0, 600).unwrap()), [] as [usize; 0], "it has another leader now");
        assert!(backlog.is_ready(1) && !backlog.is_ready(0));
        assert_eq!(partitions(&backlog.gather(1, 600).unwrap()), [0]);
    }

    #[test]
    fn the_linger_queue_is_bounded_by_the_partition_count() {
        let mut backlog = backlog(2, 200, 1_000_000);
        push(&mut backlog, 0, 0);
        for now_ns in 0..20_000 {
            [1, 1].iter().for_each(|partition| push(&mut backlog, *partition, now_ns));
            backlog.note_due(now_ns, false);
            gather(&mut backlog);
        }
        assert!(backlog.lingering.len() < 2000, "{}", backlog.lingering.len());
        assert_eq!(backlog.next_due_ns(), Some(1_000_000));
    }

    #[test]
    fn failed_batches_are_retried_in_order_before_later_ones() {
        let mut backlog = backlog(1, 200, 0);
        backlog.identity = Some(Identity { id: 9, epoch: 1, transactional: false });
        (0..8).for_each(|now_ns| push(&mut backlog, 0, now_ns));
        let first: Vec<Batch> = (0..3).flat_map(|_| backlog.gather(0, usize::MAX).unwrap()).collect();
        assert_eq!(sequences(&first), [0], "the first goes alone");
        assert!(!backlog.is_ready(0) && !backlog.done(&first[0]));
        let mut sent: Vec<Batch> = (0..2).flat_map(|_| backlog.gather(0, usize::MAX).unwrap()).collect();
        assert_eq!(sequences(&sent), [2, 4]);
        assert!(!backlog.failed(sent.remove(0)), "the third is still under way");
        assert_eq!(backlog.gather(0, usize::MAX).unwrap().len(), 0, "the fourth does not pass the second");
        assert!(backlog.has_failed(0) && backlog.failed(sent.remove(0)));
        backlog.send_again(0);
        let again: Vec<Batch> = (0..4).flat_map(|_| backlog.gather(0, usize::MAX).unwrap()).collect();
        assert_eq!(sequences(&again), [2, 4, 6]);
    }

    #[test]
    fn a_new_epoch_restarts_sequences_at_zero() {
        let mut backlog = backlog(1, 200, 0);
        let mut seen = Vec::new();
        for epoch in [1, 1, 2] {
            backlog.identity = Some(Identity { id: 9, epoch, transactional: true });
            push(&mut backlog, 0, 0);
            push(&mut backlog, 0, 0);
            let batches = backlog.gather(0, usize::MAX).unwrap();
            let header = BatchHeader::parse(&batches[0].bytes).unwrap();
            assert!(header.attributes.is_transactional());
            seen.push((header.producer_epoch.0, header.base_sequence));
            backlog.done(&batches[0]);
        }
        assert_eq!(seen, [(1, 0), (1, 2), (2, 0)]);
    }

    #[test]
    fn abandoning_returns_all_unsent_records() {
        let mut backlog = backlog(2, 200, 10);
        [0, 0, 0, 1].iter().for_each(|partition| push(&mut backlog, *partition, 7));
        let sent = backlog.gather(0, usize::MAX).unwrap();
        assert_eq!(backlog.abandon(), [PendingRecord { due_ns: 7, bytes: 100 }; 2]);
        assert!(!backlog.is_empty());
        backlog.done(&sent[0]);
        assert!(backlog.is_empty());
    }
}
