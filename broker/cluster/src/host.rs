//! The environment of this crate: one core of a node.

use std::net::SocketAddr;
use std::sync::Arc;

use thalweg_model::CoreId;
use thalweg_model::metadata::{ClusterImage, Generation};
use thalweg_model::security::Principal;
use thalweg_protocol::NodeId;
use thalweg_raft::{PeerMessage, RaftError};
use thalweg_raft_types::GroupId;
use thalweg_reactor::Signal;
use uuid::Uuid;

use crate::LocalNode;
use crate::balance::Balancer;
use crate::controller::recovery::MetadataHost;
use crate::controller::snapshot::SnapshotHost;
use crate::leadership::LeadershipWork;
use crate::membership::identity::ClusterIdentity;
use crate::peer::{Asker, PeerRequest, PeerResponse, PeerState, Peers, ServiceConnection};
use crate::question::Joining;

/// A core as the end of connections between nodes.
pub trait PeerHost: MetadataHost {
    /// The admission of a service, which lasts until it is dropped.
    type Service;

    fn node(&self) -> &LocalNode;

    fn core_id(&self) -> CoreId;

    fn peers(&self) -> &Peers;

    /// The core that holds a group's replica.
    fn owner(&self, group: GroupId) -> CoreId;

    /// Runs a closure on a core of this node, after those that this core has sent there before.
    fn tell(&self, target: CoreId, notice: impl FnOnce(Self) + Send + 'static);

    /// Takes a Raft message on its group's core.
    fn peer_message(&self, group: GroupId, message: PeerMessage) -> Result<(), RaftError>;

    /// Called on every core when a peer comes up, restarts or goes down.
    fn peer_state(&self, node: NodeId, state: PeerState);

    /// Called on the first core with the generation of a peer's metadata.
    fn peer_generation(&self, generation: Generation);

    /// Messages from this peer may have been lost.
    fn peer_missed(&self, node: NodeId);

    fn answer(&self, asker: Asker, request: PeerRequest) -> impl Future<Output = PeerResponse>;

    /// Admits the connection of another node's service, which acts for this user. The error is a passing reason.
    fn admit_service(&self, name: &str, principal: Principal, address: SocketAddr) -> Result<Self::Service, String>;

    /// Serves an admitted connection like a client's.
    fn serve_service(&self, connection: ServiceConnection<Self::Service>);

    fn cores(&self) -> impl Iterator<Item = CoreId> {
        (0..self.node().cores).map(CoreId)
    }
}

/// A core as the host of the controller, of membership and of the balancer.
pub trait ClusterHost: PeerHost + SnapshotHost {
    fn leadership(&self) -> &LeadershipWork;

    fn balancer(&self) -> &Balancer;

    /// Like [`PeerHost::tell`], and gives the result of the future that the closure returns.
    fn on<R, F>(
        &self,
        target: CoreId,
        job: impl FnOnce(Self) -> F + Send + 'static,
    ) -> impl Future<Output = Result<R, Stopping>>
    where
        R: Send + 'static,
        F: Future<Output = R> + 'static;

    /// Called once for each image, before any core has it. Returns the cores that must adopt it at once.
    ///
    /// `added` has the topics that were created, unless anything else has changed after the previous image.
    fn note_published(&self, image: &Arc<ClusterImage>, added: Option<&[Uuid]>) -> Vec<CoreId>;

    /// Makes an image this core's.
    fn adopt(&self, image: Arc<ClusterImage>);

    /// Raised when this core has adopted an image.
    fn adopted(&self) -> &Signal;

    /// Resolves when every core has applied this version of the metadata.
    fn settle(&self, version: u64) -> impl Future<Output = Result<(), Stopping>>;

    /// Whether a group's replica is moving between cores.
    fn is_migrating(&self, group: GroupId) -> bool;

    fn is_disk_full(&self) -> bool;

    /// The nodes whose drives are too slow for further replicas.
    fn slow_nodes(&self) -> Vec<NodeId>;

    /// Writes the cluster's identity to the data directories. Blocks.
    fn record_cluster(&self, cluster: &ClusterIdentity) -> Result<(), String>;

    /// Tells the service manager what the start waits for.
    fn note_waiting(&self, reason: &str);

    /// Called on the controller's leader after it has taken a node in.
    fn note_joined(&self, joining: &Joining);
}

/// The target core exited before it replied, because the process is stopping.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("the broker is shutting down")]
pub struct Stopping;
