//! Keeps the delayed requests of an aborted transaction out of the next one, for producers without KIP-890
//! (docs/adr/0074-delayed-batches.md). Neither refusal is fatal to a client.

use std::time::Instant;

use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::records::{BatchHeader, ProduceRejection};
use thalweg_protocol::{ProducerEpoch, ProducerId};
use thalweg_storage::log::producers::{SequenceCheck, Superseded};

use super::Partition;

/// The code for a request whose connection must be closed. A client that still uses it retries on a new one.
pub const SUPERSEDED: ErrorCode = ErrorCode::NetworkException;

/// librdkafka aborts after this refusal, and takes a new epoch. OUT_OF_ORDER_SEQUENCE_NUMBER would end the producer.
pub(super) fn reused_sequences() -> ProduceRejection {
    let why = "the batch has the sequences of other records, such as aborted ones; abort, and take a new epoch";
    ProduceRejection::new(ErrorCode::UnknownProducerId, why)
}

impl Partition {
    /// Notes the connection of a transactional batch or offset commit.
    ///
    /// # Errors
    /// [`SUPERSEDED`], if the request may belong to an aborted transaction, or an offset commit to a committed one.
    pub fn admit_connection(
        &mut self,
        producer: ProducerId,
        epoch: ProducerEpoch,
        connected_at: Instant,
    ) -> Result<(), ErrorCode> {
        let admitted = self.log.borrow_mut().admit_connection(producer, epoch, connected_at, self.elected_at);
        admitted.map_err(|Superseded| SUPERSEDED)
    }

    /// When this leader took over from an earlier one. `None` for a follower, and for the partition's first leader.
    pub fn succeeded_at(&self) -> Option<Instant> {
        if self.leads() && self.leader_epoch().0 > 0 { self.elected_at } else { None }
    }

    /// Refuses a batch that may be delayed, or whose sequences a delayed one has taken. `check` is that of its sequences.
    /// A duplicate passes, and is judged as a [`super::Retry`].
    pub(super) fn check_delay(
        &mut self,
        header: &BatchHeader,
        check: SequenceCheck,
        connected_at: Instant,
    ) -> Result<(), ProduceRejection> {
        self.admit_connection(header.producer_id, header.producer_epoch, connected_at).map_err(|code| {
            ProduceRejection::new(code, "its producer has aborted a transaction, and has moved to another connection")
        })?;

        let is_out_of_order = check == SequenceCheck::Reject(ErrorCode::OutOfOrderSequenceNumber);
        if is_out_of_order && self.has_aborted(header) && self.has_sequence_of(header) {
            return Err(reused_sequences());
        }
        Ok(())
    }

    /// Whether this replica has seen an abort in the batch's epoch.
    pub(super) fn has_aborted(&self, header: &BatchHeader) -> bool {
        self.log.borrow().producers().aborts(header.producer_id, header.producer_epoch).is_some()
    }

    fn has_sequence_of(&self, header: &BatchHeader) -> bool {
        self.log.borrow().producers().get(header.producer_id).is_some_and(|entry| entry.has_sequence_of(header))
    }
}
