//! The environment of the controller and of the layers above it.

use std::sync::Arc;

use thalweg_model::CoreId;
use thalweg_model::metadata::ClusterImage;
use thalweg_protocol::NodeId;
use thalweg_raft_types::GroupId;
use thalweg_reactor::Signal;
use uuid::Uuid;

use super::snapshot::SnapshotHost;
use crate::host::Stopping;
use crate::identity::ClusterIdentity;
use crate::peer::PeerHost;
use crate::requests::members::Joining;

/// A core as the host of the controller and of membership.
pub trait ClusterHost: PeerHost + SnapshotHost {
    /// Like [`NodeHost::tell`](crate::NodeHost::tell), and gives the result of the future that the closure returns.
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
