//! Writes the broker's own records to a user topic. The partition's leader may be on any node.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use thalweg_cluster::peer::pending::ask_owner;
use thalweg_cluster::peer::{AskError, RequestEnvelope, ResponseEnvelope};
use thalweg_model::metadata::Topic;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::header::parse_head;
use thalweg_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use thalweg_protocol::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
use thalweg_protocol::messages::{ApiKey, ProduceRequest, ProduceResponse, RequestHeader};
use thalweg_protocol::request::ProduceBody;
use thalweg_protocol::{Decodable, Encodable, HeaderVersion, PartitionIndex, encode_response};
use thalweg_raft_types::GroupId;
use uuid::Uuid;

use super::append_own;
use crate::cores::Core;

/// The Produce version used between nodes.
const VERSION: i16 = 13;
/// Size of Kafka's length prefix. The peer protocol has its own framing and omits it.
const SIZE_BYTES: usize = 4;

/// Timeouts for the leader's commit and for its response.
const COMMIT_TIME_MAX: Duration = Duration::from_secs(30);
const ANSWER_TIME_MAX: Duration = Duration::from_secs(35);

/// Appends a batch; resolves once it is committed.
///
/// # Errors
/// After `REQUEST_TIMED_OUT` the leader has the batch and may still commit it. After `NETWORK_EXCEPTION` the outcome is
/// unknown. The caller can retry after any other retriable error.
pub(crate) async fn append(core: &Core, topic: &Topic, index: PartitionIndex, records: Bytes) -> Result<(), ErrorCode> {
    let info = topic.partition(index).ok_or(ErrorCode::UnknownTopicOrPartition)?;
    let leader = core.peers.leader_of(info).node.ok_or(ErrorCode::LeaderNotAvailable)?;
    if leader == core.shared.config.node_id {
        return append_here(core, info.group, records).await;
    }
    let request = RequestEnvelope::Kafka(encode(topic.id, index, records).ok_or(ErrorCode::MessageTooLarge)?);
    match ask_owner(core, leader, info.group, request, ANSWER_TIME_MAX).await {
        Ok(ResponseEnvelope::Answer(answer)) => decode(answer),
        Ok(ResponseEnvelope::Refused(_) | ResponseEnvelope::Busy) => Err(ErrorCode::NotLeaderOrFollower),
        Err(AskError::TimedOut(_) | AskError::Broken) => Err(ErrorCode::NetworkException),
        Err(_) => Err(ErrorCode::LeaderNotAvailable),
    }
}

async fn append_here(core: &Core, group: GroupId, records: Bytes) -> Result<(), ErrorCode> {
    let appended = append_own(core, group, records, COMMIT_TIME_MAX).await;
    appended.map(drop).map_err(|rejection| rejection.code)
}

/// Handles the request that [`append`] sends from a peer.
pub(crate) async fn answer(core: &Core, mut request: Bytes) -> ResponseEnvelope {
    let head = parse_head(&mut request).ok().filter(|head| head.known_api() == Some(ApiKey::Produce));
    let Some(body) = head.and_then(|head| ProduceBody::read(&request, head.api_version).ok()) else {
        return ResponseEnvelope::Refused("expected a valid Produce request".to_owned());
    };
    let mut response = ProduceResponse::default();
    for topic in body.topics {
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for partition in topic.partitions {
            let found =
                core.image().topic_by_id(topic.id).and_then(|topic| Some(topic.partition(partition.index)?.group));
            let result = match (found, partition.records) {
                (Some(group), Some(records)) => append_here(core, group, records).await,
                _ => Err(ErrorCode::UnknownTopicOrPartition),
            };
            let code = result.err().unwrap_or(ErrorCode::None).code();
            partitions.push(PartitionProduceResponse::default().with_index(partition.index.0).with_error_code(code));
        }
        let answer = TopicProduceResponse::default().with_topic_id(topic.id).with_partition_responses(partitions);
        response.responses.push(answer);
    }
    match encode_response(0, VERSION, &response) {
        Ok(frame) => ResponseEnvelope::Answer(frame.slice(SIZE_BYTES..)),
        Err(error) => ResponseEnvelope::Refused(error.to_string()),
    }
}

/// Encodes a Produce request without the length prefix.
fn encode(topic: Uuid, index: PartitionIndex, records: Bytes) -> Option<Bytes> {
    let header =
        RequestHeader::default().with_request_api_key(ApiKey::Produce as i16).with_request_api_version(VERSION);
    let partition = PartitionProduceData::default().with_index(index.0).with_records(Some(records));
    let topic = TopicProduceData::default().with_topic_id(topic).with_partition_data(vec![partition]);
    let timeout_ms = i32::try_from(COMMIT_TIME_MAX.as_millis()).ok()?;
    let request = ProduceRequest::default().with_acks(-1).with_timeout_ms(timeout_ms).with_topic_data(vec![topic]);
    let mut frame = BytesMut::new();
    header.encode(&mut frame, ProduceRequest::header_version(VERSION)).ok()?;
    request.encode(&mut frame, VERSION).ok()?;
    Some(frame.freeze())
}

/// Decodes the result of the response's only partition.
fn decode(mut answer: Bytes) -> Result<(), ErrorCode> {
    let malformed = ErrorCode::UnknownServerError;
    // Skip the header: the correlation id and an empty tag list.
    let head = answer.len().min(5);
    let response = ProduceResponse::decode(&mut answer.split_off(head), VERSION).map_err(|_| malformed)?;
    let result = response.responses.first().and_then(|topic| topic.partition_responses.first()).ok_or(malformed)?;
    match ErrorCode::from_code(result.error_code).unwrap_or(malformed) {
        ErrorCode::None => Ok(()),
        code => Err(code),
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn a_request_between_nodes_is_read_as_it_was_written() {
        let (topic, records) = (Uuid::from_u128(7), Bytes::from_static(b"records"));
        let mut request = encode(topic, PartitionIndex(3), records.clone()).unwrap();
        let head = parse_head(&mut request).unwrap();
        assert_eq!((head.known_api(), head.api_version), (Some(ApiKey::Produce), VERSION));
        let body = ProduceBody::read(&request, VERSION).unwrap();
        let partition = &body.topics.first().unwrap().partitions;
        assert_eq!((body.acks, body.topics.first().unwrap().id), (-1, topic));
        assert_eq!(
            partition.first().map(|it| (it.index, it.records.clone())),
            Some((PartitionIndex(3), Some(records)))
        );
    }

    #[test]
    fn an_answer_between_nodes_is_the_partitions() {
        let answer = |code: ErrorCode| {
            let partition = PartitionProduceResponse::default().with_error_code(code.code());
            let topic = TopicProduceResponse::default().with_partition_responses(vec![partition]);
            let response = ProduceResponse::default().with_responses(vec![topic]);
            encode_response(0, VERSION, &response).unwrap().slice(SIZE_BYTES..)
        };
        assert_eq!(decode(answer(ErrorCode::None)), Ok(()));
        assert_eq!(decode(answer(ErrorCode::NotLeaderOrFollower)), Err(ErrorCode::NotLeaderOrFollower));
        assert_eq!(decode(Bytes::from_static(b"no")), Err(ErrorCode::UnknownServerError));
    }
}
