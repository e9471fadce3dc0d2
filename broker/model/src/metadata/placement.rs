//! Gives new partitions their Raft groups and seats, and reassigns existing ones.

use std::collections::BTreeMap;
use std::sync::Arc;

use thalweg_protocol::PartitionIndex;
use thalweg_raft_types::GroupId;
use uuid::Uuid;

use super::{ClusterImage, ClusterLevel, Leadership, Outcome, PartitionInfo, Recovery, Rejection, Seat};
use crate::limits::FAULT_TOLERANT_COPIES;

impl ClusterImage {
    /// From [`ClusterLevel::SNAPSHOTS`] on, partitions with the same preferred leader get consecutive group ids. Groups
    /// map to cores round-robin, so a node's leaders spread over all its cores at any cluster size. From
    /// [`ClusterLevel::IDENTITIES`] on, the leaders are in the order of their first partitions, which placement chooses.
    pub(super) fn place_all(
        &mut self,
        topic: &Arc<str>,
        first: usize,
        assignments: Vec<Vec<i32>>,
    ) -> Vec<PartitionInfo> {
        let mut assignments: Vec<_> = assignments.into_iter().enumerate().collect();
        if self.level >= ClusterLevel::IDENTITIES {
            let mut first_places = BTreeMap::new();
            for (place, replicas) in &assignments {
                first_places.entry(replicas.first().copied()).or_insert(*place);
            }
            assignments.sort_by_key(|(_, replicas)| first_places.get(&replicas.first().copied()).copied());
        } else if self.level >= ClusterLevel::SNAPSHOTS {
            assignments.sort_by_key(|(_, replicas)| replicas.first().copied());
        }
        let index = |place| PartitionIndex(i32::try_from(first + place).unwrap_or(i32::MAX));
        let placed =
            assignments.into_iter().map(|(place, replicas)| (place, self.place(topic, index(place), replicas)));
        let mut placed: Vec<_> = placed.collect();
        placed.sort_by_key(|(place, _)| *place);
        placed.into_iter().map(|(_, partition)| partition).collect()
    }

    /// Assigns a Raft group to a partition. Group ids are never reused; 0 is the controller's.
    fn place(&mut self, topic: &Arc<str>, index: PartitionIndex, replicas: Vec<i32>) -> PartitionInfo {
        self.next_group += 1;
        let group = GroupId(self.next_group);
        self.groups.insert(group, (Arc::clone(topic), index));
        let seats = replicas.iter().map(|node| Seat::founder(self.directory_of(*node))).collect();
        PartitionInfo {
            group,
            seats,
            adding: Vec::new(),
            removing: Vec::new(),
            settled: Vec::new(),
            kept_of: Vec::new(),
            displaced: Vec::new(),
            founders: replicas.clone(),
            replicas,
            assigned: self.version,
            is_unconfirmed: false,
            is_pinned: false,
            recovery: Recovery::default(),
            forks: super::Forks::default(),
            leadership: Arc::new(Leadership::default()),
        }
    }

    pub(super) fn directory_of(&self, node: i32) -> Uuid {
        self.brokers.get(&node).map(|broker| broker.directory_id).unwrap_or_default()
    }

    /// The image version at which the partition's target was set.
    pub(super) fn assigned(&self, id: Uuid, partition: i32) -> Option<u64> {
        Some(self.topic_by_id(id)?.partition(PartitionIndex(partition))?.assigned)
    }

    pub(super) fn reassign(
        &mut self,
        id: Uuid,
        partition: i32,
        replicas: Option<Vec<i32>>,
        ends_recovery: bool,
    ) -> Result<Outcome, Rejection> {
        let found = self.topic_by_id(id).and_then(|topic| topic.partition(PartitionIndex(partition)));
        let is_reassigning = found.ok_or(Rejection::UnknownTopic)?.is_reassigning();
        let target = replicas.unwrap_or_default();
        if target.is_empty() && !is_reassigning {
            return Err(Rejection::NoReassignment);
        }
        if let Some(unknown) = target.iter().find(|node| !self.brokers.contains_key(*node)) {
            return Err(Rejection::UnknownBroker(*unknown));
        }
        let (version, pins) = (self.version, ends_recovery && self.level >= ClusterLevel::INCARNATIONS);
        if pins && self.chooses_factor(id, partition, target.len()) {
            self.change_topic(id, |topic| topic.is_factor_chosen = true)?;
        }

        let homes: BTreeMap<i32, Uuid> = target.iter().map(|node| (*node, self.directory_of(*node))).collect();
        let has_safeguards = self.level >= ClusterLevel::SAFEGUARDS;
        let branch = self.last_branch_version();
        self.change_partition(id, partition, |info| {
            if ends_recovery {
                let discarded = std::mem::take(&mut info.kept_of);
                if has_safeguards {
                    info.displaced.extend(discarded);
                }
            }
            info.is_unconfirmed |= has_safeguards && info.assigned <= branch;
            info.is_pinned |= pins;
            if target.is_empty() {
                info.call_off(version);
            } else {
                info.reassign(target, version, |node| homes.get(&node).copied().unwrap_or_default());
            }
        })
    }

    /// Whether an operator's target of this size asks for fewer copies for good.
    ///
    /// The cluster's own topics are lowered only to remove nodes. Their settings name their factors.
    fn chooses_factor(&self, id: Uuid, partition: i32, replicas: usize) -> bool {
        let Some(topic) = self.topic_by_id(id) else { return false };
        let lowers =
            topic.partition(PartitionIndex(partition)).is_some_and(|info| replicas < info.replication_factor());
        self.level >= ClusterLevel::SAFEGUARDS && lowers && replicas < FAULT_TOLERANT_COPIES && !topic.is_own()
    }
}
