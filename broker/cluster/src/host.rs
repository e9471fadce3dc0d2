//! The environment of this crate: one core of a node.

use thalweg_model::CoreId;
use thalweg_replica::replication::ReplicaHost;

use crate::node::LocalNode;

/// A core among the others of its node. The layers above extend this trait with what they need.
pub trait NodeHost: ReplicaHost {
    fn node(&self) -> &LocalNode;

    fn core_id(&self) -> CoreId;

    /// Runs a closure on a core of this node, after those that this core has sent there before.
    fn tell(&self, target: CoreId, notice: impl FnOnce(Self) + Send + 'static);

    fn cores(&self) -> impl Iterator<Item = CoreId> {
        (0..self.node().cores).map(CoreId)
    }
}

/// The target core exited before it replied, because the process is stopping.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("the broker is shutting down")]
pub struct Stopping;
