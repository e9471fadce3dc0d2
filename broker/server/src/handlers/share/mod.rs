//! Share group APIs (KIP-932):
//!
//! - membership: ShareGroupHeartbeat, ShareGroupDescribe
//! - records: ShareFetch, ShareAcknowledge
//! - offsets: DescribeShareGroupOffsets, AlterShareGroupOffsets, DeleteShareGroupOffsets
//! - the share coordinator: InitializeShareGroupState, ReadShareGroupState, WriteShareGroupState,
//!   DeleteShareGroupState, ReadShareGroupStateSummary
//!
//! The shared code here acknowledges and releases records, and looks up stored state.

pub mod fetch;
pub(crate) mod k76_share_group_heartbeat;
pub(crate) mod k77_share_group_describe;
pub(crate) mod k78_share_fetch;
pub(crate) mod k79_share_acknowledge;
pub(crate) mod k83_initialize_share_group_state;
pub(crate) mod k84_read_share_group_state;
pub(crate) mod k85_write_share_group_state;
pub(crate) mod k86_delete_share_group_state;
pub(crate) mod k87_read_share_group_state_summary;
pub(crate) mod k90_describe_share_group_offsets;
pub(crate) mod k91_alter_share_group_offsets;
pub(crate) mod k92_delete_share_group_offsets;
pub mod state;

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::time::{Duration, Instant};

use thalweg_coordinator::Now;
use thalweg_coordinator::group::{Caller, Effect, GroupShard, replies};
use thalweg_coordinator::share::partition::Acknowledgement;
use thalweg_coordinator::share::{Ask, STATE_TOPIC, StateKey};
use thalweg_model::limits::{SHARE_BATCHES_MAX, SHARE_SESSION_PARTITIONS_MAX};
use thalweg_model::metadata::features;
use thalweg_model::security::acl::Operation;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::{GroupId as GroupName, TopicName};
use thalweg_protocol::{PartitionIndex, StrBytes};
use thalweg_raft_types::GroupId;
use thalweg_reactor::{join_bounded, within, yield_if_due};

use super::{groups, stepwise, topics};
use crate::clients::ConnectionName;
use crate::clients::share_sessions::{Member, TopicIndex};
use crate::coordination::share_queries::locate;
use crate::cores::Core;
use crate::cores::large_memory::{Reserve, Share};
use crate::creation;
use crate::request::Context;

/// Members choose their own ids. The limit is Kafka's: the length of a UUID as text.
pub const MEMBER_ID_LENGTH_MAX: usize = 36;

/// Maximum time that a heartbeat waits for initialization. It is far below the session timeout, so the member stays in
/// the group.
const BEGIN_TIME_MAX: Duration = Duration::from_secs(5);

/// Whether share groups are served: `share.version`.
pub fn check_enabled(core: &Core) -> Result<(), ErrorCode> {
    if core.image().feature(features::SHARE_VERSION) > 0 { Ok(()) } else { Err(ErrorCode::UnsupportedVersion) }
}

/// Identifies the member and authorizes it for the group. A missing group id or member id is INVALID_REQUEST.
pub fn member(context: &Context, group: Option<GroupName>, member: Option<StrBytes>) -> Result<Member, ErrorCode> {
    let group = group.map(|group| group.0).ok_or(ErrorCode::InvalidRequest)?;
    context.check_group(Operation::Read, &group)?;
    let id = member.filter(|id| (1..=MEMBER_ID_LENGTH_MAX).contains(&id.len())).ok_or(ErrorCode::InvalidRequest)?;
    // Copy the ids, so that stored state does not pin the request's frame.
    let own = |text: &StrBytes| StrBytes::from_string(text.to_string());
    Ok(Member { group: own(&group), id: own(&id) })
}

/// Refuses more partitions than a session can have, and a group's id that is too long to be in the key of each.
pub fn check_count(member: &Member, partitions: usize) -> Result<(), ErrorCode> {
    let fits = partitions <= SHARE_SESSION_PARTITIONS_MAX && groups::may_repeat(&member.group, partitions);
    if fits { Ok(()) } else { Err(ErrorCode::InvalidRequest) }
}

/// Like [`locate`], and checks that the client may read the topic.
pub fn find(context: &Context, (topic, index): TopicIndex) -> Result<GroupId, ErrorCode> {
    let topic = topics::find(context, Some(Operation::Read), true, &TopicName::default(), topic)?;
    topic.partition(PartitionIndex(index)).map(|info| info.group).ok_or(ErrorCode::UnknownTopicOrPartition)
}

/// A member's acknowledgements for one partition.
#[derive(Clone, Debug)]
pub struct Acknowledged {
    pub partition: TopicIndex,
    pub batches: Vec<Acknowledgement>,
    /// Whether the acknowledgements may renew acquisition locks (KIP-1222).
    pub renews: bool,
}

