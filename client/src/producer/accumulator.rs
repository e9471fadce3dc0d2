//! A producer's batches, from their first record to their outcome. Sans-IO.
//!
//! **Invariant:** only the oldest batch of a partition is ever in flight. Retries therefore keep the order, with or
//! without idempotence.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use thalweg_protocol::records::{BatchBuilder, BatchView, RecordError, increment_sequence};
use thalweg_protocol::{ErrorCode, ProducerEpoch, ProducerId, TimestampMs};
use uuid::Uuid;

use super::partitioner::Placement;
use super::{Attempt, Config, Deliveries, NewRecord};
use crate::metadata::Topic;
use crate::{Error, Result};

/// A longer queue would only bring its last batch closer to the delivery timeout.
const QUEUE_BATCHES_MAX: usize = 8;
/// A request takes no further batch at this size.
pub(crate) const REQUEST_SIZE_BYTES: usize = 4 << 20;

/// Receives the outcomes of an accumulator's records. Those of one partition come in the order of their pushes.
pub trait Report {
    /// `base_offset` is the offset of the first of `records`, if the broker has told it.
    fn written(&mut self, partition: i32, records: u32, base_offset: Option<i64>);

    /// `first_record` is the position of the first of `records` among all that were pushed.
    fn failed(&mut self, partition: i32, records: u32, first_record: u64, error: Error);
}

/// The result of [`Accumulator::push`].
#[derive(Clone, Copy, Debug)]
pub struct Pushed {
    pub partition: i32,
    /// The next due time of a leader may have changed.
    pub wakes_sender: bool,
}

/// The facts about a topic that decide a key's partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Layout {
    pub id: Uuid,
    pub partitions: usize,
}

/// The batches of one topic.
pub struct Accumulator<R = Deliveries> {
    config: Config,
    placement: Placement,
    layout: Layout,
    /// By partition index. A queue outlives its partition, because its sequence numbers must not start again.
    queues: Vec<Queue>,
    last_pushed: usize,
    pushed_records: u64,
    producer: Option<(ProducerId, ProducerEpoch)>,
    size_bytes: usize,
    attempts: u64,
    is_lingering: bool,
    last_error: Option<String>,
    first_failure: Option<Error>,
    report: R,
}

#[derive(Default)]
struct Queue {
    leader: Option<i32>,
    batches: VecDeque<Batch>,
    /// The first sequence number of the oldest batch.
    sequence: i32,
    /// Added to the producer's epoch. Brokers track the epoch per partition.
    epoch_bumps: i16,
}

struct Batch {
    records: Arc<BatchBuilder>,
    /// The position of its first record among all that were pushed.
    first_record: u64,
    created: Instant,
    /// The end of its linger time or backoff.
    due: Instant,
    sends: u32,
    /// It is half of a batch that the broker found too large, and must not grow.
    is_split: bool,
    /// The id of the attempt in flight.
    in_flight: Option<u64>,
}

impl<R: Report + Default> Accumulator<R> {
    /// `seed` decides the partitions of records without a key.
    pub fn new(config: Config, topic: &Topic, seed: u32) -> Self {
        let mut accumulator = Self {
            placement: Placement::new(config.partitioner, seed),
            config,
            layout: Layout::default(),
            queues: Vec::new(),
            last_pushed: 0,
            pushed_records: 0,
            producer: None,
            size_bytes: 0,
            attempts: 0,
            is_lingering: true,
            last_error: None,
            first_failure: None,
            report: R::default(),
        };
        accumulator.set_leaders(topic);
        accumulator
    }

    pub const fn layout(&self) -> Layout {
        self.layout
    }

    pub const fn is_empty(&self) -> bool {
        self.size_bytes == 0
    }

    /// Whether the caller must wait before the next [`push`](Self::push).
    pub fn is_full(&self) -> bool {
        self.is_out_of_memory()
            || self.queues.get(self.last_pushed).is_some_and(|queue| queue.batches.len() >= QUEUE_BATCHES_MAX)
    }

    pub const fn report(&mut self) -> &mut R {
        &mut self.report
    }

    pub const fn stop_lingering(&mut self) {
        self.is_lingering = false;
    }

    pub const fn needs_producer_id(&self) -> bool {
        self.config.is_idempotent && self.producer.is_none()
    }

    pub const fn set_producer_id(&mut self, id: ProducerId, epoch: ProducerEpoch) {
        self.producer = Some((id, epoch));
    }

    /// Whether a batch waits for a partition without a leader.
    pub fn needs_leader(&self) -> bool {
        self.queues.iter().any(|queue| queue.leader.is_none() && !queue.batches.is_empty())
    }

