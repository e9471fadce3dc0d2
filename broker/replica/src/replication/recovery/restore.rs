//! Decides where a recovered partition gets its other replicas back. Sans-IO.
//!
//! Each former node gets a replica as soon as it is up. A node that has left, is leaving or stays down is replaced.
//! So is one without room for its replica, if another node can take that.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use thalweg_messages::admin::NodeState;
use thalweg_model::metadata::{Broker, ClusterImage, PartitionInfo};
use thalweg_protocol::NodeId;

/// A leader's view of the nodes.
#[derive(Default)]
pub(super) struct Restoration {
    /// The first check at which each node was found down.
    down_since: BTreeMap<i32, Instant>,
    /// Nodes that have been down for too long.
    given_up: Vec<i32>,
}

impl Restoration {
    /// With `down_max` of `None`, a node that is down is awaited indefinitely.
    pub(super) fn check_nodes(
        &mut self,
        image: &ClusterImage,
        is_up: impl Fn(NodeId) -> bool,
        down_max: Option<Duration>,
        now: Instant,
    ) {
        let down = image.brokers.keys().copied().filter(|node| !is_up(NodeId(*node)));
        self.down_since = down.map(|node| (node, self.down_since.get(&node).copied().unwrap_or(now))).collect();
        let is_overdue = |since: &Instant| down_max.is_some_and(|max| now.saturating_duration_since(*since) >= max);
        self.given_up = self.down_since.iter().filter(|(_, since)| is_overdue(since)).map(|(node, _)| *node).collect();
    }

    /// The target to propose, if any.
    pub(super) fn target(&self, image: &ClusterImage, info: &PartitionInfo) -> Option<Vec<i32>> {
        let (current, count) = (info.target(), info.kept_of.len());
        let has_spare = self.substitute(image, info, &info.kept_of).is_some();
        let needs_room = |node: i32| !info.replicas.contains(&node) || info.adding.contains(&node);
        let is_crowded_out = |node: i32| has_spare && needs_room(node) && image.is_full(NodeId(node));
        let staying = |node: &&i32| !self.is_gone(image, **node) && !is_crowded_out(**node);
        let is_placed = |node: &i32| current.contains(node) || !self.down_since.contains_key(node);
        let (mut target, awaited): (Vec<i32>, Vec<i32>) =
            info.kept_of.iter().filter(staying).partition(|node| is_placed(node));
        // Replicas that exist fill the gaps first. One that is being rebuilt on a node that is gone does not.
        let fillers = current.iter().filter(|node| staying(node) || !info.adding.contains(node));
        let fillers: Vec<i32> = fillers.filter(|node| !target.contains(node)).copied().collect();
        target.extend(fillers.into_iter().take(count - target.len()));
        while target.len() + awaited.len() < count
            && let Some(substitute) = self.substitute(image, info, &target)
        {
            target.push(substitute);
        }
        let is_final = target.len() == count && awaited.is_empty();
        let is_different = target.len() != current.len() || target.iter().any(|node| !current.contains(node));
        (count > 0 && (is_different || is_final && !info.is_reassigning())).then_some(target)
    }

    /// A node in maintenance is expected to return.
    fn is_gone(&self, image: &ClusterImage, node: i32) -> bool {
        image.brokers.get(&node).is_none_or(|broker| match broker.state {
            NodeState::Active => self.given_up.contains(&node),
            NodeState::Maintenance => false,
            NodeState::Decommissioning => true,
        })
    }

    /// A live node in the least used rack. The choice among equals varies by group, and the balancer evens it out.
    fn substitute(&self, image: &ClusterImage, info: &PartitionInfo, target: &[i32]) -> Option<i32> {
        let is_free = |broker: &&std::sync::Arc<Broker>| {
            let node = broker.node_id;
            let has_room = !broker.is_full;
            has_room && image.may_lead(NodeId(node)) && !self.down_since.contains_key(&node) && !target.contains(&node)
        };
        let in_rack = |broker: &Broker| {
            let others = target.iter().filter_map(|node| image.brokers.get(node));
            others.filter(|other| broker.rack.is_some() && other.rack == broker.rack).count()
        };
        let free: Vec<_> = image.brokers.values().filter(is_free).collect();
        let first = usize::try_from(info.group.0).ok()?.checked_rem(free.len())?;
        free.iter()
            .cycle()
            .skip(first)
            .take(free.len())
            .min_by_key(|broker| in_rack(broker))
            .map(|broker| broker.node_id)
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use thalweg_model::metadata::Command;

    use super::super::choice::{Sources, command};
    use super::super::tests::{GROUP, TOPIC, cluster, info};
    use super::*;

    const DOWN_MAX: Duration = Duration::from_secs(900);

    /// Nodes 1 to 4, and a partition on nodes 1 to 3 that was recovered from node 2.
    fn recovered() -> ClusterImage {
        let mut image = cluster(4);
        image.apply(command(&image, GROUP, 2, &[], Sources::Replica).unwrap()).unwrap();
        image
    }

    /// Proposes and completes the next target, after these nodes have been down for some time.
    fn restore(image: &mut ClusterImage, down: &[i32], down_for: Duration) -> Option<Vec<i32>> {
        let (mut restoration, now) = (Restoration::default(), Instant::now());
        for now in [now, now + down_for] {
            restoration.check_nodes(image, |node| !down.contains(&node.0), Some(DOWN_MAX), now);
        }
        let target = restoration.target(image, info(image))?;
        let (id, partition, replicas) = (TOPIC, 0, Some(target.clone()));
        image
            .apply(Command::ReassignPartition { id, partition, replicas, assigned: Some(info(image).assigned) })
            .unwrap();
        assert_eq!(restoration.target(image, info(image)), None, "the target is proposed once");
        image.apply(Command::FinishReassignment { id, partition, assigned: info(image).assigned }).unwrap();
        Some(target)
    }

    #[test]
    fn each_former_node_gets_its_replica_when_it_returns() {
        let mut image = recovered();
        assert_eq!(restore(&mut image, &[1, 3], Duration::ZERO), None);
        assert_eq!(restore(&mut image, &[1], Duration::ZERO), Some(vec![2, 3]));
        assert!(info(&image).lacks_replicas());
        assert_eq!(restore(&mut image, &[], Duration::ZERO), Some(vec![1, 2, 3]));
        assert!(info(&image).kept_of.is_empty());
    }

    #[test]
    fn a_node_without_room_is_replaced_only_if_another_has_some() {
        let mut image = recovered();
        image.apply(Command::SetNodeFull { node_id: 1, is_full: true }).unwrap();
        assert_eq!(restore(&mut image.clone(), &[], Duration::ZERO), Some(vec![2, 3, 4]));

        image.apply(Command::SetNodeFull { node_id: 4, is_full: true }).unwrap();
        assert_eq!(restore(&mut image, &[], Duration::ZERO), Some(vec![1, 2, 3]));
    }

    #[test]
    fn a_node_that_was_forgotten_or_stays_down_is_replaced() {
        let mut image = recovered();
        image.apply(Command::UnregisterBroker { node_id: 1 }).unwrap();
        assert_eq!(restore(&mut image, &[], Duration::ZERO), Some(vec![2, 3, 4]));

        let mut image = recovered();
        assert_eq!(restore(&mut image, &[1, 3], DOWN_MAX), Some(vec![2, 4]));
        assert!(info(&image).lacks_replicas(), "no node is left for the third");
        assert_eq!(restore(&mut image, &[1], DOWN_MAX), Some(vec![2, 3, 4]));
    }
}
