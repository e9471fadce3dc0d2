//! OffsetForLeaderEpoch
//!
//! Behaviour: returns the largest epoch up to the requested one, and its end offset (KIP-320).

use thalweg_model::security::acl::Operation;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use thalweg_protocol::messages::offset_for_leader_epoch_response::{EpochEndOffset, OffsetForLeaderTopicResult};
use thalweg_protocol::messages::{OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse};
use thalweg_protocol::{KafkaOffset, LeaderEpoch, VersionRange};
use thalweg_raft_types::GroupId;
use thalweg_replica::partition::EpochCheck;

use crate::cores::Core;
use crate::handlers::pieces::{self, Pieces, of_topic};
use crate::handlers::split::{Asked, ask_owners};
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 2, max: 4 };

of_topic!(OffsetForLeaderTopic, topic, partitions: OffsetForLeaderPartition);
of_topic!(OffsetForLeaderTopicResult, topic, partitions: EpochEndOffset);

pub(crate) async fn handle(context: Context, request: OffsetForLeaderEpochRequest) -> OffsetForLeaderEpochResponse {
    let mut pieces = Pieces::new(request.topics);
    let mut topics = Vec::new();
    while let Some(piece) = pieces.next_piece().await {
        pieces::append(&mut topics, find_ends(&context, piece).await);
    }
    OffsetForLeaderEpochResponse::default().with_topics(topics)
}

async fn find_ends(context: &Context, topics: Vec<OffsetForLeaderTopic>) -> Vec<OffsetForLeaderTopicResult> {
    let mut asked = Vec::new();
    for topic in &topics {
        for partition in &topic.partitions {
            let question =
                (EpochCheck(LeaderEpoch(partition.current_leader_epoch)), LeaderEpoch(partition.leader_epoch));
            asked.push(Asked { topic: topic.topic.clone(), partition: partition.partition, question });
        }
    }
    // Kafka's replicas also send this request, so CLUSTER_ACTION suffices.
    let needed = (!context.is_allowed_to_cluster(Operation::ClusterAction)).then_some(Operation::Describe);
    let mut answers = ask_owners(context, needed, &asked, find).await.into_iter();
    let topics = topics.into_iter().map(|topic| {
        let partitions = topic.partitions.iter().zip(answers.by_ref()).map(|(partition, answer)| {
            let result = EpochEndOffset::default().with_partition(partition.partition);
            match answer {
                Ok((epoch, end)) => result.with_leader_epoch(epoch.0).with_end_offset(end.0),
                Err(code) => result.with_error_code(code.code()).with_leader_epoch(-1).with_end_offset(-1),
            }
        });
        let partitions = partitions.collect();
        OffsetForLeaderTopicResult::default().with_topic(topic.topic).with_partitions(partitions)
    });
    topics.collect()
}

async fn find(
    core: Core,
    group: GroupId,
    (believed, epoch): (EpochCheck, LeaderEpoch),
) -> Result<(LeaderEpoch, KafkaOffset), ErrorCode> {
    let partition = core.partition_here(group)?;
    let partition = partition.borrow();
    partition.check_leader(believed)?;
    if epoch == partition.leader_epoch() {
        return Ok((epoch, partition.high_watermark()));
    }
    Ok(partition.end_offset_for_epoch(epoch))
}
