//! Conditional appends. The topic's leader takes a batch only at the offset up to which its writer had read, so of two
//! nodes that choose one id, only one stores it.

use std::time::{Duration, Instant};

use bytes::Bytes;
use thalweg_client::{Brokers as _, To, check_with_message};
use thalweg_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use thalweg_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use thalweg_protocol::messages::{CreateTopicsRequest, ProduceRequest, TopicName};
use thalweg_protocol::records::{BatchBuilder, Compression};
use thalweg_protocol::{ErrorCode, StrBytes, TimestampMs};
use tokio::sync::MutexGuard;
use tokio::time::{sleep, timeout, timeout_at};

use super::{HEADER, Snapshot, Store, TOPIC};
use crate::error::{Code, Error, Result, refuse};
use crate::limits::{CALL_TIMEOUT, RETRY_BACKOFF};
use crate::model::Encoded;

const TOPIC_SETTINGS: &[(&str, &str)] = &[
    ("cleanup.policy", "compact"),
    ("compression.type", "producer"),
    ("max.message.bytes", "16777216"),
    ("segment.bytes", "67108864"),
    ("unclean.leader.election.enable", "false"),
];
/// Larger batches are compressed, because a topic from another registry takes only 1 MiB.
const PLAIN_BYTES_MAX: usize = 512 << 10;
/// A busy node pauses after this many appends in a row. The leader's node would otherwise win every race.
const STREAK_MAX: u64 = 8;
const PAUSE: Duration = Duration::from_millis(2);

#[derive(Default)]
pub(super) struct WriterState {
    /// Counts this process's appends.
    appends: u64,
}

/// The right of one request on this node to append.
pub(crate) struct Writer<'a> {
    store: &'a Store,
    writer_state: MutexGuard<'a, WriterState>,
}

#[derive(PartialEq, Eq)]
pub(crate) enum Appended {
    Stored,
    /// Another batch has the offset. This one never will.
    Overtaken,
}

pub(crate) struct Batch {
    records: Vec<Encoded>,
    mark: Vec<u8>,
}

impl Batch {
    pub(crate) fn build(self, now_ms: i64) -> Result<BatchBuilder> {
        let mut batch = BatchBuilder::new();
        for Encoded { key, value } in &self.records {
            batch
                .push(TimestampMs(now_ms), Some(key), value.as_deref(), &[(HEADER, Some(&self.mark))])
                .map_err(too_large)?;
        }
        Ok(if batch.size_bytes() > PLAIN_BYTES_MAX { batch.with_compression(Compression::Gzip) } else { batch })
    }
}

fn too_large(why: impl std::fmt::Display) -> Error {
    Code::SchemaTooLarge.because(format_args!("The change is too large for {TOPIC}: {why}"))
}

impl Store {
    pub(crate) async fn writer(&self, deadline: Instant) -> Result<Writer<'_>> {
        let busy = |_| Code::Store.because("Earlier changes are still waiting. Nothing was changed; try again.");
        Ok(Writer {
            store: self,
            writer_state: timeout_at(deadline.into(), self.writer_state.lock()).await.map_err(busy)?,
        })
    }
}

