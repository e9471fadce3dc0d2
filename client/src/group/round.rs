//! The messages of one rebalance in the classic protocol. Sans-IO.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use thalweg_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use thalweg_protocol::messages::join_group_response::JoinGroupResponseMember;
use thalweg_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use thalweg_protocol::messages::{
    JoinGroupRequest, JoinGroupResponse, MetadataResponse, SyncGroupRequest, SyncGroupResponse, TopicName,
};
use thalweg_protocol::{Request as _, StrBytes};

use super::embedded::{NAMES_MAX, Names};
use super::{Assignor, Partitions, Subscription, embedded};
use crate::{Error, Result, text};

const PROTOCOL_TYPE: &str = "consumer";
/// The subscriptions of all members that a leader decodes.
const SUBSCRIPTIONS_BYTES_MAX: usize = 16 << 20;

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
    let names = Names::default();
    let partitions = embedded::decode_assignment(&synced.assignment, &names);
    if names.are_too_many() {
        return Err(Error::decode(SyncGroupRequest::KEY, format!("the assignment has more than {NAMES_MAX} topics")));
    }
    partitions.ok_or_else(|| Error::decode(SyncGroupRequest::KEY, "the assignment is damaged"))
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
            subscriptions: subscriptions_of(&members)?,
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

/// A member with a damaged subscription gets no partitions.
fn subscriptions_of(members: &[&JoinGroupResponseMember]) -> Result<Vec<Subscription>> {
    let size_bytes: usize = members.iter().map(|member| member.metadata.len()).sum();
    if size_bytes > SUBSCRIPTIONS_BYTES_MAX {
        return Err(too_large_to_lead());
    }

    let names = Names::default();
    let decoded = members.iter().map(|member| embedded::decode_subscription(&member.metadata, &names));
    let subscriptions = decoded.map(Option::unwrap_or_default).collect();
    if names.are_too_many() { Err(too_large_to_lead()) } else { Ok(subscriptions) }
}

fn too_large_to_lead() -> Error {
    let problem = format!(
        "the members' subscriptions together exceed {NAMES_MAX} topic names or {} MiB, so this client cannot lead the group",
        SUBSCRIPTIONS_BYTES_MAX >> 20
    );
    Error::decode(JoinGroupRequest::KEY, problem)
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;
    use crate::topic_name;

    fn roster_of_two(topics_each: usize, user_data_bytes: usize) -> Result<Roster> {
        let topics = vec![topic_name("t"); topics_each];
        let subscription = embedded::encode_subscription(&topics, Some(vec![0; user_data_bytes].into())).unwrap();
        let members = vec![JoinGroupResponseMember::default().with_metadata(subscription); 2];
        Roster::of(&JoinGroupResponse::default().with_protocol_name(Some(text("range"))).with_members(members))
    }

    #[test]
    fn a_leader_limits_the_subscriptions_of_all_members_together() {
        assert_eq!(roster_of_two(NAMES_MAX / 2, 0).unwrap().topics(), ["t"]);
        for refused in [roster_of_two(NAMES_MAX / 2 + 1, 0), roster_of_two(1, SUBSCRIPTIONS_BYTES_MAX / 2)] {
            assert!(refused.is_err_and(|error| error.to_string().contains("cannot lead the group")));
        }
    }

    #[test]
    fn a_member_limits_the_topics_of_its_assignment() {
        let partitions = (0..=NAMES_MAX).map(|number| (number.to_string(), Vec::new())).collect();
        let synced = SyncGroupResponse::default().with_assignment(embedded::encode_assignment(partitions).unwrap());
        assert!(assigned(&synced).is_err_and(|error| error.to_string().contains("more than 200000 topics")));
    }
}
