//! The balancer spreads replicas and leaders over the nodes. It also drains decommissioning nodes and replaces the
//! replicas of nodes that stay down (ADR 0016).
//!
//! The controller's leader periodically collects every node's load (`loads`), chooses moves on a worker (`survey`,
//! `plan`) and proposes them as ordinary reassignments. The next leader can therefore continue from the image.
//! `placement` places the replicas of new partitions, `growth` adds replicas to the cluster's own topics, and
//! `redundancy` names what one failure would take out.

pub mod growth;
mod loads;
pub mod measure;
mod placement;
mod plan;
pub mod redundancy;
pub mod report;
mod survey;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use thalweg_messages::admin::{MoveReason, NodeState};
use thalweg_model::limits::{
    BALANCE_LEADERS_AT_ONCE_MAX, BALANCE_MOVES_PER_NODE, BALANCE_REST_TIME, BALANCE_STEP_INTERVAL, PEER_ANSWER_TIME_MAX,
};
use thalweg_model::metadata::{ClusterImage, Command};
use thalweg_protocol::NodeId;
use thalweg_raft_types::GroupId;
use thalweg_reactor::{Signal, join_all, unblock, within};
use thalweg_replica::collections::Grouped;

use self::loads::Loads;
use self::plan::{Aims, Move, RELIEVED_PERCENT, SHORT_PERCENT, plan};
use self::survey::Survey;
use crate::controller::{ClusterHost, GROUP, propose};
use crate::leadership::elections::ask_to_elect;
use crate::leadership::leaders;
use crate::peer::ask_peer;
use crate::requests::load::Space;
use crate::requests::{Election, PeerRequest, PeerResponse};
pub use placement::Placer;

/// See [`Aims::tidying_moves_max`]. It applies to each interval.
const NODES_PER_TIDYING_MOVE: usize = 10;

/// A core that can run the balancer.
pub trait BalanceHost: ClusterHost {
    fn balancer(&self) -> &Balancer;
}

