//! Describes the cluster to the planner. A core takes a [`Survey`], whose size does not depend on the partitions, and a
//! worker goes through those.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use thalweg_messages::admin::{MoveReason, NodeState};
use thalweg_model::config::Config;
use thalweg_model::metadata::{Broker, ClusterImage, PartitionInfo};
use thalweg_protocol::NodeId;

use super::loads::Loads;
use super::plan::{Host, Move, Placed, Situation};
use super::{BalanceHost, Kind, Moved, cores_of};
use crate::requests::load::Space;

/// The fixed cost of a request, in bytes. Every partition also has a base load of `IDLE_BYTES`, so idle partitions are
/// spread by count and light traffic moves nothing.
const REQUEST_BYTES: f64 = 8.0 * 1024.0;
const IDLE_BYTES: f64 = 64.0 * 1024.0;

pub(super) struct Survey {
    pub(super) image: Arc<ClusterImage>,
    pub(super) loads: Arc<Loads>,
    config: Arc<Config>,
    nodes: BTreeMap<i32, Host>,
    /// A node that was not seen yet is neither up nor down.
    down: BTreeSet<i32>,
    moved: Moved,
}

impl Survey {
    pub(super) fn take(host: &impl BalanceHost) -> Self {
        let image = host.metadata();
        let loads = Arc::clone(&host.balancer().loads.borrow());
        Self {
            nodes: image.brokers.values().map(|broker| (broker.node_id, describe_node(host, &loads, broker))).collect(),
            down: image.brokers.keys().copied().filter(|node| host.peers().is_down(NodeId(*node))).collect(),
            moved: host.balancer().moved.borrow().clone(),
            config: host.settings(),
            image,
            loads,
        }
    }

    pub(super) fn situation(&self) -> Situation {
        let mut partitions = Vec::with_capacity(self.image.partition_count());
        for (number, topic) in self.image.topics.values().enumerate() {
            let racks = self.config.topic_config(&topic.configs).leader_racks;
            partitions.extend(topic.partitions.iter().map(|info| self.describe_partition(number, info, &racks)));
        }

        let mut situation = Situation { nodes: self.nodes.clone(), partitions };
        self.project_space(&mut situation);
        situation
    }

    /// The leaderships that failures have left with other nodes than the preferred ones, and that can return.
    pub(super) fn returning_leaders(&self) -> Vec<Move> {
        let mut moves = Vec::new();
        for topic in self.image.topics.values() {
            let racks = self.config.topic_config(&topic.configs).leader_racks;
            moves.extend(topic.partitions.iter().filter_map(|info| self.returning_leader(info, &racks)));
        }
        moves
    }

    fn returning_leader(&self, info: &PartitionInfo, leader_racks: &[String]) -> Option<Move> {
        let leader = info.leadership.leader().node.filter(|node| !self.down.contains(&node.0))?;
        let replicas = info.target();
        let can_lead = |node: &NodeId| {
            let is_in_sync = info.leadership.in_sync(&replicas).contains(&node.0);
            is_in_sync && !self.down.contains(&node.0) && self.image.may_lead(*node)
        };

        let preferred = self.image.preferred_leaders(&replicas, leader_racks);
        let to = preferred.into_iter().take_while(|node| *node != leader).find(can_lead)?;
        Some(Move { group: info.group, reason: MoveReason::Leader, from: leader.0, to: to.0, replicas })
    }

    fn describe_partition(&self, topic: usize, info: &PartitionInfo, leader_racks: &[String]) -> Placed {
        let (size_bytes, rate) = self.loads.of(info.group);
        // A reassignment to a node that is gone needs another target.
        let arrives = info.adding.iter().all(|node| self.nodes.get(node).is_none_or(|member| !member.is_gone));
        let has_leader = info.leadership.leader().node.is_some_and(|node| !self.down.contains(&node.0));

        let mut placed = Placed {
            group: info.group,
            topic,
            replicas: info.target(),
            adding: info.adding.clone(),
            unpreferred: Vec::new(),
            is_alone_in_preferred_rack: false,
            is_moving: info.is_reassigning() && arrives,
            is_stuck: !has_leader || info.recovery.is_closed(),
            // A recovered partition returns to its former nodes first.
            replicas_rest: info.is_pinned
                || !info.kept_of.is_empty()
                || self.moved.is_pausing(info.group, Kind::Replicas),
            leader_rests: info.is_pinned || self.moved.is_pausing(info.group, Kind::Leader),
            size_bytes,
            work: (rate.bytes + rate.requests * REQUEST_BYTES + IDLE_BYTES) as u64,
        };
        self.obey_racks(&mut placed, leader_racks);
        placed
    }

    /// The leaders' own rule would undo a transfer out of the preferred rack.
    fn obey_racks(&self, placed: &mut Placed, leader_racks: &[String]) {
        let rack_of = |node: &i32| self.nodes.get(node)?.rack.as_ref();
        let Some(NodeId(leader)) = self.image.preferred_leaders(&placed.replicas, leader_racks).first().copied() else {
            return;
        };
        if !rack_of(&leader).is_some_and(|rack| leader_racks.contains(rack)) {
            return;
        }

        placed.replicas.retain(|node| *node != leader);
        placed.unpreferred = placed.replicas.iter().copied().filter(|node| rack_of(node) != rack_of(&leader)).collect();
        placed.is_alone_in_preferred_rack = placed.unpreferred == placed.replicas;
        placed.replicas.insert(0, leader);
    }

    /// A node's report can be older than several moves. Without this, each step would move further replicas for it.
    fn project_space(&self, situation: &mut Situation) {
        for (node, host) in &mut situation.nodes {
            let stays = |group| self.image.partition_of_group(group).is_some_and(|info| info.target().contains(node));
            host.leaving_bytes =
                self.loads.sizes_on(*node).filter(|(group, _)| !stays(*group)).map(|(_, bytes)| bytes).sum();
            host.leaving_bytes += self.loads.removed_bytes(*node);
        }

        for placed in &situation.partitions {
            let has_arrived =
                |node: &&i32| !placed.adding.contains(node) && !self.loads.has_replica(**node, placed.group);
            for node in placed.replicas.iter().filter(has_arrived) {
                if let Some(host) = situation.nodes.get_mut(node) {
                    host.free_bytes = host.free_bytes.saturating_sub(placed.size_bytes);
                }
            }
        }
    }
}

fn describe_node(host: &impl BalanceHost, loads: &Loads, broker: &Broker) -> Host {
    let Space { capacity_bytes, free_bytes } = loads.space(broker.node_id);
    Host {
        rack: broker.rack.clone(),
        state: broker.state,
        is_up: host.is_node_up(NodeId(broker.node_id)),
        is_gone: is_gone(host, broker),
        cores: cores_of(host, NodeId(broker.node_id)).unwrap_or(1),
        capacity_bytes,
        free_bytes,
        leaving_bytes: 0,
        was_short: host.balancer().short.borrow().contains(&broker.node_id),
    }
}

/// Whether to rebuild a node's replicas elsewhere. A node in maintenance is expected to return.
fn is_gone(host: &impl BalanceHost, broker: &Broker) -> bool {
    let settings = host.settings().balance;
    let is_wanted = settings.enable || host.balancer().asked.get();
    is_wanted && broker.state == NodeState::Active && host.balancer().is_down_for(broker.node_id, settings.down_max)
}
