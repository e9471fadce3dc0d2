//! The balancer's planner: computes a bounded list of moves from the cluster's state. Sans-IO.
//!
//! Its goals, in order of priority: drain nodes that are leaving or gone, relieve full ones, spread replicas over racks,
//! spread each topic's replicas, even out disk usage, spread each topic's leaders, and even out leader load over nodes
//! and then over cores. No goal undoes an earlier one.
//!
//! Reassignments in progress count as complete, so each plan continues the previous one. To prevent oscillation, load
//! moves only between nodes that differ by more than [`Aims::spread`], and never reverses their order (ADR 0016).

mod hosted;
mod scale;
mod space;
mod topics;

use std::collections::BTreeMap;

use thalweg_messages::admin::{MoveReason, NodeState};
use thalweg_model::CoreId;
use thalweg_raft_types::GroupId;

use self::hosted::{Hosted, Listed};
use self::scale::{Exhausted, Scale};
pub(super) use self::space::{RELIEVED_PERCENT, SHORT_PERCENT};
use self::topics::{Role, Topics};

/// The base weight of a replica. Even an empty one uses memory and files, and will grow.
const REPLICA_BYTES: u64 = 256 * 1024 * 1024;

/// The space that must stay free on a target node, capped at 10% of its capacity. It is small so that a nearly full
/// node can still accept replicas from leaving nodes.
const RESERVE_BYTES: u64 = 2 * 1024 * 1024 * 1024;

/// A search ends after so many possible moves. A large node has a million, and the heaviest partitions come first.
const CANDIDATES_MAX: usize = 1000;

/// Only so many of the fullest nodes are searched for an exchange, and so many cores for a transfer.
const SOURCES_MAX: usize = 8;

