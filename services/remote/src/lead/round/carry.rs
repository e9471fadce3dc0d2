//! Makes a cut's content. A partition in trouble is carried forward from the previous cut, with all that are tied to it.
//! A partition of `__consumer_offsets` stands for the offsets of its groups. Sans-IO.
//!
//! **Invariant:** of the partitions of a commit that the previous cut lacks, all are carried forward or none.

use std::collections::{BTreeMap, BTreeSet};

use thalweg_messages::link::{GroupOffset, GroupOffsets, TiedSets};
use thalweg_model::internal_topics::OFFSETS_TOPIC;
use thalweg_model::metadata::{ClusterImage, ImageRecord, SecurityChange, Topic};
use thalweg_raft_types::GroupId;
use thalweg_replica::orders::remote::may_be_uploaded;
use thalweg_replica::replication::cut::coordinator_of;
use thalweg_service::cut::partitions;
use thalweg_storage::io::PlantedBug;

use super::draft::{Coverage, Draft};
use super::mirrors;
use crate::point::{Point, SavedPartition, SavedTopic, Stale, Ties};

/// The commits since the previous cut's marks.
#[derive(Default)]
pub(super) struct RecentTies {
    pub(super) sets: Vec<Vec<u64>>,
    /// The transaction coordinators whose commits are unknown.
    pub(super) unread: Vec<GroupId>,
    pub(super) without_transactions: BTreeSet<GroupId>,
}

/// One group's offset in one partition, now and in the previous cut.
struct Position<'a> {
    group: &'a str,
    topic: &'a str,
    index: i32,
    partition: GroupId,
    coordinator: Option<GroupId>,
    present: Option<&'a GroupOffset>,
    earlier: Option<&'a GroupOffset>,
}

struct Carry<'a> {
    draft: &'a Draft,
    previous: Option<&'a Point>,
    /// The previous cut's copy of each partition that still exists.
    earlier: BTreeMap<GroupId, &'a SavedPartition>,
    /// The ties of the commits that the previous cut lacks.
    known: TiedSets,
    /// Those, and all that unknown commits may have.
    possible: TiedSets,
    /// The partitions that are carried forward, with the reasons.
    stale: BTreeMap<GroupId, String>,
}

/// `previous` and `recent` matter only if the draft has troubles.
pub(super) fn assemble(draft: Draft, previous: Option<&Point>, recent: RecentTies) -> Point {
    assert!(draft.wanted.is_empty(), "a cut is assembled before its uploads");
    let mut carry = Carry::new(&draft, previous, &recent);
    let positions = carry.positions();
    carry.find_stale(&positions);

    let uploaded = draft.image.topics.values().filter(|topic| may_be_uploaded(topic));
    Point {
        taken_ms: draft.taken_ms,
        topics: uploaded.map(|topic| carry.topic(topic)).collect(),
        groups: carry.offsets(&positions),
        stale_offsets: carry.stale_offsets(),
        ties: carry.ties(&recent),
        ..metadata(&draft.image)
    }
}

impl<'a> Carry<'a> {
    fn new(draft: &'a Draft, previous: Option<&'a Point>, recent: &RecentTies) -> Self {
        let mut earlier = BTreeMap::new();
        for saved in previous.iter().flat_map(|point| &point.topics).filter(|saved| !saved.is_left_out) {
            let same = draft.image.topic(&saved.name).filter(|topic| saved.id.is_none_or(|id| id == topic.id));
            let groups = same.iter().flat_map(|topic| &topic.partitions).map(|info| info.group);
            earlier.extend(groups.zip(&saved.partitions));
        }

        let mut known = TiedSets::default();
        for set in previous.iter().flat_map(|point| &point.ties.sets).chain(&recent.sets) {
            known.tie(set);
        }
        // A source's transactions may span any of its topics.
        for link in draft.image.links.values() {
            known.tie(&mirrors::groups_of(draft, link).iter().map(|group| group.0).collect::<Vec<_>>());
        }

        let mut carry = Self { draft, previous, earlier, possible: known.clone(), known, stale: BTreeMap::new() };
        if !recent.unread.is_empty() {
            carry.tie_all_with_transactions(recent);
        }
        if PlantedBug::UntiedPartitions.is_planted() {
            carry.possible = TiedSets::default();
        }
        carry
    }

