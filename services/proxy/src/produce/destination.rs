//! A topic that the caller may write to, and the way of its records.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use thalweg_client::driver::{Delivered, Delivery};
use thalweg_client::producer::NewRecord;
use thalweg_client::{Brokers as _, Error as ClientError, To, metadata};
use thalweg_model::metadata::Topic;
use thalweg_model::security::acl::{Operation, ResourceType};
use thalweg_protocol::{ErrorCode, TimestampMs};
use thalweg_service::Caller;
use thalweg_service::tasks::spawn_local;
use tokio::sync::oneshot;

use super::Record;
use super::producers::Shared;
use crate::error::{Code, Error, Result};
use crate::http::Call;
use crate::limits::{RETRY_PAUSE, RETRYING_TIME_MAX};

/// A node learns of a topic shortly after the one that has created it.
const UNKNOWN_TOPIC_PATIENCE: Duration = Duration::from_millis(500);

pub(super) struct Destination<'a> {
    call: &'a Call,
    topic: Arc<Topic>,
}

/// It precedes all work for a request, such as registering its schema.
pub(super) fn require_right(call: &Call) -> Result<()> {
    call.require(Operation::Write, ResourceType::Topic, call.named("topic"))
}

impl<'a> Destination<'a> {
    /// Creates a missing topic, if the broker allows that. The caller has passed [`require_right`].
    pub(super) async fn of(call: &'a Call) -> Result<Self> {
        let name = call.named("topic");
        let find = || Some(Self { call, topic: Arc::clone(call.proxy.broker.host().image().topic(name)?) });
        if let Some(found) = find() {
            return Ok(found);
        }

        let mut client = call.client();
        let request = metadata::request(Some(&[name])).with_allow_auto_topic_creation(true);
        let began = Instant::now();
        loop {
            let described = client
                .call(To::Any, &request)
                .await
                .and_then(|response| metadata::Topic::from_response(name, &response));
            if let Some(found) = find() {
                return Ok(found);
            }
            let is_unknown = |error: &ClientError| error.code() == Some(ErrorCode::UnknownTopicOrPartition);
            let may_appear =
                call.proxy.broker.host().config().auto_create_topics_enable || began.elapsed() < UNKNOWN_TOPIC_PATIENCE;
            match described {
                Err(error) if is_unknown(&error) && !may_appear => return Err(Error::no_topic(name)),
                Err(error) if !error.is_retriable() => return Err(error.into()),
                _ if began.elapsed() > RETRYING_TIME_MAX => {
                    return Err(Code::Unavailable.because("The topic is not created yet. Try again."));
                }
                _ => tokio::time::sleep(RETRY_PAUSE).await,
            }
        }
    }

    pub(super) fn check_partition(&self, record: &Record) -> Result<()> {
        match record.partition {
            Some(index) if !usize::try_from(index).is_ok_and(|index| index < self.topic.partitions.len()) => {
                Err(Error::no_partition(&self.topic.name, index))
            }
            _ => Ok(()),
        }
    }

    /// The outcome of each record, in order. After an error of its own, nothing was stored.
    pub(super) async fn store(&self, records: Vec<Record>) -> Result<Vec<Result<Delivered>>> {
        let proxy = &self.call.proxy;
        let shared = proxy.producers.of(&proxy.broker, self.sender(), &self.topic)?;
        let bytes = records.iter().map(Record::memory_bytes).sum();
        let users_memory = shared.unwritten.take(self.topic.id, bytes)?;
        let nodes_memory = proxy.unwritten.take(bytes)?;

        // The records stay in the producer when their client leaves, so a task of their own holds their memory.
        let (reply, replied) = oneshot::channel();
        let topic = Arc::clone(&self.topic.name);
        let figures = Arc::clone(&proxy.figures);
        spawn_local(async move {
            let outcomes = deliver(&shared, &topic, records).await;
            let stored = outcomes.iter().flatten().count();
            figures.stored_records.add(stored as u64);
            figures.failed_records.add((outcomes.len() - stored) as u64);
            drop((users_memory, nodes_memory));
            drop(reply.send(outcomes));
        });
        replied.await.map_err(|_| Code::Unavailable.because("This node is stopping."))
    }

    /// A user's hosts share one producer, unless only a rule for this host allows the write.
    fn sender(&self) -> Caller {
        let caller = &self.call.caller;
        let anywhere = Caller { principal: caller.principal.clone(), address: (Ipv4Addr::UNSPECIFIED, 0).into() };
        let rights = self.call.proxy.broker.rights(&anywhere);
        if rights.allow(Operation::Write, ResourceType::Topic, &self.topic.name) { anywhere } else { caller.clone() }
    }
}

async fn deliver(shared: &Shared, topic: &str, records: Vec<Record>) -> Vec<Result<Delivered>> {
    let count = records.len();
    let mut deliveries = Vec::with_capacity(count);
    let mut hindrance = None;
    for record in records {
        match send(shared, topic, &record).await {
            Ok(delivery) => deliveries.push(delivery),
            Err(error) => {
                hindrance = Some(error);
                break;
            }
        }
    }

    let mut outcomes = Vec::with_capacity(count);
    for delivery in deliveries {
        outcomes.push(delivery.await.map_err(|error| judge(shared, error)));
    }
    if let Some(error) = hindrance {
        outcomes.resize(count, Err(judge(shared, error)));
    }
    outcomes
}

async fn send(shared: &Shared, topic: &str, record: &Record) -> thalweg_client::Result<Delivery> {
    let headers: Vec<_> = record.headers.iter().map(|(name, value)| (name.as_bytes(), value.as_deref())).collect();
    let record = NewRecord {
        key: record.key.as_deref(),
        value: record.value.as_deref(),
        headers: &headers,
        partition: record.partition,
        timestamp: record.timestamp_ms.map(TimestampMs),
    };
    shared.producer.send(topic, &record).await
}

/// A failure that is neither the record's nor the cluster's lies in the producer's state.
fn judge(shared: &Shared, error: ClientError) -> Error {
    let mut error = Error::from(error);
    if matches!(error.code, Code::Failed | Code::NoTopicOrInstance) {
        shared.is_retired.set(true);
        error.code = Code::Unavailable;
    }
    error
}

/// Clients look only at the status, so a failure that a retry or a right would mend fails the whole request.
pub(super) fn require_final<T>(outcomes: &[Result<T>]) -> Result<()> {
    let mut errors = outcomes.iter().filter_map(|outcome| outcome.as_ref().err());
    match errors.find(|error| error.is_passing() || error.code == Code::Denied) {
        Some(error) => Err(error.clone().within(format_args!(
            "{} of {} records are acknowledged",
            outcomes.iter().flatten().count(),
            outcomes.len()
        ))),
        None => Ok(()),
    }
}