    /// Follows the topic's leaders, its growth, and its replacement by another of the same name.
    pub fn set_leaders(&mut self, topic: &Topic) {
        self.set_layout(Layout { id: topic.id, partitions: topic.partitions.len() });
        for partition in &topic.partitions {
            let Some(queue) = queue_mut(&mut self.queues, partition.index) else { continue };
            let has_new_leader = partition.leader.is_some() && partition.leader != queue.leader;
            queue.leader = partition.leader;

            // A frozen leader gives no error. Its successor recognises a batch that is stored already.
            if has_new_leader
                && self.config.is_idempotent
                && let Some(batch) = queue.batches.front_mut()
                && batch.sends <= self.config.retries_max
            {
                batch.in_flight = None;
            }
        }
    }

    fn set_layout(&mut self, described: Layout) {
        // A response with an error has no partitions, and a broker that lags may have fewer.
        let is_outdated = described.id == self.layout.id && described.partitions <= self.layout.partitions;
        if described.partitions == 0 || is_outdated {
            return;
        }
        self.layout = described;
        self.queues.resize_with(self.queues.len().max(described.partitions), Queue::default);
        self.queues.iter_mut().skip(described.partitions).for_each(|queue| queue.leader = None);
        self.fail_from(described.partitions, |partition| Error::UnknownPartition { partition });
    }

    pub fn push(&mut self, record: &NewRecord<'_>, now: Instant, wall_clock: TimestampMs) -> Result<Pushed> {
        let (size_bytes, limit_bytes) = (record.size_max_bytes(), self.config.record_size_max_bytes);
        if size_bytes > limit_bytes {
            return Err(Error::RecordTooLarge { size_bytes, limit_bytes });
        }
        let partition = record.partition.unwrap_or_else(|| self.choose_partition(record.key, now));
        let existing = self.queues.get_mut(..self.layout.partitions).unwrap_or_default();
        let queue = queue_mut(existing, partition).ok_or(Error::UnknownPartition { partition })?;
        self.last_pushed = usize::try_from(partition).unwrap_or_default();
        let append = |records: &mut BatchBuilder| {
            let timestamp = record.timestamp.unwrap_or(wall_clock);
            records.push(timestamp, record.key, record.value, record.headers).map_err(Error::BuildBatch)
        };
        if let Some(open) = queue.batches.back_mut().filter(|batch| batch.accepts(size_bytes, &self.config)) {
            let before = open.records.size_bytes();
            append(Arc::make_mut(&mut open.records))?;
            self.size_bytes += open.records.size_bytes() - before;
            self.pushed_records += 1;
            return Ok(Pushed { partition, wakes_sender: !open.accepts(0, &self.config) || self.is_out_of_memory() });
        }
        let mut records = BatchBuilder::new();
        append(&mut records)?;
        self.size_bytes += records.size_bytes();
        let due = now + self.config.linger;
        let (records, first_record) = (Arc::new(records), self.pushed_records);
        let batch = Batch { records, first_record, created: now, due, sends: 0, is_split: false, in_flight: None };
        queue.batches.push_back(batch);
        self.pushed_records += 1;
        Ok(Pushed { partition, wakes_sender: true })
    }

    /// The time at which [`take`](Self::take) next has a batch for this leader.
    pub fn next_due(&self, leader: i32) -> Option<Instant> {
        self.due_times(leader).map(|(due, _)| due).min()
    }

    /// The batches of the next request to this leader. Each needs a call of [`complete`](Self::complete).
    pub fn take(&mut self, leader: i32, now: Instant) -> Vec<Attempt> {
        self.expire(now);
        let mut due: Vec<_> = self.due_times(leader).filter(|(due, _)| *due <= now).collect();
        due.sort_unstable();
        let (mut attempts, mut size_bytes) = (Vec::new(), 0);
        for (_, partition) in due {
            if size_bytes < REQUEST_SIZE_BYTES
                && let Some(attempt) = self.start_attempt(partition)
            {
                size_bytes += attempt.size_bytes();
                attempts.push(attempt);
            }
        }
        attempts
    }

