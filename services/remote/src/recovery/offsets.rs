//! A cut has the groups' offsets, but not their coordinators' logs. The recovery of such a log cannot continue from the
//! store, so its preview shows the offsets to the operator.

use std::collections::BTreeSet;

use thalweg_messages::remote::{StoredOffsets, UnsetOffset};
use thalweg_model::internal_topics::OFFSETS_TOPIC;
use thalweg_model::metadata::{ClusterImage, PartitionInfo};
use thalweg_protocol::PartitionIndex;
use thalweg_raft_types::GroupId;
use thalweg_replica::replication::cut::{coordinator_of, share_coordinator_of};
use thalweg_service::cluster::Cluster as _;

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
            cut.surroundings.as_ref().is_some_and(|surroundings| surroundings.has_stale_share_groups)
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

/// The cut's offsets that depend on this log, in the topics that still exist. None lies beyond a later fork.
fn offsets_in(cut: &Point, round: u64, image: &ClusterImage, log: GroupId) -> Vec<UnsetOffset> {
    let is_log = |info: Option<&PartitionInfo>| info.is_some_and(|info| info.group == log);
    let mut offsets = Vec::new();
    let mut add = |group: &str, is_share: bool, topic: &str, partition: i32, offset: i64| {
        let info = image.topic(topic).and_then(|topic| topic.partition(PartitionIndex(partition)));
        let fork = info.and_then(|info| info.forks.offset_after_round(round));
        let offset = fork.map_or(offset, |fork| offset.min(fork.0));
        offsets.push(UnsetOffset { group: group.to_owned(), is_share, topic: topic.to_owned(), partition, offset });
    };

    // An offset of a deleted topic would skip records of its namesake.
    let existing = cut.topics.iter().filter(|saved| saved.id.is_some_and(|id| image.topic_by_id(id).is_some()));
    let names: BTreeSet<&String> = existing.map(|saved| &saved.name).collect();
    for (group, topics) in cut.groups.iter().filter(|(group, _)| is_log(coordinator_of(image, group))) {
        for (topic, partitions) in topics.iter().filter(|(topic, _)| names.contains(topic)) {
            for (partition, committed) in partitions {
                add(group, false, topic, *partition, committed.offset);
            }
        }
    }

    for (group, topics) in cut.surroundings.iter().flat_map(|surroundings| &surroundings.share_groups) {
        // Without its group coordinator's record, no later cut finds a share group's start offsets.
        let is_listed_here = is_log(coordinator_of(image, group));
        for (id, partitions) in topics {
            let Some(topic) = image.topic_by_id(*id) else { continue };
            for (partition, start) in partitions {
                if is_listed_here || is_log(share_coordinator_of(image, group, *id, *partition)) {
                    add(group, true, &topic.name, *partition, start.offset);
                }
            }
        }
    }
    offsets
}
