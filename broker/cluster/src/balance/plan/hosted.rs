//! Lists each node's partitions, so that a search visits only those that could move.

use std::cell::OnceCell;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::{Role, Situation};

/// Indexes into the situation's partitions, from before the plan's moves. A moved replica or leadership takes no
/// further step in the same plan.
#[derive(Default)]
pub(super) struct Hosted {
    pub(super) all: Listed,
    pub(super) led: Listed,
    /// Without the partitions that have exactly one replica in each rack. Racks of unequal size stay uneven, and every
    /// plan would try all their replicas in vain.
    pub(super) may_leave_rack: Listed,
}

#[derive(Default)]
pub(super) struct Listed {
    /// In rising order.
    pub(super) by_topic: Vec<usize>,
    by_weight: OnceCell<Vec<usize>>,
}

impl Listed {
    /// A list has one role.
    pub(super) fn heaviest_first(&self, role: Role, situation: &Situation) -> &[usize] {
        self.by_weight.get_or_init(|| {
            let mut sorted = self.by_topic.clone();
            sorted.sort_by_key(|at| Reverse(situation.partitions.get(*at).map(|placed| role.weight(placed) as u64)));
            sorted
        })
    }
}

impl Hosted {
    /// `targets` are the nodes that take replicas.
    pub(super) fn by_node(situation: &Situation, targets: impl Iterator<Item = i32>) -> BTreeMap<i32, Self> {
        let racks: BTreeSet<_> = targets.map(|node| situation.rack_of(node)).collect();
        let mut by_node = BTreeMap::<i32, Self>::new();
        for (at, placed) in situation.partitions.iter().enumerate() {
            let is_in = |rack: &Option<&str>| {
                rack.is_some() && placed.replicas.iter().any(|node| situation.rack_of(*node) == *rack)
            };
            let is_once_in_each = placed.replicas.len() == racks.len() && racks.iter().all(is_in);

            for node in &placed.replicas {
                let hosted = by_node.entry(*node).or_default();
                hosted.all.by_topic.push(at);
                if placed.replicas.first() == Some(node) {
                    hosted.led.by_topic.push(at);
                }
                if !is_once_in_each {
                    hosted.may_leave_rack.by_topic.push(at);
                }
            }
        }
        by_node
    }
}
