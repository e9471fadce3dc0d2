//! Two readers: one follows the ends of all partitions, the other repeatedly reads from the beginning.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, bail};
use thalweg_client::fetch::FetchedTopic;
use thalweg_client::offsets::{Moment, list_offsets};
use thalweg_client::{Connection, error_name, topic_name};
use thalweg_protocol::ErrorCode;
use thalweg_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use thalweg_protocol::messages::fetch_response::PartitionData;
use thalweg_protocol::messages::{BrokerId, FetchRequest};
use thalweg_protocol::records::{BatchView, batches};
use uuid::Uuid;

use super::check::Pass;
use super::leaders::Leaders;
use super::record::{Format, RecordId, Unreadable};
use super::shared::{Backoff, Shared};

/// The last version with topics by name; every Kafka from 2.7 on serves it.
const FETCH_VERSIONS: std::ops::RangeInclusive<i16> = 4..=12;
const PARTITION_BYTES: i32 = 1 << 20;
const ANSWER_BYTES: i32 = 16 << 20;
/// The limit on a batch's decompressed size.
const BATCH_BYTES_MAX: usize = 256 << 20;
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);
/// The pause after a round without new records.
const SLEEP_MAX: Duration = Duration::from_millis(10);

pub(crate) struct Reader {
    shared: Arc<Shared>,
    leaders: Leaders,
    connection: Option<(String, Connection)>,
    backoff: Backoff,
    scratch: Vec<u8>,
}

/// The outcome of one Fetch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Step {
    Further,
    /// The pass has reached this high watermark.
    AtEnd(i64),
    /// The high watermark is higher, but no record came.
    Stuck,
    /// The offset is out of range, so the pass restarts.
    OutOfRange,
}

type Found = Vec<(i64, Result<RecordId, Unreadable>)>;

impl Reader {
    pub(crate) fn new(shared: Arc<Shared>, leaders: Leaders) -> Self {
        Self { shared, leaders, connection: None, backoff: Backoff::default(), scratch: Vec::new() }
    }

    /// Tails all partitions until production has ended.
    pub(crate) fn follow(mut self) {
        let mut passes: Vec<Pass> = self.passes();
        while !self.shared.produced.load(Ordering::Acquire) {
            let mut still = true;
            for (partition, pass) in passes.iter_mut().enumerate() {
                match self.fetch(partition, pass) {
                    Ok(Step::AtEnd(_) | Step::Stuck) => {}
                    Ok(Step::Further) => still = false,
                    Ok(Step::OutOfRange) => *pass = self.beginning(partition),
                    Err(_) => self.recover(),
                }
                if self.shared.produced.load(Ordering::Acquire) {
                    return;
                }
            }
            if still {
                std::thread::sleep(SLEEP_MAX);
            }
        }
    }

    /// Rereads all partitions until production has ended.
    pub(crate) fn reread(mut self) {
        let mut next = self.shared.settings.read_every;
        while !self.shared.produced.load(Ordering::Acquire) {
            if self.shared.now() < next {
                std::thread::sleep(SLEEP_MAX);
                continue;
            }
            let keep_trying = |shared: &Shared| !shared.produced.load(Ordering::Acquire);
            let read = (0..self.leaders.partitions())
                .try_for_each(|partition| self.read_whole(partition, keep_trying).map(drop));
            if read.is_ok() {
                self.shared.readings.fetch_add(1, Ordering::AcqRel);
            }
            next = self.shared.now() + self.shared.settings.read_every;
        }
    }

