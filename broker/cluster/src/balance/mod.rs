//! The balancer spreads replicas and leaders over the nodes. It also drains decommissioning nodes and replaces the
//! replicas of nodes that stay down (ADR 0016).
//!
//! The controller's leader periodically collects every node's load (`loads`), chooses moves (`plan`) and proposes them
//! as ordinary reassignments. The next leader can therefore continue from the image. `placement` places the replicas of
//! new partitions.

mod loads;
pub mod measure;
mod placement;
mod plan;
pub mod report;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, HashMap};
use std::time::{Duration, Instant};

use thalweg_model::limits::{
    BALANCE_LEADERS_AT_ONCE_MAX, BALANCE_REST_TIME, BALANCE_STEP_INTERVAL, PEER_ANSWER_TIME_MAX,
};
use thalweg_model::metadata::{Broker, ClusterImage, ClusterLevel, Command, PartitionInfo};
use thalweg_protocol::NodeId;
use thalweg_protocol::admin::{MoveReason, NodeState};
use thalweg_protocol::lean::LeanCollect as _;
use thalweg_raft_types::GroupId;
use thalweg_reactor::{Signal, join_all, within};
use thalweg_replica::collections::Grouped;

use self::loads::Loads;
use self::plan::{Aims, Host, Move, Placed, Situation, plan};
use crate::ClusterHost;
use crate::controller::{GROUP, propose};
use crate::leadership::elections::{Election, ask_to_elect};
use crate::leadership::leaders;
use crate::question::{Question, Reply, ask_question};
pub use loads::{NodeLoad, Space};
pub use placement::{Census, Placer};

/// The fixed cost of a request, in bytes. Every partition also has a base load of `IDLE_BYTES`, so idle partitions are
/// spread by count and light traffic moves nothing.
const REQUEST_BYTES: f64 = 8.0 * 1024.0;
const IDLE_BYTES: f64 = 64.0 * 1024.0;

/// The balancer's state, on the first core of the controller's leader. Losing it is harmless.
#[derive(Default)]
pub struct Balancer {
    loads: RefCell<Loads>,
    looked: Cell<Option<Instant>>,
    /// When this node first saw each node down.
    down: RefCell<HashMap<i32, Instant>>,
    /// When a partition's replicas or leader last moved.
    moved: RefCell<HashMap<(GroupId, Kind), Instant>>,
    /// An operator requested a rebalance.
    asked: Cell<bool>,
    pub wake: Signal,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Kind {
    Replicas,
    Leader,
}

impl Balancer {
    fn forget(&self) {
        self.loads.take();
        self.down.take();
        self.moved.take();
        self.looked.set(None);
        self.asked.set(false);
    }

    /// Whether to collect loads again. A requested rebalance uses a shorter interval until the loads are known.
    fn is_due(&self, interval: Duration, are_known: bool) -> bool {
        let is_waited_for = self.asked.get() && !are_known;
        let pause = if is_waited_for { BALANCE_STEP_INTERVAL } else { interval };
        self.looked.get().is_none_or(|at| at.elapsed() >= pause)
    }

    fn note_down(&self, nodes: impl Iterator<Item = i32>) {
        let (mut down, now) = (self.down.borrow_mut(), Instant::now());
        *down = nodes.map(|node| (node, down.get(&node).copied().unwrap_or(now))).collect();
    }

    fn is_down_for(&self, node: i32, time: Duration) -> bool {
        self.down.borrow().get(&node).is_some_and(|since| since.elapsed() >= time)
    }

    fn is_pausing(&self, group: GroupId, kind: Kind) -> bool {
        self.moved.borrow().get(&(group, kind)).is_some_and(|at| at.elapsed() < BALANCE_REST_TIME)
    }