/// Applies acknowledgements, and returns each partition's result once they are durable. If no partition has any
/// acknowledgements, the result is empty, as in Kafka.
pub async fn acknowledge(
    context: &Context,
    member: &Member,
    mut all: Vec<Acknowledged>,
) -> Vec<(TopicIndex, ErrorCode)> {
    if all.iter().all(|it| it.batches.is_empty()) {
        all.clear();
    }
    let answers = all.into_iter().map(|Acknowledged { partition, batches, renews }| {
        let found = find(context, partition);
        let key = StateKey { group: member.group.clone(), topic: partition.0, partition: partition.1 };
        let id = member.id.clone();
        async move {
            let group = match found {
                Ok(group) => group,
                Err(code) => return (partition, code),
            };
            let owner = context.core.owner(group);
            let asked = context.core.on(owner, move |core| acknowledge_here(core, group, key, id, batches, renews));
            let result = asked.await.unwrap_or(Err(ErrorCode::NotLeaderOrFollower));
            (partition, result.err().unwrap_or(ErrorCode::None))
        }
    });
    join_bounded(answers).await
}

async fn acknowledge_here(
    core: Core,
    group: GroupId,
    key: StateKey,
    member: StrBytes,
    batches: Vec<Acknowledgement>,
    renews: bool,
) -> Result<(), ErrorCode> {
    if batches.is_empty() {
        return Ok(());
    }
    // The jobs for many partitions can arrive together.
    yield_if_due().await;
    if batches.len() > SHARE_BATCHES_MAX || !Acknowledgement::are_valid(&batches, renews) {
        return Err(ErrorCode::InvalidRequest);
    }
    // A share-partition that this leader has not loaded has no acquired records.
    core.coordination.shares.get(group, &key.group).ok_or(ErrorCode::UnknownTopicOrPartition)?;
    let hosted = core.share_partition(group, &key).await?;
    let limits = core.share_settings(&key.group).limits;
    let change = hosted.with(|share| {
        share.set_limits(limits);
        share.acknowledge(&member, &batches, renews, core.now().monotonic)
    })??;
    if limits.backoff.is_some() {
        core.coordination.shares.alarm.set(hosted.next_deadline());
    }
    let Some(change) = change else { return Ok(()) };
    let written = core.keep_share(&hosted, change);
    // Other members can now acquire the released records.
    hosted.wake();
    written.await.unwrap_or(Err(ErrorCode::NotLeaderOrFollower))
}

/// Ends a share session after the connection that opened it has closed (Kafka's `ConnectionDisconnectListener`). The
/// member's records are released at once.
pub fn end_session(core: &Core, member: Member, connection: ConnectionName) {
    // A shutdown releases all locks anyway.
    if core.shared.is_stopping() {
        return;
    }
    core.tell(member.home(core.shared.cores), move |core| {
        let partitions = core.clients.share_sessions.borrow_mut().disconnected(&member, connection);
        thalweg_reactor::spawn(async move { release(&core, &member, partitions).await }).detach();
    });
}

/// Releases a member's acquired records after its session ends.
pub async fn release(core: &Core, member: &Member, partitions: Vec<TopicIndex>) {
    let image = core.image();
    let found = partitions.into_iter().filter_map(|partition| Some((partition, locate(&image, partition).ok()?)));
    let released = found.map(|(_, group)| {
        let member = member.clone();
        core.on(core.owner(group), move |core| release_here(core, group, member))
    });
    join_bounded(released).await;
}

async fn release_here(core: Core, group: GroupId, member: Member) {
    let Some(hosted) = core.coordination.shares.get(group, &member.group) else { return };
    let limits = core.share_settings(&member.group).limits;
    let released = hosted.with(|share| {
        share.set_limits(limits);
        share.release_member(&member.id, core.now().monotonic)
    });
    core.coordination.shares.alarm.set(hosted.next_deadline());
    if let Ok(Some(change)) = released {
        let written = core.keep_share(&hosted, change);
        hosted.wake();
        // A failed write is harmless: the records are also available after a reload.
        let _ = written.await;
    }
    // After a failure the next fetch skips them.
    let _ = fetch::skip_gaps(&core, &hosted).await;
}