    /// Handles the outcome of an attempt: its base offset, if known, or its error.
    pub fn complete(&mut self, attempt: &Attempt, outcome: Result<Option<i64>>, now: Instant) {
        let Some(queue) = queue_mut(&mut self.queues, attempt.partition) else { return };
        // The batch may have expired in flight.
        let Some(batch) = queue.batches.front_mut().filter(|batch| batch.in_flight == Some(attempt.id)) else { return };
        batch.in_flight = None;
        let error = match outcome {
            Ok(base_offset) => return self.succeed(attempt.partition, base_offset),
            Err(error) => error,
        };
        match error.code() {
            Some(ErrorCode::DuplicateSequenceNumber) => self.succeed(attempt.partition, None),
            // The broker has forgotten the producer, or has lost its earlier batches. It has not found this batch in its
            // log, so the batch can take new sequence numbers (KIP-360).
            Some(code @ (ErrorCode::UnknownProducerId | ErrorCode::OutOfOrderSequenceNumber))
                if self.config.is_idempotent && (code == ErrorCode::UnknownProducerId || !self.config.is_gapless) =>
            {
                batch.due = now + self.config.retry_backoff;
                queue.restart_sequence();
                self.note_error(&error);
            }
            Some(ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge) if batch.records.records_count() > 1 => {
                self.split(attempt.partition).unwrap_or_else(|error| self.fail(attempt.partition, error));
            }
            _ if error.is_retriable() && batch.sends <= self.config.retries_max => {
                batch.due = now + self.config.retry_backoff;
                self.note_error(&error);
            }
            _ => self.fail(attempt.partition, error),
        }
    }

    /// In the place of [`complete`](Self::complete): removes the refused records, by their positions in the batch, and
    /// leaves the others to be sent again. The caller reports the removed ones. `None` if nothing has changed.
    pub fn remove_records(&mut self, attempt: &Attempt, is_refused: impl Fn(i32) -> bool) -> Option<()> {
        let queue = queue_mut(&mut self.queues, attempt.partition)?;
        let batch = queue.batches.front_mut().filter(|batch| batch.in_flight == Some(attempt.id))?;
        let [_, rest] = divide(&batch.records, is_refused).ok().filter(|[refused, _]| refused.records_count() > 0)?;
        self.size_bytes -= batch.records.size_bytes();
        if rest.records_count() == 0 {
            return queue.batches.pop_front().map(drop);
        }
        self.size_bytes += rest.size_bytes();
        batch.records = Arc::new(rest);
        batch.in_flight = None;
        Some(())
    }

    /// Handles an error from before a Produce request. It uses up no retry.
    pub fn handle_setup_error(&mut self, error: &Error, now: Instant) {
        // Without a producer id nothing is in flight, and nothing can be sent.
        if !error.is_retriable() && self.needs_producer_id() {
            self.fail_from(0, |_| error.clone());
        }
        self.note_error(error);
        self.expire(now);
    }

    /// Remembers an error as the likely cause of a later timeout.
    fn note_error(&mut self, error: &Error) {
        self.last_error = Some(error.to_string());
    }

    /// Remembers a quota as the likely cause of a later timeout.
    pub fn note_throttle(&mut self, time: Duration) {
        self.last_error = Some(format!("a quota throttles this client for {:.1} s", time.as_secs_f64()));
    }

    /// Fails the batches that are older than the delivery timeout.
    pub fn expire(&mut self, now: Instant) {
        let timeout = self.config.delivery_timeout;
        let mut expired = Vec::new();
        for (partition, queue) in (0..).zip(&self.queues) {
            expired.extend(queue.batches.iter().take_while(|batch| batch.created + timeout <= now).map(|_| partition));
        }
        for partition in expired {
            self.fail(partition, Error::DeliveryTimeout { last_error: self.last_error.clone() });
        }
    }

    /// Fails all batches of the partitions from `first` on, after an error that no retry can fix.
    fn fail_from(&mut self, first: usize, error: impl Fn(i32) -> Error) {
        let queues = (0..).zip(&self.queues).skip(first);
        let all: Vec<i32> =
            queues.flat_map(|(partition, queue)| queue.batches.iter().map(move |_| partition)).collect();
        for partition in all {
            self.fail(partition, error(partition));
        }
    }

    const fn is_out_of_memory(&self) -> bool {
        !self.is_empty() && self.size_bytes >= self.config.buffer_size_bytes
    }

    fn choose_partition(&mut self, key: Option<&[u8]>, now: Instant) -> i32 {
        let has_leader = |index: usize| self.queues.get(index).is_some_and(|queue| queue.leader.is_some());
        i32::try_from(self.placement.choose(key, self.layout.partitions, has_leader, now)).unwrap_or(i32::MAX)
    }

    fn due_times(&self, leader: i32) -> impl Iterator<Item = (Instant, i32)> {
        let may_linger = self.is_lingering && !self.is_out_of_memory();
        let queues = (0..).zip(&self.queues);
        let led = queues.filter(move |(_, queue)| queue.leader == Some(leader) && !self.needs_producer_id());
        led.filter_map(move |(partition, queue)| {
            let batch = queue.batches.front().filter(|batch| batch.in_flight.is_none())?;
            let lingers = may_linger && queue.batches.len() == 1 && batch.accepts(0, &self.config);
            Some((if lingers || batch.sends > 0 { batch.due } else { batch.created }, partition))
        })
    }

