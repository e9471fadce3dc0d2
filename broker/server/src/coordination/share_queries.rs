//! Queries and changes of a share group across this node's cores.

use std::collections::HashMap;

use thalweg_cluster::requests::share::{Kept, ShareName};
use thalweg_coordinator::group::{GroupShard, OFFSETS_TOPIC};
use thalweg_coordinator::share::partition::KeptState;
use thalweg_coordinator::share::{STATE_TOPIC, ShareStateShard, StateKey};
use thalweg_model::metadata::ClusterImage;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::{NodeId, PartitionIndex, StrBytes};
use thalweg_raft_types::GroupId;
use thalweg_reactor::{join_all, join_bounded};
use thalweg_replica::collections::Grouped;
use thalweg_replica::partition::Partition;

use super::locate;
use crate::clients::share_sessions::TopicIndex;
use crate::cores::Core;

/// The Raft group of a partition.
pub fn locate(image: &ClusterImage, (topic, index): TopicIndex) -> Result<GroupId, ErrorCode> {
    let topic = image.topic_by_id(topic).ok_or(ErrorCode::UnknownTopicId)?;
    topic.partition(PartitionIndex(index)).map(|info| info.group).ok_or(ErrorCode::UnknownTopicOrPartition)
}

/// Whether the share group has members, according to this node's coordinator. Fails for an unknown group.
pub async fn has_members_here(core: &Core, group: &StrBytes) -> Result<bool, ErrorCode> {
    ask_here(core, group, GroupShard::share_group_has_members).await
}

/// Whether a share group can be created with this id, according to this node's coordinator.
pub async fn is_id_free_here(core: &Core, group: &StrBytes) -> Result<bool, ErrorCode> {
    ask_here(core, group, GroupShard::is_id_free).await
}

async fn ask_here(
    core: &Core,
    group: &StrBytes,
    ask: fn(&GroupShard, &str) -> Result<bool, ErrorCode>,
) -> Result<bool, ErrorCode> {
    let (_, shard) = locate::partition_of(core, OFFSETS_TOPIC, group).ok_or(ErrorCode::CoordinatorNotAvailable)?;
    let group = group.clone();
    let asked = core.on(core.owner(shard), move |core: Core| async move {
        let hosted = core.shard::<GroupShard>(shard).await?;
        ask(&hosted.shard.borrow(), &group)
    });
    asked.await.unwrap_or(Err(ErrorCode::NotCoordinator))
}

/// A share-partition's stored state, and the epoch of the leader that wrote it. Fails unless this node coordinates it.
pub async fn state_here(core: &Core, key: StateKey) -> Result<Option<(KeptState, i32)>, ErrorCode> {
    let found = locate::partition_of(core, STATE_TOPIC, &key.coordinator_key());
    let (_, shard) = found.ok_or(ErrorCode::CoordinatorNotAvailable)?;
    let asked = core.on(core.owner(shard), move |core: Core| async move {
        let hosted = core.shard::<ShareStateShard>(shard).await?;
        let shard = hosted.shard.borrow();
        shard.check_serving()?;
        let found = shard.of_group(&key.group).find(|(other, _)| **other == key);
        Ok(found.map(|(_, state)| (state.kept.clone(), state.leader_epoch)))
    });
    asked.await.unwrap_or(Err(ErrorCode::NotCoordinator))
}

/// A group's stored state in the partitions of the state topic that this node leads, without the batches.
pub async fn states_here(core: &Core, group: &StrBytes) -> Result<Vec<Kept>, ErrorCode> {
    let parts = locate::all_shards(core, STATE_TOPIC).into_iter().map(|(owner, shards)| {
        let group = group.clone();
        core.on(owner, move |core| states_of(core, shards, group))
    });
    let mut all = Vec::new();
    for part in join_all(parts).await {
        all.extend(part.unwrap_or(Err(ErrorCode::NotCoordinator))?);
    }
    Ok(all)
}

