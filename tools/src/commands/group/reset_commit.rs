//! Commits a group's new offsets without a member id. Brokers allow this while the group is empty.

use std::collections::BTreeMap;

use thalweg_client::coordinator::Key;
use thalweg_client::{text, topic_name};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use thalweg_protocol::messages::{GroupId, OffsetCommitRequest, OffsetCommitResponse};

use super::reset::Change;
use super::share_offsets;
use crate::cluster::Cluster;
use crate::failure::Failure;

pub(super) fn commit(
    cluster: &mut Cluster,
    changes: &[Change],
    is_share: impl Fn(&str) -> bool,
) -> Result<(), Failure> {
    let mut groups: BTreeMap<&str, Vec<&Change>> = BTreeMap::new();
    for change in changes {
        groups.entry(&change.group).or_default().push(change);
    }
    for (group, changes) in groups {
        if is_share(group) {
            share_offsets::alter(cluster, group, &changes)?;
            continue;
        }
        let answer = cluster.call_coordinator(Key::Group(group), &request(group, &changes), code_of)?;
        check(group, &answer)?;
    }
    Ok(())
}

fn request(group: &str, changes: &[&Change]) -> OffsetCommitRequest {
    let mut topics: BTreeMap<&str, Vec<OffsetCommitRequestPartition>> = BTreeMap::new();
    for change in changes {
        let partition = OffsetCommitRequestPartition::default()
            .with_partition_index(change.partition)
            .with_committed_offset(change.after)
            .with_committed_leader_epoch(-1)
            .with_committed_metadata(Some(text("")));
        topics.entry(&change.topic).or_default().push(partition);
    }
    let topics = topics.into_iter().map(|(topic, partitions)| {
        OffsetCommitRequestTopic::default().with_name(topic_name(topic)).with_partitions(partitions)
    });
    OffsetCommitRequest::default()
        .with_group_id(GroupId(text(group)))
        .with_generation_id_or_member_epoch(-1)
        .with_topics(topics.collect())
}

/// The first error. An error of the whole group is repeated for every partition.
fn code_of(answer: &OffsetCommitResponse) -> i16 {
    let codes = answer.topics.iter().flat_map(|topic| &topic.partitions).map(|partition| partition.error_code);
    codes.into_iter().find(|code| *code != ErrorCode::None.code()).unwrap_or(0)
}

fn check(group: &str, answer: &OffsetCommitResponse) -> Result<(), Failure> {
    for topic in &answer.topics {
        for partition in &topic.partitions {
            match ErrorCode::from_code(partition.error_code) {
                Some(ErrorCode::None) => {}
                // The coordinator's error for a commit without a member id, in a group that has members.
                Some(code @ (ErrorCode::UnknownMemberId | ErrorCode::IllegalGeneration)) => {
                    return Err(Failure::new(format!("group `{group}` has members again: {}", code.name()))
                        .with_code(code)
                        .hint("stop the members first; the group's offsets are unchanged"));
                }
                _ => {
                    let what = format!(
                        "cannot reset the offset of partition {} of topic `{}`",
                        partition.partition_index, topic.name.0
                    );
                    return Err(Failure::refused(what, partition.error_code, None));
                }
            }
        }
    }
    Ok(())
}
