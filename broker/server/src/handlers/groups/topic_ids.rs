//! Topic ids in OffsetCommit and OffsetFetch v10 (KIP-848). Converts ids to names in requests, and back in responses.

use std::collections::HashMap;

use thalweg_model::metadata::ClusterImage;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::offset_fetch_request::OffsetFetchRequestTopics;
use thalweg_protocol::messages::offset_fetch_response::OffsetFetchResponseGroup;
use thalweg_protocol::messages::{OffsetCommitRequest, OffsetCommitResponse, TopicName};
use uuid::Uuid;

/// From this version on OffsetCommit and OffsetFetch name topics by id.
pub const TOPIC_IDS_VERSION: i16 = 10;

/// The topic's name. An unknown id yields the empty name, which no topic can have.
pub fn name_of(image: &ClusterImage, id: Uuid) -> TopicName {
    image.topic_by_id(id).map(|found| crate::handlers::topics::wire(&found.name)).unwrap_or_default()
}

/// Fills in the topic names of a commit request.
pub fn name_committed(image: &ClusterImage, request: &mut OffsetCommitRequest) {
    for topic in &mut request.topics {
        topic.name = name_of(image, topic.topic_id);
    }
}

/// Fills in the topic ids of a commit response. `asked` must already have its names filled in.
pub fn identify_committed(asked: &OffsetCommitRequest, response: &mut OffsetCommitResponse) {
    let ids: HashMap<_, _> = asked.topics.iter().map(|topic| (&topic.name, topic.topic_id)).collect();
    let mut nameless = asked.topics.iter().filter(|topic| topic.name.is_empty());
    for topic in &mut response.topics {
        if topic.name.is_empty() {
            // Unknown topics appear in the response in request order.
            topic.topic_id = nameless.next().map(|asked| asked.topic_id).unwrap_or_default();
            for partition in &mut topic.partitions {
                if partition.error_code == ErrorCode::UnknownTopicOrPartition.code() {
                    partition.error_code = ErrorCode::UnknownTopicId.code();
                }
            }
        } else if let Some(id) = ids.get(&topic.name) {
            topic.topic_id = *id;
        }
    }
}

/// Fills in the name of a requested topic, if its id is known.
pub fn name_fetched(image: &ClusterImage, topic: &mut OffsetFetchRequestTopics) {
    topic.name = name_of(image, topic.topic_id);
}

/// Fills in the topic ids of a group's response. Omits topics whose id is unknown.
pub fn identify_fetched(image: &ClusterImage, answer: &mut OffsetFetchResponseGroup) {
    for topic in &mut answer.topics {
        topic.topic_id = image.topic(topic.name.0.as_str()).map(|found| found.id).unwrap_or_default();
    }
    answer.topics.retain(|topic| !topic.topic_id.is_nil());
}
