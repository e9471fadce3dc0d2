//! A running node's account of itself, its memory of its peers, and the peers whose Raft messages it takes.

use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use thalweg_protocol::NodeId;
use thalweg_raft::{RaftError, node_id};
use thalweg_reactor::Signal;
use thalweg_storage::store::losses::WalId;
use thalweg_storage::types::WalSequence;

use super::runs::{Contradiction, Memory, Runs, vouch_for_copy};

/// The findings of the start.
pub(super) struct Beginning {
    /// The directory of the node's own files.
    pub(super) home: PathBuf,
    pub(super) memory_file: PathBuf,
    pub(super) runs: Runs,
    pub(super) place: Option<u64>,
    /// No replica of an earlier run can vote, so no peer needs to confirm this node.
    pub(super) is_blank: bool,
    pub(super) is_copy: bool,
    pub(super) is_accepted: bool,
}

/// Shared by all cores.
pub struct Witness {
    pub(super) beginning: Beginning,
    /// The durable sequence of each core.
    sequences: Vec<AtomicU64>,
    /// The cores that have yet to recover their sole copies after an accepted loss.
    recovering_cores: AtomicUsize,
    proof: OnceLock<String>,
    peers: Mutex<Peers>,
}

struct Peers {
    memory: Memory,
    /// The peers that have found no contradiction in this node's runs.
    confirming: BTreeSet<NodeId>,
    is_unconfirmed_copy: bool,
}

impl Witness {
    pub(super) fn new(beginning: Beginning, memory: Memory, cores: usize) -> Self {
        let is_unconfirmed_copy = beginning.is_copy && !beginning.is_accepted;
        let peers = Peers { memory, confirming: BTreeSet::new(), is_unconfirmed_copy };
        Self {
            beginning,
            sequences: (0..cores).map(|_| AtomicU64::new(0)).collect(),
            recovering_cores: AtomicUsize::new(cores),
            proof: OnceLock::new(),
            peers: Mutex::new(peers),
        }
    }

    fn peers(&self) -> MutexGuard<'_, Peers> {
        self.peers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The identity for a write-ahead log that has none.
    pub const fn unused_wal_id(&self, core: usize) -> WalId {
        let run = &self.beginning.runs.current;
        WalId { run: run.number, random: run.id.wrapping_add(core as u64) }
    }

    /// Checks and remembers a peer's runs.
    ///
    /// # Errors
    /// The proof that the peer has forgotten.
    pub fn hear(&self, node: NodeId, runs: &Runs) -> Result<(), Contradiction> {
        self.peers().memory.hear(node.0, runs)
    }

    /// An operator has continued the cluster from this peer's files, whatever their age.
    pub fn pardon(&self, node: NodeId) {
        self.peers().memory.pardon(node.0);
    }

    /// Whether this node has started from copied files, and has not waited for its peers to check their age.
    pub fn is_unchecked_copy(&self) -> bool {
        self.beginning.is_copy && self.beginning.is_accepted || self.peers().is_unconfirmed_copy
    }

    /// Restarts this node as if a peer had proven that its files are an older copy.
    pub fn assume_outdated(&self) {
        self.proof.get_or_init(|| "these files are a copy, and no majority has checked their age".to_owned());
    }

    /// A peer's proof that this node has forgotten.
    pub fn proof(&self) -> Option<&str> {
        self.proof.get().map(String::as_str)
    }

    /// The silent peers that a node from copied files waits for.
    pub fn awaited_peers(&self) -> Vec<i32> {
        let peers = self.peers();
        if !peers.is_unconfirmed_copy {
            return Vec::new();
        }
        peers.memory.peers.keys().copied().filter(|node| !peers.confirming.contains(&NodeId(*node))).collect()
    }

    /// Whether this node remembers another member of its cluster.
    pub fn has_peers(&self) -> bool {
        !self.peers().memory.peers.is_empty()
    }

    pub(super) fn note_durable(&self, core: usize, durable: WalSequence) {
        if let Some(sequence) = self.sequences.get(core) {
            sequence.store(durable.0, Ordering::Relaxed);
        }
    }

