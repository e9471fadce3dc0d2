//! DeleteRecords
//!
//! Behaviour: advances the log start offset to the given offset, or to the high watermark for -1. Responds once the
//! change is committed and every in-sync replica has applied it. Space is freed when whole segments are below the log
//! start offset. The cluster's own topics are rejected,
//! because their coordinators and services decide which records are needed.

use std::time::{Duration, Instant};

use thalweg_model::own_topics::OwnTopic;
use thalweg_model::security::acl::Operation;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::delete_records_response::{DeleteRecordsPartitionResult, DeleteRecordsTopicResult};
use thalweg_protocol::messages::{DeleteRecordsRequest, DeleteRecordsResponse};
use thalweg_protocol::{KafkaOffset, VersionRange};
use thalweg_raft_types::GroupId;
use thalweg_reactor::within;
use thalweg_replica::replication::log_start::{delete_records, yield_to_cut};

use crate::cores::Core;
use crate::handlers::split::{Asked, ask_owners};
use crate::request::{Context, View};

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 2 };

/// The offset that stands for the high watermark.
const ALL: i64 = -1;

/// The shortest wait for the replicas. A single broker of Kafka succeeds even with a timeout of 0.
const TIMEOUT_MIN: Duration = Duration::from_secs(1);

#[derive(Clone, Copy)]
struct Deletion {
    is_own_topic: bool,
    offset: i64,
}

pub(crate) async fn handle(context: Context, request: DeleteRecordsRequest) -> DeleteRecordsResponse {
    let (asked, request) = context.compute(0, move |view| (list(view, &request), request)).await;

    let timeout = Duration::from_millis(u64::try_from(request.timeout_ms).unwrap_or(0));
    let until = Instant::now() + timeout.max(TIMEOUT_MIN);
    let execute = move |core, group, Deletion { is_own_topic, offset }| async move {
        if is_own_topic { Err(ErrorCode::InvalidTopicException) } else { delete(core, group, offset, until).await }
    };
    let answers = ask_owners(&context, Some(Operation::Delete), &asked, execute).await;

    context.discard(asked).await;
    context.compute(0, move |_| respond(request, answers)).await
}

fn list(view: &View, request: &DeleteRecordsRequest) -> Vec<Asked<Deletion>> {
    let mut asked = Vec::new();
    for topic in &request.topics {
        let is_own_topic = view.image.topic(&topic.name.0).is_some_and(|topic| OwnTopic::of(topic).is_some());
        for partition in &topic.partitions {
            let question = Deletion { is_own_topic, offset: partition.offset };
            asked.push(Asked { topic: topic.name.clone(), partition: partition.partition_index, question });
        }
    }
    asked
}

fn respond(request: DeleteRecordsRequest, answers: Vec<Result<KafkaOffset, ErrorCode>>) -> DeleteRecordsResponse {
    let mut answers = answers.into_iter();
    let topics = request.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.iter().zip(answers.by_ref()).map(|(partition, answer)| {
            let result = DeleteRecordsPartitionResult::default().with_partition_index(partition.partition_index);
            match answer {
                Ok(low) => result.with_low_watermark(low.0),
                Err(code) => result.with_low_watermark(-1).with_error_code(code.code()),
            }
        });
        let partitions = partitions.collect();
        DeleteRecordsTopicResult::default().with_name(topic.name).with_partitions(partitions)
    });
    let topics = topics.collect();
    DeleteRecordsResponse::default().with_topics(topics)
}

/// Advances a partition's log start offset. Runs on the owner.
async fn delete(core: Core, group: GroupId, offset: i64, until: Instant) -> Result<KafkaOffset, ErrorCode> {
    core.partition_here(group)?;
    // Records that arrive during the wait for a cut must stay.
    let end = || core.with_partition(group, |partition| partition.serves().then(|| partition.high_watermark()))?;
    let offset = if offset == ALL { end() } else { Some(KafkaOffset(offset)) };
    yield_to_cut(&core, until.saturating_duration_since(Instant::now()) / 2).await;

    let deleted = delete_records(&core, group, offset);
    within(until.saturating_duration_since(Instant::now()), deleted).await.unwrap_or(Err(ErrorCode::RequestTimedOut))
}
