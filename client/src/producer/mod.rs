//! A blocking producer for one topic, with batching, compression, idempotence and retries.
//!
//! The [`Accumulator`] makes all decisions. One thread per leader sends its batches, so a slow broker delays only its own
//! partitions. Another thread refreshes the metadata.

mod accumulator;
mod partitioner;
mod request;
mod sender;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use thalweg_protocol::TimestampMs;
use thalweg_protocol::records::Codec;

pub(crate) use self::accumulator::REQUEST_SIZE_BYTES;
pub use self::accumulator::{Accumulator, Layout, Pushed, Report};
pub use self::partitioner::{KeyHash, Partitioner, partition_for_key};
pub use self::request::Attempt;
pub(crate) use self::request::new_producer_id;
use self::sender::Shared;
use crate::metadata::Topic;
use crate::{Cluster, Error, Result, wall_clock};

/// The interval at which a waiting thread checks for timeouts.
pub(crate) const TICK: Duration = Duration::from_millis(100);
/// Upper bounds for the lengths and deltas that the format adds.
const RECORD_OVERHEAD_BYTES: usize = 36;
const HEADER_OVERHEAD_BYTES: usize = 10;

#[derive(Clone, Debug)]
pub struct Config {
    /// -1 for all in-sync replicas, 1 for the leader, 0 for no response.
    pub acks: i16,
    /// Needs `acks` = -1.
    pub is_idempotent: bool,
    /// After a batch has failed, no new batch is sent.
    pub is_gapless: bool,
    /// For the async producer: the records that a refusal names fail alone, and the rest of their batch is sent again.
    pub isolates_invalid: bool,
    pub codec: Codec,
    pub partitioner: Partitioner,
    pub linger: Duration,
    /// Before compression. A larger record gets a batch of its own.
    pub batch_size_bytes: usize,
    pub batch_records_max: i32,
    pub record_size_max_bytes: usize,
    /// [`Producer::send`] blocks while unacknowledged batches take this much.
    pub buffer_size_bytes: usize,
    pub retries_max: u32,
    pub retry_backoff: Duration,
    pub request_timeout: Duration,
    /// Counts from the first record of a batch.
    pub delivery_timeout: Duration,
    pub metadata_age_max: Duration,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            acks: -1,
            is_idempotent: true,
            is_gapless: false,
            isolates_invalid: false,
            codec: Codec::default(),
            partitioner: Partitioner::default(),
            linger: Duration::from_millis(5),
            batch_size_bytes: 1_000_000,
            batch_records_max: 10_000,
            record_size_max_bytes: 1_000_000_000,
            buffer_size_bytes: 32 << 20,
            retries_max: u32::MAX,
            retry_backoff: Duration::from_millis(100),
            request_timeout: Duration::from_secs(30),
            delivery_timeout: Duration::from_secs(120),
            metadata_age_max: Duration::from_secs(300),
        }
    }
}

#[derive(Clone, Copy, Debug, Default)]
pub struct NewRecord<'a> {
    pub key: Option<&'a [u8]>,
    pub value: Option<&'a [u8]>,
    pub headers: &'a [(&'a [u8], Option<&'a [u8]>)],
    /// `None` leaves the choice to the partitioner.
    pub partition: Option<i32>,
    /// `None` is the current time.
    pub timestamp: Option<TimestampMs>,
}

impl NewRecord<'_> {
    pub(crate) fn size_max_bytes(&self) -> usize {
        let length = |bytes: Option<&[u8]>| bytes.map_or(0, <[u8]>::len);
        let headers = self.headers.iter().map(|(key, value)| HEADER_OVERHEAD_BYTES + key.len() + length(*value));
        RECORD_OVERHEAD_BYTES + length(self.key) + length(self.value) + headers.sum::<usize>()
    }
}

/// The outcome of all finished batches.
#[derive(Debug, Default)]
pub struct Deliveries {
    pub written: BTreeMap<i32, Written>,
    pub failed_records: u64,
    pub first_error: Option<Error>,
    /// The lowest position of a failed record, counted from 0 in the order of [`Producer::send`].
    pub first_failed_record: Option<u64>,
}

impl Deliveries {
    pub fn written_records(&self) -> u64 {
        self.written.values().map(|written| written.records).sum()
    }
}

impl Report for Deliveries {
    fn written(&mut self, partition: i32, records: u32, base_offset: Option<i64>) {
        let written = self.written.entry(partition).or_default();
        written.records += u64::from(records);
        written.first_offset = written.first_offset.or(base_offset);
        written.last_offset =
            base_offset.map(|base| base.saturating_add(i64::from(records) - 1)).or(written.last_offset);
    }

    fn failed(&mut self, _partition: i32, records: u32, first_record: u64, error: Error) {
        self.failed_records += u64::from(records);
        self.first_error.get_or_insert(error);
        self.first_failed_record = Some(self.first_failed_record.map_or(first_record, |it| it.min(first_record)));
    }
}

/// The records written to one partition. Offsets are unknown with `acks` = 0.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Written {
    pub records: u64,
    pub first_offset: Option<i64>,
    pub last_offset: Option<i64>,
}

/// Dropping it without [`finish`](Self::finish) discards unsent records.
pub struct Producer {
    shared: Arc<Shared>,
}

impl Producer {
    pub fn start(cluster: Cluster, topic: &Topic, config: Config) -> Self {
        Self { shared: Shared::start(cluster, topic, config) }
    }

    /// Adds a record to its batch. Blocks while the buffer is full, at most for the delivery timeout.
    pub fn send(&mut self, record: &NewRecord<'_>) -> Result<()> {
        let mut state = self.shared.lock();
        while state.accumulator.is_full() {
            state = self.shared.wait(state, TICK);
            state.accumulator.expire(Instant::now());
        }
        if state.accumulator.push(record, Instant::now(), wall_clock())?.wakes_sender {
            self.shared.notify();
        }
        Ok(())
    }

    /// Whether any batch has failed for good.
    pub fn has_failed(&self) -> bool {
        self.shared.lock().accumulator.report().failed_records > 0
    }

    /// Waits until every batch is written or has failed, at most for the delivery timeout.
    pub fn finish(self) -> Deliveries {
        let mut state = self.shared.lock();
        state.accumulator.stop_lingering();
        self.shared.notify();
        while !state.accumulator.is_empty() {
            state = self.shared.wait(state, TICK);
            state.accumulator.expire(Instant::now());
        }
        std::mem::take(state.accumulator.report())
    }
}

impl Drop for Producer {
    fn drop(&mut self) {
        self.shared.close();
    }
}
