//! Keeps the delayed requests of an aborted transaction out of the next one, for producers without KIP-890
//! (docs/internals/adr/0074-delayed-batches.md). Neither refusal is fatal to a client.

use std::collections::BTreeMap;
use std::time::Instant;

use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::records::{BatchHeader, ProduceRejection};
use thalweg_protocol::{ProducerEpoch, ProducerId};
use thalweg_storage::log::producers::{ProducerState, SequenceCheck, Superseded};

use super::Partition;

/// The code for a request whose connection must be closed. A client that still uses it retries on a new one.
pub const SUPERSEDED: ErrorCode = ErrorCode::NetworkException;

/// librdkafka aborts after this refusal, and takes a new epoch. OUT_OF_ORDER_SEQUENCE_NUMBER would end the producer.
pub(super) fn reused_sequences() -> ProduceRejection {
    let why = "the batch has the sequences of other records, such as aborted ones; abort, and take a new epoch";
    ProduceRejection::new(ErrorCode::UnknownProducerId, why)
}

/// The connection of a producer's request to a coordinator.
#[derive(Clone, Copy)]
pub struct ProducerConnection {
    pub opened: Instant,
    /// Whether its client is known to repeat the request if the connection is closed.
    pub retries: bool,
}

/// Producers without an open transaction are forgotten once a partition knows this many.
const COMMITTERS_KEPT: usize = 4096;

/// The opening of the newest connection on which each producer has committed offsets.
#[derive(Default)]
pub(super) struct Committers {
    newest: BTreeMap<(ProducerId, ProducerEpoch), Instant>,
    /// How many the last pruning has left.
    kept: usize,
}

impl Committers {
    fn admit(&mut self, producer: (ProducerId, ProducerEpoch), connected_at: Instant) -> bool {
        let newest = self.newest.entry(producer).or_insert(connected_at);
        *newest = connected_at.max(*newest);
        *newest == connected_at
    }

    fn prune(&mut self, producers: &ProducerState) {
        if self.newest.len() < COMMITTERS_KEPT.max(2 * self.kept) {
            return;
        }
        self.newest.retain(|(id, epoch), _| {
            producers.get(*id).is_some_and(|entry| entry.epoch == *epoch && entry.transaction_first_offset.is_some())
        });
        self.kept = self.newest.len();
    }
}

impl Partition {
    /// Notes the connection of a transactional offset commit. It has no sequence, so a delayed one would replace a
    /// later one.
    ///
    /// # Errors
    /// [`SUPERSEDED`], if the producer may have given that connection up.
    pub fn admit_committer(
        &mut self,
        producer: ProducerId,
        epoch: ProducerEpoch,
        connection: ProducerConnection,
    ) -> Result<(), ErrorCode> {
        self.check_one_leadership(connection)?;
        self.committers.prune(self.log.borrow().producers());
        if self.committers.admit((producer, epoch), connection.opened) { Ok(()) } else { Err(SUPERSEDED) }
    }

    /// A new coordinator does not know which connections a producer has used before its election.
    ///
    /// # Errors
    /// [`SUPERSEDED`], if the request may have been meant for an earlier coordinator.
    pub fn check_one_leadership(&self, connection: ProducerConnection) -> Result<(), ErrorCode> {
        let is_older = self.leader_epoch().0 > 0 && Some(connection.opened) < self.elected_at;
        if is_older && connection.retries { Err(SUPERSEDED) } else { Ok(()) }
    }

    /// Refuses a batch that may be delayed, or whose sequences a delayed one has taken. `check` is that of its sequences.
    /// A duplicate passes, and is judged as a [`super::Retry`].
    pub(super) fn check_delay(
        &mut self,
        header: &BatchHeader,
        check: SequenceCheck,
        connected_at: Instant,
    ) -> Result<(), ProduceRejection> {
        let (producer, epoch) = (header.producer_id, header.producer_epoch);
        let admitted = self.log.borrow_mut().admit_connection(producer, epoch, connected_at, self.elected_at);
        admitted.map_err(|Superseded| {
            let why = "its producer has aborted a transaction, and has moved to another connection";
            ProduceRejection::new(SUPERSEDED, why)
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
