//! The messages that store and read a group's offsets. Sans-IO.

use std::collections::BTreeMap;

use thalweg_messages::relay::{EXPECTED_OFFSET_TAG, EXPECTED_TOPIC_TAG};
use thalweg_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use thalweg_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use thalweg_protocol::messages::{OffsetCommitRequest, OffsetCommitResponse, OffsetFetchRequest, OffsetFetchResponse};
use uuid::Uuid;

use super::Partitions;
use crate::fetch::Position;
use crate::metadata::known;
use crate::{text, topic_name};

/// The first version that waits for transactional commits (KIP-447), and the last for a single group.
pub(super) const FETCH_VERSION_STABLE: i16 = 7;

#[derive(Clone)]
pub struct Commit {
    pub topic: String,
    pub partition: i32,
    pub position: Position,
    pub metadata: String,
    /// Thalweg stores the commit only in place of this offset, or of none if it is -1.
    pub replaces: Option<i64>,
    /// Thalweg refuses the commit if the topic of that name is another one.
    pub topic_id: Option<Uuid>,
}

impl Commit {
    pub fn new(topic: &str, partition: i32, position: Position) -> Self {
        Self { topic: topic.to_owned(), partition, position, metadata: String::new(), replaces: None, topic_id: None }
    }
}

/// Without the group and the member.
pub(super) fn commit_request(commits: &[Commit]) -> OffsetCommitRequest {
    let mut by_topic = BTreeMap::<&str, Vec<_>>::new();
    for Commit { topic, partition, position, metadata, replaces, topic_id } in commits {
        let mut entry = OffsetCommitRequestPartition::default()
            .with_partition_index(*partition)
            .with_committed_offset(position.offset)
            .with_committed_leader_epoch(position.epoch.unwrap_or(-1))
            .with_committed_metadata(Some(text(metadata)));
        if let Some(offset) = replaces {
            entry.unknown_tagged_fields.insert(EXPECTED_OFFSET_TAG, offset.to_be_bytes().to_vec().into());
        }
        if let Some(id) = topic_id {
            entry.unknown_tagged_fields.insert(EXPECTED_TOPIC_TAG, id.as_bytes().to_vec().into());
        }
        by_topic.entry(topic).or_default().push(entry);
    }
    let topics = by_topic.into_iter().map(|(name, partitions)| {
        OffsetCommitRequestTopic::default().with_name(topic_name(name)).with_partitions(partitions)
    });
    OffsetCommitRequest::default().with_topics(topics.collect())
}

/// The first error code, or 0.
pub(super) fn commit_error(response: &OffsetCommitResponse) -> i16 {
    let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    partitions.map(|partition| partition.error_code).find(|code| *code != 0).unwrap_or(0)
}

/// Without the group.
pub(super) fn fetch_request(partitions: &Partitions, version: i16) -> OffsetFetchRequest {
    let topics = partitions.iter().map(|(name, indexes)| {
        OffsetFetchRequestTopic::default().with_name(topic_name(name)).with_partition_indexes(indexes.clone())
    });
    OffsetFetchRequest::default()
        .with_topics(Some(topics.collect()))
        .with_require_stable(version == FETCH_VERSION_STABLE)
}

/// The first error code, or 0.
pub(super) fn fetch_error(response: &OffsetFetchResponse) -> i16 {
    let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    let mut codes = [response.error_code].into_iter().chain(partitions.map(|partition| partition.error_code));
    codes.find(|code| *code != 0).unwrap_or(0)
}

/// A partition without a commit is left out.
pub(super) fn fetched(response: &OffsetFetchResponse) -> Vec<Commit> {
    let mut commits = Vec::new();
    for topic in &response.topics {
        commits.extend(topic.partitions.iter().filter(|found| found.committed_offset >= 0).map(|found| Commit {
            topic: topic.name.to_string(),
            partition: found.partition_index,
            position: Position { offset: found.committed_offset, epoch: known(found.committed_leader_epoch) },
            metadata: found.metadata.as_deref().unwrap_or_default().to_owned(),
            replaces: None,
            topic_id: None,
        }));
    }
    commits
}
