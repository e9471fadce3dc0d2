//! Nodes talking to each other: Raft messages, requests, and whether the others are alive.
//!
//! Each core that has something to say to a core of another node has a connection of its own to it, a *lane*; what that core
//! answers to Raft comes over its own lane. Answers to requests come back on the connection they were asked on.
//!
//! - `handshake`, `frame` and `request` are bytes, to and fro; `wire` reads them off a socket.
//! - `lane` with its `outbox` is the calling side, after `dial`; `questions` are what waits for answers.
//! - `secure` is TLS, where nodes speak it, and who may; `secret` is what they share where they do not.
//! - `accept` is the called side's door, `serve` what it does with what comes; `callers` are who is connected.
//! - `liveness` tells from pulses who is up, on the first core; `pulse` has the clock, and tells the other cores.
//! - `incoming` is what the rest of the broker does with all of this.
//!
//! **Invariant:** everything here that grows because of another node has a limit: frames, queues, handshakes, requests.

mod accept;
mod callers;
mod dial;
mod directory;
mod frame;
mod handshake;
mod incoming;
mod lane;
mod liveness;
mod outbox;
mod pulse;
mod questions;
mod request;
mod said;
mod secret;
mod secure;
mod serve;
#[cfg(test)]
mod tests;
mod traffic;
mod wire;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, HashMap, HashSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Instant;

use futures::future::AbortHandle;
use thalweg_model::CoreId;
use thalweg_model::limits::{PEER_LANES_MAX, PEER_RECEIVE_MEMORY_BYTES};
use thalweg_model::metadata::{Generation, KnownLevels};
use thalweg_protocol::NodeId;
use thalweg_raft::{PeerMessage, node_id, raft_id};
use thalweg_raft_types::GroupId;
use thalweg_reactor::{Budget, Signal};

pub(crate) use self::accept::run_accept;
use self::callers::Callers;
pub use self::directory::Directory;
use self::handshake::{Facts, VERSIONS};
pub use self::incoming::Asker;
use self::lane::Lane;
pub use self::liveness::{Life, Liveness, PeerState};
pub use self::questions::AskError;
pub use self::request::{CONTENTS, PIECE_MAX_BYTES, PeerRequest, PeerResponse, PieceRequest};
use self::said::Said;
pub use self::secret::NodeSecrets;
pub use self::traffic::Traffic;
use crate::cores::Shared;

/// The other nodes, as one core sees them.
pub struct Peers {
    inner: Rc<Inner>,
}

struct Inner {
    shared: Arc<Shared>,
    me: CoreId,
    lanes: RefCell<BTreeMap<(NodeId, usize), Running>>,
    /// How many cores the others have, where they have said it.
    cores: RefCell<HashMap<NodeId, usize>>,
    /// Replicas of this core's groups that have migrated on their nodes, with the cores that their messages came from.
    migrated: RefCell<BTreeMap<(GroupId, NodeId), usize>>,
    /// Who is up, as this core was told.
    up: RefCell<HashMap<NodeId, Life>>,
    /// And who is known not to be.
    down: RefCell<HashSet<NodeId>>,
    /// Raft messages to these were dropped since that was last asked.
    unreachable: RefCell<HashSet<(GroupId, u64)>>,
    /// Connections to these broke: node, core there, and its cores.
    broken: RefCell<Vec<(NodeId, usize, usize)>>,
    events: RefCell<Vec<Event>>,
    /// Raised when something of the above is to be looked at.
    raised: Signal,
    callers: Callers,
    /// Of large frames that are being received.
    memory: Budget,
    said: Said,
    /// On the first core.
    liveness: RefCell<Liveness>,
    /// On the first core: which levels of clusters the others know, each with the process that said so.
    levels: RefCell<HashMap<NodeId, (u64, KnownLevels)>>,
    /// Of TLS handshakes.
    turns: secure::Turns,
    /// Introductions that are under way.
    greetings: accept::Greetings,
    stopped: Cell<bool>,
}

/// A lane, and what ends it.
struct Running {
    lane: Rc<Lane>,
    task: AbortHandle,
}

/// What lanes notice, for the core to act on.
enum Event {
    /// Nobody listens at its address.
    Gone(NodeId),
    /// A node of this cluster has metadata of this generation.
    Met(Generation),
}

impl Peers {
    pub(crate) fn new(me: CoreId, shared: Arc<Shared>) -> Self {
        Self {
            inner: Rc::new(Inner {
                shared,
                me,
                lanes: RefCell::default(),
                cores: RefCell::default(),
                migrated: RefCell::default(),
                up: RefCell::default(),
                down: RefCell::default(),
                unreachable: RefCell::default(),
                broken: RefCell::default(),
                events: RefCell::default(),
                raised: Signal::default(),
                callers: Callers::default(),
                memory: Budget::new(PEER_RECEIVE_MEMORY_BYTES),
                said: Said::default(),
                liveness: RefCell::default(),
                levels: RefCell::default(),
                turns: secure::Turns::default(),
                greetings: accept::Greetings::default(),
                stopped: Cell::new(false),
            }),
        }
    }

    /// Queues a Raft message; it leaves at the end of the turn, in the frame of that node's core which owns the group.
    pub(crate) fn send(&self, group: GroupId, message: PeerMessage) {
        let Some(node) = node_id(message.to) else { return };
        let pushed = self.lane(node, self.owner_at(node, group)).map(|lane| lane.push(group, message));
        if !matches!(pushed, Some(Ok(()))) {
            self.inner.unreachable.borrow_mut().insert((group, raft_id(node)));
        }
    }

    /// The core that owns a group on another node. Before that has said how many cores it has, it is told on its first, which hands
    /// on what is not its own.
    fn owner_at(&self, node: NodeId, group: GroupId) -> usize {
        let cores = self.inner.cores.borrow().get(&node).copied().unwrap_or(1);
        self.owner_among(node, group, cores)
    }

