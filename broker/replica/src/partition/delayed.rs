//! Keeps the delayed requests of an aborted transaction out of the next one, for producers without KIP-890
//! (docs/adr/0074-delayed-batches.md). Neither refusal is fatal to a client.

use std::time::Instant;

use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::records::{ProduceRejection, ValidBatch};
use thalweg_protocol::{ProducerEpoch, ProducerId};
use thalweg_storage::log::producers::{SequenceCheck, Superseded};

use super::Partition;

/// The code for a request whose connection must be closed. A client that still uses it retries on a new one.
pub const SUPERSEDED: ErrorCode = ErrorCode::NetworkException;

impl Partition {
    /// Notes the connection of a transactional batch or offset commit.
    ///
    /// # Errors
    /// [`SUPERSEDED`], if the request may belong to an aborted transaction.
    pub fn admit_connection(
        &mut self,
        producer: ProducerId,
        epoch: ProducerEpoch,
        connected_at: Instant,
    ) -> Result<(), ErrorCode> {
        let admitted = self.log.borrow_mut().admit_connection(producer, epoch, connected_at, self.elected_at);
        admitted.map_err(|Superseded| SUPERSEDED)
    }

    /// Refuses a batch that may be delayed, or whose sequences a delayed one has taken. `check` is that of its sequences.
    pub(super) fn check_delay(
        &mut self,
        batch: &ValidBatch,
        check: SequenceCheck,
        connected_at: Instant,
    ) -> Result<(), ProduceRejection> {
        let header = &batch.header;
        self.admit_connection(header.producer_id, header.producer_epoch, connected_at).map_err(|code| {
            ProduceRejection::new(code, "its producer has aborted a transaction, and has moved to another connection")
        })?;

        if self.reuses_sequences(batch, check) {
            // librdkafka then aborts and takes a new epoch. OUT_OF_ORDER_SEQUENCE_NUMBER would end the producer.
            let why = "the batch has the sequences of a batch of an aborted transaction; abort, and take a new epoch";
            return Err(ProduceRejection::new(ErrorCode::UnknownProducerId, why));
        }
        Ok(())
    }

    fn reuses_sequences(&self, batch: &ValidBatch, check: SequenceCheck) -> bool {
        let header = &batch.header;
        let log = self.log.borrow();
        let Some(aborts) = log.producers().aborts(header.producer_id, header.producer_epoch) else { return false };
        match check {
            // A retry equals its original, apart from the time of the append.
            SequenceCheck::Duplicate { base_offset, timestamp } => {
                aborts.crc_at(base_offset).is_some_and(|crc| crc != batch.clone().appended_at(timestamp).header.crc)
            }
            SequenceCheck::Reject(ErrorCode::OutOfOrderSequenceNumber) => {
                log.producers().get(header.producer_id).is_some_and(|entry| entry.has_sequence_of(header))
            }
            SequenceCheck::Accept | SequenceCheck::Reject(_) => false,
        }
    }
}
