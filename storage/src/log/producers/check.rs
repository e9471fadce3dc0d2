//! The leader's validation of client batches, transactional offset commits and transaction markers against all earlier
//! appends (`UnifiedLog.analyzeAndValidateProducerState`, `ProducerAppendInfo`).

use thalweg_protocol::records::{BatchHeader, TimestampType, increment_sequence};
use thalweg_protocol::transaction::EndRequest;
use thalweg_protocol::{ErrorCode, KafkaOffset, ProducerEpoch, ProducerId, TimestampMs};

use super::{ProducerBatch, ProducerEntry, ProducerState};

/// The result of validating a client's batch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SequenceCheck {
    Accept,
    /// The batch is already in the log. The producer receives the original response.
    Duplicate {
        base_offset: KafkaOffset,
        timestamp: TimestampMs,
    },
    Reject(ErrorCode),
}

/// The verification state of a transactional producer, kept outside the log (Kafka's `VerificationStateEntry`).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Claim {
    /// The coordinator confirmed that the partition is in the transaction, or verification is skipped.
    pub verified: bool,
    /// The lowest sequence number that awaits verification. Later batches must not overtake it.
    pub lowest_sequence: Option<i32>,
    /// The client gets a new epoch for each transaction, so each transaction starts at sequence 0.
    pub epoch_per_transaction: bool,
}

impl Claim {
    /// Skips the verification that the partition is in the transaction.
    pub const EXEMPT: Self = Self { verified: true, lowest_sequence: None, epoch_per_transaction: false };
}

impl ProducerState {
    /// Whether the producer has an open transaction here. If so, the coordinator has already added the partition.
    pub fn has_open_transaction(&self, id: ProducerId, epoch: ProducerEpoch) -> bool {
        self.get(id).is_some_and(|entry| entry.epoch == epoch && entry.transaction_first_offset.is_some())
    }

    /// Validates a client's batch.
    ///
    /// An unknown producer may start at any sequence: its records may have been deleted, or its state may have expired
    /// while it was idle (KIP-360). Expiry therefore never breaks a live producer.
    pub fn check(&self, header: &BatchHeader, claim: Claim) -> SequenceCheck {
        if !header.has_producer_id() {
            return SequenceCheck::Accept;
        }
        let entry = self.get(header.producer_id);
        if let Some(batch) = entry.and_then(|entry| entry.duplicate_of(header)) {
            return SequenceCheck::Duplicate { base_offset: batch.base_offset(), timestamp: batch.timestamp };
        }
        let entry = entry.filter(|entry| !entry.is_mirrored() || header.base_sequence != 0);
        match self.judge(entry, header, claim) {
            Ok(()) => SequenceCheck::Accept,
            Err(code) => SequenceCheck::Reject(code),
        }
    }

    fn judge(&self, entry: Option<&ProducerEntry>, header: &BatchHeader, claim: Claim) -> Result<(), ErrorCode> {
        let is_transactional = header.attributes.is_transactional();
        let is_open = self.has_open_transaction(header.producer_id, header.producer_epoch);
        if is_transactional && !is_open && !claim.verified {
            return Err(ErrorCode::InvalidTxnState);
        }
        check_epoch(entry, header)?;
        let begins_late = entry.is_none_or(|entry| entry.batches.is_empty()) && header.base_sequence != 0;
        if claim.epoch_per_transaction && begins_late {
            return Err(ErrorCode::OutOfOrderSequenceNumber);
        }
        // Stored batches decide the order alone. The lowest sequence may be that of a delayed batch, which is never retried.
        let has_batches = entry.is_some_and(|entry| entry.epoch == header.producer_epoch && !entry.batches.is_empty());
        if !has_batches && claim.lowest_sequence.is_some_and(|lowest| header.base_sequence > lowest) {
            return Err(ErrorCode::OutOfOrderSequenceNumber);
        }
        if !entry.is_none_or(|entry| entry.expects(header)) {
            return Err(ErrorCode::OutOfOrderSequenceNumber);
        }
        check_kind(entry, header)
    }

