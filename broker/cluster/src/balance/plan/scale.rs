//! Compares the loads of nodes, relative to their capacities.

use std::collections::BTreeSet;
use std::rc::Rc;

/// Two nodes must differ by this multiple of the moved weight. At 2 they end up equal; the margin is for rounding.
const DISTANCE: f64 = 1.99;

/// The load and capacity of each node or core that takes part in balancing.
#[derive(Clone)]
pub(super) struct Scale<Of> {
    /// Sorted. Each topic has two copies of a scale, which share this.
    capacities: Rc<[(Of, f64)]>,
    loads: Vec<f64>,
    total: Pan,
}

/// One node's side of a comparison.
#[derive(Clone, Copy)]
struct Pan {
    load: f64,
    capacity: f64,
}

impl Pan {
    fn level_with(self, weight: f64) -> f64 {
        (self.load + weight) / self.capacity
    }

    fn level(self) -> f64 {
        self.load / self.capacity
    }
}

impl<Of: Copy + Ord> Scale<Of> {
    pub(super) fn new(capacities: Vec<(Of, f64)>) -> Self {
        assert!(capacities.is_sorted_by_key(|(node, _)| *node));
        let capacity: f64 = capacities.iter().map(|(_, capacity)| capacity).sum();
        let total = Pan { load: 0.0, capacity: capacity.max(1.0) };
        Self { loads: vec![0.0; capacities.len()], capacities: capacities.into(), total }
    }

    pub(super) fn nodes(&self) -> impl Iterator<Item = Of> {
        self.capacities.iter().map(|(node, _)| *node)
    }

    fn index_of(&self, node: Of) -> Option<usize> {
        self.capacities.binary_search_by(|(other, _)| other.cmp(&node)).ok()
    }

    fn pan(&self, node: Of) -> Option<Pan> {
        let at = self.index_of(node)?;
        Some(Pan { load: *self.loads.get(at)?, capacity: self.capacities.get(at)?.1 })
    }

    fn pans(&self) -> impl Iterator<Item = (Of, Pan)> {
        self.capacities.iter().zip(&self.loads).map(|(&(node, capacity), &load)| (node, Pan { load, capacity }))
    }

    pub(super) fn add(&mut self, node: Of, weight: f64) {
        if let Some(load) = self.index_of(node).and_then(|at| self.loads.get_mut(at)) {
            *load += weight;
            self.total.load += weight;
        }
    }

    pub(super) fn shift(&mut self, weight: f64, from: Of, to: Of) {
        self.add(from, -weight);
        self.add(to, weight);
    }

    pub(super) fn level(&self, node: Of) -> f64 {
        self.pan(node).map_or(f64::INFINITY, Pan::level)
    }

    /// The node's load, or its share of all load if that is more.
    pub(super) fn load_or_share(&self, node: Of) -> f64 {
        self.pan(node).map_or(0.0, |pan| pan.load.max(self.mean() * pan.capacity))
    }

    /// Fullest first. It leaves out those for which no move of at least `weight_min` can have a [gain](Self::gain).
    pub(super) fn fullest(&self, weight_min: f64, gap: f64) -> impl Iterator<Item = Of> + use<Of> {
        let moved = weight_min * DISTANCE / 2.0;
        let least_with = |weight| self.pans().map(|(_, pan)| pan.level_with(weight)).fold(f64::MAX, f64::min);
        let least = least_with(0.0);
        let least_after = least_with(moved);

        let may_give = |pan: &Pan| pan.level() - least > gap && pan.level_with(-moved) > least_after;
        let mut givers: Vec<(Of, Pan)> = self.pans().filter(|(_, pan)| may_give(pan)).collect();
        givers.sort_by(|(_, a), (_, b)| b.level().total_cmp(&a.level()));
        givers.into_iter().map(|(node, _)| node)
    }

    /// Those whose levels are lower by more than `gap`.
    pub(super) fn emptier_than(&self, from: Of, gap: f64) -> Vec<Of> {
        let own = self.level(from);
        self.pans().filter(|(_, pan)| own - pan.level() > gap).map(|(node, _)| node).collect()
    }

    /// The level of an even distribution. A move does not change it, not even by rounding, because loads are integers.
    pub(super) fn mean(&self) -> f64 {
        self.total.level()
    }

    /// Whether all levels are within `gap` of each other after moving `weight`.
    pub(super) fn stays_even(&self, weight: f64, from: Of, to: Of, gap: f64) -> bool {
        let levels = self.pans().map(|(node, pan)| {
            if node == from {
                pan.level_with(-weight)
            } else if node == to {
                pan.level_with(weight)
            } else {
                pan.level()
            }
        });
        let (least, most) =
            levels.fold((f64::MAX, f64::MIN), |(least, most), level| (least.min(level), most.max(level)));
        most - least <= gap
    }

    /// The change of the sum of squared loads by a move, negated. It is negative if the nodes get less even.
    pub(super) fn evening(&self, weight: f64, from: Of, to: Of) -> f64 {
        self.pan(from).zip(self.pan(to)).map_or(0.0, |(from, to)| evening(weight, from, to))
    }

    /// The reduction in the sum of squared loads. `None` if the two are within `gap`, or if their order would reverse.
    pub(super) fn gain(&self, weight: f64, from: Of, to: Of, gap: f64) -> Option<f64> {
        let from = self.pan(from)?;
        let to = self.pan(to)?;
        let is_apart = from.level() - to.level() > gap;
        (is_apart && evening(weight * DISTANCE, from, to) > 0.0).then(|| evening(weight, from, to))
    }
}

fn evening(weight: f64, from: Pan, to: Pan) -> f64 {
    2.0 * weight * (from.level_with(-weight / 2.0) - to.level_with(weight / 2.0))
}

/// The nodes on which a goal has found no move. Only the next plan searches them again.
///
/// They can be most of the cluster: with a replica in each rack, a new node takes replicas only from its own rack.
#[derive(Default)]
pub(super) struct Exhausted(BTreeSet<i32>);

impl Exhausted {
    /// The move of the first source that has one.
    pub(super) fn search<T>(
        &mut self,
        sources: impl Iterator<Item = i32>,
        best_of: impl Fn(i32) -> Option<T>,
    ) -> Option<T> {
        for from in sources {
            if !self.0.contains(&from)
                && let Some(best) = best_of(from)
            {
                return Some(best);
            }
            self.0.insert(from);
        }
        None
    }
}