async fn states_of(core: Core, shards: Vec<GroupId>, group: StrBytes) -> Result<Vec<Kept>, ErrorCode> {
    let mut found = Vec::new();
    for hosted in core.shards::<ShareStateShard>(&shards).await? {
        let shard = hosted.shard.borrow();
        shard.check_serving()?;
        for (key, state) in shard.of_group(&group) {
            let summary = KeptState { batches: Vec::new(), ..state.kept };
            found.push((ShareName::without_group(key), summary, state.leader_epoch));
        }
    }
    Ok(found)
}

/// The part of [`forget`] for the state partitions that this node leads.
pub async fn forget_here(core: &Core, group: &StrBytes, topic: Option<uuid::Uuid>) -> Result<(), ErrorCode> {
    let parts = locate::all_shards(core, STATE_TOPIC).into_iter().map(|(owner, shards)| {
        let group = group.clone();
        core.on(owner, move |core| forget_in(core, shards, group, topic))
    });
    for part in join_all(parts).await {
        part.unwrap_or(Err(ErrorCode::NotCoordinator))?;
    }
    Ok(())
}

async fn forget_in(
    core: Core,
    shards: Vec<GroupId>,
    group: StrBytes,
    topic: Option<uuid::Uuid>,
) -> Result<(), ErrorCode> {
    let deletions = shards.into_iter().map(|shard| {
        let group = group.clone();
        core.clone().ask_shard(shard, move |shard: &mut ShareStateShard, token, now| {
            shard.delete(|key| key.group == group && topic.is_none_or(|id| key.topic == id), Some(token), now.date)
        })
    });
    join_all(deletions).await.into_iter().try_for_each(|deleted| deleted?)
}

/// Invalidates a group's in-memory share state on all cores of this node.
pub async fn reload_here(core: &Core, group: &StrBytes, topic: Option<uuid::Uuid>) -> Result<(), ErrorCode> {
    let reloads = core.cores().map(|owner| {
        let group = group.clone();
        core.on(owner, move |core: Core| async move { core.reload_shares(&group, topic) })
    });
    join_all(reloads).await.into_iter().try_for_each(|done| done.map_err(|_| ErrorCode::NotCoordinator))
}

/// The high watermarks of partitions. A partition is omitted if its leader does not report one.
pub async fn ends(core: &Core, of: Vec<TopicIndex>) -> HashMap<TopicIndex, i64> {
    let image = core.image();
    let mut by_node = Grouped::<NodeId, TopicIndex>::default();
    for (topic, index) in of {
        let found = image.topic_by_id(topic).and_then(|topic| topic.partition(PartitionIndex(index)));
        if let Some(node) = found.and_then(|info| core.peers.leader_of(info).node) {
            by_node.push(node, (topic, index));
        }
    }
    let asked = by_node.into_iter().map(|(node, of)| async move {
        let ends = if node == core.shared.config.node_id {
            ends_here(core, &of).await
        } else {
            core.ask_for_ends(node, of.clone()).await.unwrap_or_default()
        };
        of.into_iter().zip(ends).filter(|(_, end)| *end >= 0).collect::<Vec<_>>()
    });
    join_all(asked).await.into_iter().flatten().collect()
}

/// The high watermarks on this node; -1 for a partition that it does not lead.
pub async fn ends_here(core: &Core, of: &[TopicIndex]) -> Vec<i64> {
    let image = core.image();
    let ends = of.iter().map(|partition| {
        let found = locate(&image, *partition);
        async move {
            let Ok(group) = found else { return -1 };
            let end = core.on(core.owner(group), move |core: Core| async move {
                core.replicas.prove_leadership(group).await.ok()?;
                let end = |partition: &mut Partition| partition.serves().then(|| partition.high_watermark().0);
                core.with_partition(group, end).flatten()
            });
            end.await.ok().flatten().unwrap_or(-1)
        }
    });
    join_bounded(ends).await
}
