//! The offsets that groups have committed.

use std::collections::BTreeMap;

use thalweg_client::metadata::known;
use thalweg_client::{Brokers, check};
use thalweg_protocol::StrBytes;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use thalweg_protocol::messages::{DescribeShareGroupOffsetsRequest, OffsetFetchRequest, OffsetFetchResponse};

use super::{answer_of, ids};
use crate::Result;
use crate::coordinators::{ListRequest, ask};
use crate::lists::only;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Committed {
    pub offset: i64,
    pub leader_epoch: Option<i32>,
    pub metadata: Option<String>,
    /// The lag that the coordinator reports. Without it, the lag is the distance to the partition's end.
    pub lag: Option<i64>,
}

/// By topic and partition.
pub type Offsets = BTreeMap<(String, i32), Committed>;

/// A group of any type.
#[derive(Clone, Copy)]
pub struct Reader<'a> {
    pub group: &'a str,
    pub is_share: bool,
}

/// Everything that each group has committed. A consumer group that does not exist has committed nothing.
pub async fn of_groups(brokers: &mut impl Brokers, readers: &[Reader<'_>]) -> Vec<Result<Offsets>> {
    let mut share_groups = Vec::new();
    let mut others = Vec::new();
    for reader in readers {
        let names = if reader.is_share { &mut share_groups } else { &mut others };
        names.push(reader.group);
    }

    let of_share_groups = ask::<DescribeShareGroupOffsetsRequest>(brokers, &share_groups).await;
    let of_others = ask::<OffsetFetchRequest>(brokers, &others).await;
    let offsets = readers.iter().map(|reader| {
        let answers = if reader.is_share { &of_share_groups } else { &of_others };
        answer_of(answers, reader.group).cloned()
    });
    offsets.collect()
}

/// Like [`of_groups`], for one group.
pub async fn of(brokers: &mut impl Brokers, group: &str, is_share: bool) -> Result<Offsets> {
    only(of_groups(brokers, &[Reader { group, is_share }]).await)
}

/// The offsets in a group's part of a response, whose types differ between versions. An offset of -1 means none.
macro_rules! offsets_in {
    ($group:expr, $part:expr) => {
        check_group($group, $part.error_code).and_then(|()| {
            let mut offsets = Offsets::new();
            for topic in &$part.topics {
                let name = topic.name.as_str();
                for at in &topic.partitions {
                    let context =
                        format!("group `{}`: cannot fetch the offset of {name}-{}", $group, at.partition_index);
                    check(&context, at.error_code)?;
                    let Some(offset) = known(at.committed_offset) else { continue };
                    let metadata = at.metadata.as_ref().filter(|text| !text.is_empty()).map(StrBytes::to_string);
                    let leader_epoch = known(at.committed_leader_epoch);
                    let committed = Committed { offset, leader_epoch, metadata, lag: None };
                    offsets.insert((name.to_owned(), at.partition_index), committed);
                }
            }
            Ok(offsets)
        })
    };
}

impl ListRequest for OffsetFetchRequest {
    type Answer = Offsets;

    /// KIP-709
    const VERSION_WITH_LIST: i16 = 8;

    fn naming(groups: &[&str], version: i16) -> Self {
        let mut ids = ids(groups).into_iter();
        if version < Self::VERSION_WITH_LIST {
            return Self::default().with_group_id(ids.next().unwrap_or_default()).with_topics(None);
        }
        let wanted =
            ids.map(|id| OffsetFetchRequestGroup::default().with_group_id(id).with_member_epoch(-1).with_topics(None));
        Self::default().with_groups(wanted.collect())
    }

    fn answers(response: OffsetFetchResponse, groups: &[&str]) -> Vec<(String, thalweg_client::Result<Offsets>)> {
        // Versions without a list have the group's part at the top level.
        if let ([group], []) = (groups, response.groups.as_slice()) {
            return vec![((*group).to_owned(), offsets_in!(*group, response))];
        }
        let answers = response.groups.iter().map(|part| {
            let group = part.group_id.as_str();
            (group.to_owned(), offsets_in!(group, part))
        });
        answers.collect()
    }
}

fn check_group(group: &str, code: i16) -> thalweg_client::Result<()> {
    if code == ErrorCode::GroupIdNotFound.code() {
        return Ok(());
    }
    check(&format!("cannot fetch the offsets of group `{group}`"), code)
}
