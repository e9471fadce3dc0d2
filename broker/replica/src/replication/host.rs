//! The environment of a core's replicas.

use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::future::{Either, select};
use thalweg_coordinator::transaction::{OpenTransaction, TransactionStatus};
use thalweg_model::config::Config;
use thalweg_model::metadata::{ClusterImage, Command, Generation};
use thalweg_protocol::records::Marker;
use thalweg_protocol::transaction::EndRequest;
use thalweg_protocol::{KafkaOffset, NodeId, PartitionIndex, TimestampMs};
use thalweg_raft::{GroupSnapshot, Membership, PeerMessage, RoleChange};
use thalweg_raft_types::{GroupId, LogEntry, RaftIndex};
use thalweg_storage::StorageError;
use thalweg_storage::log::LogDescriptor;
use uuid::Uuid;

use super::ReplicaSet;
use super::recovery::Holding;
use super::repair::RangeRequest;
use super::segment_transfers::PieceRequest;
use crate::partition::Host;

/// A handle to a broker's core, or to a core of the simulation.
///
/// All code in `replication` takes its time, its sleeps and its tasks from here. Otherwise a seed does not repeat.
pub trait ReplicaHost: Host + Clone + 'static {
    fn replicas(&self) -> &ReplicaSet;

    /// The current settings, including dynamic ones.
    fn settings(&self) -> Arc<Config>;
    /// The newest image. Reconciliation may not have reached it yet.
    fn metadata(&self) -> Arc<ClusterImage>;
    fn directory_id(&self) -> Uuid;
    /// Whether a replica of the group on this node belongs to this core.
    fn owns(&self, group: GroupId) -> bool;
    /// The directory for a replica, on a working drive.
    fn place(&self, topic: &str, partition: PartitionIndex) -> PathBuf;
    /// The membership before the log's first entry, and the index from which this replica votes.
    fn first_members(&self, group: GroupId, descriptor: &LogDescriptor) -> (Membership, RaftIndex);

    /// The monotonic clock, for deadlines.
    fn instant(&self) -> Instant;
    /// The date for records. It may step in either direction.
    fn timestamp(&self) -> TimestampMs;
    /// A number that no earlier process on this node has returned.
    fn unique_id(&self) -> u64;
    fn sleep(&self, time: Duration) -> impl Future<Output = ()>;
    /// Runs a task until it ends or the process stops.
    fn spawn(&self, task: impl Future<Output = ()> + 'static);
    fn is_stopping(&self) -> bool;
    /// Processes all Readies before it returns.
    fn take_turn_now(&self);

    /// Always true for this node.
    fn is_node_up(&self, node: NodeId) -> bool;
    /// A node that was not seen yet is neither up nor down.
    fn is_node_down(&self, node: NodeId) -> bool;
    fn send(&self, group: GroupId, message: PeerMessage);
    /// Sends a request to a peer, which passes it to [`Request::answer`] on the core that owns its group.
    fn request(&self, node: NodeId, request: Request) -> impl Future<Output = Result<Bytes, Unanswered>>;
    /// Asks any live node, also this one, for [`super::recovery::holding`].
    fn ask_holding(&self, node: NodeId, group: GroupId) -> impl Future<Output = Holding>;
    /// Asks the transaction coordinator of a group, on any node, for its `statuses`. It proves its leadership first.
    fn ask_transactions(
        &self,
        node: NodeId,
        group: GroupId,
        open: Vec<OpenTransaction>,
    ) -> impl Future<Output = Option<Vec<Option<TransactionStatus>>>>;
    /// Writes a marker to a partition of this core, by way of its group coordinator if it has one. True once committed.
    fn write_own_marker(&self, group: GroupId, end: EndRequest, marker: Marker) -> impl Future<Output = bool>;
    /// Proposes commands to the controller, and waits until this node has reconciled their effects.
    fn submit(&self, commands: Vec<Command>) -> impl Future<Output = Result<(), String>>;
    /// Waits until the rate limits for lagging replicas allow a transfer.
    fn throttle(&self, transfer: Transfer, group: GroupId, bytes: usize) -> impl Future<Output = ()>;

    /// Ends the process, at the latest before it next sends anything.
    fn fail_storage(&self, error: StorageError);
    /// Restarts the process without the drive of `dir` if that whole drive has failed.
    fn probe_drive(&self, dir: PathBuf) -> impl Future<Output = ()>;
    /// Offers the controller's snapshot to a follower.
    fn offer_controller_snapshot(&self, follower: u64);
    /// Serves a piece of that snapshot, or gives the reason for a refusal.
    fn read_controller_snapshot(&self, piece: &PieceRequest) -> Result<Bytes, String>;
    /// Replaces the controller's image with a snapshot, and returns the offset at which its log continues.
    fn install_controller_snapshot(&self, snapshot: &GroupSnapshot) -> KafkaOffset;
    /// Reports that this core has [screened](super::screening) its replicas with an image of this generation.
    fn note_screened(&self, generation: Generation);
    /// Reports an event after the partition has handled it.
    fn notify(&self, group: GroupId, event: Event<'_>);

    /// The result of `future`, or `None` after `time_max`.
    fn within<T>(&self, time_max: Duration, future: impl Future<Output = T>) -> impl Future<Output = Option<T>> {
        async move {
            match select(pin!(future), pin!(self.sleep(time_max))).await {
                Either::Left((result, _)) => Some(result),
                Either::Right(_) => None,
            }
        }
    }
}

/// A change of a replica that matters outside replication.
#[derive(Clone, Copy)]
pub enum Event<'a> {
    RoleChanged(&'a RoleChange),
    Applied {
        committed: &'a [LogEntry],
        began_to_serve: bool,
    },
    /// A leader has committed batches before its own write. They are applied later.
    CommittedEarly,
    /// The replica's [notice](super::notices) changed, and the other nodes need it.
    NoticeChanged,
    /// The topic's settings or replicas were applied.
    Configured,
    Closed,
}

/// The direction of a throttled transfer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Transfer {
    Sending,
    Receiving,
}

/// A request for bytes of a peer's replica.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Request {
    Piece(PieceRequest),
    Range(RangeRequest),
}

impl Request {
    pub fn group(&self) -> GroupId {
        match self {
            Self::Piece(piece) => piece.group,
            Self::Range(range) => range.group,
        }
    }

    /// # Errors
    /// The reason for a refusal.
    pub async fn answer(self, host: &impl ReplicaHost, asker: NodeId) -> Result<Bytes, String> {
        if host.replicas().screening.foreign(self.group()).is_some() {
            return Err("this node's replica belongs to metadata that a recovery has lost".to_owned());
        }
        match self {
            Self::Piece(piece) if piece.group == GroupId::CONTROLLER => host.read_controller_snapshot(&piece),
            Self::Piece(piece) => super::segment_transfers::read_piece(host, asker, piece).await,
            Self::Range(range) => super::repair::read_range(host, range).await,
        }
    }
}

/// The reason why a [`Request`] brought no bytes.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Unanswered {
    /// Repeating the request is useless.
    #[error("{0}")]
    Refused(String),
    #[error("the node is busy")]
    Busy,
    #[error("{0}")]
    Failed(String),
}
