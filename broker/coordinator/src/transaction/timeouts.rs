//! Transaction timeouts.
//!
//! A deadline is monotonic. The log has only the date of a transaction's start, from which the next coordinator takes
//! the time that is left.

use thalweg_model::limits::Limit;
use thalweg_protocol::{StrBytes, TimestampMs};

use super::append::{Completion, DecidedBy};
use super::limits::TIMEOUTS_PER_TICK_MAX;
use super::metadata::Metadata;
use super::shard::TransactionShard;
use super::state::State;
use crate::CLOCK_TOLERANCE_MS;

impl TransactionShard {
    /// Gives each loaded transaction the rest of its timeout. Without an agreed date it gets the whole timeout.
    pub(super) fn inherit_deadlines(&mut self) {
        for transaction in self.transactions.values_mut() {
            let current = &transaction.current;
            if current.state != State::Ongoing {
                continue;
            }

            let age_ms = self.now.agreed_date().map_or(0, |date| date.0.saturating_sub(current.started_at.0));
            let left_ms = i64::from(current.timeout_ms).saturating_sub(age_ms.max(0));
            let deadline = self.now.monotonic.plus(left_ms);

            transaction.deadline = Some(deadline);
            self.ongoing.insert((deadline, transaction.id.clone()));
        }
    }

    /// Rewrites the starts that were dated by a wrong clock. The next coordinator would misjudge their age.
    pub(super) fn correct_start_dates(&mut self) {
        let Some(date) = self.now.agreed_date() else { return };

        let corrections = self.ongoing.iter().filter_map(|(deadline, id)| {
            let transaction = self.transactions.get(id)?;
            let current = &transaction.current;
            let left_ms = deadline.since(self.now.monotonic);
            if left_ms < 0 || transaction.pending.is_some() || transaction.failed_fence {
                return None;
            }

            let age_ms = i64::from(current.timeout_ms) - left_ms;
            let started_at = TimestampMs(date.0.saturating_sub(age_ms));
            let is_wrong = started_at.0.abs_diff(current.started_at.0) > CLOCK_TOLERANCE_MS;
            is_wrong.then(|| (id.clone(), Metadata { started_at, updated_at: date, ..current.clone() }))
        });

        for (id, corrected) in corrections.take(TIMEOUTS_PER_TICK_MAX).collect::<Vec<_>>() {
            self.write(&id, corrected, Completion::Redated);
        }
    }

    /// Aborts the transactions that have timed out or that a fork has broken, and schedules the next check.
    pub(super) fn abort_timed_out(&mut self) {
        let due = self.ongoing.iter().take_while(|(at, _)| *at < self.now.monotonic);
        let due = due.map(|(_, id)| id).chain(self.broken_transactions());
        let due: Vec<StrBytes> = due.take(Limit::Timeouts.of(TIMEOUTS_PER_TICK_MAX)).cloned().collect();
        let all_seen = !Limit::Timeouts.is_reached(due.len(), TIMEOUTS_PER_TICK_MAX);
        for id in due {
            let idle = self.transactions.get(&id).is_some_and(|transaction| transaction.pending.is_none());
            // Fencing fails if it needs a new producer id and none is left. The next round retries.
            if idle && self.fence(&id, DecidedBy::Coordinator).is_err() {
                break;
            }
        }
        self.abort_at = Some(self.after(if all_seen { self.config.abort_interval_ms } else { 1 }));
    }
}
