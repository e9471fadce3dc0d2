//! The transport between nodes: Raft messages, requests and liveness.
//!
//! A core opens its own connection, a *lane*, to each peer core that it sends to. Raft responses use the peer's lane in
//! the other direction. Responses to requests return on the request's connection.
//!
//! - `handshake`, `frame` and `envelope` are the encodings. `wire` reads them from a socket.
//! - `dial`, `lane` and `outbox` are the outbound side. `pending` tracks pending requests, and `ask` sends
//!   those of [`crate::requests`].
//! - `route` chooses the lane for a peer with another number of cores.
//! - `secure` authenticates peers with TLS, and `secret` with a shared secret.
//! - `accept`, `serve` and `callers` are the inbound side.
//! - `liveness` detects failures on the first core. `pulse` drives it and notifies the other cores.
//!
//! **Invariant:** everything that a peer can make grow has a limit: frames, queues, handshakes, requests.

mod accept;
mod ask;
mod callers;
mod dial;
mod envelope;
mod frame;
#[cfg(test)]
mod garbage_tests;
pub mod handshake;
mod host;
mod lane;
mod liveness;
mod outbox;
pub mod pending;
pub mod pulse;
mod recent_lines;
mod route;
mod secret;
mod secure;
mod send_memory;
mod serve;
mod wire;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, HashSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Instant;

use futures::future::AbortHandle;
use rustc_hash::FxHashMap;
use thalweg_model::CoreId;
use thalweg_model::limits::{PEER_LANES_MAX, PEER_RECEIVE_MEMORY_BYTES, PEER_STRANGERS_MAX};
use thalweg_model::metadata::{Generation, KnownLevels};
use thalweg_protocol::NodeId;
use thalweg_raft::{PeerMessage, node_id, raft_id};
use thalweg_raft_types::GroupId;
use thalweg_reactor::{Budget, Class, Signal, spawn_in};

pub use self::accept::{ServiceConnection, run_accept};
pub use self::ask::ask_peer;
pub(crate) use self::ask::ask_peer_at;
use self::callers::Callers;
pub use self::envelope::{PIECE_MAX_BYTES, RequestEnvelope, ResponseEnvelope};
use self::handshake::{Facts, VERSIONS};
pub use self::host::PeerHost;
use self::lane::PeerLane;
pub use self::liveness::{Life, Liveness, PeerState};
pub use self::pending::AskError;
use self::recent_lines::RecentLines;
use self::send_memory::LaneShare;
pub use self::send_memory::SendMemory;
pub use self::serve::Asker;
use crate::node::LocalNode;

/// The target of the lines about connections between nodes.
const LOGGER: &str = "thalweg_broker::peer";

/// The other nodes, as one core sees them.
pub struct Peers {
    inner: Rc<Inner>,
}

struct Inner {
    local: Arc<LocalNode>,
    me: CoreId,
    lanes: RefCell<BTreeMap<(NodeId, usize), Running>>,
    /// The lanes with messages of the current turn.
    filled: RefCell<Vec<Rc<PeerLane>>>,
    /// Each peer's core count, once reported.
    cores: RefCell<FxHashMap<NodeId, usize>>,
    /// Replicas of this core's groups that have migrated on their nodes, with the cores that their messages came from.
    migrated: RefCell<BTreeMap<(GroupId, NodeId), usize>>,
    /// The peers reported up to this core.
    up: RefCell<FxHashMap<NodeId, Life>>,
    /// The peers reported down.
    down: RefCell<HashSet<NodeId>>,
    /// The groups and Raft ids with dropped messages, until `take_unreachable` collects them.
    unreachable: RefCell<HashSet<(GroupId, u64)>>,
    /// Broken lanes: the node, its target core and its core count.
    broken: RefCell<Vec<(NodeId, usize, usize)>>,
    events: RefCell<Vec<Event>>,
    /// Raised when `unreachable`, `broken` or `events` needs processing.
    raised: Signal,
    callers: Callers,
    /// The budget for receiving large frames.
    memory: Budget,
    send_memory: Rc<SendMemory>,
    recent_lines: RecentLines,
    /// On the first core.
    liveness: RefCell<Liveness>,
    /// On the first core: each peer's incarnation and supported cluster levels.
    levels: RefCell<FxHashMap<NodeId, (u64, KnownLevels)>>,
    /// Limits concurrent TLS handshakes.
    turns: secure::Turns,
    stopped: Cell<bool>,
}

