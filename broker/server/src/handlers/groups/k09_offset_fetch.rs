//! OffsetFetch
//!
//! Behaviour: queries each group's shard. With `require_stable`, the response waits for commits in flight (KIP-447).
//!
//! Version notes:
//! - v8 several groups (KIP-709)
//! - v9 members of the consumer protocol, v10 topics by id (both KIP-848)

use thalweg_coordinator::group::wire;
use thalweg_model::metadata::ClusterImage;
use thalweg_model::security::acl::{Operation, ResourceType};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use thalweg_protocol::messages::offset_fetch_response::{
    OffsetFetchResponseGroup, OffsetFetchResponsePartitions, OffsetFetchResponseTopics,
};
use thalweg_protocol::messages::{OffsetFetchRequest, OffsetFetchResponse};
use thalweg_protocol::{StrBytes, VersionRange};
use thalweg_reactor::join_bounded;

use super::topic_ids::{self, TOPIC_IDS_VERSION};
use crate::handlers::groups;
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 1, max: 10 };

pub(crate) async fn handle(context: Context, request: OffsetFetchRequest) -> OffsetFetchResponse {
    let asked = groups::once(wire::fetched_groups(&request, context.version), |group| &group.group_id.0);
    let stable = request.require_stable;
    let by_id = context.version >= TOPIC_IDS_VERSION;
    let image = context.core.image();
    let mut allowed = asked.clone();
    let refused: Vec<_> = allowed.iter_mut().map(|group| take_refused(&context, &image, group, by_id)).collect();
    let answers = allowed.into_iter().map(|wanted| {
        let context = &context;
        async move {
            let id = wanted.group_id.clone();
            let answer = groups::ask(context, Operation::Describe, &id.0, move |shard, caller, now| {
                shard.fetch(&wanted, stable, caller, now)
            });
            answer.await.unwrap_or_else(|code| {
                OffsetFetchResponseGroup::default().with_group_id(id).with_error_code(code.code())
            })
        }
    });
    let mut answers = join_bounded(answers).await;
    let image = context.core.image();
    for (answer, refused) in answers.iter_mut().zip(refused).filter(|(answer, _)| answer.error_code == 0) {
        // A request for all topics omits those that the client may not describe.
        answer.topics.retain(|topic| context.is_allowed(Operation::Describe, ResourceType::Topic, &topic.name));
        if by_id {
            topic_ids::identify_fetched(&image, answer);
        }
        answer.topics.extend(refused);
    }
    wire::fetch_response(&asked, answers, context.version)
}

/// Removes unauthorized topics and unknown topic ids from the request, and returns their error responses.
fn take_refused(
    context: &Context,
    image: &ClusterImage,
    group: &mut OffsetFetchRequestGroup,
    by_id: bool,
) -> Vec<OffsetFetchResponseTopics> {
    let mut refused = Vec::new();
    group.topics.iter_mut().flatten().filter(|_| by_id).for_each(|topic| topic_ids::name_fetched(image, topic));
    group.topics.iter_mut().for_each(|topics| {
        topics.retain(|topic| {
            let checked = if by_id && topic.name.is_empty() {
                Err(ErrorCode::UnknownTopicId)
            } else {
                context.check_topic(Operation::Describe, &topic.name)
            };
            refused.extend(checked.err().map(|code| refusal(topic, code)));
            checked.is_ok()
        });
    });
    refused
}

fn refusal(topic: &OffsetFetchRequestTopics, code: ErrorCode) -> OffsetFetchResponseTopics {
    let partitions = topic.partition_indexes.iter().map(|index| {
        OffsetFetchResponsePartitions::default()
            .with_partition_index(*index)
            .with_committed_offset(-1)
            .with_committed_leader_epoch(-1)
            .with_metadata(Some(StrBytes::default()))
            .with_error_code(code.code())
    });
    OffsetFetchResponseTopics::default()
        .with_name(topic.name.clone())
        .with_topic_id(topic.topic_id)
        .with_partitions(partitions.collect())
}
