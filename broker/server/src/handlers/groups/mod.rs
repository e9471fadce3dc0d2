//! Consumer group APIs:
//!
//! - discovery: FindCoordinator, for all coordinator types
//! - the classic protocol: JoinGroup, SyncGroup, Heartbeat, LeaveGroup, DescribeGroups
//! - the consumer protocol: ConsumerGroupHeartbeat, ConsumerGroupDescribe
//! - offsets: OffsetCommit, OffsetFetch, OffsetDelete
//! - administration: ListGroups, DeleteGroups
//!
//! The shared code here routes a request to its group's shard.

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

use std::collections::HashMap;
use std::pin::pin;
use std::sync::Arc;

use futures::channel::oneshot;
use futures::future::{self, Either};
use thalweg_coordinator::group::{Caller, Effect, GroupShard, OFFSETS_TOPIC, Response};
use thalweg_coordinator::{Now, ReplyKind, ReplyTo};
use thalweg_model::limits::{
    MEMBER_REQUEST_ELEMENTS_MAX, MEMBER_REQUEST_SIZE_MAX_BYTES, REPEATED_GROUP_ID_MAX_BYTES, SUBSCRIBED_NAMES_MAX,
};
use thalweg_model::metadata::ClusterLevel;
use thalweg_model::metadata::{Topic, features};
use thalweg_model::security::acl::{Operation, ResourceType, Rights};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::{GroupId as GroupName, TopicName};
use thalweg_protocol::{Encodable, StrBytes};
use thalweg_raft_types::GroupId;
use thalweg_reactor::yield_if_due;

use super::pieces::{NAME_BYTES_PER_ITEM, PIECE_SIZE_MAX};
use super::stepwise::{self, Pace};
use super::topics;
use crate::coordination::locate;
use crate::cores::Core;
use crate::request::Context;
use crate::request::acl::OPERATIONS_NOT_ASKED;

/// Memory of a request that waits for other members, on the connection's core and the shard's core together.
const WAITING_MEMBER_BYTES: usize = 8 * 1024;

/// Removes duplicate groups and keeps the order. Duplicates would let a client inflate the response without limit.
pub async fn once(context: &Context, groups: Vec<GroupName>) -> Vec<GroupName> {
    stepwise::apart(context, move || stepwise::once(groups, |id| &id.0)).await
}

/// Refuses a member's request that is too large for one step of its coordinator.
pub async fn admit<R: Send + 'static>(context: &Context, request: R) -> Result<R, ErrorCode> {
    let size = context.memory.size.get();
    if size.elements <= MEMBER_REQUEST_ELEMENTS_MAX && size.bytes <= MEMBER_REQUEST_SIZE_MAX_BYTES {
        return Ok(request);
    }
    context.discard(request).await;
    Err(ErrorCode::InvalidRequest)
}

/// Whether a group's id is short enough to be repeated for each of a request's partitions.
pub fn may_repeat(group: &str, partitions: usize) -> bool {
    group.len().saturating_mul(partitions) <= REPEATED_GROUP_ID_MAX_BYTES
}

/// The size of the pieces of a request that writes offsets. Each offset's key repeats the group's id.
pub fn piece_size(group: &str) -> usize {
    PIECE_SIZE_MAX / (1 + group.len() / (4 * NAME_BYTES_PER_ITEM))
}

/// The client's authorized operations on a group, if requested.
pub fn operations(context: &Context, asked: bool, group: &str) -> i32 {
    if asked { context.authorized_operations(ResourceType::Group, group) } else { OPERATIONS_NOT_ASKED }
}

/// Checks that the client may describe all of a group's topics.
pub async fn check_seen<'a>(context: &Context, topics: impl IntoIterator<Item = &'a str>) -> Result<(), ErrorCode> {
    let mut pace = Pace::default();
    for topic in topics {
        pace.advance().await;
        context.check_topic(Operation::Describe, topic)?;
    }
    Ok(())
}

/// Checks the size of a member's subscription, and that the client may describe its topics.
pub async fn check_subscription(context: &Context, names: Option<&[TopicName]>) -> Result<(), ErrorCode> {
    let names = names.unwrap_or_default();
    if names.len() > SUBSCRIBED_NAMES_MAX {
        return Err(ErrorCode::InvalidRequest);
    }
    check_seen(context, names.iter().map(|name| name.as_str())).await
}

/// The error message for a described group that fails [`check_seen`].
pub const DESCRIBES_HIDDEN_TOPICS: &str =
    "The group has described topic(s) that the client is not authorized to describe.";

/// Whether groups of KIP-848 are served: `group.version`.
pub fn check_modern(core: &Core) -> Result<(), ErrorCode> {
    if core.image().feature(features::GROUP_VERSION) > 0 { Ok(()) } else { Err(ErrorCode::UnsupportedVersion) }
}

/// The Raft group of the partition that a consumer group belongs to. Without `__consumer_offsets` in this node's image,
/// the group may still exist.
pub fn shard_of(core: &Core, group: &str) -> Result<GroupId, ErrorCode> {
    let found = locate::partition_of(core, OFFSETS_TOPIC, group);
    found.map(|(_, group)| group).ok_or(ErrorCode::CoordinatorNotAvailable)
}

