//! A group's members and assignments, for every group protocol.

use bytes::Bytes;
use serde::Serialize;
use thalweg_client::group::{Names, decode_assignment, decode_subscribed_topics};
use thalweg_client::{Brokers, check_with_message, text};
use thalweg_protocol::StrBytes;
use thalweg_protocol::messages::consumer_group_describe_response::DescribedGroup as ConsumerGroup;
use thalweg_protocol::messages::describe_groups_response::DescribedGroup as ClassicGroup;
use thalweg_protocol::messages::share_group_describe_response::DescribedGroup as ShareGroup;
use thalweg_protocol::messages::streams_group_describe_response::DescribedGroup as StreamsGroup;
use thalweg_protocol::messages::{
    ConsumerGroupDescribeRequest, DescribeGroupsRequest, ShareGroupDescribeRequest, StreamsGroupDescribeRequest,
};

use super::{CLASSIC, Listed, SHARE, answer_of, ids};
use crate::coordinators::{ListRequest, ask};
use crate::{Error, Result};

const CONSUMER: &str = "Consumer";
const STREAMS: &str = "Streams";

/// The topic names in the assignments of the classic groups that are described together. Each takes about 100 bytes.
const ASSIGNED_NAMES_MAX: usize = 1_000_000;

/// A group as its coordinator describes it.
#[derive(Debug, Serialize)]
pub struct Described {
    pub group: String,
    #[serde(rename = "type")]
    pub kind: String,
    pub state: String,
    pub protocol: Option<String>,
    /// The name of the group's assignor.
    pub assignor: Option<String>,
    /// The group epoch. Classic groups do not report one.
    pub epoch: Option<i32>,
    pub assignment_epoch: Option<i32>,
    pub coordinator: i32,
    pub members: Vec<Member>,
}

#[derive(Debug, Serialize)]
pub struct Member {
    pub member: String,
    pub instance_id: Option<String>,
    pub client_id: String,
    pub host: String,
    pub epoch: Option<i32>,
    pub assigned: Vec<Assigned>,
    /// The topics subscribed by name. `None` if they are unknown, as in a classic group's rebalance.
    #[serde(skip)]
    pub subscribed: Option<Vec<String>>,
}

#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct Assigned {
    pub topic: String,
    pub partitions: Vec<i32>,
}

impl Member {
    pub fn reads(&self, topic: &str, partition: i32) -> bool {
        self.assigned.iter().any(|assigned| assigned.topic == topic && assigned.partitions.contains(&partition))
    }
}

pub async fn describe(brokers: &mut impl Brokers, groups: &[&Listed]) -> Vec<Result<Described>> {
    let classics = ask::<DescribeGroupsRequest>(brokers, &names_of(groups, CLASSIC)).await;
    let consumers = ask::<ConsumerGroupDescribeRequest>(brokers, &names_of(groups, CONSUMER)).await;
    let shares = ask::<ShareGroupDescribeRequest>(brokers, &names_of(groups, SHARE)).await;
    let applications = ask::<StreamsGroupDescribeRequest>(brokers, &names_of(groups, STREAMS)).await;

    let names = MemberNames { assigned: Names::up_to(ASSIGNED_NAMES_MAX), subscribed: Names::default() };
    let described = groups.iter().map(|listed| match listed.kind.as_str() {
        CLASSIC => answer_of(&classics, &listed.group).and_then(|group| classic(listed, group, &names)),
        CONSUMER => answer_of(&consumers, &listed.group).map(|group| consumer(listed, group)),
        SHARE => answer_of(&shares, &listed.group).map(|group| share(listed, group)),
        STREAMS => answer_of(&applications, &listed.group).map(|group| streams(listed, group)),
        // Members of other types have no partition assignments, but the group may have offsets.
        _ => Ok(base(listed, &text(listed.state.as_deref().unwrap_or_default()))),
    });
    described.collect()
}

