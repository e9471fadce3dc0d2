//! Replica placement for new partitions. [`Rank`] has the criteria.
//!
//! A replica's core follows from its group id, and the image gives ids out in order. Placement therefore knows each
//! candidate's core. If another request takes those ids first, the cores are merely random.

#[cfg(test)]
pub(super) mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use thalweg_messages::admin::NodeState;
use thalweg_model::metadata::{Broker, ClusterImage, PartitionInfo, Topic};
use thalweg_protocol::NodeId;
use thalweg_raft_types::GroupId;

use crate::census::{Census, Count, Holdings, Role, each_replica};
use crate::controller::ClusterHost;
use crate::requests::load::Space;

/// Nodes count as equally loaded within their mean load divided by this. That leaves a choice among their cores.
const TOLERANCE_SHARE: i64 = 32;

/// Places a sequence of topics, accounting for its earlier placements.
pub struct Placer {
    nodes: BTreeMap<i32, Candidate>,
    /// The founders that have not registered yet.
    awaited_nodes: usize,
    last_group: GroupId,
    tolerance: Count,
}

struct Candidate {
    /// The id of the first node in its rack.
    rack: Option<i32>,
    /// The number of reasons to avoid this node: down, slow drives, in maintenance, short of space.
    reluctance: usize,
    holdings: Holdings,
    of_topic: Count,
}

/// The least wins. For a leader, the counts are those of leaders.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    /// The partition's other replicas in the node's rack.
    rack_mates: usize,
    reluctance: usize,
    /// A topic spreads over all nodes, even if one of them is empty.
    of_topic: i64,
    roughly_all: i64,
    /// The replicas on the same core, plus those that follow the same node.
    alike: i64,
    all: i64,
    /// Ties go to the next node after the leader.
    is_before_leader: bool,
    node: i32,
}

struct NewPartition {
    group: GroupId,
    leader: i32,
    followers: Vec<i32>,
}

impl Placer {
    pub fn new(host: &impl ClusterHost, image: &ClusterImage) -> Self {
        let mut census = Census::clone(&host.node().census.load());
        census.update(image, &|node| super::cores_of(host, NodeId(node)));

        let spaces = host.node().spaces();
        let slow_nodes = host.slow_nodes();
        let reluctance = |broker: &Broker| {
            let is_short = broker.is_full || spaces.get(&broker.node_id).is_some_and(Space::is_short);
            let node = NodeId(broker.node_id);
            let reasons = [
                host.peers().is_down(node),
                slow_nodes.contains(&node),
                broker.state == NodeState::Maintenance,
                is_short,
            ];
            reasons.into_iter().filter(|applies| *applies).count()
        };

        let mut placer = Self::of(image, &census, &reluctance);
        let late_founders = host.node().late_founders.get().into_iter().flatten();
        placer.awaited_nodes = late_founders.filter(|node| !image.brokers.contains_key(&node.0)).count();
        host.node().census.store(Arc::new(census));
        placer
    }

    pub(super) fn of(image: &ClusterImage, census: &Census, reluctance: &dyn Fn(&Broker) -> usize) -> Self {
        let mut racks = BTreeMap::new();
        let mut nodes = BTreeMap::new();
        for broker in image.staying_nodes() {
            let candidate = Candidate {
                rack: broker.rack.as_ref().map(|rack| *racks.entry(rack).or_insert(broker.node_id)),
                reluctance: reluctance(broker),
                holdings: census.nodes.get(&broker.node_id).cloned().unwrap_or_default(),
                of_topic: Count::default(),
            };
            nodes.insert(broker.node_id, candidate);
        }
        Self { nodes, awaited_nodes: 0, last_group: image.last_group(), tolerance: Count::default() }
    }

    /// The number of nodes that accept replicas.
    pub fn nodes(&self) -> usize {
        self.nodes.len()
    }

    /// The number of nodes on which an unset replication factor depends.
    pub fn cluster_size(&self) -> usize {
        self.nodes.len() + self.awaited_nodes
    }

    /// Leaves the other nodes out of all further placements.
    pub(super) fn retain_nodes(&mut self, is_wanted: impl Fn(NodeId) -> bool) {
        self.nodes.retain(|node, _| is_wanted(NodeId(*node)));
    }

    /// The replicas of an existing partition, followed by as many more as make `factor`. `None` if there are too few
    /// nodes, or if a present replica is on a node that accepts none.
    pub(super) fn extend(&mut self, info: &PartitionInfo, factor: usize) -> Option<Vec<i32>> {
        let mut replicas = info.target();
        if self.nodes.len() < factor || !replicas.iter().all(|node| self.nodes.contains_key(node)) {
            return None;
        }

        let role = Role::FollowerOf(*replicas.first()?);
        while replicas.len() < factor {
            let node = self.best(info.group, role, &replicas)?;
            self.add(node, info.group, role, 1);
            replicas.push(node);
        }
        Some(replicas)
    }

    /// Places `count` more partitions of a topic, each with `factor` replicas (at most [`Self::nodes`]).
    pub fn place(&mut self, topic: Option<&Topic>, count: usize, factor: usize) -> Vec<Vec<i32>> {
        self.begin_topic(topic);
        let mut partitions = self.place_leaders(count);
        for partition in &mut partitions {
            self.add_followers(partition, factor);
        }

        // The last partitions may have found room only on their own nodes. Earlier ones can take that room instead.
        if count > 1 {
            for _ in 1..factor {
                for partition in partitions.iter_mut().rev().take(self.nodes.len()) {
                    self.remove_followers(partition);
                    self.add_followers(partition, factor);
                }
            }
        }
        partitions.into_iter().map(|partition| [vec![partition.leader], partition.followers].concat()).collect()
    }