    fn start_attempt(&mut self, partition: i32) -> Option<Attempt> {
        let queue = queue_mut(&mut self.queues, partition)?;
        let producer = self.producer.map(|(id, epoch)| (id, ProducerEpoch(epoch.0.saturating_add(queue.epoch_bumps))));
        if producer.is_some_and(|(_, epoch)| epoch.0 == i16::MAX) {
            // With a reused epoch, the broker would drop the batch as a duplicate.
            self.fail(partition, Error::EpochsExhausted { partition });
            return None;
        }
        let batch = queue.batches.front_mut()?;
        if self.config.is_gapless
            && batch.sends == 0
            && let Some(error) = self.first_failure.clone()
        {
            self.fail(partition, error);
            return None;
        }
        self.attempts += 1;
        batch.in_flight = Some(self.attempts);
        batch.sends = batch.sends.saturating_add(1);
        Some(Attempt {
            id: self.attempts,
            partition,
            records: Arc::clone(&batch.records),
            producer,
            sequence: queue.sequence,
        })
    }

    /// Replaces the partition's oldest batch with its halves, and makes later batches no larger than those.
    fn split(&mut self, partition: i32) -> Result<()> {
        let Some(queue) = queue_mut(&mut self.queues, partition) else { return Ok(()) };
        let Some(batch) = queue.batches.front() else { return Ok(()) };
        let [first, second] = divide(&batch.records, |position| position < batch.records.records_count() / 2)
            .map_err(Error::BuildBatch)?;
        let (size_bytes, created, first_record) = (batch.records.size_bytes(), batch.created, batch.first_record);
        self.config.batch_size_bytes = self.config.batch_size_bytes.min(size_bytes / 2);
        self.size_bytes = self.size_bytes - size_bytes + first.size_bytes() + second.size_bytes();
        queue.batches.pop_front();
        // Records of other partitions may lie between, so the second position is a lower bound.
        let second_record = first_record + u64::from(first.records_count().unsigned_abs());
        for (records, first_record) in [(second, second_record), (first, first_record)] {
            let records = Arc::new(records);
            let half =
                Batch { records, first_record, created, due: created, sends: 0, is_split: true, in_flight: None };
            queue.batches.push_front(half);
        }
        Ok(())
    }

    fn succeed(&mut self, partition: i32, base_offset: Option<i64>) {
        let Some(queue) = queue_mut(&mut self.queues, partition) else { return };
        let Some(batch) = queue.batches.pop_front() else { return };
        let count = batch.records.records_count();
        queue.sequence = increment_sequence(queue.sequence, count);
        self.size_bytes -= batch.records.size_bytes();
        self.report.written(partition, count.unsigned_abs(), base_offset);
    }

    fn fail(&mut self, partition: i32, error: Error) {
        let Some(queue) = queue_mut(&mut self.queues, partition) else { return };
        let Some(batch) = queue.batches.pop_front() else { return };
        if batch.sends > 0 {
            // The batch may be in the log, so the next one must neither reuse nor skip its sequence numbers.
            queue.restart_sequence();
        }
        self.size_bytes -= batch.records.size_bytes();
        self.first_failure.get_or_insert_with(|| error.clone());
        self.report.failed(partition, batch.records.records_count().unsigned_abs(), batch.first_record, error);
    }
}

impl Queue {
    const fn restart_sequence(&mut self) {
        self.epoch_bumps = self.epoch_bumps.saturating_add(1);
        self.sequence = 0;
    }
}

impl Batch {
    /// A batch is sealed by its first send: the broker recognises a retry by its range of sequence numbers.
    fn accepts(&self, record_size_bytes: usize, config: &Config) -> bool {
        self.sends == 0
            && !self.is_split
            && self.records.records_count() < config.batch_records_max
            && self.records.size_bytes() + record_size_bytes <= config.batch_size_bytes
    }
}

fn divide(records: &BatchBuilder, is_first: impl Fn(i32) -> bool) -> Result<[BatchBuilder; 2], RecordError> {
    let (whole, mut first, mut second) = (records.clone().build()?, BatchBuilder::new(), BatchBuilder::new());
    for (position, record) in (0..).zip(BatchView::first(&whole)?.records(usize::MAX)?) {
        let part = if is_first(position) { &mut first } else { &mut second };
        part.push_record(&record?)?;
    }
    Ok([first, second])
}

fn queue_mut(queues: &mut [Queue], partition: i32) -> Option<&mut Queue> {
    queues.get_mut(usize::try_from(partition).ok()?)
}