    /// Validates a transactional offset commit from the group coordinator. Such batches have no sequence numbers.
    ///
    /// # Errors
    /// The error code for the client.
    pub fn check_offsets(&self, header: &BatchHeader, claim: Claim) -> Result<(), ErrorCode> {
        if !self.has_open_transaction(header.producer_id, header.producer_epoch) && !claim.verified {
            return Err(ErrorCode::InvalidTxnState);
        }
        let entry = self.get(header.producer_id);
        check_epoch(entry, header)?;
        check_kind(entry, header)
    }

    /// Validates a marker. With an epoch per transaction, its epoch must exceed that of the records, unless the request
    /// is a retry.
    ///
    /// # Errors
    /// The error code for the coordinator.
    pub fn check_end(&self, end: &EndRequest) -> Result<(), ErrorCode> {
        let Some(entry) = self.get(end.producer).filter(|entry| !entry.is_mirrored()) else { return Ok(()) };
        let is_again = entry.transaction_first_offset.is_none() || end.epoch.0 == i16::MAX;
        let is_late = end.raises_epoch() && end.epoch == entry.epoch && !is_again;
        if end.epoch < entry.epoch || is_late {
            return Err(ErrorCode::InvalidProducerEpoch);
        }
        if end.coordinator_epoch < entry.coordinator_epoch {
            return Err(ErrorCode::TransactionCoordinatorFenced);
        }
        Ok(())
    }
}

fn check_epoch(entry: Option<&ProducerEntry>, header: &BatchHeader) -> Result<(), ErrorCode> {
    let is_fenced = entry.is_some_and(|entry| header.producer_epoch < entry.epoch);
    if is_fenced { Err(ErrorCode::InvalidProducerEpoch) } else { Ok(()) }
}

/// A producer with an open transaction may write only transactional batches.
fn check_kind(entry: Option<&ProducerEntry>, header: &BatchHeader) -> Result<(), ErrorCode> {
    let is_open = entry.is_some_and(|entry| entry.transaction_first_offset.is_some());
    if is_open && !header.attributes.is_transactional() { Err(ErrorCode::InvalidTxnState) } else { Ok(()) }
}

impl ProducerEntry {
    fn duplicate_of(&self, header: &BatchHeader) -> Option<&ProducerBatch> {
        if self.epoch != header.producer_epoch {
            return None;
        }
        // A producer of this cluster may have the id and the sequences of a mirrored one, but hardly its timestamps.
        let is_same_producer = |batch: &ProducerBatch| match header.attributes.timestamp_type() {
            _ if !self.is_mirrored() => true,
            TimestampType::CreateTime => batch.timestamp == header.max_timestamp,
            TimestampType::LogAppendTime => header.base_sequence != 0,
        };
        let original = self.batches.iter().find(|batch| {
            let sequences = (batch.first_sequence(), batch.last_sequence);
            sequences == (header.base_sequence, header.last_sequence()) && is_same_producer(batch)
        })?;

        // At an abort, librdkafka drops an unacknowledged batch and gives its sequences to the next transaction.
        // A success would let that one commit without its records.
        (!header.attributes.is_transactional() || self.is_in_open_transaction(original)).then_some(original)
    }

    fn is_in_open_transaction(&self, batch: &ProducerBatch) -> bool {
        self.transaction_first_offset.is_some_and(|first| first <= batch.last_offset)
    }

    /// `ProducerAppendInfo.inSequence`. A producer without batches in this epoch must start at 0.
    fn expects(&self, header: &BatchHeader) -> bool {
        let last = self.batches.back().filter(|_| header.producer_epoch == self.epoch);
        header.base_sequence == last.map_or(0, |last| increment_sequence(last.last_sequence, 1))
    }
}