/// A lane and the handle that aborts its task.
struct Running {
    lane: Rc<PeerLane>,
    task: AbortHandle,
}

/// An event from a connection for the core to handle.
enum Event {
    /// The node's port is closed.
    Gone(NodeId),
    /// A node of this cluster has metadata of this generation.
    Met(Generation),
}

impl Peers {
    pub fn new(me: CoreId, local: Arc<LocalNode>) -> Self {
        // Nodes send such requests to the first core.
        let strangers = local.config.file_shares().peer_requests;
        let strangers_max = if me == CoreId::FIRST { strangers / 2 } else { strangers / 2 / local.cores };
        let unwritten_bytes = local.config.unwritten_bytes_max_per_core();
        Self {
            inner: Rc::new(Inner {
                local,
                me,
                lanes: RefCell::default(),
                filled: RefCell::default(),
                cores: RefCell::default(),
                migrated: RefCell::default(),
                up: RefCell::default(),
                down: RefCell::default(),
                unreachable: RefCell::default(),
                broken: RefCell::default(),
                events: RefCell::default(),
                raised: Signal::default(),
                callers: Callers::new(strangers_max.clamp(1, PEER_STRANGERS_MAX)),
                memory: Budget::new(PEER_RECEIVE_MEMORY_BYTES.min(unwritten_bytes)),
                send_memory: SendMemory::new(unwritten_bytes),
                recent_lines: RecentLines::default(),
                liveness: RefCell::default(),
                levels: RefCell::default(),
                turns: secure::Turns::default(),
                stopped: Cell::new(false),
            }),
        }
    }

    /// Queues a Raft message for the peer core that owns the group. It is sent at the end of the turn.
    pub fn send(&self, group: GroupId, message: PeerMessage) {
        let Some(node) = node_id(message.to) else { return };
        let core = self.relay_at(node).unwrap_or_else(|| self.owner_at(node, group));
        let pushed = self.lane(node, core).map(|lane| {
            if !lane.awaits_seal.replace(true) {
                self.inner.filled.borrow_mut().push(Rc::clone(&lane));
            }
            lane.push(group, message)
        });
        if !matches!(pushed, Some(Ok(()))) {
            self.inner.unreachable.borrow_mut().insert((group, raft_id(node)));
        }
    }

    /// The peer's core that takes all Raft messages of this core, if one does.
    fn relay_at(&self, node: NodeId) -> Option<usize> {
        let local = &self.inner.local;
        let cores = self.inner.cores.borrow().get(&node).copied()?;
        let is_relayed = route::is_relayed(local.cores, cores);
        is_relayed.then(|| route::relay(local.config.node_id, self.inner.me, local.cores, cores))
    }

    /// The core that owns a group on a peer. Until the peer's core count is known, messages go to its first core, which
    /// forwards them.
    fn owner_at(&self, node: NodeId, group: GroupId) -> usize {
        let cores = self.inner.cores.borrow().get(&node).copied().unwrap_or(1);
        self.owner_among(node, group, cores)
    }

    /// The peer's core with this one's number. With equally many cores, Raft's messages use the same lane.
    pub(crate) fn counterpart(&self, node: NodeId) -> CoreId {
        CoreId(self.inner.me.0 % self.inner.cores.borrow().get(&node).copied().unwrap_or(1))
    }

    fn owner_among(&self, node: NodeId, group: GroupId, cores: usize) -> usize {
        let migrated = self.inner.migrated.borrow().get(&(group, node)).copied();
        migrated.filter(|core| *core < cores).unwrap_or(CoreId::of(group, cores).0)
    }

