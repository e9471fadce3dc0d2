//! DeleteRecords
//!
//! Behaviour: advances the log start offset to the given offset, or to the high watermark for -1. Responds once the
//! change is durable. Space is freed when whole segments are below the log start offset. Internal topics are rejected,
//! because their coordinators decide which records are needed.

use std::rc::Rc;

use thalweg_model::security::acl::Operation;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::delete_records_response::{DeleteRecordsPartitionResult, DeleteRecordsTopicResult};
use thalweg_protocol::messages::{DeleteRecordsRequest, DeleteRecordsResponse};
use thalweg_protocol::{KafkaOffset, VersionRange};
use thalweg_raft_types::GroupId;

use crate::cores::Core;
use crate::dispatch::Context;
use crate::errors;
use crate::handlers::split::{Asked, ask_owners};

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 2 };

/// The offset that stands for the high watermark.
const ALL: i64 = -1;

pub(crate) async fn handle(context: Context, request: DeleteRecordsRequest) -> DeleteRecordsResponse {
    let mut asked = Vec::new();
    for topic in &request.topics {
        for partition in &topic.partitions {
            asked.push(Asked {
                topic: topic.name.clone(),
                partition: partition.partition_index,
                question: (crate::handlers::is_broker_owned(&context.core, &topic.name.0), partition.offset),
            });
        }
    }
    let execute = |core, group, (is_internal, offset)| async move {
        if is_internal { Err(ErrorCode::InvalidTopicException) } else { delete(core, group, offset).await }
    };
    let mut answers = ask_owners(&context, Some(Operation::Delete), &asked, execute).await.into_iter();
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
pub(crate) async fn delete(core: Rc<Core>, group: GroupId, offset: i64) -> Result<KafkaOffset, ErrorCode> {
    let partition = core.partition_here(group)?;
    let (log, target) = {
        let partition = partition.borrow();
        if !partition.serves() {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        // As in Kafka, `cleanup.policy` must include `delete`.
        if !partition.config.cleanup_policy.delete {
            return Err(ErrorCode::PolicyViolation);
        }
        let target = if offset == ALL { partition.high_watermark() } else { KafkaOffset(offset) };
        if target < KafkaOffset::ZERO || target > partition.high_watermark() {
            return Err(ErrorCode::OffsetOutOfRange);
        }
        if target <= partition.log_start_offset() {
            return Ok(partition.log_start_offset());
        }
        (Rc::clone(&partition.log), target)
    };
    let moved = core.store.persist_log_start(group, target).map_err(|_| ErrorCode::OffsetOutOfRange)?;
    let start = log.borrow().log_start_offset();
    if let Some(sequence) = moved {
        core.store.wal().flush();
        let durable = core.store.wal().wait_durable(sequence.previous()).await;
        durable.map_err(|error| errors::of_storage(&error))?;
        // Propagate the log start offset to the followers.
        core.leader_changed(group);
    }
    Ok(start)
}