/// The planner's view of the cluster.
#[derive(Clone, Debug, Default)]
pub(crate) struct Situation {
    pub(crate) nodes: BTreeMap<i32, Host>,
    pub(crate) partitions: Vec<Placed>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Host {
    pub(crate) rack: Option<String>,
    pub(crate) state: NodeState,
    pub(crate) is_up: bool,
    /// It has been down for so long that it may never come back.
    pub(crate) is_gone: bool,
    /// The planner derives a partition's core from its group id and this count.
    pub(crate) cores: usize,
    /// The capacity of its data directories; 0 if unknown.
    pub(crate) capacity_bytes: u64,
    pub(crate) free_bytes: u64,
    /// The replicas that it gives away, and that `free_bytes` does not show as deleted.
    pub(crate) leaving_bytes: u64,
    /// It has been short of space, and its relief is not complete.
    pub(crate) was_short: bool,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Placed {
    pub(crate) group: GroupId,
    /// Any number that the partitions of one topic share.
    pub(crate) topic: usize,
    /// The target replicas, preferred leader first.
    pub(crate) replicas: Vec<i32>,
    /// The target replicas that are still being added.
    pub(crate) adding: Vec<i32>,
    /// The replicas outside the rack that the topic prefers for its leaders.
    pub(crate) unpreferred: Vec<i32>,
    /// The first replica is the only one in that rack.
    pub(crate) is_alone_in_preferred_rack: bool,
    pub(crate) is_moving: bool,
    /// The partition has no leader. A reassignment would stall and hold up others.
    pub(crate) is_stuck: bool,
    /// The replicas moved recently, or are pinned. `leader_rests` is the same for the leader.
    pub(crate) replicas_rest: bool,
    pub(crate) leader_rests: bool,
    pub(crate) size_bytes: u64,
    /// The cost of leading the partition, in an arbitrary common unit.
    pub(crate) work: u64,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Aims {
    /// Whether to balance replicas in addition to draining nodes.
    pub(crate) replicas: bool,
    pub(crate) leaders: bool,
    /// The tolerated difference between two nodes, as a fraction of the mean.
    pub(crate) spread: f64,
    pub(crate) moves_max: usize,
    pub(crate) leader_moves_max: usize,
    /// The limit, for replicas and for leaders, on moves that spread a topic and leave the nodes no more even. Nothing
    /// waits for those, and a cluster that an older release has balanced can need one for every other partition.
    pub(crate) tidying_moves_max: usize,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Move {
    pub(crate) group: GroupId,
    pub(crate) reason: MoveReason,
    pub(crate) from: i32,
    pub(crate) to: i32,
    /// The full replica list after the move.
    pub(crate) replicas: Vec<i32>,
}

/// Plans the next moves.
pub(crate) fn plan(situation: Situation, aims: Aims) -> Vec<Move> {
    let mut planner = Planner::new(situation, aims);
    planner.empty_leaving();
    if aims.replicas {
        planner.relieve_full_nodes();
        planner.mend_racks();
        planner.spread_topics(Role::Replica, aims.moves_max);
        planner.spread_replicas();
    }
    if aims.leaders {
        let end = planner.moves.len() + aims.leader_moves_max;
        planner.spread_topics(Role::Leader, end);
        planner.spread_leaders(end);
    }
    planner.moves
}

struct Planner {
    situation: Situation,
    aims: Aims,
    /// Bytes by node and by core.
    fill: Scale<i32>,
    core_fill: Scale<(i32, CoreId)>,
    /// The load of preferred leaders, by node and by core.
    lead: Scale<i32>,
    core_lead: Scale<(i32, CoreId)>,
    topics: Topics,
    hosted: BTreeMap<i32, Hosted>,
    moves: Vec<Move>,
}

impl Planner {
    fn new(mut situation: Situation, aims: Aims) -> Self {
        if !situation.partitions.is_sorted_by_key(|placed| placed.topic) {
            situation.partitions.sort_by_key(|placed| placed.topic);
        }

        let takes_part = |host: &Host| host.is_up && host.state == NodeState::Active;
        let parts = situation.nodes.iter().filter(|(_, host)| takes_part(host));
        let knows_capacity = parts.clone().all(|(_, host)| host.capacity_bytes > 0);
        let capacity = |host: &Host| if knows_capacity { host.capacity_bytes as f64 } else { 1.0 };
        let mut fill = Scale::new(parts.clone().map(|(node, host)| (*node, capacity(host))).collect());
        let cores = parts.clone().flat_map(|(node, host)| (0..host.cores_count()).map(|core| (*node, CoreId(core))));
        let mut core_lead = Scale::new(cores.map(|core| (core, 1.0)).collect());
        let mut core_fill = core_lead.clone();
        let mut lead = Scale::new(parts.map(|(node, _)| (*node, 1.0)).collect());
        let topics = Topics::new(&situation.partitions, &fill, &lead, aims.spread);
        let hosted = Hosted::by_node(&situation, fill.nodes());

        for placed in &situation.partitions {
            for node in &placed.replicas {
                fill.add(*node, placed.weight());
                core_fill.add(core_of(&situation.nodes, placed, *node), placed.weight());
            }
            if let Some(first) = placed.replicas.first() {
                lead.add(*first, placed.work as f64);
                core_lead.add(core_of(&situation.nodes, placed, *first), placed.work as f64);
            }
            for node in &placed.adding {
                if let Some(host) = situation.nodes.get_mut(node) {
                    host.free_bytes = host.free_bytes.saturating_sub(placed.size_bytes);
                }
            }
        }
        Self { situation, aims, fill, core_fill, lead, core_lead, topics, hosted, moves: Vec::new() }
    }

    fn has_moves_left(&self) -> bool {
        self.moves.len() < self.aims.moves_max
    }

    /// Drains leaving nodes. Prefers the rack with the fewest of the partition's replicas, then a node with enough
    /// space, one in the leaders' rack, the one with the least of its topic,
    /// then one with room on its core, then the emptiest one.
    fn empty_leaving(&mut self) {
        let settled = self.situation.partitions.iter().enumerate().filter(|(_, placed)| !placed.is_moving);
        let all: Vec<_> = settled.filter_map(|(at, placed)| Some((at, self.leaving(placed)?))).collect();
        for (at, (from, reason)) in all {
            if !self.has_moves_left() {
                return;
            }
            if let Some(to) = self.least_crowded(at, from, |_| true) {
                self.carry_out(at, from, to, reason);
            }
        }
    }

    /// A replica whose node leaves, or is gone.
    fn leaving(&self, placed: &Placed) -> Option<(i32, MoveReason)> {
        if placed.is_stuck {
            return None;
        }
        let hosts = placed.replicas.iter().filter_map(|node| Some((*node, self.situation.nodes.get(node)?)));
        // Without a majority of its replicas nothing about a partition can change.
        let decides = hosts.clone().filter(|(_, host)| host.is_up).count() > placed.replicas.len() / 2;
        let mut reasons = hosts.filter_map(|(node, host)| match host.state {
            NodeState::Decommissioning => Some((node, MoveReason::Decommissioning)),
            _ => (host.is_gone && decides).then_some((node, MoveReason::Down)),
        });
        reasons.next()
    }

    /// Moves replicas that share a rack to a rack with fewer of them.
    fn mend_racks(&mut self) {
        for at in 0..self.situation.partitions.len() {
            if !self.has_moves_left() {
                return;
            }
            if let Some((from, to)) = self.rack_move(at) {
                self.carry_out(at, from, to, MoveReason::Rack);
            }
        }
    }

    /// A rack's failure weighs more than even space, so the target only must not become short of it.
    fn rack_move(&self, at: usize) -> Option<(i32, i32)> {
        let placed = self.movable(at)?;
        let crowds = placed.replicas.iter().map(|node| (self.crowd(placed, *node, *node), *node));
        let (crowd, from) = crowds.max().filter(|(crowd, _)| *crowd > 0)?;

        let has_room = |node: i32| self.situation.nodes.get(&node).is_some_and(|host| !host.gets_short_with(placed));
        let to = self.least_crowded(at, from, |to| self.crowd(placed, from, to) < crowd && has_room(to))?;
        Some((from, to))
    }

    fn spread_replicas(&mut self) {
        let gap = self.aims.spread * self.fill.mean();
        let mut exhausted = Exhausted::default();
        while self.has_moves_left() {
            let best = exhausted.search(self.fill.fullest(0.0, gap), |from| self.best_replica_of(from, gap));
            match best {
                Some((at, from, to)) => self.carry_out(at, from, to, MoveReason::Space),
                None if self.swap(Role::Replica, self.aims.moves_max) => {}
                None => return,
            }
        }
    }

    /// The replica of a node whose move makes the nodes most even.
    fn best_replica_of(&self, from: i32, gap: f64) -> Option<(usize, i32, i32)> {
        let targets = &self.fill.emptier_than(from, gap);
        let hosted = self.offered(Role::Replica, from, targets)?.heaviest_first(Role::Replica, &self.situation).iter();
        let candidates = hosted.filter_map(|at| Some((*at, self.movable(*at)?))).flat_map(|(at, placed)| {
            let fits =
                move |to: &i32| self.fits(placed, from, *to) && self.topics.allows(Role::Replica, placed, from, *to);
            // Prefer followers, because clients do not notice their moves.
            let worth = if placed.replicas.first() == Some(&from) { 0.5 } else { 1.0 };
            let gain = move |to: i32| Some((self.fill.gain(placed.weight(), from, to, gap)? * worth, at, to));
            let fitting = targets.iter().copied().filter_map(gain).filter(move |(_, _, to)| fits(to));
            fitting.map(move |(gain, at, to)| {
                (gain / f64::from(1 + self.core_strain(Role::Replica, placed, from, to)), at, to)
            })
        });
        let best = candidates.take(CANDIDATES_MAX).max_by(|(a, ..), (b, ..)| a.total_cmp(b));
        best.map(|(_, at, to)| (at, from, to))
    }

    /// Changes preferred leaders by reordering replica lists. No data moves.
    fn spread_leaders(&mut self, end: usize) {
        let gap = self.aims.spread * self.lead.mean();
        let mut exhausted = Exhausted::default();
        while self.moves.len() < end {
            let of_nodes = exhausted.search(self.lead.fullest(0.0, gap), |from| {
                self.best_leader_of(from, |placed, to| {
                    let gain = self.lead.gain(placed.work as f64, from, to, gap)?;
                    Some(gain / f64::from(1 + self.core_strain(Role::Leader, placed, from, to)))
                })
            });
            let best = of_nodes.or_else(|| self.best_leader_of_cores());
            match best {
                Some((at, from, to)) => self.carry_out(at, from, to, MoveReason::Leader),
                None if self.swap(Role::Leader, end) => {}
                None => return,
            }
        }
    }

    /// The leadership transfer from this node with the highest gain.
    fn best_leader_of(&self, from: i32, gain: impl Fn(&Placed, i32) -> Option<f64>) -> Option<(usize, i32, i32)> {
        let hosted = self.hosted.get(&from)?.led.heaviest_first(Role::Leader, &self.situation);
        let hosted = hosted.iter().filter_map(|at| Some((*at, self.situation.partitions.get(*at)?)));
        let led = hosted
            .filter(|(_, placed)| placed.replicas.first() == Some(&from) && !placed.is_moving && !placed.leader_rests);
        let gain = &gain;
        let candidates = led.flat_map(|(at, placed)| {
            let others = placed.replicas.iter().skip(1).filter(|to| !placed.unpreferred.contains(to));
            let gains = others.filter_map(move |to| Some((gain(placed, *to)?, at, *to)));
            gains.filter(move |(_, _, to)| self.topics.allows(Role::Leader, placed, from, *to))
        });
        candidates.take(CANDIDATES_MAX).max_by(|(a, ..), (b, ..)| a.total_cmp(b)).map(|(_, at, to)| (at, from, to))
    }

    /// The best leadership transfer from an overloaded core that keeps the nodes even.
    fn best_leader_of_cores(&self) -> Option<(usize, i32, i32)> {
        // Hysteresis against fluctuating load: cores must differ by twice the tolerated spread, and nodes must stay
        // within a quarter of it.
        let gap = 2.0 * self.aims.spread * self.core_lead.mean();
        let node_gap = self.aims.spread * self.lead.mean() / 4.0;
        self.core_lead.fullest(0.0, gap).take(SOURCES_MAX).find_map(|core| {
            self.best_leader_of(core.0, |placed, to| {
                if self.core_of(placed, core.0) != core {
                    return None;
                }
                let gain = self.core_lead.gain(placed.work as f64, core, self.core_of(placed, to), gap)?;
                self.lead.stays_even(placed.work as f64, core.0, to, node_gap).then_some(gain)
            })
        })
    }

    /// Of the loads that a move brings, bytes and leadership, the number of which its new core has its share already.
    fn core_strain(&self, role: Role, placed: &Placed, from: i32, to: i32) -> u8 {
        let core = self.core_of(placed, to);
        let count = self.situation.nodes.get(&to).map_or(1, Host::cores_count) as f64;
        let is_above_share = |cores: &Scale<_>, nodes: &Scale<_>| cores.level(core) * count > nodes.load_or_share(to);

        let by_bytes = role == Role::Replica && is_above_share(&self.core_fill, &self.fill);
        let by_leaders = placed.replicas.first() == Some(&from) && is_above_share(&self.core_lead, &self.lead);
        u8::from(by_bytes) + u8::from(by_leaders)
    }

    fn core_of(&self, placed: &Placed, node: i32) -> (i32, CoreId) {
        core_of(&self.situation.nodes, placed, node)
    }

    fn movable(&self, at: usize) -> Option<&Placed> {
        self.situation
            .partitions
            .get(at)
            .filter(|placed| !placed.is_moving && !placed.is_stuck && !placed.replicas_rest)
    }

    /// Includes all partitions whose replica or leadership could move to one of the targets.
    fn offered(&self, role: Role, from: i32, targets: &[i32]) -> Option<&Listed> {
        let hosted = self.hosted.get(&from)?;
        let shares_rack = |to: &i32| self.situation.rack_of(*to) == self.situation.rack_of(from);
        Some(match role {
            Role::Leader => &hosted.led,
            Role::Replica if targets.iter().any(shares_rack) => &hosted.all,
            Role::Replica => &hosted.may_leave_rack,
        })
    }

    /// How many other replicas would share the rack of `node` if it replaced `from`.
    fn crowd(&self, placed: &Placed, from: i32, node: i32) -> usize {
        let Some(rack) = self.situation.rack_of(node) else { return 0 };
        let others = placed.replicas.iter().filter(|other| **other != from && **other != node);
        others.filter(|other| self.situation.rack_of(**other) == Some(rack)).count()
    }

    /// Whether a replica may move to even out the nodes.
    fn fits(&self, placed: &Placed, from: i32, to: i32) -> bool {
        let hosts = self.situation.nodes.get(&from).zip(self.situation.nodes.get(&to));
        hosts.is_some_and(|(source, target)| {
            target.stays_roomy_with(placed) && !target.would_undo_relief(source, placed)
        }) && !self.leaves_preferred_rack(placed, from, to)
            && self.may_replace(placed, from, to)
    }

    fn stays_roomy(&self, placed: &Placed, node: i32) -> bool {
        self.situation.nodes.get(&node).is_some_and(|host| host.stays_roomy_with(placed))
    }

    /// Whether the rack that should lead the partition would lose its last replica.
    fn leaves_preferred_rack(&self, placed: &Placed, from: i32, to: i32) -> bool {
        let is_last = placed.is_alone_in_preferred_rack && placed.replicas.first() == Some(&from);
        is_last && self.situation.rack_of(to) != self.situation.rack_of(from)
    }

    fn may_replace(&self, placed: &Placed, from: i32, to: i32) -> bool {
        self.may_take(placed, to) && self.crowd(placed, from, to) <= self.crowd(placed, from, from)
    }

    fn may_take(&self, placed: &Placed, node: i32) -> bool {
        self.situation.nodes.get(&node).is_some_and(|host| {
            let reserve = RESERVE_BYTES.min(host.capacity_bytes / 10);
            host.is_up
                && host.state == NodeState::Active
                && !placed.replicas.contains(&node)
                && (host.capacity_bytes == 0 || host.free_bytes > placed.size_bytes + reserve)
        })
    }

    fn least_crowded(&self, at: usize, from: i32, is_allowed: impl Fn(i32) -> bool) -> Option<i32> {
        let placed = self.situation.partitions.get(at)?;
        let free = self.fill.nodes().filter(|node| self.may_take(placed, *node) && is_allowed(*node));
        let ranked = free.map(|node| {
            let strain = self.core_strain(Role::Replica, placed, from, node);
            let harms = (!self.stays_roomy(placed, node), self.leaves_preferred_rack(placed, from, node));
            let rank =
                (self.crowd(placed, from, node), harms, self.topics.level(placed, node), strain, self.fill.level(node));
            (rank, node)
        });
        ranked.reduce(|best, next| if next.0 < best.0 { next } else { best }).map(|(_, node)| node)
    }

    fn carry_out(&mut self, at: usize, from: i32, to: i32, reason: MoveReason) {
        let Some(placed) = self.situation.partitions.get_mut(at) else { return };
        let leads = placed.replicas.first() == Some(&from);
        let [core_from, core_to] = [from, to].map(|node| core_of(&self.situation.nodes, placed, node));
        if reason == MoveReason::Leader {
            placed.replicas.retain(|node| *node != to);
            placed.replicas.insert(0, to);
            placed.leader_rests = true;
        } else {
            placed.replicas.iter_mut().filter(|node| **node == from).for_each(|node| *node = to);
            placed.is_moving = true;
            self.fill.shift(placed.weight(), from, to);
            self.topics.shift(Role::Replica, placed, from, to);
            self.core_fill.shift(placed.weight(), core_from, core_to);
            if let Some(host) = self.situation.nodes.get_mut(&from) {
                host.leaving_bytes += placed.size_bytes;
            }
            if let Some(host) = self.situation.nodes.get_mut(&to) {
                host.free_bytes = host.free_bytes.saturating_sub(placed.size_bytes);
            }
        }
        if leads {
            self.lead.shift(placed.work as f64, from, to);
            self.topics.shift(Role::Leader, placed, from, to);
            self.core_lead.shift(placed.work as f64, core_from, core_to);
        }
        self.moves.push(Move { group: placed.group, reason, from, to, replicas: placed.replicas.clone() });
    }
}

fn core_of(nodes: &BTreeMap<i32, Host>, placed: &Placed, node: i32) -> (i32, CoreId) {
    (node, CoreId::of(placed.group, nodes.get(&node).map_or(1, Host::cores_count)))
}

impl Situation {
    fn rack_of(&self, node: i32) -> Option<&str> {
        self.nodes.get(&node)?.rack.as_deref()
    }
}

impl Host {
    fn cores_count(&self) -> usize {
        self.cores.max(1)
    }
}

impl Placed {
    fn weight(&self) -> f64 {
        (self.size_bytes + REPLICA_BYTES) as f64
    }
}

#[cfg(test)]
mod rack_tests;
#[cfg(test)]
mod tests;