    /// Records which peer core sent a group's message, so that responses go there.
    fn heard_from(&self, node: NodeId, group: GroupId, core: usize) {
        if self.owner_at(node, group) != core && self.inner.cores.borrow().contains_key(&node) {
            self.inner.migrated.borrow_mut().insert((group, node), core);
        }
    }

    pub fn forget_group(&self, group: GroupId) {
        self.inner.migrated.borrow_mut().retain(|(of, _), _| *of != group);
    }

    pub fn send_memory(&self) -> &SendMemory {
        &self.inner.send_memory
    }

    /// Flushes the lanes at the end of a turn.
    #[inline]
    pub fn flush(&self) {
        self.inner.filled.borrow_mut().drain(..).for_each(|lane| lane.seal());
    }

    /// Takes up to `count_max` groups and Raft ids with dropped messages. Raft then probes them one message at a time.
    /// `groups` lists all of this core's groups, because a broken connection may have lost messages of any of them.
    pub fn take_unreachable(&self, count_max: usize, groups: impl Fn() -> Vec<GroupId>) -> Vec<(GroupId, u64)> {
        let mut unreachable = self.inner.unreachable.borrow_mut();
        let broken = std::mem::take(&mut *self.inner.broken.borrow_mut());
        if !broken.is_empty() {
            let groups = groups();
            for (node, core, cores) in broken {
                let is_relay = self.relay_at(node) == Some(core);
                let over_it = groups.iter().filter(|group| is_relay || self.owner_among(node, **group, cores) == core);
                unreachable.extend(over_it.map(|group| (*group, raft_id(node))));
            }
        }
        if unreachable.is_empty() {
            return Vec::new();
        }
        unreachable.extract_if(|_| true).take(count_max).collect()
    }

    /// Whether this core considers a node up. Always true for the local node.
    #[inline]
    pub fn is_up(&self, node: NodeId) -> bool {
        node == self.inner.local.config.node_id || self.inner.up.borrow().contains_key(&node)
    }

    /// The live peers, including those missing from this node's metadata.
    pub fn live(&self) -> Vec<NodeId> {
        self.inner.up.borrow().keys().copied().collect()
    }

    /// Whether a node is known to be down. A node not seen yet is neither up nor down.
    #[inline]
    pub fn is_down(&self, node: NodeId) -> bool {
        self.inner.down.borrow().contains(&node)
    }

    /// A live node's current process.
    pub fn life(&self, node: NodeId) -> Option<Life> {
        self.inner.up.borrow().get(&node).copied()
    }

    /// On the first core: the cluster levels that a live node supports.
    pub fn known_levels(&self, node: NodeId) -> Option<KnownLevels> {
        let life = self.inner.liveness.borrow().life(node)?;
        let levels = self.inner.levels.borrow();
        levels.get(&node).filter(|(incarnation, _)| *incarnation == life.incarnation).map(|(_, levels)| *levels)
    }

    /// Gets or creates the lane to a peer's core. Returns `None` at the lane limit and during shutdown.
    fn lane(&self, node: NodeId, core: usize) -> Option<Rc<PeerLane>> {
        if let Some(running) = self.inner.lanes.borrow().get(&(node, core)) {
            return Some(Rc::clone(&running.lane));
        }
        let full = self.inner.lanes.borrow().len() >= PEER_LANES_MAX;
        if full || self.inner.stopped.get() || node == self.inner.local.config.node_id {
            return None;
        }
        let share = LaneShare::new(&self.inner.send_memory);
        let lane = Rc::new(PeerLane::new(node, core, self.inner.local.figures.peers.of(node), share));
        let (running, task) = futures::future::abortable(lane::run(Rc::downgrade(&self.inner), Rc::clone(&lane)));
        self.inner.lanes.borrow_mut().insert((node, core), Running { lane: Rc::clone(&lane), task });
        // Hold no borrow here: `spawn_in` polls the task at once.
        spawn_in(Class::Raft, running).detach();
        Some(lane)
    }

