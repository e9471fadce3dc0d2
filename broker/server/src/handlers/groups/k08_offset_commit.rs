//! OffsetCommit
//!
//! Behaviour: responds once the offsets are durable. Unknown partitions and those without READ permission are rejected,
//! and the other offsets are stored.
//! An offset of a history that a fork has ended is stored as the fork's offset (ADR 0078).
//! A request of more than one [piece](crate::handlers::pieces) is written in several batches. If the group refuses one,
//! no partition succeeds: librdkafka reports a commit as successful, and does not retry it, unless all have failed.
//!
//! Version notes:
//! - v9 the consumer protocol's errors, v10 topics by id (both KIP-848)

use thalweg_coordinator::group::wire;
use thalweg_messages::relay::EXPECTED_TOPIC_TAG;
use thalweg_model::security::acl::Operation;
use thalweg_protocol::VersionRange;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use thalweg_protocol::messages::offset_commit_response::{OffsetCommitResponsePartition, OffsetCommitResponseTopic};
use thalweg_protocol::messages::{OffsetCommitRequest, OffsetCommitResponse};

use super::Refusals;
use super::topic_ids::{self, TOPIC_IDS_VERSION};
use crate::coordination::stale_commits::{self, Commit};
use crate::handlers::audited::{Committer, audit_replaced};
use crate::handlers::pieces::{self, Pieces, of_topic};
use crate::handlers::{groups, split};
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 2, max: 10 };

of_topic!(OffsetCommitRequestTopic, name & topic_id, partitions: OffsetCommitRequestPartition);
of_topic!(OffsetCommitResponseTopic, name & topic_id, partitions: OffsetCommitResponsePartition);

pub(crate) async fn handle(context: Context, mut request: OffsetCommitRequest) -> OffsetCommitResponse {
    let has_ids = context.version >= TOPIC_IDS_VERSION;
    let fits = groups::may_repeat(&request.group_id, context.memory.size.get().elements);
    let mut pieces = Pieces::of_size(groups::piece_size(&request.group_id), std::mem::take(&mut request.topics));
    let is_long = pieces.is_long();

    let mut topics: Vec<OffsetCommitResponseTopic> = Vec::new();
    let mut refusal = (!fits).then_some(ErrorCode::InvalidCommitOffsetSize);
    while let Some(piece) = pieces.next_piece().await {
        request.topics = piece;
        if has_ids {
            topic_ids::name_committed(&context.core.image(), &mut request);
        }
        let mut response = match refusal {
            None => commit(&context, &request).await,
            Some(code) => wire::commit_error(&request, code),
        };
        if is_long && refusal.is_none() {
            refusal = refusal_of_group(&response);
        }
        if has_ids {
            topic_ids::identify_committed(&request, &mut response);
        }
        pieces::append(&mut topics, response.topics);
    }

    if let Some(code) = refusal {
        let partitions = topics.iter_mut().flat_map(|topic| &mut topic.partitions);
        partitions.filter(|partition| partition.error_code == 0).for_each(|stored| stored.error_code = code.code());
    }
    OffsetCommitResponse::default().with_topics(topics)
}

/// The first error that concerns the group, its member or its coordinator, and not just one partition.
fn refusal_of_group(response: &OffsetCommitResponse) -> Option<ErrorCode> {
    const OF_PARTITION: [ErrorCode; 6] = [
        ErrorCode::None,
        ErrorCode::UnknownTopicOrPartition,
        ErrorCode::UnknownTopicId,
        ErrorCode::TopicAuthorizationFailed,
        ErrorCode::OffsetMetadataTooLarge,
        ErrorCode::InvalidCommitOffsetSize,
    ];
    let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    let mut codes = partitions.filter_map(|partition| ErrorCode::from_code(partition.error_code));
    codes.find(|code| !OF_PARTITION.contains(code))
}

