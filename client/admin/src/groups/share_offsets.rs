//! Offsets of share groups (KIP-932). These groups do not commit: the share coordinator tracks each partition's start
//! offset and the completed records after it.

use std::collections::BTreeMap;

use thalweg_client::metadata::known;
use thalweg_client::{Brokers, check_with_message, text, topic_name};
use thalweg_protocol::ErrorCode;
use thalweg_protocol::messages::alter_share_group_offsets_request::{
    AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use thalweg_protocol::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup;
use thalweg_protocol::messages::describe_share_group_offsets_response::DescribeShareGroupOffsetsResponseGroup;
use thalweg_protocol::messages::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse, DescribeShareGroupOffsetsRequest,
    DescribeShareGroupOffsetsResponse, GroupId,
};

use super::commit::{self, Commit, CommitRequest, Refusals};
use super::committed::{Committed, Offsets};
use super::ids;
use super::reset::Change;
use crate::Result;
use crate::coordinators::ListRequest;
use crate::lists::only;

/// Sets one share group's start offsets.
pub async fn alter(brokers: &mut impl Brokers, group: &str, changes: &[Change]) -> Result<()> {
    let refusals = only(commit::send::<AlterShareGroupOffsetsRequest>(brokers, &[Commit { group, changes }]).await)?;
    refusals.into_values().next().map_or(Ok(()), |error| Err(error.into()))
}

impl ListRequest for DescribeShareGroupOffsetsRequest {
    type Answer = Offsets;

    fn naming(groups: &[&str], _: i16) -> Self {
        let wanted = |id| DescribeShareGroupOffsetsRequestGroup::default().with_group_id(id).with_topics(None);
        Self::default().with_groups(ids(groups).into_iter().map(wanted).collect())
    }

    fn answers(
        response: DescribeShareGroupOffsetsResponse,
        _: &[&str],
    ) -> Vec<(String, thalweg_client::Result<Offsets>)> {
        response.groups.iter().map(|found| (found.group_id.as_str().to_owned(), offsets_in(found))).collect()
    }
}

/// In partitions that nobody has read yet, the group has no offset.
fn offsets_in(found: &DescribeShareGroupOffsetsResponseGroup) -> thalweg_client::Result<Offsets> {
    let what = format!("cannot fetch the offsets of group `{}`", found.group_id.as_str());
    check_with_message(&what, found.error_code, found.error_message.as_deref())?;

    let mut offsets = Offsets::new();
    for topic in &found.topics {
        for at in &topic.partitions {
            // A deleted topic has no offsets.
            if at.error_code != ErrorCode::UnknownTopicOrPartition.code() {
                check_with_message(&what, at.error_code, at.error_message.as_deref())?;
            }
        }
        for at in topic.partitions.iter().filter(|at| at.error_code == 0 && at.start_offset >= 0) {
            let committed = Committed {
                offset: at.start_offset,
                leader_epoch: known(at.leader_epoch),
                metadata: None,
                lag: (at.lag >= 0).then_some(at.lag),
            };
            offsets.insert((topic.topic_name.0.to_string(), at.partition_index), committed);
        }
    }
    Ok(offsets)
}

impl CommitRequest for AlterShareGroupOffsetsRequest {
    fn of(group: &str, changes: &[Change]) -> Self {
        let mut topics: BTreeMap<&str, Vec<AlterShareGroupOffsetsRequestPartition>> = BTreeMap::new();
        for change in changes {
            let partition = AlterShareGroupOffsetsRequestPartition::default().with_partition_index(change.partition);
            topics.entry(&change.topic).or_default().push(partition.with_start_offset(change.after));
        }
        let topics = topics.into_iter().map(|(topic, partitions)| {
            AlterShareGroupOffsetsRequestTopic::default().with_topic_name(topic_name(topic)).with_partitions(partitions)
        });
        Self::default().with_group_id(GroupId(text(group))).with_topics(topics.collect())
    }

    fn refusals(group: &str, answer: &AlterShareGroupOffsetsResponse) -> thalweg_client::Result<Refusals> {
        let what = format!("cannot reset the offsets of group `{group}`");
        check_with_message(&what, answer.error_code, answer.error_message.as_deref())?;

        let mut refusals = Refusals::new();
        for topic in &answer.responses {
            let name = topic.topic_name.as_str();
            for partition in &topic.partitions {
                let index = partition.partition_index;
                let what = format!("cannot reset group `{group}` in partition {index} of topic `{name}`");
                if let Err(error) = check_with_message(&what, partition.error_code, partition.error_message.as_deref())
                {
                    refusals.insert((name.to_owned(), index), error);
                }
            }
        }
        Ok(refusals)
    }
}
