//! Transactional ids expire `transactional.id.expiration.ms` after their last use.

use thalweg_model::limits::Limit;
use thalweg_protocol::{StrBytes, TimestampMs};

use super::append::{Change, Completion};
use super::limits::EXPIRY_IDS_PER_TICK_MAX;
use super::metadata::Transaction;
use super::shard::TransactionShard;
use super::state::State;
use crate::batch::tombstones_per_batch;

/// The delay between the steps of one expiry round.
const ROUND_CONTINUES_MS: i64 = 1;

impl TransactionShard {
    /// Checks a bounded number of ids, then schedules the next step or round. The scan runs backwards, because a
    /// removal moves the last id into the gap, and that id has then been checked already.
    pub(super) fn expire(&mut self) {
        let Some(date) = self.now.agreed_date() else { return self.schedule_expiry() };

        let end = self.transactions.len().min(self.expiry_left.unwrap_or(usize::MAX));
        let begin = end.saturating_sub(Limit::ExpiryChecks.for_demand(end, EXPIRY_IDS_PER_TICK_MAX));
        let since = TimestampMs(date.0.saturating_sub(self.config.expiration_ms));
        let mut gone = Vec::new();
        for index in (begin..end).rev() {
            let Some((id, transaction)) = self.transactions.get_index_mut(index) else { break };
            if transaction.pending.is_none() && has_expired(transaction, since) {
                transaction.pending = Some(State::Dead);
                gone.push(id.clone());
            }
        }
        let per_batch = tombstones_per_batch(gone.iter().map(|id| id.len()), self.config.batch_size_max_bytes);
        for ids in gone.chunks(per_batch) {
            self.append(Change::Gone(ids.to_vec()), Completion::Expired);
        }
        if begin > 0 {
            self.expiry_left = Some(begin);
            self.expiry_at = Some(self.after(ROUND_CONTINUES_MS));
        } else {
            self.schedule_expiry();
        }
    }

    pub(super) fn schedule_expiry(&mut self) {
        self.expiry_left = None;
        self.expiry_at = Some(self.after(self.config.expiry_interval_ms));
    }

    /// Removes the ids if their tombstones are durable, and keeps them otherwise.
    pub(super) fn expired(&mut self, ids: &[StrBytes], durable: bool) {
        for id in ids {
            if durable {
                self.transactions.swap_remove(id);
            } else if let Some(transaction) = self.transactions.get_mut(id) {
                transaction.pending = None;
            }
        }
    }
}

fn has_expired(transaction: &Transaction, since: TimestampMs) -> bool {
    transaction.current.state.is_idle() && transaction.current.updated_at <= since
}