fn names_of<'a>(groups: &[&'a Listed], kind: &str) -> Vec<&'a str> {
    groups.iter().filter(|listed| listed.kind == kind).map(|listed| listed.group.as_str()).collect()
}

/// The four requests and their responses have the same shape, and no common type.
macro_rules! describes {
    ($request:ty, $with_ids:ident, $group:ty) => {
        impl ListRequest for $request {
            type Answer = $group;

            fn naming(groups: &[&str], _: i16) -> Self {
                Self::default().$with_ids(ids(groups))
            }

            fn answers(response: Self::Response, _: &[&str]) -> Vec<(String, thalweg_client::Result<$group>)> {
                let answers = response.groups.into_iter().map(|group| {
                    let name = group.group_id.as_str().to_owned();
                    let context = format!("cannot describe group `{name}`");
                    let checked = check_with_message(&context, group.error_code, group.error_message.as_deref());
                    (name, checked.map(|()| group))
                });
                answers.collect()
            }
        }
    };
}

describes!(DescribeGroupsRequest, with_groups, ClassicGroup);
describes!(ConsumerGroupDescribeRequest, with_group_ids, ConsumerGroup);
describes!(ShareGroupDescribeRequest, with_group_ids, ShareGroup);
describes!(StreamsGroupDescribeRequest, with_group_ids, StreamsGroup);

fn base(listed: &Listed, state: &StrBytes) -> Described {
    Described {
        group: listed.group.clone(),
        kind: listed.kind.clone(),
        state: state.to_string(),
        protocol: (!listed.protocol.is_empty()).then(|| listed.protocol.clone()),
        assignor: None,
        epoch: None,
        assignment_epoch: None,
        coordinator: listed.coordinator,
        members: Vec::new(),
    }
}

/// Limits what is decoded from the bytes that members have written. Further subscriptions are unknown.
struct MemberNames {
    assigned: Names,
    subscribed: Names,
}

fn classic(listed: &Listed, group: &ClassicGroup, names: &MemberNames) -> Result<Described> {
    let consumers = group.protocol_type.as_str() == "consumer";
    let members = group.members.iter().map(|member| Member {
        member: member.member_id.to_string(),
        instance_id: member.group_instance_id.as_ref().map(StrBytes::to_string),
        client_id: member.client_id.to_string(),
        host: member.client_host.to_string(),
        epoch: None,
        assigned: if consumers { read_assignment(&member.member_assignment, &names.assigned) } else { Vec::new() },
        subscribed: if consumers { decode_subscribed_topics(&member.member_metadata, &names.subscribed) } else { None },
    });
    let members = members.collect();
    if names.assigned.are_too_many() {
        return Err(Error::TooManyAssigned { group: listed.group.clone(), names_max: ASSIGNED_NAMES_MAX });
    }

    let assignor = (!group.protocol_data.is_empty()).then(|| group.protocol_data.to_string());
    Ok(Described { assignor, members, ..base(listed, &group.group_state) })
}

fn consumer(listed: &Listed, group: &ConsumerGroup) -> Described {
    let members = group.members.iter().map(|member| Member {
        member: member.member_id.to_string(),
        instance_id: member.instance_id.as_ref().map(StrBytes::to_string),
        client_id: member.client_id.to_string(),
        host: member.client_host.to_string(),
        epoch: Some(member.member_epoch),
        assigned: assigned(
            member.assignment.topic_partitions.iter().map(|topic| (topic.topic_name.0.as_str(), &topic.partitions)),
        ),
        subscribed: Some(member.subscribed_topic_names.iter().map(|topic| topic.to_string()).collect()),
    });
    let epochs = (group.group_epoch, group.assignment_epoch);
    with_epochs(listed, &group.group_state, Some(&group.assignor_name), epochs, members.collect())
}

