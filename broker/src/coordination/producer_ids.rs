//! Allocates producer ids. They come in blocks from the controller, which makes them unique in the cluster.

use std::rc::Rc;

use thalweg_model::limits::PRODUCER_ID_BLOCK_SIZE;
use thalweg_model::metadata::{Command, Outcome};
use thalweg_protocol::ProducerId;

use crate::controller::ControllerError;
use crate::cores::Core;

/// The unused producer ids `start..end`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct IdBlock {
    pub start: i64,
    pub end: i64,
}

impl Core {
    /// The next id of this core's block. Requests a new block if it is empty.
    pub async fn next_producer_id(self: &Rc<Self>) -> Result<ProducerId, ControllerError> {
        let ids = self.coordination.producer_ids.get();
        if ids.start < ids.end {
            self.coordination.producer_ids.set(IdBlock { start: ids.start + 1, end: ids.end });
            return Ok(ProducerId(ids.start));
        }
        let node_id = self.shared.config.node_id.0;
        let allocate = Command::AllocateProducerIds { node_id, count: PRODUCER_ID_BLOCK_SIZE };
        // The cores need not adopt the resulting image first.
        let (outcomes, _) = self.command(vec![allocate]).await?;
        match outcomes.into_iter().next().ok_or(ControllerError::NotController)?? {
            Outcome::ProducerIds(first) => {
                self.coordination.producer_ids.set(IdBlock { start: first + 1, end: first + PRODUCER_ID_BLOCK_SIZE });
                Ok(ProducerId(first))
            }
            Outcome::Done => Err(ControllerError::Unwritable("the controller allocated no producer ids".to_owned())),
        }
    }
}
