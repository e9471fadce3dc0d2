//! Counts the replicas of each node and core. Sans-IO.

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use thalweg_model::CoreId;
use thalweg_model::metadata::{ClusterImage, Topic};
use thalweg_raft_types::GroupId;

/// The counts of one image. Those of a later one cost only as much as the topics that have changed.
#[derive(Clone, Default)]
pub struct Census {
    topics: OrdMap<Arc<str>, Arc<Topic>>,
    pub(crate) nodes: BTreeMap<i32, Holdings>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub(crate) struct Count {
    pub(crate) replicas: i64,
    /// Preferred ones.
    pub(crate) leaders: i64,
}

/// The replicas of one node.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub(crate) struct Holdings {
    pub(crate) all: Count,
    /// Migrations between cores are left out.
    pub(crate) by_core: Vec<Count>,
    /// Its followers, by their leaders' nodes. It inherits a part of those leaderships when that node stops.
    pub(crate) following: BTreeMap<i32, i64>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    Leader,
    FollowerOf(i32),
}

impl Count {
    pub(crate) fn add(&mut self, role: Role, change: i64) {
        self.replicas += change;
        if role == Role::Leader {
            self.leaders += change;
        }
    }
}

impl Holdings {
    pub(crate) fn on_core_of(&self, group: GroupId) -> Count {
        self.by_core.get(self.core_of(group)).copied().unwrap_or_default()
    }

    fn core_of(&self, group: GroupId) -> usize {
        CoreId::of(group, self.by_core.len().max(1)).0
    }

    pub(crate) fn add(&mut self, group: GroupId, role: Role, change: i64) {
        self.all.add(role, change);
        let core = self.core_of(group);
        if let Some(count) = self.by_core.get_mut(core) {
            count.add(role, change);
        }
        if let Role::FollowerOf(leader) = role {
            *self.following.entry(leader).or_default() += change;
        }
    }
}

impl Census {
    /// `cores_of` is `None` for a node that is down, which keeps its last number of cores.
    pub(crate) fn update(&mut self, image: &ClusterImage, cores_of: &dyn Fn(i32) -> Option<usize>) {
        let mut empty = BTreeMap::new();
        let mut is_comparable = true;
        for node in image.brokers.keys() {
            let before = self.nodes.get(node).map(|holdings| holdings.by_core.len());
            let cores = cores_of(*node).or(before).unwrap_or(1);
            is_comparable &= before == Some(cores);
            empty.insert(*node, Holdings { by_core: vec![Count::default(); cores], ..Holdings::default() });
        }
        if !is_comparable {
            *self = Self { topics: OrdMap::new(), nodes: empty };
        }

        let before = std::mem::replace(&mut self.topics, image.topics.clone());
        for difference in before.diff(&image.topics) {
            match difference {
                DiffItem::Add(_, topic) => self.add(topic, 1),
                DiffItem::Remove(_, topic) => self.add(topic, -1),
                DiffItem::Update { old: (_, old), new: (_, new) } => {
                    self.add(old, -1);
                    self.add(new, 1);
                }
            }
        }
    }

    fn add(&mut self, topic: &Topic, change: i64) {
        each_replica(topic, &mut |node, group, role| {
            if let Some(holdings) = self.nodes.get_mut(&node) {
                holdings.add(group, role, change);
            }
        });
    }
}

/// Reassignments count as complete.
pub(crate) fn each_replica(topic: &Topic, visit: &mut dyn FnMut(i32, GroupId, Role)) {
    for info in &topic.partitions {
        let replicas = info.target();
        let Some((leader, followers)) = replicas.split_first() else { continue };
        visit(*leader, info.group, Role::Leader);
        for follower in followers {
            visit(*follower, info.group, Role::FollowerOf(*leader));
        }
    }
}