    fn note_moved(&self, moves: &[Move]) {
        let mut moved = self.moved.borrow_mut();
        moved.retain(|_, at| at.elapsed() < BALANCE_REST_TIME);
        // Replacing a down node starts no cooldown, so the node regains its share as soon as it returns.
        moved.extend(moves.iter().filter(|one| one.reason != MoveReason::Down).map(|one| {
            let kind = if one.reason == MoveReason::Leader { Kind::Leader } else { Kind::Replicas };
            ((one.group, kind), Instant::now())
        }));
    }
}

/// Runs on the first core: once per balance interval when idle, more often while work remains.
pub async fn run_balancer(host: impl ClusterHost) {
    let (mut seen, mut is_busy) = (0, false);
    loop {
        if is_busy {
            thalweg_reactor::sleep(BALANCE_STEP_INTERVAL).await;
        } else {
            seen = within(host.settings().balance.interval, host.balancer().wake.wait(seen)).await.unwrap_or(seen);
        }
        is_busy = match host.replicas().with(GROUP, |partition| (partition.leads(), partition.serves())) {
            Some((true, true)) => balance(&host).await,
            Some((true, false)) => true,
            _ => {
                host.balancer().forget();
                false
            }
        };
    }
}

/// Runs one step. Returns whether work remains.
async fn balance(host: &impl ClusterHost) -> bool {
    let settings = host.settings().balance;
    if host.balancer().is_due(settings.interval, are_loads_known(host, &host.metadata())) {
        look_at_loads(host).await;
    }
    let image = host.metadata();
    host.balancer().note_down(image.brokers.keys().copied().filter(|node| !host.is_node_up(NodeId(*node))));
    let situation = situation(host, &image);
    let under_way = situation.partitions.iter().filter(|placed| placed.is_moving && !placed.is_stuck).count();
    let leaves = |node: &i32| image.brokers.get(node).is_some_and(|broker| broker.state == NodeState::Decommissioning);
    let is_leaving = situation.partitions.iter().any(|placed| placed.replicas.iter().any(leaves));
    let are_known = are_loads_known(host, &image);
    let spreads = are_known && (settings.enable || host.balancer().asked.get());
    let moves = plan(situation, aims(host, spreads, settings.moves_max.saturating_sub(under_way)));
    if moves.is_empty() && under_way == 0 && are_known {
        host.balancer().asked.set(false);
    }
    let is_busy = under_way > 0 || is_leaving || !moves.is_empty() || host.balancer().asked.get();
    if !moves.is_empty() {
        carry_out_moves(host, &image, moves).await;
    }
    is_busy
}

/// Whether every live node has reported. A node without a report would look empty and attract replicas.
fn are_loads_known(host: &impl ClusterHost, image: &ClusterImage) -> bool {
    let loads = host.balancer().loads.borrow();
    loads.are_known() && image.brokers.keys().all(|node| loads.has(*node) || !host.is_node_up(NodeId(*node)))
}

fn aims(host: &impl ClusterHost, spreads: bool, moves_max: usize) -> Aims {
    Aims {
        replicas: spreads,
        // With `auto.leader.rebalance.enable=false`, leaders stay where they are.
        leaders: spreads && host.node().config.leader_rebalance_interval.is_some(),
        spread: f64::from(host.settings().balance.spread_percent) / 100.0,
        moves_max,
        leader_moves_max: BALANCE_LEADERS_AT_ONCE_MAX,
    }
}

async fn carry_out_moves(host: &impl ClusterHost, image: &ClusterImage, moves: Vec<Move>) {
    let commands = moves.iter().filter_map(|one| {
        let (topic, index) = image.groups.get(&one.group)?;
        let topic = image.topic(topic)?;
        let Move { reason, from, to, replicas, .. } = one;
        tracing::info!(topic = %topic.name, partition = index.0, reason = reason.name(), from, to, ?replicas, "balancing");
        Some(Command::ReassignPartition {
            id: topic.id,
            partition: index.0,
            replicas: Some(replicas.clone()),
            // Guards against a concurrent reassignment. Older releases do not know the field.
            assigned: (image.level >= ClusterLevel::SNAPSHOTS).then_some(topic.partition(*index)?.assigned),
        })
    });
    match propose::change_all(host, commands.collect()).await {
        Ok(_) => {
            host.balancer().note_moved(&moves);
            elect_preferred(host, &moves).await;
        }
        Err(error) => tracing::info!(%error, "cannot start the planned reassignments"),
    }
}

/// Elects the new preferred leaders. If that fails, the periodic leader rebalance does it later.
async fn elect_preferred(host: &impl ClusterHost, moves: &[Move]) {
    let image = host.metadata();
    let mut elections = Grouped::<NodeId, Election>::default();
    for Move { group, to, .. } in moves.iter().filter(|one| one.reason == MoveReason::Leader) {
        let leader = image.partition_of_group(*group).and_then(|info| host.peers().leader_of(info).node);
        if let Some(leader) = leader.filter(|leader| leader.0 != *to) {
            elections.push(leader, Election { group: group.0, to: *to });
        }
    }
    join_all(elections.into_iter().map(|(leader, elections)| ask_to_elect(host, leader, elections))).await;
}

/// Collects every node's load, and sends each node the disk space of the others.
async fn look_at_loads(host: &impl ClusterHost) {
    host.balancer().looked.set(Some(Instant::now()));
    let spaces = host.balancer().loads.borrow().spaces();
    host.node().note_spaces(&spaces);
    let me = host.node().config.node_id;
    let others = leaders::other_nodes(host).into_iter().filter(|node| host.is_node_up(*node));
    let asked = others.map(|node| {
        let question = Question::Load(spaces.clone());
        async move { (node, ask_question(host, node, question, PEER_ANSWER_TIME_MAX).await) }
    });
    let (answers, mine) = futures::join!(join_all(asked), measure::measure_load(host));
    let mut reports = vec![(me.0, mine)];
    reports.extend(answers.into_iter().filter_map(|(node, answer)| match answer {
        Ok(Reply::Load(load)) => Some((node.0, load)),
        _ => None,
    }));
    host.balancer().loads.borrow_mut().note(reports, Instant::now());
}

/// `None` for a node that is not up.
fn cores_of(host: &impl ClusterHost, node: NodeId) -> Option<usize> {
    let is_me = node == host.node().config.node_id;
    if is_me { Some(host.node().cores) } else { host.peers().life(node).map(|life| life.cores) }
}

/// Whether to rebuild a node's replicas elsewhere. A node in maintenance is expected to return.
fn is_gone(host: &impl ClusterHost, broker: &Broker) -> bool {
    let settings = host.settings().balance;
    let is_wanted = settings.enable || host.balancer().asked.get();
    is_wanted && broker.state == NodeState::Active && host.balancer().is_down_for(broker.node_id, settings.down_max)
}

fn situation(host: &impl ClusterHost, image: &ClusterImage) -> Situation {
    let loads = host.balancer().loads.borrow();
    let nodes = image.brokers.values().map(|broker| {
        let Space { capacity_bytes, free_bytes } = loads.space(broker.node_id);
        let is_up = host.is_node_up(NodeId(broker.node_id));
        let member = Host {
            rack: broker.rack.clone(),
            state: broker.state,
            is_up,
            is_gone: is_gone(host, broker),
            cores: cores_of(host, NodeId(broker.node_id)).unwrap_or(1),
            capacity_bytes,
            free_bytes,
        };
        (broker.node_id, member)
    });
    let partitions =
        image.topics.values().enumerate().flat_map(|(at, topic)| topic.partitions.iter().map(move |it| (at, it)));
    let nodes: BTreeMap<i32, Host> = nodes.lean_collect();
    let placed = partitions.map(|(topic, info)| {
        // A reassignment to a node that is gone needs a new target.
        let arrives = info.adding.iter().all(|node| nodes.get(node).is_none_or(|member| !member.is_gone));
        let placed = describe_placed(host, &loads, topic, info);
        Placed { is_moving: placed.is_moving && arrives, ..placed }
    });
    Situation { partitions: placed.collect(), nodes }
}

fn describe_placed(host: &impl ClusterHost, loads: &Loads, topic: usize, info: &PartitionInfo) -> Placed {
    let (size_bytes, rate) = loads.of(info.group);
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "a sum of positive numbers, to compare"
    )]
    let work = (rate.bytes + rate.requests * REQUEST_BYTES + IDLE_BYTES) as u64;
    Placed {
        group: info.group,
        topic,
        replicas: info.target(),
        adding: info.adding.clone(),
        is_moving: info.is_reassigning(),
        is_stuck: host.peers().leader_of(info).node.is_none(),
        // A recovered partition returns to its former nodes first.
        replicas_rest: info.is_pinned
            || !info.kept_of.is_empty()
            || host.balancer().is_pausing(info.group, Kind::Replicas),
        leader_rests: info.is_pinned || host.balancer().is_pausing(info.group, Kind::Leader),
        size_bytes,
        work,
    }
}