    /// Records a peer's state and closes stale connections.
    fn note_state(&self, node: NodeId, state: PeerState) {
        let lanes: Vec<Rc<PeerLane>> = self.lanes_to(node);
        match state {
            PeerState::Up(life) | PeerState::Restarted(life) => {
                self.inner.up.borrow_mut().insert(node, life);
                self.inner.down.borrow_mut().remove(&node);
                self.inner.note_cores(node, life.cores);
                self.inner.callers.drop_earlier(node, life.incarnation);
                lanes.iter().for_each(|lane| lane.node_is_up(life.incarnation));
            }
            PeerState::Down => {
                self.inner.up.borrow_mut().remove(&node);
                self.inner.down.borrow_mut().insert(node);
                lanes.iter().for_each(|lane| lane.cut());
            }
        }
    }

    fn lanes_to(&self, node: NodeId) -> Vec<Rc<PeerLane>> {
        let lanes = self.inner.lanes.borrow();
        lanes.range((node, 0)..=(node, usize::MAX)).map(|(_, running)| Rc::clone(&running.lane)).collect()
    }

    /// Periodically closes stalled connections and the lanes to removed nodes.
    pub fn reap(&self, now: Instant) {
        self.inner.callers.reap(now);
        let directory = &self.inner.local.directory;
        let mut given_up = Vec::new();
        self.inner.lanes.borrow_mut().retain(|(node, _), running| {
            running.lane.cut_if_stuck(now);
            running.lane.keep_open(now);
            let stays = directory.get(*node).is_some();
            if !stays {
                given_up.push(running.task.clone());
            }
            stays
        });
        given_up.iter().for_each(AbortHandle::abort);
    }

    /// Closes this core's outbound connections, so that new handshakes announce this node's current generation. A lane
    /// that is still in its handshake closes after it.
    pub fn introduce_anew(&self) {
        self.inner.lanes.borrow().values().for_each(|running| running.lane.cut());
    }

    /// Closes all connections at shutdown.
    pub fn stop(&self) {
        self.inner.stopped.set(true);
        let lanes = std::mem::take(&mut *self.inner.lanes.borrow_mut());
        for running in lanes.into_values() {
            running.task.abort();
            running.lane.pending.fail_all();
        }
        self.inner.callers.close_all();
    }
}

impl Inner {
    fn note(&self, event: Event) {
        self.events.borrow_mut().push(event);
        self.raised.raise();
    }

    /// Detects a metadata recovery that this node missed.
    fn note_generation(&self, me: &Facts, other: &Facts) {
        if me.is_kin(other) && other.generation > me.generation {
            self.note(Event::Met(other.generation));
        }
    }

    fn note_cores(&self, node: NodeId, cores: usize) {
        self.cores.borrow_mut().insert(node, cores.max(1));
    }

    fn note_unreachable(&self, node: NodeId, groups: Vec<GroupId>) {
        if !groups.is_empty() {
            self.unreachable.borrow_mut().extend(groups.into_iter().map(|group| (group, raft_id(node))));
            self.raised.raise();
        }
    }

    fn note_broken(&self, node: NodeId, core: usize) {
        let cores = self.cores.borrow().get(&node).copied().unwrap_or(1);
        self.broken.borrow_mut().push((node, core, cores));
        self.raised.raise();
    }
}

impl LocalNode {
    /// This node's identity for the handshake.
    fn facts(&self) -> Facts {
        Facts {
            versions: VERSIONS,
            cluster: self.cluster.get().map(|cluster| cluster.id.clone()).unwrap_or_default(),
            node: self.config.node_id.0,
            directory: self.directory_id,
            incarnation: self.incarnation,
            cores: self.cores,
            address: self.config.rpc_address(),
            levels: self.known_levels,
            level: self.level(),
            generation: self.generations.own(),
        }
    }
}