    /// Reads a partition from its start to the first high watermark seen, and returns the end offset. Retries while
    /// `keep_trying` is true, up to the limit on unavailability.
    pub(crate) fn read_whole(&mut self, partition: usize, keep_trying: impl Fn(&Shared) -> bool) -> Result<i64> {
        let mut pass = self.beginning(partition);
        let limit = self.shared.settings.unavailable_max;
        let (mut moved, mut why) = (Instant::now(), String::new());
        let mut restarts = 0;
        while keep_trying(&self.shared) {
            match self.fetch(partition, &mut pass) {
                Ok(Step::AtEnd(watermark)) => return Ok(watermark),
                Ok(Step::Further) => moved = Instant::now(),
                Ok(Step::Stuck) => {
                    "the broker returns no records".clone_into(&mut why);
                    self.backoff.pause();
                }
                Ok(Step::OutOfRange) if restarts < RESTARTS_MAX => {
                    restarts += 1;
                    pass = self.beginning(partition);
                }
                Ok(Step::OutOfRange) => bail!("partition {partition}: its first records were deleted"),
                Err(error) => {
                    why = format!("{error:#}");
                    self.recover();
                }
            }
            if moved.elapsed() > limit {
                let index = i32::try_from(partition)?;
                let why = format!("nothing was received for {} s: {why}", limit.as_secs());
                self.shared.checker().unreadable(index, pass.next(), why.clone());
                bail!("partition {partition} cannot be read from offset {} on: {why}", pass.next());
            }
        }
        bail!("reading was ended")
    }

    fn passes(&self) -> Vec<Pass> {
        (0..self.leaders.partitions()).map(|partition| self.beginning(partition)).collect()
    }

    fn beginning(&self, partition: usize) -> Pass {
        self.shared.checker().pass(i32::try_from(partition).unwrap_or(-1))
    }

    /// Reconnects after a failure, perhaps to another broker.
    fn recover(&mut self) {
        self.connection = None;
        self.backoff.pause();
        // If no broker responds, the known leaders stay.
        let _ = self.leaders.refresh();
    }

    /// Fetches from one partition once, and checks the response.
    fn fetch(&mut self, partition: usize, pass: &mut Pass) -> Result<Step> {
        let index = i32::try_from(partition)?;
        let from = pass.ask();
        let floor = self.shared.checker().asked(index);
        let data = self.ask(partition, index, from)?;
        match ErrorCode::from_code(data.error_code) {
            Some(ErrorCode::None) => {}
            Some(ErrorCode::OffsetOutOfRange) => {
                self.shared.checker().out_of_range(index, from);
                return Ok(Step::OutOfRange);
            }
            _ => bail!("partition {partition}: {}", error_name(data.error_code).unwrap_or_default()),
        }
        if !floor.holds(data.high_watermark) && self.leaders.is_replaced(partition) {
            bail!("partition {partition}: the responding broker has lost leadership");
        }
        self.backoff.reset();
        let found = self.records(&data, from);
        let mut checker = self.shared.checker();
        checker.answered(index, floor, data.high_watermark);
        for (offset, record) in found {
            checker.read(index, pass, offset, record);
        }
        Ok(if pass.next() >= data.high_watermark {
            Step::AtEnd(data.high_watermark)
        } else if pass.next() > from {
            Step::Further
        } else {
            Step::Stuck
        })
    }

    fn ask(&mut self, partition: usize, index: i32, from: i64) -> Result<PartitionData> {
        let leader = self.leaders.leader(partition).context("no leader is known")?.to_owned();
        let wanted = FetchPartition::default()
            .with_partition(index)
            .with_current_leader_epoch(self.leaders.epoch(partition))
            .with_fetch_offset(from)
            .with_partition_max_bytes(PARTITION_BYTES);
        let topic = FetchTopic::default().with_topic(topic_name(self.leaders.topic())).with_partitions(vec![wanted]);
        let request = FetchRequest::default()
            .with_replica_id(BrokerId(-1))
            .with_max_wait_ms(0)
            .with_min_bytes(0)
            .with_max_bytes(ANSWER_BYTES)
            .with_session_epoch(-1)
            .with_topics(vec![topic]);
        let open = match self.connection.take().filter(|(peer, _)| *peer == leader) {
            Some((_, connection)) => connection,
            None => self.leaders.open(&leader, RESPONSE_TIMEOUT)?,
        };
        let (_, connection) = self.connection.insert((leader, open));
        let answer = connection.call_within(&request, FETCH_VERSIONS)?;
        if let Some(error) = error_name(answer.error_code) {
            bail!("the broker returned {error}");
        }
        let mut partitions = answer.responses.into_iter().flat_map(|topic| topic.partitions);
        partitions.find(|data| data.partition_index == index).context("the broker's response omits the partition")
    }

