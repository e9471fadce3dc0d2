//! Moves replicas off nodes that are running out of space. That is the one imbalance which stops producers, so it comes
//! before the counts of topics.

use std::cmp::Reverse;

use thalweg_protocol::admin::MoveReason;
use thalweg_protocol::lean::LeanSort as _;

use super::{Host, Placed, Planner};

/// A node with less free space gives replicas away.
const SHORT_PERCENT: u64 = 10;
/// It goes on until it has this much.
const RELIEVED_PERCENT: u64 = 20;
/// A node keeps this much when it takes a replica that could stay elsewhere. It then need not give that away again.
const KEPT_PERCENT: u64 = 15;

impl Host {
    /// Replicas that are leaving count as gone. A node of unknown capacity lacks nothing.
    const fn lacks_bytes_for(&self, free_percent: u64) -> u64 {
        (self.capacity_bytes / 100 * free_percent).saturating_sub(self.free_bytes + self.leaving_bytes)
    }

    pub(super) const fn stays_roomy_with(&self, placed: &Placed) -> bool {
        self.free_bytes.saturating_sub(placed.size_bytes) >= self.capacity_bytes / 100 * KEPT_PERCENT
    }
}

impl Planner {
    pub(super) fn relieve_full_nodes(&mut self) {
        let short: Vec<i32> = self.fill.nodes().filter(|node| self.lacks_bytes(*node, SHORT_PERCENT) > 0).collect();
        for from in short {
            for at in self.largest_replicas(from) {
                if !self.has_moves_left() || self.lacks_bytes(from, RELIEVED_PERCENT) == 0 {
                    break;
                }
                if let Some(to) = self.roomiest(at, from) {
                    self.carry_out(at, from, to, MoveReason::Space);
                }
            }
        }
    }

    fn lacks_bytes(&self, node: i32, free_percent: u64) -> u64 {
        self.situation.nodes.get(&node).map_or(0, |host| host.lacks_bytes_for(free_percent))
    }

    /// Those that may move and would free some space, largest first.
    fn largest_replicas(&self, node: i32) -> Vec<usize> {
        let size_bytes = |at: &usize| self.movable(*at).map_or(0, |placed| placed.size_bytes);
        let mut replicas: Vec<usize> = self.hosted.get(&node).map(|hosted| hosted.all.clone()).unwrap_or_default();
        replicas.retain(|at| size_bytes(at) > 0);
        replicas.lean_sort_by_key(|at| Reverse(size_bytes(at)));
        replicas
    }

    fn roomiest(&self, at: usize, from: i32) -> Option<i32> {
        let placed = self.movable(at)?;
        let fitting = self.situation.nodes.iter().filter(|(to, _)| self.fits(placed, from, **to));
        fitting.max_by_key(|(_, host)| host.free_bytes).map(|(to, _)| *to)
    }
}
