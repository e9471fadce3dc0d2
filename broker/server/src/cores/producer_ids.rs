//! Allocates producer ids. They come in blocks from the controller, which makes them unique in the cluster.

use std::cell::Cell;

use thalweg_cluster::ClusterHost;
use thalweg_cluster::controller::{ControllerError, propose};
use thalweg_model::limits::PRODUCER_ID_BLOCK_SIZE;
use thalweg_model::metadata::{Command, OWN_PRODUCER_IDS, Outcome};
use thalweg_protocol::ProducerId;

/// A core's unused producer ids: the next one, and the end of its block.
#[derive(Debug, Default)]
pub(crate) struct ProducerIds(Cell<(i64, i64)>);

impl ProducerIds {
    /// Requests another block if this one is empty.
    pub(crate) async fn next(&self, host: &impl ClusterHost) -> Result<ProducerId, ControllerError> {
        let (next, end) = self.0.get();
        // A block from before the cluster's first link may hold the ids of mirrored producers.
        if next < end && (next >= OWN_PRODUCER_IDS.start || !host.metadata().has_had_links()) {
            self.0.set((next + 1, end));
            return Ok(ProducerId(next));
        }
        let node_id = host.node().config.node_id.0;
        let allocate = Command::AllocateProducerIds { node_id, count: PRODUCER_ID_BLOCK_SIZE };
        // The cores need not adopt the resulting image first.
        let (outcomes, _) = propose::commit_commands(host, vec![allocate]).await?;
        match outcomes.into_iter().next().ok_or(ControllerError::NotController)?? {
            Outcome::ProducerIds(first) => {
                self.0.set((first + 1, first + PRODUCER_ID_BLOCK_SIZE));
                Ok(ProducerId(first))
            }
            Outcome::Done => Err(ControllerError::Unwritable("the controller allocated no producer ids".to_owned())),
        }
    }
}