    fn owner_among(&self, node: NodeId, group: GroupId, cores: usize) -> usize {
        let migrated = self.inner.migrated.borrow().get(&(group, node)).copied();
        migrated.filter(|core| *core < cores).unwrap_or(CoreId::of(group, cores).0)
    }

    /// A message of the group came from this core of another node: answers go there.
    fn heard_from(&self, node: NodeId, group: GroupId, core: usize) {
        if self.owner_at(node, group) != core && self.inner.cores.borrow().contains_key(&node) {
            self.inner.migrated.borrow_mut().insert((group, node), core);
        }
    }

    pub(crate) fn forget_group(&self, group: GroupId) {
        self.inner.migrated.borrow_mut().retain(|(of, _), _| *of != group);
    }

    /// The end of a turn: every lane that has something begins to write.
    pub(crate) fn flush(&self) {
        self.inner.lanes.borrow().values().for_each(|running| running.lane.seal());
    }

    /// Groups and Raft ids whose messages were dropped since this was last asked: Raft sends to those one at a time until
    /// they answer. `groups` are all of this core; connections that broke may have taken messages of any of them along.
    pub(crate) fn take_unreachable(&self, groups: impl Fn() -> Vec<GroupId>) -> Vec<(GroupId, u64)> {
        let mut unreachable = std::mem::take(&mut *self.inner.unreachable.borrow_mut());
        let broken = std::mem::take(&mut *self.inner.broken.borrow_mut());
        if !broken.is_empty() {
            let groups = groups();
            for (node, core, cores) in broken {
                let over_it = groups.iter().filter(|group| self.owner_among(node, **group, cores) == core);
                unreachable.extend(over_it.map(|group| (*group, raft_id(node))));
            }
        }
        unreachable.into_iter().collect()
    }

    /// Whether a node is up, as this core was told. This node itself always is.
    pub fn is_up(&self, node: NodeId) -> bool {
        node == self.inner.shared.config.node_id || self.inner.up.borrow().contains_key(&node)
    }

    /// Other nodes that are up, members of the cluster or not, as far as this node has read.
    pub(crate) fn live(&self) -> Vec<NodeId> {
        self.inner.up.borrow().keys().copied().collect()
    }

    /// Whether a node is known to be down. One that nobody heard of yet is neither.
    pub fn is_down(&self, node: NodeId) -> bool {
        self.inner.down.borrow().contains(&node)
    }

    /// The process that a node is now, if it is up.
    pub fn life(&self, node: NodeId) -> Option<Life> {
        self.inner.up.borrow().get(&node).copied()
    }

    /// On the first core: which levels of clusters a live node knows.
    pub(crate) fn known_levels(&self, node: NodeId) -> Option<KnownLevels> {
        let life = self.inner.liveness.borrow().life(node)?;
        let levels = self.inner.levels.borrow();
        levels.get(&node).filter(|(incarnation, _)| *incarnation == life.incarnation).map(|(_, levels)| *levels)
    }

    /// The lane to a core of a node, begun if it is not there; none where there are too many, and when the core stops.
    fn lane(&self, node: NodeId, core: usize) -> Option<Rc<Lane>> {
        if let Some(running) = self.inner.lanes.borrow().get(&(node, core)) {
            return Some(Rc::clone(&running.lane));
        }
        let full = self.inner.lanes.borrow().len() >= PEER_LANES_MAX;
        if full || self.inner.stopped.get() || node == self.inner.shared.config.node_id {
            return None;
        }
        let lane = Rc::new(Lane::new(node, core, self.inner.shared.metrics.peers.of(node)));
        let (running, task) = futures::future::abortable(lane::run(Rc::downgrade(&self.inner), Rc::clone(&lane)));
        self.inner.lanes.borrow_mut().insert((node, core), Running { lane: Rc::clone(&lane), task });
        // With nothing borrowed: its first step runs at once.
        thalweg_reactor::spawn(running).detach();
        Some(lane)
    }

    /// Keeps what became of a node, and ends what no longer leads anywhere.
    fn note_state(&self, node: NodeId, state: PeerState) {
        let lanes: Vec<Rc<Lane>> = self.lanes_to(node);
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

    fn lanes_to(&self, node: NodeId) -> Vec<Rc<Lane>> {
        let lanes = self.inner.lanes.borrow();
        lanes.range((node, 0)..=(node, usize::MAX)).map(|(_, running)| Rc::clone(&running.lane)).collect()
    }

    /// Periodic chores: what got stuck is ended, and lanes to nodes that are gone for good.
    pub(crate) fn reap(&self, now: Instant) {
        self.inner.callers.reap(now);
        let directory = &self.inner.shared.directory;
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

    /// Closes this core's connections to others, which are made again: they then say what this node has become.
    pub(crate) fn introduce_anew(&self) {
        self.inner.lanes.borrow().values().for_each(|running| running.lane.cut());
    }

    /// Ends everything: the core stops.
    pub(crate) fn stop(&self) {
        self.inner.stopped.set(true);
        let lanes = std::mem::take(&mut *self.inner.lanes.borrow_mut());
        for running in lanes.into_values() {
            running.task.abort();
            running.lane.questions.fail_all();
        }
        self.inner.callers.close_all();
    }
}

impl Inner {
    fn note(&self, event: Event) {
        self.events.borrow_mut().push(event);
        self.raised.raise();
    }

    /// Somebody of the same cluster may have metadata that went on without this node.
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

impl Shared {
    /// Who this node is, to others.
    fn facts(&self) -> Facts {
        Facts {
            versions: VERSIONS,
            cluster: self.cluster_id().to_owned(),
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