/// Authorizes the operation `needed` on the group, then runs `handle` on the group's shard.
pub async fn ask<K, F>(context: &Context, needed: Operation, group: &str, handle: F) -> Result<K::Body, ErrorCode>
where
    K: ReplyKind<Response = Response>,
    F: FnOnce(&mut GroupShard, &Caller<K>, Now) -> Vec<Effect> + Send + 'static,
{
    context.check_group(needed, group)?;
    tell(context, group, handle).await
}

/// Like [`ask`], for a request that may wait for other members. The request's memory is released during the wait. Data
/// that the group keeps counts as state memory.
pub async fn ask_and_wait<K, F>(
    context: &Context,
    needed: Operation,
    group: &str,
    handle: F,
) -> Result<K::Body, ErrorCode>
where
    K: ReplyKind<Response = Response>,
    F: FnOnce(&mut GroupShard, &Caller<K>, Now) -> Vec<Effect> + Send + 'static,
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
            context.timeline.waiting(asked).await
        }
    }
}

/// Like [`ask`], without authorization: for requests that are already authorized, and for the broker's own events.
pub async fn tell<K, F>(context: &Context, group: &str, handle: F) -> Result<K::Body, ErrorCode>
where
    K: ReplyKind<Response = Response>,
    F: FnOnce(&mut GroupShard, &Caller<K>, Now) -> Vec<Effect> + Send + 'static,
{
    tell_if(context, group, |_, _| Ok(()), handle).await
}

/// Like [`tell`], if `check` passes on the core that owns the shard's partition. The check and `handle` are one step.
pub async fn tell_if<K, F>(
    context: &Context,
    group: &str,
    check: impl FnOnce(&Core, GroupId) -> Result<(), ErrorCode> + Send + 'static,
    handle: F,
) -> Result<K::Body, ErrorCode>
where
    K: ReplyKind<Response = Response>,
    F: FnOnce(&mut GroupShard, &Caller<K>, Now) -> Vec<Effect> + Send + 'static,
{
    let shard = shard_of(&context.core, group)?;
    let origin = Origin::of(context);
    let owner = context.core.owner(shard);
    let asked = context.core.on(owner, move |core: Core| async move {
        let hosted = core.loaded_shard::<GroupShard>(shard).await?;
        check(&core, shard)?;
        core.ask_loaded(hosted, move |shard, token, now| handle(shard, &origin.caller(token), now)).await
    });
    asked.await.unwrap_or(Err(ErrorCode::NotCoordinator))
}

/// A [`Caller`] on its way to the shard's core, which adds the token.
struct Origin {
    version: i16,
    client_id: StrBytes,
    client_host: StrBytes,
    rights: Rights,
}

impl Origin {
    fn of(context: &Context) -> Self {
        Self {
            version: context.version,
            client_id: context.client_id.clone().unwrap_or_default(),
            client_host: context.client.java_host(),
            rights: context.rights(),
        }
    }

    fn caller<K>(self, token: ReplyTo<K>) -> Caller<K> {
        let Self { version, client_id, client_host, rights } = self;
        Caller { token, version, client_id, client_host, rights }
    }
}

/// Describes a group on its shard's core, and pays for the description there.
pub async fn describe<D: Encodable + Send + 'static>(
    context: &Context,
    group: &str,
    describe: impl FnOnce(&GroupShard) -> D + Send + 'static,
) -> Result<D, ErrorCode> {
    let shard = shard_of(&context.core, group)?;
    let allowance = context.allowance();
    allowance.check()?;
    let asked = context.core.on(context.core.owner(shard), move |core: Core| async move {
        let hosted = core.shard::<GroupShard>(shard).await?;
        // The jobs for many groups can arrive together.
        yield_if_due().await;
        allowance.check()?;
        let described = describe(&hosted.shard.borrow());
        yield_if_due().await;
        allowance.pay_for(&described)?;
        Ok::<_, ErrorCode>(described)
    });
    asked.await.unwrap_or(Err(ErrorCode::NotCoordinator))
}

/// The error for each partition whose offset is rejected, by its topic's position in the request and its index.
pub type Refusals = HashMap<(usize, i32), ErrorCode>;

/// Finds a topic whose offsets the client commits, and checks that the client may read it.
pub fn find_committed(context: &Context, topic: &TopicName) -> Result<Arc<Topic>, ErrorCode> {
    // An empty name stands for an unknown topic id.
    if topic.is_empty() {
        return Err(ErrorCode::UnknownTopicOrPartition);
    }
    topics::find(context, Some(Operation::Read), false, topic, uuid::Uuid::nil())
}

/// A member that has moved here over a link finds no group of its kind, which clients take as fatal. It is told to join
/// again instead.
pub(crate) fn heartbeat_code(core: &Core, member_epoch: i32, code: i16) -> i16 {
    let has_moved = member_epoch > 0 && code == ErrorCode::GroupIdNotFound.code() && core.image().has_had_links();
    if has_moved { ErrorCode::UnknownMemberId.code() } else { code }
}

/// A link sets offsets like a client only below cluster level 7. If its node has yet to learn of that level, it must try
/// again, or its write would give the position to this site (ADR 0082).
pub fn check_is_client(context: &Context) -> Result<(), ErrorCode> {
    if context.client.is_service_itself() && context.core.image().level >= ClusterLevel::SAFEGUARDS {
        return Err(ErrorCode::CoordinatorLoadInProgress);
    }
    Ok(())
}
