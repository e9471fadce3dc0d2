//! Compares the loads of nodes, relative to their capacities.

use std::collections::BTreeMap;

/// Two nodes must differ by this multiple of the moved weight. At 2 they end up equal; the margin is for rounding.
const DISTANCE: f64 = 1.99;

/// How many of the fullest nodes are searched for a move.
const SOURCES_MAX: usize = 8;

/// The load and capacity of each node or core that takes part in balancing.
#[derive(Clone)]
pub(super) struct Scale<Of>(pub(super) BTreeMap<Of, (f64, f64)>);

impl<Of: Copy + Ord> Scale<Of> {
    pub(super) fn nodes(&self) -> impl Iterator<Item = Of> {
        self.0.keys().copied()
    }

    pub(super) fn add(&mut self, node: Of, weight: f64) {
        if let Some((carried, _)) = self.0.get_mut(&node) {
            *carried += weight;
        }
    }

    pub(super) fn shift(&mut self, weight: f64, from: Of, to: Of) {
        self.add(from, -weight);
        self.add(to, weight);
    }

    pub(super) fn level(&self, node: Of) -> f64 {
        self.0.get(&node).map_or(f64::INFINITY, |(carried, capacity)| carried / capacity)
    }

    /// Fullest first.
    pub(super) fn fullest(&self) -> impl Iterator<Item = Of> + use<Of> {
        let mut levels: Vec<(Of, f64)> = self.levels().collect();
        levels.sort_by(|(_, a), (_, b)| b.total_cmp(a));
        levels.into_iter().take(SOURCES_MAX).map(|(node, _)| node)
    }

    /// Those whose levels are lower by more than `gap`. `None` if there are none.
    pub(super) fn emptier_than(&self, from: Of, gap: f64) -> Option<Vec<Of>> {
        let own = self.level(from);
        let emptier: Vec<Of> = self.levels().filter(|(_, level)| own - level > gap).map(|(node, _)| node).collect();
        (!emptier.is_empty()).then_some(emptier)
    }

    fn levels(&self) -> impl Iterator<Item = (Of, f64)> {
        self.0.iter().map(|(node, (carried, capacity))| (*node, carried / capacity))
    }

    /// The level of an even distribution. A move does not change it, not even by rounding, because loads are integers.
    pub(super) fn mean(&self) -> f64 {
        let (carried, capacity) = self.0.values().fold((0.0, 0.0), |sum, node| (sum.0 + node.0, sum.1 + node.1));
        carried / f64::max(capacity, 1.0)
    }

    /// Whether all levels are within `gap` of each other after moving `weight`.
    pub(super) fn stays_even(&self, weight: f64, from: Of, to: Of, gap: f64) -> bool {
        let levels = self.0.iter().map(|(node, (carried, capacity))| {
            let moved = if *node == from {
                -weight
            } else if *node == to {
                weight
            } else {
                0.0
            };
            (carried + moved) / capacity
        });
        let (least, most) =
            levels.fold((f64::MAX, f64::MIN), |(least, most), level| (least.min(level), most.max(level)));
        most - least <= gap
    }

    /// The change of the sum of squared loads by a move, negated. It is negative if the nodes get less even.
    pub(super) fn evening(&self, weight: f64, from: Of, to: Of) -> f64 {
        let Some(((a, of_a), (b, of_b))) = self.0.get(&from).zip(self.0.get(&to)) else { return 0.0 };
        weight * ((2.0 * a - weight) / of_a - (2.0 * b + weight) / of_b)
    }

    /// The reduction in the sum of squared loads. `None` if the two are within `gap`, or if their order would reverse.
    pub(super) fn gain(&self, weight: f64, from: Of, to: Of, gap: f64) -> Option<f64> {
        let is_apart = self.0.contains_key(&from) && self.level(from) - self.level(to) > gap;
        (is_apart && self.evening(weight * DISTANCE, from, to) > 0.0).then(|| self.evening(weight, from, to))
    }
}
