//! The losses that follow from a cut's content, and from the groups of this cluster. Sans-IO.

use std::collections::BTreeMap;

use thalweg_messages::loss::{Loss, LossKind, Losses};
use thalweg_model::metadata::features::SHARE_VERSION;
use thalweg_model::metadata::{ClusterImage, ClusterLevel};
use thalweg_service::cluster::GroupUse;

use crate::layout::folder_name;
use crate::point::Point;

/// An operator who names a topic wants its records, whatever its settings were.
pub(super) fn of_named_topic(point: &Point) -> Losses {
    let detail = "it would be empty, because it had thalweg.backup.enable=false at the cut";
    let unsaved = point.topics.iter().filter(|topic| topic.is_left_out);
    unsaved.map(|topic| Loss::new(LossKind::StalePartitions, format!("topic {}", topic.name), detail)).collect()
}

/// The cut may be from a copy of the cluster that its operator has since stopped.
pub(super) fn of_rival() -> Loss {
    let detail = "two copies of the cluster wrote cuts at that time, and this one may be from the wrong copy; \
        compare the offsets of several cuts with --dry-run, and name one with --at";
    Loss::new(LossKind::RemovedRecords, "the other copy's records", detail)
}

/// A cluster that seems dead may return, so its silence is no protection.
pub(super) fn of_source(folder: u64) -> Loss {
    let detail = "the restored topics would read their old records from thalweg.remote.source.url, where the old \
        cluster can delete them; keep that cluster stopped or stop the replication of its deletions, or else copy \
        the folder into this cluster's store first";
    Loss::new(LossKind::UnprotectedRecords, format!("folder {}", folder_name(folder)), detail)
}

/// The groups whose coordinators would refuse the cut's offsets.
pub(super) fn of_groups(point: &Point, existing: &BTreeMap<String, GroupUse>, image: &ClusterImage) -> Losses {
    let mut losses = Losses::default();
    let obstacle_of = |group: &str, is_share| obstacle(*existing.get(group)?, is_share, image.level);
    for group in point.groups.keys() {
        losses.extend(obstacle_of(group, false).map(|reason| unset_offsets(group, reason)));
    }

    let share_version = point.features.get(SHARE_VERSION).copied().unwrap_or_else(|| image.feature(SHARE_VERSION));
    for group in point.surroundings.iter().flat_map(|surroundings| surroundings.share_groups.keys()) {
        if share_version == 0 {
            losses.push(unset_offsets(group, "share groups are switched off with share.version=0"));
        } else {
            losses.extend(obstacle_of(group, true).map(|reason| unset_offsets(group, reason)));
        }
    }
    losses
}

fn obstacle(existing: GroupUse, is_share: bool, level: ClusterLevel) -> Option<&'static str> {
    if existing.is_share != is_share {
        return Some("a group of another kind has its name");
    }
    let cannot_fence = existing.has_members && level < ClusterLevel::SAFEGUARDS;
    cannot_fence.then_some("it has members, and the cluster can fence them only after its upgrade")
}

pub(super) fn unset_offsets(group: &str, reason: &str) -> Loss {
    let detail = format!("it gets no offsets, and may skip or repeat the restored records: {reason}");
    Loss::new(LossKind::MissingOffsets, format!("group {group}"), detail)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_are_an_obstacle_only_below_level_7() {
        let running = GroupUse { is_share: false, has_members: true };
        assert!(obstacle(running, false, ClusterLevel::SAFEGUARDS).is_none());
        assert!(obstacle(running, false, ClusterLevel::IDENTITIES).is_some());
        assert!(obstacle(running, true, ClusterLevel::SAFEGUARDS).is_some());
    }
}