/// The balancer's state, on the first core of the controller's leader. Losing it is harmless.
#[derive(Default)]
pub struct Balancer {
    loads: RefCell<Arc<Loads>>,
    looked: Cell<Option<Instant>>,
    /// When this node first saw each node down.
    down: RefCell<HashMap<i32, Instant>>,
    moved: RefCell<Moved>,
    /// The nodes that are being relieved. That takes many plans.
    short: RefCell<BTreeSet<i32>>,
    /// An operator requested a rebalance.
    asked: Cell<bool>,
    /// Operators' requests take one worker at a time.
    reporting: futures::lock::Mutex<()>,
    pub wake: Signal,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Kind {
    Replicas,
    Leader,
}

/// When each partition's replicas or leader last moved.
#[derive(Clone, Default)]
struct Moved(HashMap<(GroupId, Kind), Instant>);

impl Moved {
    fn is_pausing(&self, group: GroupId, kind: Kind) -> bool {
        self.0.get(&(group, kind)).is_some_and(|at| at.elapsed() < BALANCE_REST_TIME)
    }
}

/// The result of planning one step.
struct Step {
    moves: Vec<Move>,
    under_way: usize,
    /// A decommissioning node still has replicas.
    is_leaving: bool,
}

impl Balancer {
    fn forget(&self) {
        self.loads.take();
        self.down.take();
        self.moved.take();
        self.short.take();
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

    fn note_spaces(&self, spaces: &[(i32, Space)]) {
        let before = self.short.take();
        for (node, space) in spaces {
            let wanted_percent = if before.contains(node) { RELIEVED_PERCENT } else { SHORT_PERCENT };
            if space.free_bytes < space.capacity_bytes / 100 * wanted_percent {
                self.short.borrow_mut().insert(*node);
            }
        }
    }

    fn is_down_for(&self, node: i32, time: Duration) -> bool {
        self.down.borrow().get(&node).is_some_and(|since| since.elapsed() >= time)
    }

    fn note_moved(&self, moves: &[Move]) {
        let Moved(moved) = &mut *self.moved.borrow_mut();
        moved.retain(|_, at| at.elapsed() < BALANCE_REST_TIME);
        // Replacing a down node starts no cooldown, so the node regains its share as soon as it returns.
        moved.extend(moves.iter().filter(|one| one.reason != MoveReason::Down).map(|one| {
            let kind = if one.reason == MoveReason::Leader { Kind::Leader } else { Kind::Replicas };
            ((one.group, kind), Instant::now())
        }));
    }
}

/// Runs on the first core: once per balance interval when idle, more often while work remains.
pub async fn run_balancer(host: impl BalanceHost) {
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
async fn balance(host: &impl BalanceHost) -> bool {
    let settings = host.settings().balance;
    let begins_interval = host.balancer().is_due(settings.interval, are_loads_known(host, &host.metadata()));
    if begins_interval {
        look_at_loads(host).await;
    }
    let image = host.metadata();
    host.balancer().note_down(image.brokers.keys().copied().filter(|node| !host.is_node_up(NodeId(*node))));
    let are_known = are_loads_known(host, &image);
    let was_asked = host.balancer().asked.get();
    let mut aims = aims(host, are_known && (settings.enable || was_asked), settings.moves_among(image.brokers.len()));
    if !was_asked {
        aims.tidying_moves_max = if begins_interval { image.brokers.len().div_ceil(NODES_PER_TIDYING_MOVE) } else { 0 };
    }

    let survey = Survey::take(host);
    let Step { moves, under_way, is_leaving } = unblock(move || plan_step(&survey, aims)).await;
    if host.metadata().brokers != image.brokers || !host.replicas().serves(GROUP) {
        return true;
    }

    if was_asked && moves.is_empty() && under_way == 0 && are_known {
        return_leaders(host).await;
        host.balancer().asked.set(false);
    }
    let is_busy = under_way > 0 || is_leaving || !moves.is_empty() || host.balancer().asked.get();
    if !moves.is_empty() {
        carry_out_moves(host, &image, moves).await;
    }
    is_busy
}

fn plan_step(survey: &Survey, aims: Aims) -> Step {
    if survey.image.brokers.len() < 2 {
        return Step { moves: Vec::new(), under_way: 0, is_leaving: false };
    }

    let situation = survey.situation();
    let under_way = situation.partitions.iter().filter(|placed| placed.is_moving && !placed.is_stuck).count();
    let leaves = |node: &i32| situation.nodes.get(node).is_some_and(|host| host.state == NodeState::Decommissioning);
    let is_leaving = situation.partitions.iter().any(|placed| placed.replicas.iter().any(leaves));

    let moves = plan(situation, Aims { moves_max: aims.moves_max.saturating_sub(under_way), ..aims });
    Step { moves, under_way, is_leaving }
}

/// Whether every live node has reported. A node without a report would look empty and attract replicas.
fn are_loads_known(host: &impl BalanceHost, image: &ClusterImage) -> bool {
    let loads = host.balancer().loads.borrow();
    loads.are_known() && image.brokers.keys().all(|node| loads.has(*node) || !host.is_node_up(NodeId(*node)))
}

fn aims(host: &impl BalanceHost, spreads: bool, moves_max: usize) -> Aims {
    Aims {
        replicas: spreads,
        // With `auto.leader.rebalance.enable=false`, leaders stay where they are.
        leaders: spreads && host.node().config.leader_rebalance_interval.is_some(),
        spread: f64::from(host.settings().balance.spread_percent) / 100.0,
        moves_max,
        tidying_moves_max: usize::MAX,
        leader_moves_max: BALANCE_LEADERS_AT_ONCE_MAX.max(BALANCE_MOVES_PER_NODE * host.metadata().brokers.len()),
    }
}

async fn carry_out_moves(host: &impl BalanceHost, image: &ClusterImage, moves: Vec<Move>) {
    let commands = moves.iter().filter_map(|one| {
        let (topic, index) = image.groups.get(&one.group)?;
        let topic = image.topic(topic)?;
        let Move { reason, from, to, replicas, .. } = one;
        tracing::info!(topic = %topic.name, partition = index.0, reason = reason.name(), from, to, ?replicas, "balancing");
        Some(Command::ReassignPartition {
            id: topic.id,
            partition: index.0,
            replicas: Some(replicas.clone()),
            // Guards against a concurrent reassignment.
            assigned: Some(topic.partition(*index)?.assigned),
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

/// The plan spreads the preferred leaders. An operator who asks for balance expects them to lead too.
async fn return_leaders(host: &impl BalanceHost) {
    let survey = Survey::take(host);
    let returning = unblock(move || survey.returning_leaders()).await;
    for some in returning.chunks(BALANCE_LEADERS_AT_ONCE_MAX) {
        elect_preferred(host, some).await;
    }
}

/// Elects the new preferred leaders. If that fails, the periodic leader rebalance does it later.
async fn elect_preferred(host: &impl BalanceHost, moves: &[Move]) {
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
async fn look_at_loads(host: &impl BalanceHost) {
    host.balancer().looked.set(Some(Instant::now()));
    let spaces = host.balancer().loads.borrow().spaces();
    host.node().note_spaces(&spaces);
    let me = host.node().config.node_id;
    let others = leaders::other_nodes(host).into_iter().filter(|node| host.is_node_up(*node));
    let asked = others.map(|node| {
        let question = PeerRequest::Load(spaces.clone());
        async move { (node, ask_peer(host, node, question, PEER_ANSWER_TIME_MAX).await) }
    });
    let (answers, mine) = futures::join!(join_all(asked), measure::measure_load(host));
    let mut reports = vec![(me.0, mine)];
    reports.extend(answers.into_iter().filter_map(|(node, answer)| match answer {
        Ok(PeerResponse::Load(load)) => Some((node.0, load)),
        _ => None,
    }));

    let former = Arc::clone(&host.balancer().loads.borrow());
    let now = Instant::now();
    let loads = unblock(move || former.after(reports, now)).await;
    host.balancer().note_spaces(&loads.spaces());
    host.balancer().loads.replace(Arc::new(loads));
}

/// `None` for a node that is not up.
fn cores_of(host: &impl ClusterHost, node: NodeId) -> Option<usize> {
    let is_me = node == host.node().config.node_id;
    if is_me { Some(host.node().cores) } else { host.peers().life(node).map(|life| life.cores) }
}
