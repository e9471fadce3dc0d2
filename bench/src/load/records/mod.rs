//! Generates each record's send time, contents and partition.

mod keys;
mod payload;
mod random;
mod schedule;
mod sizes;
mod zipf;

use std::sync::Arc;

use thalweg_client::producer::partition_for_key;

use self::keys::KeySource;
pub(crate) use self::payload::Payload;
pub(crate) use self::random::Random;
use self::schedule::Schedule;
use self::sizes::Sizes;
use super::moment;
use super::scenario::Spread;
use super::shared::Shared;

/// One producer's share of the run's records. The producers take turns in the numbering.
pub(crate) struct Records {
    shared: Arc<Shared>,
    /// `None` in a closed loop.
    schedule: Option<Schedule>,
    index: u64,
    producers: u64,
    taken: u64,
    /// The record limit of all producers together.
    limit: Option<u64>,
    next_due_ns: Option<u64>,
    random: Random,
    sizes: Sizes,
    keys: KeySource,
    payload: Payload,
    /// A zero byte and the schema's id, padded.
    schema_head: Option<[u8; moment::LEN]>,
    spread: Spread,
    batch_bytes: usize,
    /// Each topic's first index in the list of all partitions, and its partition count.
    topics: Vec<(usize, usize)>,
    partitions: usize,
    /// The partition for records without a key, and the bytes sent to it so far.
    partition: usize,
    sticky_bytes: usize,
}

/// A record that is due.
pub(crate) struct Due<'a> {
    pub(crate) partition: usize,
    pub(crate) due_ns: u64,
    pub(crate) key: Option<&'a [u8]>,
    pub(crate) value: &'a [u8],
}

impl Records {
    /// `topics` has each topic's partition count.
    pub(crate) fn new(shared: &Arc<Shared>, index: u32, topics: &[usize]) -> Option<Self> {
        let produce = shared.scenario.produce.as_ref()?;
        let mut partitions = 0;
        let topics = topics.iter().map(|count| {
            partitions += count;
            (partitions - count, *count)
        });
        let topics: Vec<_> = topics.collect();
        let sizes = Sizes::new(&produce.sizes);
        let seed = u64::from(index) + 1;
        let payload = if produce.json_values {
            Payload::of_json(sizes.largest(), seed)
        } else {
            Payload::new(sizes.largest(), produce.compressible, seed)
        };
        let mut records = Self {
            shared: Arc::clone(shared),
            schedule: Schedule::new(&shared.plan, shared.scenario.ramp_s * super::plan::SECOND_NS),
            index: u64::from(index),
            producers: u64::from(produce.producers),
            taken: 0,
            limit: produce.records,
            next_due_ns: None,
            random: Random::new(seed << 32),
            payload,
            schema_head: produce.schema_id.map(|id| (u128::from(id.cast_unsigned()) << 88).to_be_bytes()),
            sizes,
            keys: KeySource::new(produce),
            spread: produce.spread.unwrap_or(Spread::Batch),
            batch_bytes: produce.batch_bytes as usize,
            topics,
            partitions,
            partition: index as usize % partitions.max(1),
            sticky_bytes: 0,
        };
        records.look_ahead();
        Some(records)
    }

    pub(crate) const fn is_open_loop(&self) -> bool {
        self.schedule.is_some()
    }

    /// Whether this producer has taken its share of `produce.records`.
    pub(crate) fn is_exhausted(&self) -> bool {
        self.limit.is_some_and(|limit| self.number() >= limit)
    }

    /// The next record's due time, which is 0 in a closed loop; `None` after the last record.
    pub(crate) fn next_due_ns(&self) -> Option<u64> {
        if self.is_open_loop() { self.next_due_ns } else { (!self.is_exhausted()).then_some(0) }
    }

    /// Skips the next record of the schedule. Returns its due time.
    pub(crate) fn skip(&mut self) -> Option<u64> {
        let due_ns = self.next_due_ns?;
        self.taken += 1;
        self.look_ahead();
        Some(due_ns)
    }

    /// The next record, if it is due.
    pub(crate) fn take(&mut self, now_ns: u64) -> Option<Due<'_>> {
        if self.is_exhausted() {
            return None;
        }
        let due_ns =
            if self.schedule.is_some() { self.next_due_ns.filter(|due_ns| *due_ns <= now_ns)? } else { now_ns };
        let number = self.number();
        self.taken += 1;
        self.look_ahead();
        let size = self.sizes.next(&mut self.random);
        let key = self.keys.next(number, &mut self.random);
        let partition = match (self.spread, key) {
            (Spread::Key, Some(key)) => {
                // Topics take turns. Within a topic, the key selects the partition.
                let topic = usize::try_from(self.taken).unwrap_or(0) % self.topics.len().max(1);
                let (first, count) = self.topics.get(topic).copied().unwrap_or((0, 1));
                first + partition_for_key(key, count)
            }
            (Spread::Record, _) => {
                let next = (self.partition + 1) % self.partitions.max(1);
                std::mem::replace(&mut self.partition, next)
            }
            (Spread::Batch | Spread::Key, _) => {
                // As in KIP-794, the partition changes after one batch size of bytes, in any number of batches.
                let partition = self.partition;
                self.sticky_bytes += size;
                if self.sticky_bytes >= self.batch_bytes {
                    (self.partition, self.sticky_bytes) = ((partition + 1) % self.partitions.max(1), 0);
                }
                partition
            }
        };
        let head = self.schema_head.unwrap_or_else(|| moment::stamp(self.shared.run_id, self.shared.unix_ns(due_ns)));
        Some(Due { partition, due_ns, key, value: self.payload.next(size, &head) })
    }

    const fn number(&self) -> u64 {
        self.taken * self.producers + self.index
    }

    fn look_ahead(&mut self) {
        let number = self.number();
        self.next_due_ns = self.schedule.as_mut().and_then(|schedule| schedule.due_ns(number));
    }
}
