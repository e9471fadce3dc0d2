//! Aborts by the coordinator, after a timeout or when a new producer takes over the transactional id.

use thalweg_protocol::StrBytes;

use super::ErrorCode;
use super::append::DecidedBy;
use super::effect::NO_EPOCH;
use super::metadata::bumped;
use super::shard::TransactionShard;
use super::version::TransactionVersion;

impl TransactionShard {
    /// Bumps the epoch and decides to abort, in one step.
    pub(super) fn fence(&mut self, id: &StrBytes, by: DecidedBy) -> Result<(), ErrorCode> {
        // V1 changes only the record format, so it behaves like V0.
        let bumps = self.config.version.bumps_epochs();
        let version = if bumps { TransactionVersion::V2 } else { TransactionVersion::V0 };
        if !bumps && let Some(transaction) = self.transactions.get_mut(id) {
            // Bump at once, so that the producer stays fenced if the append fails. V2 bumps with the decision.
            if !transaction.failed_fence {
                transaction.current.producer.epoch = bumped(transaction.current.producer.epoch);
            }
            transaction.current.last_epoch = NO_EPOCH;
        }
        self.decide(id, false, version, by)
    }
}
