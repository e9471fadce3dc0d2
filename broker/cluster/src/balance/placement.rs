//! Replica placement for new partitions.
//!
//! The criteria, in order: distinct racks; nodes that are up, active and have disk space; the fewest replicas of the
//! topic; the fewest replicas overall. A new topic therefore spreads over all nodes, even if one of them is empty.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use thalweg_model::metadata::{ClusterImage, Topic};
use thalweg_protocol::NodeId;
use thalweg_protocol::admin::NodeState;

use crate::ClusterHost;

/// Places a sequence of topics, accounting for its earlier placements.
pub struct Placer {
    /// By node id.
    nodes: Vec<Candidate>,
}

#[derive(Clone, Debug, Default)]
struct Candidate {
    node: i32,
    rack: Option<String>,
    /// The number of reasons to avoid this node: down, slow drives, in maintenance, short of space.
    reluctance: usize,
    all: Count,
    of_topic: Count,
}

#[derive(Clone, Copy, Default, Debug)]
struct Count {
    replicas: usize,
    leaders: usize,
}

impl Placer {
    pub fn new(host: &impl ClusterHost, image: &ClusterImage) -> Self {
        let spaces = host.node().spaces();
        let slow_nodes = host.slow_nodes();
        let stays = image.brokers.values().filter(|broker| broker.state != NodeState::Decommissioning);
        let candidates = stays.map(|broker| {
            let is_short = broker.is_full || spaces.get(&broker.node_id).is_some_and(super::Space::is_short);
            let node = NodeId(broker.node_id);
            let reasons = [
                host.peers().is_down(node),
                slow_nodes.contains(&node),
                broker.state == NodeState::Maintenance,
                is_short,
            ];
            let reluctance = reasons.into_iter().filter(|is_one| *is_one).count();
            Candidate { node: broker.node_id, rack: broker.rack.clone(), reluctance, ..Candidate::default() }
        });
        let mut placer = Self { nodes: candidates.collect() };
        let counts = count(image.topics.values().map(|topic| &**topic));
        placer.nodes.iter_mut().for_each(|node| node.all = counts.get(&node.node).copied().unwrap_or_default());
        placer
    }

    /// The number of nodes that accept replicas.
    pub fn nodes(&self) -> usize {
        self.nodes.len()
    }

    /// Places `partitions` more partitions of a topic, each with `factor` replicas (at most [`Self::nodes`]).
    pub fn place(&mut self, topic: Option<&Topic>, partitions: usize, factor: usize) -> Vec<Vec<i32>> {
        let counts = count(topic);
        self.nodes.iter_mut().for_each(|node| node.of_topic = counts.get(&node.node).copied().unwrap_or_default());
        (0..partitions).map(|_| self.place_one(factor)).collect()
    }

    fn place_one(&mut self, factor: usize) -> Vec<i32> {
        let mut chosen: Vec<usize> = Vec::with_capacity(factor);
        while chosen.len() < factor {
            let Some(at) = self.next(&chosen) else { break };
            if let Some(node) = self.nodes.get_mut(at) {
                for count in [&mut node.all, &mut node.of_topic] {
                    count.replicas += 1;
                    count.leaders += usize::from(chosen.is_empty());
                }
            }
            chosen.push(at);
        }
        chosen.into_iter().filter_map(|at| Some(self.nodes.get(at)?.node)).collect()
    }

    fn next(&self, chosen: &[usize]) -> Option<usize> {
        let racks: Vec<&String> = chosen.iter().filter_map(|at| self.nodes.get(*at)?.rack.as_ref()).collect();
        let free = self.nodes.iter().enumerate().filter(|(at, _)| !chosen.contains(at));
        let best = free.min_by_key(|(at, node)| {
            let crowd = racks.iter().filter(|rack| Some(**rack) == node.rack.as_ref()).count();
            let count = |of: Count| if chosen.is_empty() { of.leaders } else { of.replicas };
            // Ties go to the node after the last one chosen, which varies a leader's followers.
            let is_behind = chosen.last().is_some_and(|last| at > last);
            (crowd, node.reluctance, count(node.of_topic), count(node.all), Reverse(is_behind), *at)
        });
        best.map(|(at, _)| at)
    }
}

/// Counts replicas and preferred leaders by node.
fn count<'a>(topics: impl IntoIterator<Item = &'a Topic>) -> BTreeMap<i32, Count> {
    let mut counts = BTreeMap::<i32, Count>::new();
    for info in topics.into_iter().flat_map(|topic| &topic.partitions) {
        for (place, node) in info.target().into_iter().enumerate() {
            let count = counts.entry(node).or_default();
            count.replicas += 1;
            count.leaders += usize::from(place == 0);
        }
    }
    counts
}

#[cfg(test)]
mod tests {
    use super::*;

    fn placer(racks: &[&str]) -> Placer {
        let rack = |rack: &str| (!rack.is_empty()).then(|| rack.to_owned());
        let nodes = (1..).zip(racks).map(|(node, of)| Candidate { node, rack: rack(of), ..Candidate::default() });
        Placer { nodes: nodes.collect() }
    }

    #[test]
    fn every_node_leads_and_follows_as_much_as_the_others() {
        let mut placer = placer(&["", "", "", ""]);
        assert_eq!(placer.place(None, 4, 3), [[1, 2, 3], [2, 4, 1], [3, 4, 1], [4, 2, 3]]);
        // The next topic begins where there is least.
        assert_eq!(placer.place(None, 1, 1), [[1]]);
        assert_eq!(placer.place(None, 1, 1), [[2]]);
    }

    #[test]
    fn an_empty_node_gets_no_more_of_a_new_topic_than_others() {
        let mut placer = placer(&["", "", ""]);
        placer.nodes.iter_mut().take(2).for_each(|node| node.all = Count { replicas: 50, leaders: 25 });
        let placed = placer.place(None, 6, 1);
        assert_eq!([1, 2, 3].map(|node| placed.iter().filter(|replicas| replicas[..] == [node]).count()), [2, 2, 2]);
        assert_eq!(placer.place(None, 1, 1), [[3]]);
    }

    #[test]
    fn racks_come_first_and_reluctant_nodes_last() {
        let mut placer = placer(&["a", "a", "a", "b"]);
        for replicas in placer.place(None, 8, 2) {
            assert!(replicas.contains(&4), "{replicas:?}");
        }
        let mut placer = self::placer(&["", "", ""]);
        placer.nodes.iter_mut().take(1).for_each(|node| node.reluctance = 1);
        assert!(placer.place(None, 4, 2).iter().all(|replicas| !replicas.contains(&1)));
        assert!(placer.place(None, 2, 3).iter().all(|replicas| replicas.last() == Some(&1)));
    }
}
