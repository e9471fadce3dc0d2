//! The losses that follow from a cut's content, and from the groups of this cluster. Sans-IO.

use std::collections::BTreeMap;

use thalweg_messages::loss::{Loss, LossKind, Losses};
use thalweg_model::metadata::features::SHARE_VERSION;
use thalweg_model::metadata::{ClusterImage, ClusterLevel};
use thalweg_service::cluster::{GroupUse, TopicOffsets};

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
    for (group, offsets) in &point.groups {
        let reason = existing.get(group).and_then(|found| obstacle(found, offsets, image.level));
        losses.extend(reason.map(|reason| unset_offsets(group, reason)));
    }

    let share_version = point.features.get(SHARE_VERSION).copied().unwrap_or_else(|| image.feature(SHARE_VERSION));
    for group in point.surroundings.iter().flat_map(|surroundings| surroundings.share_groups.keys()) {
        if share_version == 0 {
            losses.push(unset_offsets(group, "share groups are switched off with share.version=0"));
        } else if existing.get(group).is_some_and(|found| found.has_members) {
            losses.push(unset_offsets(group, "it has members, which must stop first"));
        }
    }
    losses
}

fn obstacle(group: &GroupUse, offsets: &TopicOffsets, level: ClusterLevel) -> Option<&'static str> {
    if group.is_share {
        return Some("a share group has its name");
    }
    let is_in_the_way = level < ClusterLevel::SAFEGUARDS || offsets.keys().any(|topic| group.may_read(topic));
    (group.has_members && is_in_the_way).then_some("it has members, which must stop first")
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
    fn only_members_that_may_read_the_topic_are_an_obstacle() {
        let offsets = TopicOffsets::from([("orders".to_owned(), BTreeMap::new())]);
        let is_obstacle = |subscribed: Option<&str>, level| {
            let subscribed = subscribed.map(|topic| [topic.to_owned()].into());
            let group = GroupUse { is_share: false, has_members: true, subscribed, regexes: Vec::new() };
            obstacle(&group, &offsets, level).is_some()
        };
        assert!(is_obstacle(Some("orders"), ClusterLevel::SAFEGUARDS));
        assert!(is_obstacle(None, ClusterLevel::SAFEGUARDS));
        assert!(!is_obstacle(Some("other"), ClusterLevel::SAFEGUARDS));
        assert!(is_obstacle(Some("other"), ClusterLevel::IDENTITIES));
    }
}
