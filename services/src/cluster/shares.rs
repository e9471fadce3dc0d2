//! The start offsets of this cluster's share groups, through Kafka's requests.

use thalweg_admin::groups::reset::Change;
use thalweg_admin::groups::{self, Listed, committed, share_offsets};
use thalweg_client::driver::Client;
use thalweg_messages::link::GroupOffset;
use thalweg_protocol::ErrorCode;

use super::{Error, Result, TopicOffsets};

pub(super) async fn groups_of(mut client: Client, node: i32) -> Result<Vec<String>> {
    let groups = groups::of_node(&mut client, node).await?;
    Ok(groups.into_iter().filter(Listed::is_share).map(|listed| listed.group).collect())
}

pub(super) async fn offsets(mut client: Client, group: &str) -> Result<TopicOffsets> {
    let mut offsets = TopicOffsets::new();
    for ((topic, partition), start) in committed::of(&mut client, group, true).await? {
        let start = GroupOffset { offset: start.offset, metadata: String::new(), has_epoch: false };
        offsets.entry(topic).or_default().insert(partition, start);
    }
    Ok(offsets)
}

pub(super) async fn set_offsets(mut client: Client, group: &str, offsets: &TopicOffsets) -> Result<()> {
    let mut changes = Vec::new();
    for (topic, partitions) in offsets {
        changes.extend(partitions.iter().map(|(partition, start)| Change {
            group: group.to_owned(),
            topic: topic.clone(),
            partition: *partition,
            before: None,
            after: start.offset,
            wanted: None,
        }));
    }

    match share_offsets::alter(&mut client, group, &changes).await {
        Err(thalweg_admin::Error::Client(error)) if error.code() == Some(ErrorCode::NonEmptyGroup) => {
            Err(Error::HasMembers)
        }
        Err(thalweg_admin::Error::Client(error)) if error.code().is_some_and(|code| !code.is_retriable()) => {
            Err(Error::Invalid(error.to_string()))
        }
        outcome => Ok(outcome?),
    }
}
