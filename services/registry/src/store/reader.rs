//! Follows the topic, and publishes a snapshot after each response.

use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use thalweg_client::Brokers as _;
use thalweg_client::consumer::{Config, Origin, Selection, Start};
use thalweg_client::driver::Consumer;
use thalweg_protocol::records::Record;
use tokio::time::{sleep, timeout};
use uuid::Uuid;

use super::{HEADER, Snapshot, Store, TOPIC};
use crate::limits::RETRY_BACKOFF;

/// The interval at which the metadata is checked for a topic that was created or deleted.
const TOPIC_CHECK: Duration = Duration::from_millis(500);
const AFTER_FAILURE: Duration = Duration::from_secs(1);
/// Far below the default of `delete.retention.ms`.
const TOMBSTONES_LAST: Duration = Duration::from_secs(600);
const ORIGIN: Origin<'static> = Origin { topic: TOPIC, partition: 0 };

type Failure = Box<dyn std::error::Error + Send + Sync>;

impl Store {
    pub(super) async fn read(&self) {
        while !self.broker.host().is_ready() {
            sleep(RETRY_BACKOFF).await;
        }
        loop {
            let Some(id) = self.topic().map(|topic| topic.id) else {
                let before = self.snapshot();
                if !before.topic.is_nil() {
                    tracing::error!("topic {TOPIC} was deleted, and with it all schemas; ids start at 1 again");
                }
                if !before.is_loaded || !before.topic.is_nil() {
                    self.publish(Snapshot { is_loaded: true, ..Snapshot::default() });
                }
                let _ = timeout(TOPIC_CHECK, self.wakes.notified()).await;
                continue;
            };
            if let Err(failure) = self.follow(id).await {
                tracing::warn!("reading {TOPIC} from its beginning again: {failure}");
                sleep(AFTER_FAILURE).await;
            }
        }
    }

    /// Reads the topic with this id from its beginning, until it is deleted or forks. The previous snapshot serves
    /// until the end is reached.
    async fn follow(&self, id: Uuid) -> Result<(), Failure> {
        let fork = self.fork();
        let topic = self.client.clone().topic(TOPIC).await?;
        let selection = Selection { partitions: vec![0], ..topic.into() };
        let mut config = Config { retry_backoff: RETRY_BACKOFF, ..Config::default() };
        // As in Confluent's reader. An open transaction would otherwise stop all writes.
        config.limits.read_committed = false;
        let mut consumer = Consumer::assign(&self.client, selection, config, Start::Beginning);
        let mut next = Snapshot { topic: id, fork, ..Snapshot::default() };
        let mut progressed = Instant::now();
        while self.topic().is_some_and(|topic| topic.id == id) && self.fork() == fork {
            let (before, mut has_gap) = (next.end, false);
            let visit = |_: Origin<'_>, record: &Record| {
                has_gap |= record.offset.0 != next.end;
                self.take(&mut next, record);
                if self.is_overfull(&next) { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            };
            consumer.poll(TOPIC_CHECK, visit).await?;
            if let Some(notice) = consumer.take_notices().pop() {
                return Err(notice.into());
            }
            if has_gap && progressed.elapsed() > TOMBSTONES_LAST {
                return Err("compaction may have removed deletes that this node has not seen".into());
            }
            if self.is_overfull(&next) {
                tracing::error!("{TOPIC} holds more than twice thalweg.registry.memory.bytes; raise it and restart");
                self.publish(next);
                return std::future::pending().await;
            }
            let end = consumer.position(ORIGIN).unwrap_or(next.end);
            let has_news = if next.is_loaded { end != before } else { consumer.is_at_end() };
            (next.end, progressed) = (end, if end == before { progressed } else { Instant::now() });
            if has_news {
                next.is_loaded = true;
                self.publish(next.clone());
            }
        }
        Ok(())
    }

    /// Writes through the API stop at the limit, but anybody who may write to the topic could go on.
    const fn is_overfull(&self, snapshot: &Snapshot) -> bool {
        snapshot.state.size_bytes() / 2 > self.state_bytes_max
    }

    fn take(&self, snapshot: &mut Snapshot, record: &Record) {
        snapshot.end = record.offset.0 + 1;
        let mark = record.headers.iter().find(|(name, _)| name == HEADER).and_then(|(_, value)| value.as_deref());
        match mark.map(|mark| mark.strip_prefix(&self.incarnation).and_then(|number| number.try_into().ok())) {
            Some(Some(number)) => snapshot.last_own = u64::from_be_bytes(number),
            Some(None) => {}
            None => snapshot.last_foreign = Some(record.offset.0),
        }
        let (key, value) = (record.key.as_deref().unwrap_or_default(), record.value.as_deref());
        if let Err(why) = snapshot.state.read(key, value, record.timestamp.0, record.offset.0) {
            self.skipped_records.add(1);
            tracing::warn!(offset = record.offset.0, why, "a record of {TOPIC} is skipped");
        }
    }
}