fn share(listed: &Listed, group: &ShareGroup) -> Described {
    let members = group.members.iter().map(|member| Member {
        member: member.member_id.to_string(),
        instance_id: None,
        client_id: member.client_id.to_string(),
        host: member.client_host.to_string(),
        epoch: Some(member.member_epoch),
        assigned: assigned(
            member.assignment.topic_partitions.iter().map(|topic| (topic.topic_name.0.as_str(), &topic.partitions)),
        ),
        subscribed: Some(member.subscribed_topic_names.iter().map(|topic| topic.to_string()).collect()),
    });
    let epochs = (group.group_epoch, group.assignment_epoch);
    with_epochs(listed, &group.group_state, Some(&group.assignor_name), epochs, members.collect())
}

/// A member reads the source topics of its active tasks.
fn streams(listed: &Listed, group: &StreamsGroup) -> Described {
    let subtopologies = || group.topology.iter().flat_map(|topology| topology.subtopologies.iter().flatten());
    let mut sources = Vec::new();
    for part in subtopologies() {
        sources.extend(part.source_topics.iter().map(|topic| topic.to_string()));
        sources.extend(part.repartition_source_topics.iter().map(|topic| topic.name.to_string()));
    }
    let members = group.members.iter().map(|member| Member {
        member: member.member_id.to_string(),
        instance_id: member.instance_id.as_ref().map(StrBytes::to_string),
        client_id: member.client_id.to_string(),
        host: member.client_host.to_string(),
        epoch: Some(member.member_epoch),
        assigned: assigned(member.assignment.active_tasks.iter().flat_map(|tasks| {
            let part = subtopologies().filter(|part| part.subtopology_id == tasks.subtopology_id);
            part.flat_map(|part| {
                part.source_topics.iter().chain(part.repartition_source_topics.iter().map(|it| &it.name))
            })
            .map(|topic| (topic.as_str(), &tasks.partitions))
        })),
        subscribed: (!sources.is_empty()).then(|| sources.clone()),
    });
    let epochs = (group.group_epoch, group.assignment_epoch);
    with_epochs(listed, &group.group_state, group.assignor_name.as_ref(), epochs, members.collect())
}

/// A group whose coordinator makes the assignments.
fn with_epochs(
    listed: &Listed,
    state: &StrBytes,
    assignor: Option<&StrBytes>,
    (epoch, assignment_epoch): (i32, i32),
    members: Vec<Member>,
) -> Described {
    Described {
        assignor: assignor.map(StrBytes::to_string),
        epoch: Some(epoch),
        assignment_epoch: Some(assignment_epoch),
        members,
        ..base(listed, state)
    }
}

fn assigned<'a>(topics: impl Iterator<Item = (&'a str, &'a Vec<i32>)>) -> Vec<Assigned> {
    let mut assigned: Vec<Assigned> = topics
        .map(|(topic, partitions)| {
            let mut partitions = partitions.clone();
            partitions.sort();
            Assigned { topic: topic.to_owned(), partitions }
        })
        .collect();
    assigned.sort_by(|a, b| a.topic.cmp(&b.topic));
    assigned
}

/// The members of a classic group write these bytes, and the broker does not check them. Damaged ones assign nothing.
fn read_assignment(bytes: &Bytes, names: &Names) -> Vec<Assigned> {
    let partitions = decode_assignment(bytes, names).unwrap_or_default();
    assigned(partitions.iter().map(|(topic, indexes)| (topic.as_str(), indexes)))
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::{Assigned, Names, read_assignment};

    #[test]
    fn an_assignment_is_read_and_damaged_bytes_assign_nothing() {
        let bytes = b"\0\x01\0\0\0\x01\0\x01t\0\0\0\x02\0\0\0\x03\0\0\0\x01\xff\xff\xff\xff";
        let assigned = [Assigned { topic: "t".to_owned(), partitions: vec![1, 3] }];
        assert_eq!(read_assignment(&Bytes::from_static(bytes), &Names::default()), assigned);
        for bytes in [&b""[..], b"\0", b"\0\0\x7f\xff\xff\xff", b"\0\x01\0\0\0\x01\0\x01t"] {
            assert_eq!(read_assignment(&Bytes::copy_from_slice(bytes), &Names::default()), [], "{bytes:?}");
        }
    }
}