    pub(super) fn progress(&self) -> u64 {
        self.sequences.iter().map(|sequence| sequence.load(Ordering::Relaxed)).sum()
    }

    /// A peer that has confirmed the earlier runs gets only the current one.
    pub(super) fn runs_for(&self, node: NodeId, progress: u64) -> Runs {
        let all = &self.beginning.runs;
        let mut runs = if self.peers().confirming.contains(&node) { Runs::only(all.current) } else { all.clone() };
        runs.current.progress = progress;
        runs
    }

    pub(super) fn note_answer(&self, node: NodeId, answer: Result<(), Contradiction>) {
        if let Err(contradiction) = answer {
            return self.note_proof(node, &contradiction.to_string());
        }

        let mut peers = self.peers();
        peers.confirming.insert(node);
        if vouch_for_copy(peers.confirming.len(), peers.memory.peers.len()) {
            peers.is_unconfirmed_copy = false;
        }
    }

    fn note_proof(&self, node: NodeId, evidence: &str) {
        self.proof.get_or_init(|| format!("node {node} proves that these files are an older copy: {evidence}"));
    }

    fn is_confirmed_by(&self, node: NodeId) -> bool {
        let peers = self.peers();
        self.beginning.is_blank || peers.confirming.contains(&node) && !peers.is_unconfirmed_copy
    }

    /// The memory to store, without the nodes that have left the cluster.
    pub(super) fn memory(&self, is_member: impl Fn(NodeId) -> bool) -> Memory {
        let mut peers = self.peers();
        peers.memory.peers.retain(|node, _| is_member(NodeId(*node)));
        if !peers.is_unconfirmed_copy {
            peers.memory.place = self.beginning.place;
        }
        peers.memory.clone()
    }

    /// Returns whether this was the last core.
    pub(super) fn note_core_recovered(&self) -> bool {
        self.recovering_cores.fetch_sub(1, Ordering::AcqRel) == 1
    }
}

/// A live peer's knowledge of this node's progress.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Told {
    Nothing,
    InFlight,
    Progress(u64),
}

/// One core's access to the [`Witness`]. Without one, it takes all messages.
#[derive(Default)]
pub struct Gate {
    witness: OnceCell<Arc<Witness>>,
    /// Raft ids, so that a message takes no lock.
    open_to: RefCell<Vec<u64>>,
    pub(super) live_peers: RefCell<BTreeMap<NodeId, Told>>,
    pub(super) changed: Signal,
}

impl Gate {
    /// Must precede the core's first message.
    pub fn guard(&self, witness: &Arc<Witness>) {
        self.witness.get_or_init(|| Arc::clone(witness));
    }

    pub fn witness(&self) -> Option<&Arc<Witness>> {
        self.witness.get()
    }

    /// Whether an operator has accepted a loss before this start.
    pub fn is_loss_accepted(&self) -> bool {
        self.witness().is_some_and(|witness| witness.beginning.is_accepted)
    }

    pub(super) fn is_open_to(&self, member: u64) -> bool {
        let Some(witness) = self.witness() else { return true };
        if witness.proof().is_some() {
            return false;
        }
        if self.open_to.borrow().contains(&member) {
            return true;
        }

        let is_confirmed = node_id(member).is_some_and(|node| witness.is_confirmed_by(node));
        if is_confirmed {
            self.open_to.borrow_mut().push(member);
        }
        is_confirmed
    }

    pub(in crate::replication) fn note_peer(&self, node: NodeId, is_up: bool) {
        if is_up {
            self.live_peers.borrow_mut().insert(node, Told::Nothing);
            self.changed.raise();
        } else {
            self.live_peers.borrow_mut().remove(&node);
        }
    }

    /// A leader of any release proves a loss when it commits what this node has acknowledged and lacks.
    pub(in crate::replication) fn note_rejection(&self, error: &RaftError) {
        if let Some(witness) = self.witness().filter(|witness| !witness.beginning.is_blank)
            && let Some(leader) = error.witness_of_lost_entries().and_then(node_id)
        {
            witness.note_proof(leader, &error.to_string());
        }
    }
}
