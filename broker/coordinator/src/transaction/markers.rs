//! Completes a decided transaction: writes a marker to each partition, with retries, and then the completion record.

use thalweg_protocol::StrBytes;

use super::ErrorCode;
use super::append::Completion;
use super::effect::{Effect, Marking, TopicPartition};
use super::limits::MARKER_RETRY_MS;
use super::shard::TransactionShard;
use super::state::State;
use crate::Now;

impl TransactionShard {
    /// Requests the markers of a durable decision.
    pub(super) fn begin_marking(&mut self, id: &StrBytes) {
        let Some(transaction) = self.transactions.get_mut(id) else { return };
        let Some(commit) = transaction.current.state.decision() else { return };
        if commit && self.forks.has_outdated(&transaction.current) && !transaction.current.client_version.bumps_epochs()
        {
            // The markers could end a later transaction of this epoch. The partitions end their open ones themselves.
            transaction.current.partitions.clear();
        }
        // Completion is the only transition left.
        transaction.pending = Some(State::completed(commit));
        self.hold.iter_mut().for_each(|hold| _ = hold.waiting.insert(id.clone()));
        self.proceed(id);
    }

    /// Requests the missing markers that are not in flight. Completes the transaction if none is missing.
    fn proceed(&mut self, id: &StrBytes) {
        let coordinator_epoch = self.coordinator_epoch;
        let Some(transaction) = self.transactions.get_mut(id) else { return };
        let Some(commit) = transaction.current.state.decision() else { return };
        let is_held = self.hold.as_ref().is_some_and(|hold| hold.waiting.contains(id));
        if transaction.abandoned || transaction.completing || is_held {
            return;
        }
        if transaction.current.partitions.is_empty() {
            transaction.completing = true;
            let next = transaction.current.completed(commit, self.now.date);
            return self.write(id, next, Completion::Completed);
        }
        let missing = transaction.current.partitions.iter().filter(|at| !transaction.marking.contains(*at));
        let partitions: Vec<TopicPartition> = missing.cloned().collect();
        if partitions.is_empty() {
            return;
        }
        transaction.marking.extend(partitions.iter().cloned());
        let marking = Marking {
            transactional_id: id.clone(),
            producer: transaction.current.producer,
            coordinator_epoch,
            commit,
            version: transaction.current.client_version,
            inherited: transaction.inherited,
            partitions,
        };
        self.push(Effect::Errand(marking));
    }

    /// Reports the results for some partitions of a [`Marking`]. A deleted partition needs no marker and counts as
    /// `Ok`.
    pub fn marked(
        &mut self,
        marking: &Marking,
        results: Vec<(TopicPartition, Result<(), ErrorCode>)>,
        now: Now,
    ) -> Vec<Effect> {
        self.begin(now);
        let id = &marking.transactional_id;
        let retry_at = self.after(MARKER_RETRY_MS);
        if let Some(transaction) = self.transactions.get_mut(id)
            && transaction.current.producer == marking.producer
            && transaction.current.state.decision() == Some(marking.commit)
        {
            let mut failed = false;
            for (partition, result) in results {
                transaction.marking.remove(&partition);
                match result {
                    Ok(()) => {
                        transaction.current.partitions.remove(&partition);
                    }
                    // The partition has seen states of this id that a fork has lost.
                    Err(ErrorCode::InvalidProducerEpoch) if self.forks.has_outdated(&transaction.current) => {
                        transaction.current.partitions.remove(&partition);
                    }
                    // A newer coordinator or producer has taken over.
                    Err(ErrorCode::InvalidProducerEpoch | ErrorCode::TransactionCoordinatorFenced) => {
                        transaction.abandoned = true;
                    }
                    Err(_) => failed = true,
                }
            }
            if failed {
                self.retries.insert((retry_at, id.clone()));
            }
            if self.transactions.get(id).is_some_and(|transaction| transaction.current.partitions.is_empty()) {
                self.proceed(id);
            }
        }
        self.finish()
    }

    /// Runs the retries that are due.
    pub(super) fn retry_markers(&mut self) {
        while let Some((at, _)) = self.retries.first()
            && *at <= self.now.monotonic
            && let Some((_, id)) = self.retries.pop_first()
        {
            self.proceed(&id);
        }
    }

    /// After loading, resumes the decided transactions that have no completion record.
    pub(super) fn resume_marking(&mut self) {
        let decided = self.transactions.values().filter(|transaction| transaction.current.state.decision().is_some());
        let decided: Vec<StrBytes> = decided.map(|transaction| transaction.id.clone()).collect();
        for id in decided {
            self.begin_marking(&id);
        }
    }
}
