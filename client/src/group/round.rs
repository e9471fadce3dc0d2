//! The messages of one rebalance in the classic protocol. Sans-IO.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use thalweg_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use thalweg_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use thalweg_protocol::messages::{
    JoinGroupRequest, JoinGroupResponse, MetadataResponse, SyncGroupRequest, SyncGroupResponse, TopicName,
};
use thalweg_protocol::{Request as _, StrBytes};

use super::{Assignor, Partitions, Subscription, embedded};
use crate::{Error, Result, text};

const PROTOCOL_TYPE: &str = "consumer";

/// Without the group, the member and its timeouts.
pub(super) fn join_request(
    topics: &[TopicName],
    assignors: &[Assignor],
    user_data: Option<Bytes>,
) -> Result<JoinGroupRequest> {
    let mut protocols = Vec::new();
    for assignor in assignors {
        // Other clients' sticky assignors read the user data as their own.
        let user_data = if *assignor == Assignor::CooperativeSticky { None } else { user_data.clone() };
        let subscription = embedded::encode_subscription(topics, user_data)?;
        protocols
            .push(JoinGroupRequestProtocol::default().with_name(text(assignor.name())).with_metadata(subscription));
    }
    Ok(JoinGroupRequest::default().with_protocol_type(text(PROTOCOL_TYPE)).with_protocols(protocols))
}

/// Without the group.
pub(super) fn sync_request(
    joined: JoinGroupResponse,
    assignments: Vec<SyncGroupRequestAssignment>,
) -> SyncGroupRequest {
    SyncGroupRequest::default()
        .with_generation_id(joined.generation_id)
        .with_member_id(joined.member_id)
        .with_protocol_type(Some(text(PROTOCOL_TYPE)))
        .with_protocol_name(joined.protocol_name)
        .with_assignments(if joined.skip_assignment { Vec::new() } else { assignments })
}

pub(super) fn assigned(synced: &SyncGroupResponse) -> Result<Partitions> {
    embedded::decode_assignment(&synced.assignment)
        .ok_or_else(|| Error::decode(SyncGroupRequest::KEY, "the assignment is damaged"))
}

pub(super) fn partition_counts(response: MetadataResponse) -> BTreeMap<String, i32> {
    let topics = response.topics.into_iter();
    topics.filter_map(|topic| Some((topic.name?.to_string(), i32::try_from(topic.partitions.len()).ok()?))).collect()
}

/// All members, as their leader sees them. Any other member sees none.
pub(super) struct Roster {
    assignor: Assignor,
    ids: Vec<StrBytes>,
    subscriptions: Vec<Subscription>,
}

impl Roster {
    pub(super) fn of(joined: &JoinGroupResponse) -> Result<Self> {
        let assignor = joined.protocol_name.as_deref().and_then(Assignor::from_name);
        let mut members: Vec<_> = joined.members.iter().collect();
        members.sort_by_key(|member| member.group_instance_id.as_ref().unwrap_or(&member.member_id).as_str());
        Ok(Self {
            assignor: assignor.ok_or_else(|| Error::decode(JoinGroupRequest::KEY, "the assignor is unknown"))?,
            ids: members.iter().map(|member| member.member_id.clone()).collect(),
            // A member with a damaged subscription gets no partitions.
            subscriptions: members
                .iter()
                .map(|member| embedded::decode_subscription(&member.metadata).unwrap_or_default())
                .collect(),
        })
    }

    pub(super) fn topics(&self) -> Vec<&str> {
        let all: BTreeSet<&String> = self.subscriptions.iter().flat_map(|subscription| &subscription.topics).collect();
        all.into_iter().map(String::as_str).collect()
    }

    pub(super) fn assign(self, counts: &BTreeMap<String, i32>) -> Result<Vec<SyncGroupRequestAssignment>> {
        let assigned = self.assignor.assign(&self.subscriptions, counts);
        let each = self.ids.into_iter().zip(assigned).map(|(id, partitions)| {
            Ok(SyncGroupRequestAssignment::default()
                .with_member_id(id)
                .with_assignment(embedded::encode_assignment(partitions)?))
        });
        each.collect()
    }
}
