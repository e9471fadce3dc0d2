//! Gives a group its offsets, without a member.

use std::time::Duration;

use anyhow::Result;
use thalweg_client::coordinator::retry_while_moving;
use thalweg_client::{Connection, check, text, topic_name};
use thalweg_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use thalweg_protocol::messages::{GroupId, OffsetCommitRequest};

const LIMIT: Duration = Duration::from_secs(60);

/// Commits offset 0 of each partition, on a connection to the group's coordinator.
pub(super) fn commit_start(coordinator: &mut Connection, group: &str, topic: &str, partitions: i32) -> Result<()> {
    let offsets = (0..partitions).map(|index| OffsetCommitRequestPartition::default().with_partition_index(index));
    let topic = OffsetCommitRequestTopic::default().with_name(topic_name(topic)).with_partitions(offsets.collect());
    let request = OffsetCommitRequest::default()
        .with_group_id(GroupId(text(group)))
        .with_generation_id_or_member_epoch(-1)
        .with_topics(vec![topic]);

    let (code, ()) = retry_while_moving(LIMIT, || {
        // Later versions have ids instead of names.
        let answer = coordinator.call_within(&request, 2..=9)?;
        let codes = answer.topics.iter().flat_map(|topic| &topic.partitions).map(|partition| partition.error_code);
        Ok((codes.max().unwrap_or(0), ()))
    })?;
    Ok(check("a commit", code)?)
}
