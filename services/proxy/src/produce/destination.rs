//! A topic that the caller may write to, and the way of its records.

use std::net::Ipv4Addr;
use std::sync::Arc;

use thalweg_client::driver::{Delivered, Delivery};
use thalweg_client::producer::{Layout, NewRecord};
use thalweg_client::{Brokers as _, Error as ClientError};
use thalweg_model::security::acl::{Operation, ResourceType};
use thalweg_protocol::{ErrorCode, TimestampMs};
use thalweg_service::Caller;
use thalweg_service::tasks::spawn_local;
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::Record;
use super::producers::Shared;
use crate::error::{Brevity, Code, Error, Result};
use crate::http::Call;
use crate::limits::{RETRYING_TIME_MAX, UNKNOWN_TOPIC_PATIENCE};

pub(super) struct Destination<'a> {
    call: &'a Call,
    name: Arc<str>,
    layout: Layout,
}

/// It precedes all work for a request, such as registering its schema.
pub(super) fn require_right(call: &Call) -> Result<()> {
    call.require(Operation::Write, ResourceType::Topic, call.named("topic"))
}

impl<'a> Destination<'a> {
    /// Creates a missing topic, if the broker allows that. The caller has passed [`require_right`].
    pub(super) async fn of(call: &'a Call) -> Result<Self> {
        let name = call.named("topic");
        let host = call.proxy.broker.host();
        if let Some(topic) = host.image().topic(name) {
            let layout = Layout { id: topic.id, partitions: topic.partitions.len() };
            return Ok(Self { call, name: Arc::clone(&topic.name), layout });
        }

        let may_create = host.config().auto_create_topics_enable;
        let patience = if may_create { RETRYING_TIME_MAX } else { UNKNOWN_TOPIC_PATIENCE };
        let not_yet = || Code::Unavailable.because("The topic is not created yet. Try again.");
        let mut client = call.client();
        match timeout(RETRYING_TIME_MAX, client.topic_or_create(name, patience)).await.map_err(|_| not_yet())? {
            Ok(topic) => {
                let layout = Layout { id: topic.id, partitions: topic.partitions.len() };
                Ok(Self { call, name: name.into(), layout })
            }
            Err(error) if error.code() != Some(ErrorCode::UnknownTopicOrPartition) => Err(error.into()),
            Err(_) if may_create => Err(not_yet()),
            Err(_) => Err(Error::no_topic(name)),
        }
    }

    pub(super) fn check_partition(&self, record: &Record) -> Result<()> {
        match record.partition {
            Some(index) if !usize::try_from(index).is_ok_and(|index| index < self.layout.partitions) => {
                Err(Error::no_partition(&self.name, index))
            }
            _ => Ok(()),
        }
    }

    /// The outcome of each record, in order. After an error of its own, nothing was stored.
    pub(super) async fn store(&self, records: Vec<Record>) -> Result<Vec<Result<Delivered>>> {
        let proxy = &self.call.proxy;
        let shared = proxy.producers.of(&proxy.broker, self.sender())?;
        let bytes = records.iter().map(Record::memory_bytes).sum();
        let users_memory = shared.unwritten.take(self.layout.id, bytes)?;
        let nodes_memory = proxy.unwritten.take(bytes)?;

        // The records stay in the producer when their client leaves, so a task of their own holds their memory.
        let (reply, replied) = oneshot::channel();
        let topic = Arc::clone(&self.name);
        let layout = self.layout;
        let figures = Arc::clone(&proxy.figures);
        spawn_local(async move {
            let outcomes = deliver(&shared, &topic, layout, records).await;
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
        if rights.allow(Operation::Write, ResourceType::Topic, &self.name) { anywhere } else { caller.clone() }
    }
}

async fn deliver(shared: &Shared, topic: &str, layout: Layout, records: Vec<Record>) -> Vec<Result<Delivered>> {
    let count = records.len();
    let mut deliveries = Vec::with_capacity(count);
    let send_all = async {
        // All nodes then place a key alike as soon as the topic has grown.
        shared.producer.follow_layout(topic, layout).await?;
        for record in records {
            deliveries.push(send(shared, topic, &record).await?);
        }
        Ok::<_, ClientError>(())
    };
    let hindrance = send_all.await.err().map(|error| judge(shared, error));

    let mut brevity = Brevity::default();
    let mut outcomes = Vec::with_capacity(count);
    for delivery in deliveries {
        outcomes.push(delivery.await.map_err(|error| brevity.apply(judge(shared, error))));
    }
    if let Some(error) = hindrance {
        outcomes.resize_with(count, || Err(brevity.apply(error.clone())));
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