async fn commit(context: &Context, asked: &OffsetCommitRequest) -> OffsetCommitResponse {
    if let Err(code) = groups::check_is_client(context) {
        return wire::commit_error(asked, code);
    }

    let mut request = asked.clone();
    let mut refused = Refusals::new();
    let image = context.core.image();
    for (position, topic) in request.topics.iter_mut().enumerate() {
        let found = groups::find_committed(context, &topic.name);
        // The id is stored with the offset, so that a recreated topic of the same name does not inherit it.
        let id = image.topic(topic.name.0.as_str()).map(|found| found.id).unwrap_or_default();
        topic.topic_id = id;
        topic.partitions.retain(|partition| {
            let expected = partition.unknown_tagged_fields.get(&EXPECTED_TOPIC_TAG);
            let is_other = expected.is_some_and(|expected| expected[..] != id.as_bytes()[..]);
            let code = split::group_of(&found, partition.partition_index).err();
            let code = code.or_else(|| is_other.then_some(ErrorCode::UnknownTopicId));
            refused.extend(code.map(|code| ((position, partition.partition_index), code)));
            code.is_none()
        });
    }
    request.topics.retain(|topic| !topic.partitions.is_empty());

    // A link's positions can be ahead of its records.
    if !context.client.is_service_itself() {
        let member_epoch = request.generation_id_or_member_epoch;
        if let Err(code) = stale_commits::lower(&context.core, &image, member_epoch, commits(&mut request.topics)).await
        {
            return wire::commit_error(asked, code);
        }
    }

    let group = request.group_id.0.clone();
    let asking =
        groups::ask(context, Operation::Read, &group, move |shard, caller, now| shard.commit(&request, caller, now));
    let mut stored = match asking.await {
        Ok(response) => response,
        Err(code) => return wire::commit_error(asked, code),
    };
    let is_member = asked.generation_id_or_member_epoch >= 0;
    let committer = if is_member { Committer::Member(&asked.member_id) } else { Committer::Outsider };
    for topic in &mut stored.topics {
        let results =
            topic.partitions.iter_mut().map(|it| (it.partition_index, it.error_code, &mut it.unknown_tagged_fields));
        audit_replaced(context, committer, &group, &topic.name, results);
    }
    merge(asked, stored, &refused)
}

fn commits(topics: &mut [OffsetCommitRequestTopic]) -> impl Iterator<Item = Commit<'_>> {
    topics.iter_mut().flat_map(|topic| {
        let name = topic.name.0.as_str();
        topic.partitions.iter_mut().map(move |partition| Commit {
            topic: name,
            partition: partition.partition_index,
            offset: &mut partition.committed_offset,
            leader_epoch: &mut partition.committed_leader_epoch,
            metadata: &mut partition.committed_metadata,
        })
    })
}

/// Merges the shard's results with the rejected partitions, which come first, as in Kafka.
fn merge(asked: &OffsetCommitRequest, stored: OffsetCommitResponse, refused: &Refusals) -> OffsetCommitResponse {
    if refused.is_empty() {
        return stored;
    }
    let mut results = stored.topics.into_iter().flat_map(|topic| topic.partitions);
    let (mut topics, mut wholly_stored) = (Vec::new(), Vec::new());
    for (position, topic) in asked.topics.iter().enumerate() {
        let (mut partitions, mut stored) = (Vec::new(), Vec::new());
        for index in topic.partitions.iter().map(|partition| partition.partition_index) {
            if let Some(code) = refused.get(&(position, index)) {
                let partition = OffsetCommitResponsePartition::default().with_partition_index(index);
                partitions.push(partition.with_error_code(code.code()));
            } else {
                stored.push(results.next().unwrap_or_default());
            }
        }
        let list = if partitions.is_empty() { &mut wholly_stored } else { &mut topics };
        partitions.append(&mut stored);
        list.push(OffsetCommitResponseTopic::default().with_name(topic.name.clone()).with_partitions(partitions));
    }
    topics.append(&mut wholly_stored);
    OffsetCommitResponse::default().with_topics(topics)
}