    pub(super) fn begin_topic(&mut self, topic: Option<&Topic>) {
        let mut sum = Count::default();
        for candidate in self.nodes.values_mut() {
            candidate.of_topic = Count::default();
            sum.replicas += candidate.holdings.all.replicas;
            sum.leaders += candidate.holdings.all.leaders;
        }
        let divisor = TOLERANCE_SHARE * self.nodes.len().max(1) as i64;
        self.tolerance = Count { replicas: 1 + sum.replicas / divisor, leaders: 1 + sum.leaders / divisor };

        let Some(topic) = topic else { return };
        each_replica(topic, &mut |node, _, role| {
            if let Some(candidate) = self.nodes.get_mut(&node) {
                candidate.of_topic.add(role, 1);
            }
        });
    }

    /// The image gives each leader a run of group ids, in the order of the leaders' first partitions.
    fn place_leaders(&mut self, count: usize) -> Vec<NewPartition> {
        let mut runs = self.count_leaders(count);
        let mut partitions = Vec::with_capacity(count);
        while let Some(at) = self.best_run(&runs) {
            let (leader, length) = runs.remove(at);
            for turn in 0..length {
                self.last_group.0 += 1;
                self.add(leader, self.last_group, Role::Leader, 1);
                partitions.push((turn, NewPartition { group: self.last_group, leader, followers: Vec::new() }));
            }
        }

        // Consecutive partitions have different leaders.
        partitions.sort_by_key(|(turn, partition)| (*turn, partition.group));
        partitions.into_iter().map(|(_, partition)| partition).collect()
    }

    /// The nodes that lead some of the partitions, each with their number.
    fn count_leaders(&mut self, count: usize) -> Vec<(i32, usize)> {
        let mut chosen = Vec::with_capacity(count);
        for group in self.next_groups(count) {
            let Some(node) = self.best(group, Role::Leader, &[]) else { break };
            self.add(node, group, Role::Leader, 1);
            chosen.push((node, group));
        }

        let mut runs: Vec<(i32, usize)> = Vec::new();
        for (node, group) in chosen {
            self.add(node, group, Role::Leader, -1);
            match runs.iter_mut().find(|(leader, _)| *leader == node) {
                Some((_, length)) => *length += 1,
                None => runs.push((node, 1)),
            }
        }
        runs
    }

    /// The index of the run for which the next group ids mean the idlest cores of its node.
    fn best_run(&self, runs: &[(i32, usize)]) -> Option<usize> {
        let excess = |(node, length): &(i32, usize)| {
            let holdings = &self.nodes.get(node)?.holdings;
            let leaders: i64 = self.next_groups(*length).map(|group| holdings.on_core_of(group).leaders).sum();
            Some(leaders * holdings.by_core.len() as i64 - holdings.all.leaders * *length as i64)
        };
        runs.iter().enumerate().min_by_key(|(_, run)| excess(run)).map(|(at, _)| at)
    }

    fn next_groups(&self, count: usize) -> impl Iterator<Item = GroupId> + use<> {
        (self.last_group.0 + 1..).take(count).map(GroupId)
    }

    fn add_followers(&mut self, partition: &mut NewPartition, factor: usize) {
        let role = Role::FollowerOf(partition.leader);
        let mut taken = vec![partition.leader];
        while taken.len() < factor
            && let Some(node) = self.best(partition.group, role, &taken)
        {
            self.add(node, partition.group, role, 1);
            taken.push(node);
            partition.followers.push(node);
        }
    }

    fn remove_followers(&mut self, partition: &mut NewPartition) {
        for node in partition.followers.drain(..) {
            self.add(node, partition.group, Role::FollowerOf(partition.leader), -1);
        }
    }

    fn add(&mut self, node: i32, group: GroupId, role: Role, change: i64) {
        if let Some(candidate) = self.nodes.get_mut(&node) {
            candidate.holdings.add(group, role, change);
            candidate.of_topic.add(role, change);
        }
    }

    fn best(&self, group: GroupId, role: Role, taken: &[i32]) -> Option<i32> {
        let racks: Vec<i32> = taken.iter().filter_map(|node| self.nodes.get(node)?.rack).collect();
        let counted = |count: Count| if role == Role::Leader { count.leaders } else { count.replicas };
        let leader = taken.first();

        let mut best: Option<Rank> = None;
        for (node, Candidate { rack, reluctance, holdings, of_topic }) in &self.nodes {
            let rack_mates = racks.iter().filter(|other| Some(**other) == *rack).count();
            let of_topic = counted(*of_topic);
            // Most nodes lose by the first criteria, and the later ones cost lookups.
            let beats =
                |best: &Rank| (best.rack_mates, best.reluctance, best.of_topic) < (rack_mates, *reluctance, of_topic);
            if best.as_ref().is_some_and(beats) || taken.contains(node) {
                continue;
            }

            let following = leader.and_then(|leader| holdings.following.get(leader)).copied().unwrap_or(0);
            let rank = Rank {
                rack_mates,
                reluctance: *reluctance,
                of_topic,
                roughly_all: counted(holdings.all) / counted(self.tolerance),
                alike: counted(holdings.on_core_of(group)) + following,
                all: counted(holdings.all),
                is_before_leader: Some(node) < leader,
                node: *node,
            };
            if best.as_ref().is_none_or(|best| rank < *best) {
                best = Some(rank);
            }
        }
        best.map(|rank| rank.node)
    }
}