    fn records(&mut self, data: &PartitionData, from: i64) -> Found {
        let mut found = Found::new();
        let bytes = data.records.as_ref().map_or(&[][..], |bytes| bytes);
        for batch in batches(bytes) {
            match batch {
                Ok(batch) => read_batch(&self.shared.settings.format, &batch, &mut self.scratch, &mut found),
                // Later batches cannot be located, so the next expected offset counts as damaged.
                Err(error) => {
                    let next = found.last().map_or(from, |(offset, _)| offset + 1);
                    found.push((next, Err(Unreadable::Damaged(format!("a batch whose header is wrong: {error}")))));
                }
            }
        }
        found
    }
}

/// The most restarts of one pass.
const RESTARTS_MAX: u32 = 3;
/// The most offsets that a damaged batch's header may claim.
const DAMAGED_MAX: i64 = 100_000;

fn read_batch(format: &Format, batch: &BatchView<'_>, scratch: &mut Vec<u8>, found: &mut Found) {
    let (base, last) = (batch.header.base_offset.0, batch.header.last_offset().0);
    if let Err(why) = readable(format, batch, scratch, found) {
        // All its offsets exist, and all its records count as damaged.
        let last = last.min(base.saturating_add(DAMAGED_MAX));
        found.extend((base..=last.max(base)).map(|offset| (offset, Err(why.clone()))));
    }
}

/// Appends all records of a batch, or none.
fn readable(
    format: &Format,
    batch: &BatchView<'_>,
    scratch: &mut Vec<u8>,
    found: &mut Found,
) -> Result<(), Unreadable> {
    let damaged = |error: &dyn std::fmt::Display| Unreadable::Damaged(format!("a batch that cannot be read: {error}"));
    batch.check_crc().map_err(|error| damaged(&error))?;
    if batch.header.attributes.is_control() {
        return Err(Unreadable::Foreign("a control record, though there are no transactions".to_owned()));
    }
    let before = found.len();
    for record in batch.records(BATCH_BYTES_MAX).map_err(|error| damaged(&error))? {
        match record {
            Ok(record) => {
                let name = format.read(record.key.as_deref(), record.value.as_deref(), scratch);
                found.push((record.offset.0, name));
            }
            Err(error) => {
                found.truncate(before);
                return Err(damaged(&error));
            }
        }
    }
    Ok(())
}

/// Each partition's current end offset. Earlier records are not checked. Retries, because a new topic's leaders may not
/// serve it yet, or may change.
pub(crate) fn starts(leaders: &mut Leaders) -> Result<Vec<i64>> {
    let mut starts = Vec::with_capacity(leaders.partitions());
    let (began, mut backoff) = (Instant::now(), Backoff::default());
    while starts.len() < leaders.partitions() {
        match end_of(leaders, starts.len()) {
            Ok(end) => starts.push(end),
            Err(error) if began.elapsed() > SERVED_WITHIN => return Err(error),
            Err(_) => {
                backoff.pause();
                // The next attempt reports a cluster that stays out of reach.
                leaders.refresh().ok();
            }
        }
    }
    Ok(starts)
}

const SERVED_WITHIN: Duration = Duration::from_secs(30);

fn end_of(leaders: &Leaders, partition: usize) -> Result<i64> {
    let leader = leaders.leader(partition).context("no leader is known")?;
    let mut connection = leaders.open(leader, RESPONSE_TIMEOUT)?;
    let topic = FetchedTopic { name: topic_name(leaders.topic()), id: Uuid::nil() };
    let asked = [(0, i32::try_from(partition)?)];
    let ends = list_offsets(&mut connection, &[topic], &asked, Moment::Latest { read_committed: false })?;
    let (_, end) = ends.into_iter().next().context("the broker's response has no partition")?;
    end.map_err(|code| {
        let error = error_name(code).unwrap_or_default();
        anyhow!("the end of partition {partition}: the broker returned {error}")
    })
}
