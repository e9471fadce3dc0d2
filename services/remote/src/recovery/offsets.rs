//! A cut has the groups' offsets, but not their coordinators' logs. The recovery of such a log cannot continue from the
//! store, so its preview shows the offsets to the operator.

use std::collections::BTreeMap;

use thalweg_messages::remote::{StoredOffset, StoredOffsets, UnknownOffsets, UnsetOffset};
use thalweg_model::internal_topics::OFFSETS_TOPIC;
use thalweg_model::metadata::{ClusterImage, PartitionInfo};
use thalweg_protocol::PartitionIndex;
use thalweg_raft_types::GroupId;
use thalweg_replica::replication::cut::{coordinator_of, share_coordinator_of};
use thalweg_service::cluster::Cluster as _;
use uuid::Uuid;

use super::search::within_preview_time;
use crate::node::Shared;
use crate::point::Point;
use crate::{Error, Result, Site};

/// The offsets in the newest cut that has read this coordinator's partition. `None` if it had none.
pub(crate) async fn preview_offsets<S: Site>(
    shared: &Shared<S>,
    partition: Option<&(String, i32)>,
) -> Result<Option<StoredOffsets>> {
    let Some((topic, index)) = partition else { return Ok(None) };
    let image = shared.site.image();
    let info = image.topic(topic).and_then(|topic| topic.partition(PartitionIndex(*index)));
    let log = info.ok_or_else(|| Error::Unavailable("this node does not know the partition yet".to_owned()))?.group;
    let Some(owner) = image.remote.owner else { return Ok(None) };

    let is_stale = |cut: &Point| {
        if topic == OFFSETS_TOPIC {
            usize::try_from(*index).is_ok_and(|index| cut.stale_offsets.contains_key(&index))
        } else {
            has_stale_share_groups(cut)
        }
    };
    let searching = async {
        shared.bucket.check_mark(owner).await?;
        let mut files = shared.bucket.cuts_and_backups(owner).await?;
        while let Some((round, cut)) = shared.take_newest(&mut files).await? {
            let end_offset = cut.coordinator_ends.get(&log.0).copied();
            if end_offset.is_some() || !is_stale(&cut) {
                let offsets = offsets_in(&cut, round, &image, log);
                return Ok(Some(StoredOffsets { taken_ms: cut.taken_ms, end_offset, offsets }));
            }
        }
        Ok(None)
    };
    let found = within_preview_time(shared, searching).await?;
    Ok(found.filter(|stored| !stored.offsets.is_empty()))
}

/// The latest offset in the folder's cuts of each group in each partition. The caller leaves out those that stay.
pub(crate) async fn preview_all_offsets<S: Site>(shared: &Shared<S>, folder: Option<u64>) -> Result<UnknownOffsets> {
    let owner = folder.map_or_else(|| shared.owner(), Ok)?;
    let searching = async {
        shared.bucket.check_mark(owner).await?;
        let mut files = shared.bucket.cuts_and_backups(owner).await?;
        let mut latest = BTreeMap::new();
        while let Some((_, cut)) = shared.take_newest(&mut files).await? {
            for stored in all_offsets_in(&cut) {
                let key = (stored.offset.group.clone(), stored.topic_id, stored.offset.partition);
                latest.entry(key).or_insert(stored);
            }
            if cut.stale_offsets.is_empty() && !has_stale_share_groups(&cut) {
                break;
            }
        }
        Ok(latest.into_values().collect())
    };

    let offsets = within_preview_time(shared, searching).await?;
    Ok(UnknownOffsets { offsets, ..UnknownOffsets::default() })
}

fn has_stale_share_groups(cut: &Point) -> bool {
    cut.surroundings.as_ref().is_some_and(|surroundings| surroundings.has_stale_share_groups)
}

/// The cut's offsets that depend on this log, in the topics that still exist. None lies beyond a later fork.
fn offsets_in(cut: &Point, round: u64, image: &ClusterImage, log: GroupId) -> Vec<UnsetOffset> {
    let is_log = |info: Option<&PartitionInfo>| info.is_some_and(|info| info.group == log);
    let mut offsets = Vec::new();
    for StoredOffset { topic_id, mut offset } in all_offsets_in(cut) {
        // An offset of a deleted topic or a lost partition would skip records of its namesake.
        let topic = image.topic_by_id(topic_id);
        let Some(info) = topic.and_then(|topic| topic.partition(PartitionIndex(offset.partition))) else { continue };

        // Without its group coordinator's record, no later cut finds a share group's start offsets.
        let is_listed_here = is_log(coordinator_of(image, &offset.group));
        let is_kept_here =
            offset.is_share && is_log(share_coordinator_of(image, &offset.group, topic_id, offset.partition));
        if !is_listed_here && !is_kept_here {
            continue;
        }

        if let Some(fork) = info.forks.offset_after_round(round) {
            offset.offset = offset.offset.min(fork.0);
        }
        offsets.push(offset);
    }
    offsets
}

/// The offsets of the cut's consumer groups and share groups.
fn all_offsets_in(cut: &Point) -> Vec<StoredOffset> {
    let ids: BTreeMap<&str, Uuid> = cut.topics.iter().filter_map(|saved| Some((&*saved.name, saved.id?))).collect();
    let names: BTreeMap<Uuid, &str> = ids.iter().map(|(name, id)| (*id, *name)).collect();

    let mut offsets = Vec::new();
    let mut add = |group: &str, is_share: bool, topic_id: Uuid, topic: &str, partition: i32, offset: i64| {
        let offset = UnsetOffset { group: group.to_owned(), is_share, topic: topic.to_owned(), partition, offset };
        offsets.push(StoredOffset { topic_id, offset });
    };

    for (group, topics) in &cut.groups {
        for (topic, partitions) in topics {
            let Some(id) = ids.get(topic.as_str()) else { continue };
            for (partition, committed) in partitions {
                add(group, false, *id, topic, *partition, committed.offset);
            }
        }
    }
    for (group, topics) in cut.surroundings.iter().flat_map(|surroundings| &surroundings.share_groups) {
        for (id, partitions) in topics {
            let Some(topic) = names.get(id) else { continue };
            for (partition, start) in partitions {
                add(group, true, *id, topic, *partition, start.offset);
            }
        }
    }
    offsets
}
