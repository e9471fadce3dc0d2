//! The losses that follow from a cut's content, and from the groups of this cluster. Sans-IO.

use std::collections::BTreeMap;

use thalweg_messages::loss::{Loss, LossKind, Losses};
use thalweg_model::metadata::features::SHARE_VERSION;
use thalweg_model::metadata::{ClusterImage, ClusterLevel};
use thalweg_service::cluster::GroupUse;

use crate::point::Point;

/// The losses of a restore into any cluster.
pub(in crate::lead) fn of_cut(point: &Point) -> Losses {
    let mut losses = point.stale_losses();

    // A cut has marks only if its cluster had transaction coordinators.
    if !point.ties.marks.is_empty() && point.partitions().count() > 1 {
        for topic in point.topics.iter().filter(|topic| topic.is_partial) {
            let detail = "its partitions end with their last uploads, because of remote.log.copy.disable, \
                so a later transaction may be restored in part";
            losses.push(Loss::new(LossKind::SplitTransactions, format!("topic {}", topic.name), detail));
        }
    }
    losses
}

/// An operator who names a topic wants its records, whatever its settings were.
pub(super) fn of_named_topic(point: &Point) -> Losses {
    let detail = "it would be empty, because it had thalweg.backup.enable=false at the cut";
    let unsaved = point.topics.iter().filter(|topic| topic.is_left_out);
    unsaved.map(|topic| Loss::new(LossKind::StalePartitions, format!("topic {}", topic.name), detail)).collect()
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
    use crate::point::{Mark, SavedPartition, SavedTopic, Stale};

    fn cut(partitions: Vec<SavedPartition>, is_partial: bool) -> Point {
        let topic = SavedTopic { name: "orders".to_owned(), partitions, is_partial, ..SavedTopic::default() };
        Point { topics: vec![topic], ..Point::default() }
    }

    fn kinds(point: &Point) -> Vec<LossKind> {
        of_cut(point).iter().map(|loss| loss.kind).collect()
    }

    #[test]
    fn stale_records_and_stale_offsets_are_different_losses() {
        let stale = Stale { as_of_ms: None, reason: "why".to_owned() };
        let mut point = cut(vec![SavedPartition { stale: Some(stale.clone()), ..SavedPartition::default() }; 3], false);
        point.stale_offsets.insert(7, stale);
        assert_eq!(kinds(&point), [LossKind::StalePartitions, LossKind::MissingOffsets]);
    }

    #[test]
    fn a_topic_without_uploads_splits_only_transactions_of_several_partitions() {
        let losses = |partitions, has_transactions: bool| {
            let mut point = cut(vec![SavedPartition::default(); partitions], true);
            point.ties.marks.extend(has_transactions.then_some((1, Mark::default())));
            kinds(&point)
        };
        assert_eq!(losses(2, true), [LossKind::SplitTransactions]);
        assert_eq!(losses(2, false), []);
        assert_eq!(losses(1, true), []);
    }

    #[test]
    fn members_are_an_obstacle_only_below_level_7() {
        let running = GroupUse { is_share: false, has_members: true };
        assert!(obstacle(running, false, ClusterLevel::SAFEGUARDS).is_none());
        assert!(obstacle(running, false, ClusterLevel::IDENTITIES).is_some());
        assert!(obstacle(running, true, ClusterLevel::SAFEGUARDS).is_some());
    }
}
