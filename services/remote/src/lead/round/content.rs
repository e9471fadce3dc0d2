//! Makes a cut's content from its last attempt. Sans-IO.
//!
//! **Invariant:** nothing comes from another cut. A partition in trouble is empty, and marked.

use std::collections::{BTreeMap, BTreeSet};

use thalweg_model::internal_topics::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use thalweg_model::metadata::{ClusterImage, ImageRecord, SecurityChange, Topic};
use thalweg_raft_types::GroupId;
use thalweg_replica::orders::remote::may_be_uploaded;
use thalweg_service::cut::partitions;
use thalweg_storage::io::PlantedBug;

use super::draft::{Coverage, Draft};
use crate::point::{Point, SavedPartition, SavedTopic, Split, Stale};

/// `plain` has the partitions that are known to have no transactions. It matters only if the draft has troubles.
pub(super) fn assemble(mut draft: Draft, plain: &BTreeSet<GroupId>) -> Point {
    assert!(draft.wanted.is_empty(), "a cut is assembled before its uploads");
    let image = draft.image.clone();
    let by_trouble = split_by_trouble(&draft);

    let mut topics = Vec::new();
    for topic in image.topics.values().filter(|topic| may_be_uploaded(topic)) {
        let mut saved = saved_topic(&mut draft, topic);
        if !saved.is_left_out {
            let has_transactions = topic.partitions.iter().any(|info| !plain.contains(&info.group));
            let by_setting = split_by_setting(&draft, topic, &saved);
            saved.may_split = match by_trouble.filter(|_| has_transactions) {
                Some(Split::Coordinator) => Some(Split::Coordinator),
                // The restore of one topic ignores what others lack, but not the topic's own setting.
                lacking => by_setting.or(lacking),
            };
        }
        topics.push(saved);
    }

    let mut stale_offsets = BTreeMap::new();
    for (index, info) in partitions(&image, OFFSETS_TOPIC).enumerate() {
        stale_offsets.extend(lack_of(&draft, info.group).map(|stale| (index, stale)));
    }
    let Draft { taken_ms, groups, coordinator_ends, .. } = draft;
    Point { taken_ms, topics, groups, stale_offsets, coordinator_ends, ..metadata(&image) }
}

fn saved_topic(draft: &mut Draft, topic: &Topic) -> SavedTopic {
    let coverage = draft.topics.get(&*topic.name).copied();
    let mut saved = Vec::new();
    for info in &topic.partitions {
        saved.push(if coverage.is_none() || draft.troubles.contains_key(&info.group) {
            SavedPartition { stale: lack_of(draft, info.group), ..SavedPartition::default() }
        } else {
            draft.saved.remove(&info.group).expect("a partition without trouble is saved")
        });
    }

    SavedTopic {
        name: topic.name.to_string(),
        id: Some(topic.id),
        is_partial: coverage == Some(Coverage::Uploaded),
        is_left_out: coverage.is_none(),
        is_excluded: draft.excluded.contains(&*topic.name),
        may_split: None,
        is_restored: topic.origin.is_some(),
        has_copied_records: topic.has_copied_records(),
        configs: topic.configs_with_marks(),
        replication_factor: topic.partitions.first().map_or(1, |info| info.replication_factor()),
        partitions: saved,
    }
}

fn lack_of(draft: &Draft, group: GroupId) -> Option<Stale> {
    if PlantedBug::UnnamedLacks.is_planted() {
        return None;
    }
    Some(Stale { as_of_ms: None, reason: draft.troubles.get(&group)?.to_string() })
}

/// A partition without a leader cannot name its transactions, so the trouble concerns every topic that has any.
fn split_by_trouble(draft: &Draft) -> Option<Split> {
    let is_troubled =
        |topic: &str| partitions(&draft.image, topic).any(|info| draft.troubles.contains_key(&info.group));
    let mut backed_up = draft.topics.keys().filter(|topic| !draft.excluded.contains(*topic));

    if draft.image.topic(TRANSACTIONS_TOPIC).is_none() {
        None
    } else if is_troubled(TRANSACTIONS_TOPIC) {
        Some(Split::Coordinator)
    } else if is_troubled(OFFSETS_TOPIC) || backed_up.any(|topic| is_troubled(topic)) {
        Some(Split::Lacking)
    } else {
        None
    }
}

fn split_by_setting(draft: &Draft, topic: &Topic, saved: &SavedTopic) -> Option<Split> {
    if draft.loose.contains(&*topic.name) {
        return Some(Split::NoLinkCuts);
    }
    let link = topic.active_mirror().and_then(|mirror| draft.image.links.get(mirror.link.as_str()));
    if link.is_some_and(|link| draft.image.sibling_of(link).is_some()) {
        return Some(Split::SeveralLinks);
    }

    let has_transactions = topic.mirror.is_some() || draft.image.topic(TRANSACTIONS_TOPIC).is_some();
    (saved.is_partial && has_transactions).then_some(Split::NoUploads)
}

/// The part of the metadata that holds in another cluster. Nodes, their own settings, links and tokens do not.
fn metadata(image: &ClusterImage) -> Point {
    let mut point = Point::default();
    for record in image.records() {
        match record {
            ImageRecord::Counters { features, .. } => point.features = features,
            ImageRecord::Security { change: SecurityChange::SetToken { .. } } => {}
            // The other cluster measures it itself.
            ImageRecord::Space { space, .. } => {
                point.records.push(ImageRecord::Space { space, is_full: false, link: None })
            }
            ImageRecord::BrokerConfigs { node_id: None, .. }
            | ImageRecord::GroupConfigs { .. }
            | ImageRecord::ClientMetrics { .. }
            | ImageRecord::Security { .. } => point.records.push(record),
            ImageRecord::BrokerConfigs { .. }
            | ImageRecord::Broker { .. }
            | ImageRecord::Topic { .. }
            | ImageRecord::Link { .. }
            | ImageRecord::Moved { .. }
            | ImageRecord::Spared { .. }
            | ImageRecord::Table { .. }
            | ImageRecord::DroppedTable { .. }
            | ImageRecord::DeletedIncarnation { .. }
            | ImageRecord::Remote { .. } => {}
        }
    }
    point
}