/// Initializes share-partitions: `subscribed` without a start offset, and `added` at offset 0. Returns the added ones
/// that failed or timed out. A later heartbeat retries both kinds.
pub async fn begin(
    context: &Context,
    group: &StrBytes,
    subscribed: Vec<TopicIndex>,
    added: Vec<TopicIndex>,
) -> HashSet<TopicIndex> {
    let mut pending: HashSet<TopicIndex> = added.iter().copied().collect();
    if (subscribed.is_empty() && added.is_empty())
        || creation::ensure_internal(&context.core, STATE_TOPIC).await.is_err()
    {
        return pending;
    }
    let subscribed = subscribed.into_iter().map(|of| (of, Ask::Begin));
    let added = added.into_iter().map(|of| (of, Ask::BeginAt { start_offset: 0, leader_epoch: 0 }));
    let deadline = Instant::now() + BEGIN_TIME_MAX;
    let asked = subscribed.chain(added).map(|((topic, partition), ask)| async move {
        let time_left = deadline.checked_duration_since(Instant::now())?;
        let key = StateKey { group: group.clone(), topic, partition };
        let result = within(time_left, context.core.share_state(&key, ask)).await?;
        // A fenced request means that a leader already uses the state.
        matches!(result, Ok(_) | Err(ErrorCode::FencedLeaderEpoch)).then_some((topic, partition))
    });
    let begun: Vec<TopicIndex> = join_bounded(asked).await.into_iter().flatten().collect();
    for partition in &begun {
        pending.remove(partition);
    }
    if let Err(code) = note_begun(context, group, begun, false).await {
        tracing::debug!(group = &**group, %code, "cannot record a share group's initialized partitions");
    }
    pending
}

/// Records the initialized partitions in the group. With `create`, a missing group is created.
pub async fn note_begun(
    context: &Context,
    group: &StrBytes,
    partitions: Vec<TopicIndex>,
    create: bool,
) -> Result<(), ErrorCode> {
    if partitions.is_empty() {
        return Ok(());
    }
    let id = group.clone();
    note(context, group, move |shard, caller, now| shard.share_begun(&id, &partitions, create, caller, now)).await
}

/// Creates a missing group, and lets it account for these topics. State without a group could never be deleted.
pub async fn note_topics(context: &Context, group: &StrBytes, topics: BTreeSet<uuid::Uuid>) -> Result<(), ErrorCode> {
    if topics.is_empty() {
        return Ok(());
    }
    let id = group.clone();
    note(context, group, move |shard, caller, now| shard.share_introduced(&id, &topics, caller, now)).await
}

async fn note<F>(context: &Context, group: &StrBytes, change: F) -> Result<(), ErrorCode>
where
    F: FnOnce(&mut GroupShard, &Caller<replies::ShareKept>, Now) -> Vec<Effect> + Send + 'static,
{
    match groups::tell(context, group, change).await? {
        0 => Ok(()),
        code => Err(ErrorCode::from_code(code).unwrap_or(ErrorCode::UnknownServerError)),
    }
}

/// A deletion's memory for one partition: its state, its place in several lists, and the proof of its leader.
const STORED_PARTITION_BYTES: usize = 512;
/// A larger group's state is collected again, once its memory is paid for.
const USUAL_PARTITIONS: usize = 256;

/// The partitions for which a group has state.
struct StoredPartitions {
    by_topic: BTreeMap<uuid::Uuid, Vec<TopicIndex>>,
    _memory: Share,
}

async fn stored_partitions(context: &Context, group: &StrBytes) -> Result<StoredPartitions, ErrorCode> {
    let (core, large) = (&context.core, &context.core.shared.large_memory);
    let mut paid_bytes = USUAL_PARTITIONS * STORED_PARTITION_BYTES;
    let (states, memory) = loop {
        let memory = large.take_response(Reserve::Medium, paid_bytes).await;
        let states = core.with_share_coordinators(core.share_states(group)).await?;
        let needed_bytes = (states.len() * STORED_PARTITION_BYTES).min(large.one_max_bytes);
        if needed_bytes <= paid_bytes {
            break (states, memory);
        }
        // The states are dropped during the wait.
        paid_bytes = needed_bytes;
    };

    core.image_with(states.iter().map(|(name, ..)| (name.topic, name.partition))).await?;
    let mut by_topic = BTreeMap::<_, Vec<_>>::new();
    stepwise::map(states, |(name, ..)| by_topic.entry(name.topic).or_default().push((name.topic, name.partition)))
        .await;
    Ok(StoredPartitions { by_topic, _memory: memory })
}

/// Deletes all share state of a group.
pub async fn forget_group(context: &Context, group: &StrBytes) -> Result<(), ErrorCode> {
    let stored = stored_partitions(context, group).await?;
    let partitions: Vec<TopicIndex> = stored.by_topic.values().flatten().copied().collect();
    context.core.with_share_coordinators(forget(context, group, None, &partitions)).await
}

/// Deletes a group's state for one topic or for all. `partitions` are those that have state.
async fn forget(
    context: &Context,
    group: &StrBytes,
    topic: Option<uuid::Uuid>,
    partitions: &[TopicIndex],
) -> Result<(), ErrorCode> {
    let core = &context.core;
    core.reload_share_group(group, topic, partitions).await?;
    core.forget_share_states(group, topic).await?;
    core.reload_share_group(group, topic, partitions).await?;
    if let Some(topic) = topic {
        let id = group.clone();
        note(context, group, move |shard, caller, now| shard.share_forgotten(&id, topic, caller, now)).await?;
    }
    Ok(())
}