impl Writer<'_> {
    /// Creates the topic if need be, and reads it to its end.
    pub(crate) async fn prepare(&mut self, deadline: Instant) -> Result<()> {
        let store = self.store;
        if self.writer_state.appends % STREAK_MAX == STREAK_MAX - 1 && store.broker.host().image().brokers.len() > 1 {
            sleep(PAUSE).await;
        }
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                refuse!(
                    Store,
                    "The request took too long, or other nodes kept writing to {TOPIC} first. Nothing was changed; try again."
                );
            }
            store.catch_up(Instant::now(), left).await?;
            if store.snapshot().fork != store.fork() {
                sleep(RETRY_BACKOFF).await;
                continue;
            }
            if !store.snapshot().topic.is_nil() {
                break;
            }
            if let Err(error) = self.create_topic().await {
                if !error.is_retriable() || Instant::now() + CALL_TIMEOUT > deadline {
                    refuse!(Store, "Cannot create {TOPIC}: {error}");
                }
                sleep(RETRY_BACKOFF).await;
            }
        }
        self.check_topic()?;
        store.require_no_rival().await
    }

    async fn create_topic(&self) -> thalweg_client::Result<()> {
        let setting = |(name, value): &(&'static str, &'static str)| {
            let value = Some(StrBytes::from_static_str(value));
            CreatableTopicConfig::default().with_name(StrBytes::from_static_str(name)).with_value(value)
        };
        let topic = CreatableTopic::default()
            .with_name(topic_name())
            .with_num_partitions(1)
            // The broker applies `thalweg.registry.topic.replication.factor`.
            .with_replication_factor(-1)
            .with_configs(TOPIC_SETTINGS.iter().map(setting).collect());
        let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(broker_timeout_ms());
        let response = self.store.client.clone().call(To::Any, &request).await?;
        let mut failed =
            response.topics.iter().filter(|topic| topic.error_code != ErrorCode::TopicAlreadyExists.code());
        failed.try_for_each(|topic| check_with_message(TOPIC, topic.error_code, topic.error_message.as_deref()))
    }

    fn check_topic(&self) -> Result<()> {
        let Some(topic) = self.store.topic() else { return Ok(()) };
        if let Some(mirror) = topic.active_mirror() {
            let link = &mirror.link;
            refuse!(
                NotPermitted,
                "This registry is a read-only copy that link '{link}' keeps. Register the schema at the source, \
                 or move the registry here with `thalweg link promote {link} --topics {TOPIC}`."
            );
        }
        if let Some(fence) = &topic.fence {
            refuse!(
                NotPermitted,
                "This registry is read-only, because link '{}' has moved it to another cluster. Register the schema there.",
                fence.link
            );
        }
        let policy = self.store.broker.host().config().topic_config(&topic.configs).cleanup_policy;
        if policy.delete {
            refuse!(
                NotPermitted,
                "{TOPIC} must be compacted. Run `thalweg config set topic {TOPIC} cleanup.policy=compact`."
            );
        }
        if topic.partitions.len() != 1 {
            refuse!(
                NotPermitted,
                "{TOPIC} has {} partitions, but must have one. Only the first is read.",
                topic.partitions.len()
            );
        }
        Ok(())
    }

    pub(crate) fn batch(&mut self, records: Vec<Encoded>) -> Batch {
        self.writer_state.appends += 1;
        Batch { records, mark: [self.store.incarnation, self.writer_state.appends.to_be_bytes()].concat() }
    }

    /// Appends the last [`Self::batch`] directly after `base`. Sending it again is safe, because only one batch gets
    /// that offset.
    pub(crate) async fn append(&self, base: &Snapshot, batch: BatchBuilder, deadline: Instant) -> Result<Appended> {
        let batch = batch.with_base_offset(thalweg_service::only_at(base.end)).build().map_err(too_large)?.freeze();
        let (store, mut obstacle, mut may_be_stored) = (self.store, "its leader does not respond".to_owned(), false);
        let attempts = async {
            loop {
                let Err(error) = self.send(base, &batch).await else { return Ok(Appended::Stored) };
                match error.code() {
                    Some(ErrorCode::OffsetOutOfRange) => {}
                    Some(ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge) if !may_be_stored => {
                        return Err(too_large(error));
                    }
                    Some(_) if !error.is_retriable() && !may_be_stored => {
                        refuse!(Store, "Cannot write to {TOPIC}: {error}")
                    }
                    _ => may_be_stored = true,
                }
                obstacle = error.to_string();
                if let Ok(later) =
                    timeout(RETRY_BACKOFF, store.await_snapshot(|now| now.is_loaded && !now.is_at(base))).await
                    && (later.topic != base.topic || later.end > base.end || !may_be_stored)
                {
                    return Ok(if later.last_own == self.writer_state.appends {
                        Appended::Stored
                    } else {
                        Appended::Overtaken
                    });
                }
            }
        };
        let outcome = timeout_at(deadline.into(), attempts).await;
        outcome.unwrap_or_else(|_| {
            refuse!(Timeout, "The write to {TOPIC} timed out, and may still take effect: {obstacle}")
        })
    }

    async fn send(&self, base: &Snapshot, batch: &Bytes) -> thalweg_client::Result<()> {
        let mut client = self.store.client.clone();
        let leader = client.topic(TOPIC).await?.partitions.first().and_then(|partition| partition.leader);
        let Some(leader) = leader else { return check_with_message(TOPIC, ErrorCode::LeaderNotAvailable.code(), None) };
        // The id keeps the batch out of a topic that was created again.
        let topic = TopicProduceData::default()
            .with_topic_id(base.topic)
            .with_partition_data(vec![PartitionProduceData::default().with_records(Some(batch.clone()))]);
        let request =
            ProduceRequest::default().with_acks(-1).with_timeout_ms(broker_timeout_ms()).with_topic_data(vec![topic]);
        let response = client.call_in(To::Node(leader), &request, PRODUCE_BY_ID).await?;
        let result = response.responses.iter().flat_map(|topic| &topic.partition_responses).next();
        let (code, message) = result.map_or((-1, None), |result| (result.error_code, result.error_message.as_deref()));
        check_with_message(TOPIC, code, message)
    }
}

const PRODUCE_BY_ID: i16 = 13;

fn topic_name() -> TopicName {
    TopicName(StrBytes::from_static_str(TOPIC))
}

/// The broker gives up before the client does.
fn broker_timeout_ms() -> i32 {
    i32::try_from(CALL_TIMEOUT.as_millis() * 2 / 3).unwrap_or(i32::MAX)
}
