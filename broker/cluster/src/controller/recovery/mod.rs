//! Recovery of the metadata: after the loss of the controller's majority, an operator picks one surviving node, and the
//! cluster continues from its copy.
//!
//! A recovery starts a generation. The kept node stores the generation first, so the recovery resumes after a crash. It
//! then removes all other members from the group. They discard their metadata and rejoin.
//!
//! `survey` and [`Generations`] decide, and are sans-IO. `keep` and `rejoin` carry the decisions out on the first core,
//! through a [`MetadataHost`]. The broker and the simulation implement that trait.

mod forgotten;
mod keep;
mod readmit;
mod rejoin;
mod state;
mod survey;

use thalweg_model::metadata::{Command, Generation};
use thalweg_protocol::NodeId;
use thalweg_replica::replication::ReplicaHost;

pub use self::keep::{describe, is_recovering, keep_here, may_propose, promise, report};
use super::Controller;
pub use crate::generations::{Generations, Lineage, Subject};
use crate::requests::metadata::MetadataHere;

/// A handle to the core with the controller.
pub trait MetadataHost: ReplicaHost {
    fn generations(&self) -> &Generations;
    /// `None` on other cores.
    fn metadata_controller(&self) -> Option<&Controller>;
    fn live_peers(&self) -> Vec<NodeId>;

    /// Returns once the lineage is durable. A failure ends the process.
    fn store_lineage(&self, lineage: Lineage) -> impl Future<Output = ()>;
    /// Makes all later messages carry this node's current generation.
    fn announce_generation(&self);
    /// Creates an empty log for the controller, loads it, and registers this node again.
    fn reopen_controller(&self) -> impl Future<Output = ()>;
    /// Proposes a command if this node leads the controller, and waits until it is applied.
    fn propose_here(&self, command: Command) -> impl Future<Output = Result<(), String>>;

    /// Asks a peer for [`describe`].
    fn ask_metadata(&self, node: NodeId) -> impl Future<Output = Option<MetadataHere>>;
    /// Asks a peer for [`promise`], and returns its refusal. Silence is no refusal.
    fn ask_promise(&self, node: NodeId, generation: Generation) -> impl Future<Output = Result<(), String>>;
    /// Asks each peer once to add this node to a controller's group of at least this generation.
    fn ask_to_join(&self, generation: Generation) -> impl Future<Output = Option<Lineage>>;
}

/// Records a peer's generation.
pub fn hear(host: &impl MetadataHost, generation: Generation) {
    if generation > host.generations().own()
        && let Some(witness) = host.replicas().gate.witness()
    {
        witness.pardon(NodeId(generation.node));
    }

    if host.generations().hear(generation)
        && host.generations().is_outlived()
        && let Some(controller) = host.metadata_controller()
    {
        controller.generation.raise();
    }
}

/// Adopts higher generations, and completes this node's own recovery. Runs once the controller is loaded.
pub async fn run(host: impl MetadataHost) {
    let Some(controller) = host.metadata_controller() else { return };
    forgotten::replace(&host, controller).await;
    keep::await_members(&host).await;
    host.spawn(readmit::run(host.clone()));
    let mut seen = 0;
    while !host.is_stopping() {
        if controller.is_beginning.get() {
            seen = controller.generation.wait(seen).await;
        } else if host.generations().is_outlived() {
            rejoin::rejoin(&host, controller).await;
        } else if is_recovering(&host) {
            keep::lead(&host).await;
        } else {
            seen = controller.generation.wait(seen).await;
        }
    }
}
