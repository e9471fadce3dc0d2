//! Readers at offsets that no cache has.

use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, anyhow, ensure};
use thalweg_bench::client::Access;
use thalweg_bench::compare::meter;
use thalweg_bench::compare::session::Session;
use thalweg_client::{Connection, check, topic_name};
use thalweg_protocol::messages::FetchRequest;
use thalweg_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use thalweg_protocol::records::batches;

const LIMIT: Duration = Duration::from_secs(120);
const FIRST_READS: i64 = 7;
pub(super) const MANY: i64 = 100;

/// Repeats a fetch of partition 0 until it has records. Returns the offset after them.
fn read(connection: &mut Connection, topic: &str, offset: i64) -> Result<i64> {
    let partition = FetchPartition::default().with_fetch_offset(offset).with_partition_max_bytes(1 << 20);
    let topic = FetchTopic::default().with_topic(topic_name(topic)).with_partitions(vec![partition]);
    let request = FetchRequest::default().with_max_wait_ms(500).with_min_bytes(1).with_topics(vec![topic]);
    let deadline = Instant::now() + LIMIT;
    loop {
        let answer = connection.call_in(&request, 12)?;
        let partition = answer.responses.first().and_then(|topic| topic.partitions.first());
        let partition = partition.context("the broker's response has no partition")?;
        check("a fetch", partition.error_code)?;
        let whole = batches(partition.records.as_deref().unwrap_or_default()).map_while(Result::ok);
        match whole.last().map(|batch| batch.header.next_offset().0) {
            Some(next) => return Ok(next),
            None => ensure!(Instant::now() < deadline, "no record came from offset {offset}"),
        }
    }
}

/// The seconds to the first record, at offsets that are spread before `end`.
pub(super) fn first_records(session: &Session<'_>, topic: &str, end: i64) -> Result<Vec<f64>> {
    let mut connection = Access::default().open(&session.deployment.broker.bootstrap, LIMIT)?;
    let seconds = (1..=FIRST_READS).map(|number| {
        // The previous read-ahead ends meanwhile.
        session.bench.interrupt.sleep(Duration::from_millis(200))?;
        let began = Instant::now();
        read(&mut connection, topic, end * number / (FIRST_READS + 1))?;
        Ok(began.elapsed().as_secs_f64())
    });
    seconds.collect()
}

/// Each of [`MANY`] readers takes its own part of the offsets before `end`. Returns the broker's peak memory in MiB.
pub(super) fn many(session: &Session<'_>, topic: &str, end: i64) -> Result<f64> {
    let (bootstrap, pid) = (&session.deployment.broker.bootstrap, session.pid()?);
    let reader = |number: i64| -> Result<()> {
        let (mut connection, mut offset) = (Access::default().open(bootstrap, LIMIT)?, end * number / MANY);
        while offset < end * (number + 1) / MANY {
            offset = read(&mut connection, topic, offset)?;
        }
        Ok(())
    };
    thread::scope(|scope| {
        let readers: Vec<_> = (0..MANY).map(|number| scope.spawn(move || reader(number))).collect();
        let mut peak = 0.0_f64;
        while !readers.iter().all(thread::ScopedJoinHandle::is_finished) {
            peak = peak.max(meter::rss_mib(pid).unwrap_or_default());
            thread::sleep(Duration::from_millis(10));
        }
        readers.into_iter().try_for_each(|reader| reader.join().map_err(|_| anyhow!("a reader has panicked"))?)?;
        Ok(peak)
    })
}
