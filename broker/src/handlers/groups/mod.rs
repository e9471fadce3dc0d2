//! What the group APIs share: finding the shard that a group belongs to, and asking it.

pub(crate) mod k08_offset_commit;
pub(crate) mod k09_offset_fetch;
pub(crate) mod k10_find_coordinator;
pub(crate) mod k11_join_group;
pub(crate) mod k12_heartbeat;
pub(crate) mod k13_leave_group;
pub(crate) mod k14_sync_group;
pub(crate) mod k15_describe_groups;
pub(crate) mod k16_list_groups;
pub(crate) mod k42_delete_groups;
pub(crate) mod k47_offset_delete;
pub(crate) mod k68_consumer_group_heartbeat;
pub(crate) mod k69_consumer_group_describe;
pub mod topic_ids;

use std::collections::{HashMap, HashSet};
use std::pin::pin;
use std::rc::Rc;

use futures::channel::oneshot;
use futures::future::{self, Either};
use thalweg_coordinator::group::{Caller, Effect, GroupShard, OFFSETS_TOPIC, Response};
use thalweg_model::metadata::features;
use thalweg_model::security::acl::{Operation, ResourceType};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::TopicName;
use thalweg_protocol::{PartitionIndex, StrBytes, TimestampMs};
use thalweg_raft_types::GroupId;

use super::{coordinators, topics};
use crate::cores::Core;
use crate::dispatch::Context;
use crate::security::acl::OPERATIONS_NOT_ASKED;

/// What a member holds that waits for the others, on the core of its connection and on that of its group.
const WAITING_MEMBER_BYTES: usize = 8 * 1024;

/// Each group once, in the order in which they were named: an answer for each time would be as large as the client likes.
pub fn once<T>(mut groups: Vec<T>, id: impl Fn(&T) -> &StrBytes) -> Vec<T> {
    let mut seen = HashSet::new();
    groups.retain(|group| seen.insert(id(group).clone()));
    groups
}

/// What the client may do with a group; not said unless asked for.
pub fn operations(context: &Context, asked: bool, group: &str) -> i32 {
    if asked { context.authorized_operations(ResourceType::Group, group) } else { OPERATIONS_NOT_ASKED }
}

/// Whether the client may see all these topics: that of a group which it asks about, or is a member of.
pub fn check_seen<'a>(context: &Context, topics: impl IntoIterator<Item = &'a str>) -> Result<(), ErrorCode> {
    topics.into_iter().try_for_each(|topic| context.check_topic(Operation::Describe, topic))
}

/// What is told instead, where it may not.
pub const DESCRIBES_HIDDEN_TOPICS: &str =
    "The group has described topic(s) that the client is not authorized to describe.";

/// Whether groups of KIP-848 are served: `group.version`.
pub fn check_modern(core: &Core) -> Result<(), ErrorCode> {
    if core.image().feature(features::GROUP_VERSION) > 0 { Ok(()) } else { Err(ErrorCode::UnsupportedVersion) }
}

/// The Raft group of the partition that a consumer group belongs to.
pub fn shard_of(core: &Core, group: &str) -> Result<GroupId, ErrorCode> {
    let found = coordinators::partition_of(core, OFFSETS_TOPIC, group);
    found.map(|(_, group)| group).ok_or(ErrorCode::CoordinatorNotAvailable)
}

/// Has a group's shard handle an event, if the client may do with the group what is `needed`.
pub async fn ask<F>(context: &Context, needed: Operation, group: &str, handle: F) -> Result<Response, ErrorCode>
where
    F: FnOnce(&mut GroupShard, &Caller, TimestampMs) -> Vec<Effect> + Send + 'static,
{
    context.check_group(needed, group)?;
    tell(context, group, handle).await
}

/// The same for what may be answered only once other members of the group have done something. Until then nothing is held of the request:
/// what the group keeps of it counts as state.
pub async fn ask_and_wait<F>(
    context: &Context,
    needed: Operation,
    group: &str,
    handle: F,
) -> Result<Response, ErrorCode>
where
    F: FnOnce(&mut GroupShard, &Caller, TimestampMs) -> Vec<Effect> + Send + 'static,
{
    if !context.memory.may_wait(&context.core.budgets.waiting, WAITING_MEMBER_BYTES) {
        return Err(ErrorCode::CoordinatorNotAvailable);
    }
    let (taken, was_taken) = oneshot::channel::<()>();
    let asked = pin!(ask(context, needed, group, move |shard, caller, now| {
        let effects = handle(shard, caller, now);
        drop(taken);
        effects
    }));
    match future::select(asked, was_taken).await {
        Either::Left((answer, _)) => answer,
        Either::Right((_, asked)) => {
            context.memory.let_go();
            asked.await
        }
    }
}

/// The same for what the broker does of its own accord.
pub async fn tell<F>(context: &Context, group: &str, handle: F) -> Result<Response, ErrorCode>
where
    F: FnOnce(&mut GroupShard, &Caller, TimestampMs) -> Vec<Effect> + Send + 'static,
{
    let shard = shard_of(&context.core, group)?;
    let (version, client_id) = (context.version, context.client_id.clone().unwrap_or_default());
    // Java's form of an address, which is what DescribeGroups shows.
    let client_host = StrBytes::from_string(format!("/{}", context.client.address.ip()));
    let rights = context.rights();
    let owner = context.core.owner(shard);
    let asked = context.core.on(owner, move |core: Rc<Core>| {
        core.ask_shard(shard, move |shard: &mut GroupShard, token, now| {
            handle(shard, &Caller { token, version, client_id, client_host, rights }, now)
        })
    });
    asked.await.unwrap_or(Err(ErrorCode::NotCoordinator))
}

/// Partitions whose offsets are not taken, and why.
pub type Refusals = HashMap<(TopicName, i32), ErrorCode>;

/// Why offsets of a partition are not kept: the client may not read its topic, or there is none.
pub fn check_partition(context: &Context, topic: &TopicName, index: i32) -> Result<(), ErrorCode> {
    // A topic by an unknown id.
    if topic.is_empty() {
        return Err(ErrorCode::UnknownTopicOrPartition);
    }
    let topic = topics::find(context, Some(Operation::Read), false, topic, uuid::Uuid::nil())?;
    topic.partition(PartitionIndex(index)).map(drop).ok_or(ErrorCode::UnknownTopicOrPartition)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_asks_twice_is_answered_once() {
        let asked = ["b", "a", "b", "b", "c", "a"].map(StrBytes::from_static_str).to_vec();
        assert_eq!(once(asked, |id| id), ["b", "a", "c"].map(StrBytes::from_static_str));
    }
}