    fn tie_all_with_transactions(&mut self, recent: &RecentTies) {
        let topics = self.draft.topics.keys().map(String::as_str).chain([OFFSETS_TOPIC]);
        let mut all: Vec<u64> = recent.unread.iter().map(|group| group.0).collect();
        for info in topics.flat_map(|topic| partitions(&self.draft.image, topic)) {
            // A partition may have forgotten the producers that wrote to it while it was stale.
            let was_stale = self.earlier.get(&info.group).is_some_and(|saved| saved.stale.is_some());
            if was_stale || !recent.without_transactions.contains(&info.group) {
                all.push(info.group.0);
            }
        }
        self.possible.tie(&all);
    }

    fn positions(&self) -> Vec<Position<'a>> {
        let mut all = Vec::new();
        for (group, topics) in &self.draft.groups {
            for (topic, offsets) in topics {
                all.extend(offsets.keys().filter_map(|index| self.position(group, topic, *index)));
            }
        }

        for (group, topics) in self.previous.into_iter().flat_map(|point| &point.groups) {
            for (topic, offsets) in topics.iter().filter(|(topic, _)| self.draft.topics.contains_key(*topic)) {
                let positions = offsets.keys().filter_map(|index| self.position(group, topic, *index));
                all.extend(positions.filter(|position| position.present.is_none()));
            }
        }
        all
    }

    fn position(&self, group: &'a str, topic: &'a str, index: i32) -> Option<Position<'a>> {
        let image = &self.draft.image;
        let partition = image.topic(topic)?.partitions.get(usize::try_from(index).ok()?)?.group;
        let coordinator = coordinator_of(image, group).map(|info| info.group);

        let find = |offsets: &'a GroupOffsets| offsets.get(group)?.get(topic)?.get(&index);
        let earlier = match self.previous {
            Some(previous) if self.earlier.contains_key(&partition) => find(&previous.groups),
            _ => None,
        };
        Some(Position { group, topic, index, partition, coordinator, present: find(&self.draft.groups), earlier })
    }

    fn find_stale(&mut self, positions: &[Position<'_>]) {
        let draft = self.draft;
        for (group, trouble) in &draft.troubles {
            self.carry_forward(*group, trouble.to_string());
        }

        let mut settled_count = 0;
        while settled_count < self.stale.len() {
            settled_count = self.stale.len();
            for position in positions {
                self.follow(position);
            }
        }

        for set in self.possible.sets() {
            let stale_count = set.iter().filter(|group| self.stale.contains_key(&GroupId(**group))).count();
            assert!(stale_count == 0 || stale_count == set.len(), "a cut splits the transactions of {set:?}");
        }
    }

    fn carry_forward(&mut self, group: GroupId, reason: String) {
        if self.stale.insert(group, reason).is_some() {
            return;
        }
        let tied_reason = format!("transactions may tie it to {}", self.draft.name_of(group));
        for tied in self.possible.set_of(group.0) {
            self.stale.entry(GroupId(*tied)).or_insert_with(|| tied_reason.clone());
        }
    }

    /// Carries the other one forward too, if only the offset or its partition is stale and they do not fit together.
    fn follow(&mut self, position: &Position<'_>) {
        let Some(coordinator) = position.coordinator else { return };
        let group = position.group;
        match (self.stale.contains_key(&coordinator), self.stale.contains_key(&position.partition)) {
            (true, false) if self.has_lost_input(position) => {
                let reason = format!("the stale group `{group:.100}` needs its deleted records");
                self.carry_forward(position.partition, reason);
            }
            (false, true) if self.is_transactional(position) && self.has_read_beyond_copy(position) => {
                let name = self.draft.name_of(position.partition);
                self.carry_forward(coordinator, format!("the group `{group:.100}` has read later records of {name}"));
            }
            _ => {}
        }
    }

    /// Whether the group may have moved on, and records after its earlier offset have been deleted.
    fn has_lost_input(&self, position: &Position<'_>) -> bool {
        let earlier_start = self.earlier.get(&position.partition).map_or(0, |saved| saved.start);
        let needed_from = position.earlier.map_or(0, |committed| committed.offset).max(earlier_start);
        let is_deleted = self.draft.saved.get(&position.partition).is_some_and(|saved| saved.start > needed_from);
        is_deleted && position.present != position.earlier
    }

    /// Whether the offset may have been committed with results, in a transaction that the previous cut lacks.
    fn is_transactional(&self, position: &Position<'_>) -> bool {
        position.coordinator.is_some_and(|coordinator| !self.possible.set_of(coordinator.0).is_empty())
    }

    fn has_read_beyond_copy(&self, position: &Position<'_>) -> bool {
        let stable_end = |saved: &&SavedPartition| saved.open.iter().map(|(_, first)| *first).fold(saved.end, i64::min);
        let copy_end = self.earlier.get(&position.partition).map_or(0, stable_end);
        position.present != position.earlier && position.present.is_some_and(|committed| committed.offset > copy_end)
    }

    fn offsets(&self, positions: &[Position<'_>]) -> GroupOffsets {
        let mut all = GroupOffsets::new();
        for position in positions {
            let is_group_stale = position.coordinator.is_some_and(|coordinator| self.stale.contains_key(&coordinator));
            let follows_partition = self.stale.contains_key(&position.partition) && !self.is_transactional(position);
            let chosen = if is_group_stale || follows_partition { position.earlier } else { position.present };

            if let Some(committed) = chosen {
                let topics = all.entry(position.group.to_owned()).or_default();
                topics.entry(position.topic.to_owned()).or_default().insert(position.index, committed.clone());
            }
        }
        all
    }

    fn topic(&self, topic: &Topic) -> SavedTopic {
        let coverage = self.draft.topics.get(&*topic.name);
        let partition = |group| if coverage.is_some() { self.partition(group) } else { SavedPartition::default() };
        SavedTopic {
            name: topic.name.to_string(),
            id: Some(topic.id),
            is_partial: coverage == Some(&Coverage::Uploaded),
            is_left_out: coverage.is_none(),
            is_restored: topic.origin.is_some(),
            configs: topic.configs_with_marks(),
            replication_factor: topic.partitions.first().map_or(1, |info| info.replication_factor()),
            partitions: topic.partitions.iter().map(|info| partition(info.group)).collect(),
        }
    }

    fn partition(&self, group: GroupId) -> SavedPartition {
        let Some(reason) = self.stale.get(&group).cloned() else {
            return self.draft.saved.get(&group).expect("a partition without trouble is saved").clone();
        };

        let copy = self.earlier.get(&group).copied();
        let as_of_ms = copy.and_then(|saved| self.date_of_copy(saved.stale.as_ref()));
        SavedPartition { stale: Some(Stale { as_of_ms, reason }), ..copy.cloned().unwrap_or_default() }
    }

    /// `stale` is the copy's mark in the previous cut.
    fn date_of_copy(&self, stale: Option<&Stale>) -> Option<i64> {
        stale.map_or(self.previous.map(|point| point.taken_ms), |stale| stale.as_of_ms)
    }

    fn stale_offsets(&self) -> BTreeMap<usize, Stale> {
        let mut all = BTreeMap::new();
        for (index, info) in partitions(&self.draft.image, OFFSETS_TOPIC).enumerate() {
            let Some(reason) = self.stale.get(&info.group).cloned() else { continue };
            let as_of_ms = self.date_of_copy(self.previous.and_then(|point| point.stale_offsets.get(&index)));
            all.insert(index, Stale { as_of_ms, reason });
        }
        all
    }

    fn ties(&self, recent: &RecentTies) -> Ties {
        let mut ties = self.draft.ties.clone();
        ties.troubled = self.draft.troubles.keys().map(|group| group.0).collect();

        let is_carried = |set: &&Vec<u64>| set.iter().any(|group| self.stale.contains_key(&GroupId(*group)));
        ties.sets.extend(self.known.sets().filter(is_carried).cloned());

        // The next cut asks for the unknown commits again, and so frees the partitions that they do not tie.
        for group in recent.unread.iter().filter(|group| self.stale.contains_key(group)) {
            let mark = self.previous.and_then(|point| point.ties.marks.get(&group.0));
            ties.marks.insert(group.0, mark.copied().unwrap_or_default());
        }
        ties
    }
}

/// The part of the metadata that holds in another cluster. Nodes, their own settings, links and tokens do not.
fn metadata(image: &ClusterImage) -> Point {
    let mut point = Point::default();
    for record in image.records() {
        match record {
            ImageRecord::Counters { features, .. } => point.features = features,
            ImageRecord::Security { change: SecurityChange::SetToken { .. } } => {}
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
            | ImageRecord::Remote { .. } => {}
        }
    }
    point
}
