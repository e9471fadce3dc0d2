//! Moves replicas off nodes that are running out of space. That is the one imbalance which stops producers, so it comes
//! before the counts of topics.

use std::cmp::Reverse;

use thalweg_messages::admin::MoveReason;

use super::{Host, Placed, Planner};

/// A node with less free space gives replicas away.
pub(in crate::balance) const SHORT_PERCENT: u64 = 10;
/// It goes on until it has this much.
pub(in crate::balance) const RELIEVED_PERCENT: u64 = 20;
/// A node keeps this much when it takes a replica that could stay elsewhere. It then need not give that away again.
const KEPT_PERCENT: u64 = 15;
/// The least difference between the free shares of two nodes that counts.
const ROOMIER_SHARE: f64 = 0.01;

impl Host {
    /// Replicas that are leaving count as gone. A node of unknown capacity lacks nothing.
    const fn lacks_bytes_for(&self, free_percent: u64) -> u64 {
        (self.capacity_bytes / 100 * free_percent).saturating_sub(self.free_bytes + self.leaving_bytes)
    }

    pub(super) const fn stays_roomy_with(&self, placed: &Placed) -> bool {
        self.free_bytes.saturating_sub(placed.size_bytes) >= self.capacity_bytes / 100 * KEPT_PERCENT
    }

    pub(super) const fn gets_short_with(&self, placed: &Placed) -> bool {
        self.free_bytes.saturating_sub(placed.size_bytes) < self.capacity_bytes / 100 * SHORT_PERCENT
    }

    /// Whether the move would take back space that a relief gains, for a source that has clearly more.
    pub(super) fn would_undo_relief(&self, source: &Self, placed: &Placed) -> bool {
        let own_share = self.free_share_with(placed);
        let sources_share = source.free_bytes as f64 / source.capacity_bytes as f64;
        self.was_short || own_share < RELIEVED_PERCENT as f64 / 100.0 && own_share + ROOMIER_SHARE < sources_share
    }

    /// Not a number if the capacity is unknown, so that every comparison fails.
    fn free_share_with(&self, placed: &Placed) -> f64 {
        self.free_bytes.saturating_sub(placed.size_bytes) as f64 / self.capacity_bytes as f64
    }

    fn stays_roomier_than(&self, source: &Self, placed: &Placed) -> bool {
        let sources_bytes = source.free_bytes + source.leaving_bytes + placed.size_bytes;
        self.free_share_with(placed) >= sources_bytes as f64 / source.capacity_bytes as f64 + ROOMIER_SHARE
    }
}

impl Planner {
    pub(super) fn relieve_full_nodes(&mut self) {
        let is_short = |host: &Host| host.was_short || host.lacks_bytes_for(SHORT_PERCENT) > 0;
        let mut short: Vec<i32> =
            self.fill.nodes().filter(|node| self.situation.nodes.get(node).is_some_and(is_short)).collect();
        short.sort_by_key(|node| Reverse(self.lacks_bytes(*node, SHORT_PERCENT)));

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
        let mut replicas: Vec<usize> =
            self.hosted.get(&node).map(|hosted| hosted.all.by_topic.clone()).unwrap_or_default();
        replicas.retain(|at| size_bytes(at) > 0);
        replicas.sort_by_key(|at| Reverse(size_bytes(at)));
        replicas
    }

    fn roomiest(&self, at: usize, from: i32) -> Option<i32> {
        let placed = self.movable(at)?;
        let source = self.situation.nodes.get(&from)?;
        let is_urgent = source.lacks_bytes_for(SHORT_PERCENT) > 0;

        let ranked = self.situation.nodes.iter().filter_map(|(to, host)| {
            let fits = self.fits(placed, from, *to);
            let is_last_resort =
                is_urgent && self.may_replace(placed, from, *to) && host.stays_roomier_than(source, placed);
            (fits || is_last_resort).then_some((fits, host.free_bytes, *to))
        });
        ranked.max().map(|(.., to)| to)
    }
}
