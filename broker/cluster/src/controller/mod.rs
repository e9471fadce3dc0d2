//! The controller: the state machine of Raft group 0. It applies the commands in its log to build the cluster image.
//!
//! It runs on the first core, with group 0. Other cores reach it through the mesh.

mod capacity;
pub mod deletions;
mod host;
pub mod log;
pub mod propose;
pub mod publish;
mod quorum;
pub mod recovery;
pub mod secrets;
pub mod snapshot;
mod told;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::sync::Arc;

use futures::channel::oneshot;
use thalweg_model::metadata::{ClusterImage, ClusterLevel, Command, KnownLevels, Outcome, Rejection};
use thalweg_protocol::{KafkaOffset, NodeId};
use thalweg_raft_types::{EntryKind, GroupId, LogEntry, RaftIndex, Term};
use thalweg_reactor::Signal;
use uuid::Uuid;

use crate::compatibility;
pub use host::ClusterHost;
pub use propose::ControllerError;

/// The controller's Raft group.
pub const GROUP: GroupId = GroupId::CONTROLLER;

/// The topic name of the controller's log, as in Kafka.
pub const LOG_TOPIC: &str = "__cluster_metadata";

/// More topics than these have work for every core.
const ADDED_TOPICS_MAX: usize = 1024;

type Applied = Result<Outcome, Rejection>;

/// Owned by the first core.
pub struct Controller {
    image: RefCell<ClusterImage>,
    capacity: capacity::Capacity,
    deletions: deletions::Deletions,
    /// The offset after the last applied batch; `None` until the log is loaded.
    applied: Cell<Option<KafkaOffset>>,
    waiting: RefCell<BTreeMap<RaftIndex, (Term, oneshot::Sender<Applied>)>>,
    /// The followers' progress, tracked on the leader.
    watched: RefCell<quorum::Watched>,
    me: (NodeId, KnownLevels),
    /// Raised when the image changes and must be published to the cores.
    changed: Signal,
    /// The topics that users have created after the last published image, up to [`ADDED_TOPICS_MAX`].
    added: RefCell<Vec<Uuid>>,
    /// Bytes of commands that were applied since the last snapshot.
    unsaved_bytes: Cell<u64>,
    /// Whether a peer's snapshot is being received.
    receiving: Cell<bool>,
    /// A received snapshot that is durable and is being passed to Raft.
    received: RefCell<Option<snapshot::Snapshot>>,
    /// Whether a snapshot is being written.
    saving: Cell<bool>,
    /// Whether a snapshot is being encoded for a follower.
    offering: Cell<bool>,
    /// The snapshot whose pieces followers may request.
    offered: RefCell<Option<snapshot::Offered>>,
    /// The image of a discarded log, which the cores still use.
    former: RefCell<Option<ClusterImage>>,
    /// Raised when this node starts a metadata recovery or learns that it missed one.
    generation: Signal,
    /// Whether this node is storing the generation of its own recovery.
    is_beginning: Cell<bool>,
}

impl Controller {
    /// `known` is the range of cluster levels that this node supports.
    pub fn new(node: NodeId, known: KnownLevels) -> Self {
        Self {
            me: (node, known),
            image: RefCell::default(),
            capacity: capacity::Capacity::default(),
            deletions: deletions::Deletions::default(),
            applied: Cell::new(None),
            waiting: RefCell::default(),
            watched: RefCell::default(),
            changed: Signal::default(),
            added: RefCell::default(),
            unsaved_bytes: Cell::default(),
            receiving: Cell::default(),
            received: RefCell::default(),
            saving: Cell::default(),
            offering: Cell::default(),
            offered: RefCell::default(),
            former: RefCell::default(),
            generation: Signal::default(),
            is_beginning: Cell::default(),
        }
    }

    /// Applies committed entries of group 0. Does nothing until the log is loaded, because loading reads them too.
    pub fn apply(&self, committed: &[LogEntry]) {
        for entry in committed.iter().filter(|entry| entry.kind == EntryKind::Batch) {
            if let Err(error) = self.apply_batch(Some((entry.index, entry.term)), &entry.data) {
                let index = entry.index;
                thalweg_replica::errors::fatal(&format!(
                    "cannot apply committed entry {index} of the controller's log: {error}"
                ));
            }
        }
    }

    fn apply_batch(&self, position: Option<(RaftIndex, Term)>, batch: &[u8]) -> Result<(), log::LogError> {
        let Some(applied) = self.applied.get() else { return Ok(()) };
        let next = self.carry_out(applied, position, batch)?;
        self.applied.set(Some(next));
        Ok(())
    }

    /// Applies a batch and returns the next offset to apply.
    fn carry_out(
        &self,
        applied: KafkaOffset,
        position: Option<(RaftIndex, Term)>,
        batch: &[u8],
    ) -> Result<KafkaOffset, log::LogError> {
        let (next, commands) = log::commands(batch)?;
        if next <= applied {
            return Ok(applied);
        }
        for command in commands {
            if let Command::RaiseLevel { level } = &command
                && let Some(why) = compatibility::misfit(self.me.0.0, self.me.1, *level)
            {
                // Stop before reaching commands that this release does not know.
                return Err(log::LogError::Level(why));
            }
            if let Command::CreateTopic { id, internal: false, .. } = &command
                && self.added.borrow().len() < ADDED_TOPICS_MAX
            {
                self.added.borrow_mut().push(*id);
            }
            self.capacity.add(self.image.borrow().growth_bytes(&command));
            let deleted = self.image.borrow().deleted_names(&command);
            let outcome = self.image.borrow_mut().apply(command);
            for name in deleted {
                self.deletions.note(&name, self.image.borrow().version);
            }
            if let Some((index, term)) = position {
                self.answer(index, term, outcome);
            }
        }
        self.unsaved_bytes.set(self.unsaved_bytes.get() + batch.len() as u64);
        self.changed.raise();
        Ok(next)
    }

    /// Continues from another image, such as a snapshot's. Returns the one that was applied.
    fn replace_image(&self, image: ClusterImage) -> ClusterImage {
        self.deletions.reset(image.version);
        self.image.replace(image)
    }

    /// Fails the pending proposals. The next leader determines whether they commit.
    pub fn leadership_lost(&self) {
        self.waiting.borrow_mut().clear();
    }

    fn answer(&self, index: RaftIndex, term: Term, outcome: Applied) {
        if let Some((proposed_in, sender)) = self.waiting.borrow_mut().remove(&index)
            && proposed_in == term
        {
            // An entry of another term drops the sender instead, so the proposer learns that its command was lost.
            let _ = sender.send(outcome);
        }
    }

    /// Waits until the image has this version.
    pub async fn await_version(&self, version: u64) {
        let mut seen = self.changed.count();
        while self.image.borrow().version < version {
            seen = self.changed.wait(seen).await;
        }
    }

    /// The level of the applied log. It is the first again while the log is replaced.
    pub(crate) fn level(&self) -> ClusterLevel {
        self.image.borrow().level
    }

    /// Waits for a level that `is_wanted`, and returns it.
    pub(crate) async fn await_level(&self, is_wanted: impl Fn(ClusterLevel) -> bool) -> ClusterLevel {
        let mut seen = self.changed.count();
        while !is_wanted(self.level()) {
            seen = self.changed.wait(seen).await;
        }
        self.level()
    }

    /// The offset after the last command in the image; `None` until the log is loaded.
    pub fn applied_offset(&self) -> Option<KafkaOffset> {
        self.applied.get()
    }

    pub fn image(&self) -> Arc<ClusterImage> {
        Arc::new(self.image.borrow().clone())
    }
}
