//! Undeliverable records of a group with a dead-letter queue (KIP-1191). They stay in flight until their dead letters
//! are written.

use super::runs::{ARCHIVING, RecordState, Run};
use super::{SharePartition, StateBatch, StateChange};

/// The reason that a record is undeliverable.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Reason {
    Rejected,
    DeliveredTooOften,
}

/// Records that go to the dead-letter queue.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct GivenUp {
    pub first: i64,
    pub last: i64,
    pub delivery_count: i16,
    pub reason: Reason,
}

impl StateChange {
    /// The inclusive offset ranges that go to the dead-letter queue after this change is durable.
    pub fn given_up(&self) -> impl Iterator<Item = (i64, i64)> + '_ {
        self.batches.iter().filter(|batch| batch.state == ARCHIVING).map(|batch| (batch.first, batch.last))
    }
}

impl SharePartition {
    /// The next state of an undeliverable record.
    pub(super) fn given_up(&self, reason: Reason) -> RecordState {
        if self.limits.dead_letters { RecordState::Archiving(reason) } else { RecordState::Archived }
    }

    /// Whether any record waits for its dead letter.
    #[must_use]
    pub fn has_given_up(&self) -> bool {
        self.runs.iter().any(|run| matches!(run.delivery.state, RecordState::Archiving(_)))
    }

    /// The records in `first..=last` that wait for their dead letters, in offset order.
    #[must_use]
    pub fn given_up_within(&self, first: i64, last: i64) -> Vec<GivenUp> {
        let given_up = self.runs.within(first, last).filter_map(|Run { first, last, delivery }| match delivery.state {
            RecordState::Archiving(reason) => Some(GivenUp { first, last, delivery_count: delivery.count, reason }),
            _ => None,
        });
        given_up.collect()
    }

    /// Archives records after their dead letters were written, or their group has lost its queue.
    pub fn archive(&mut self, pieces: &[(i64, i64)]) -> Option<StateChange> {
        let archived: Vec<GivenUp> =
            pieces.iter().flat_map(|(first, last)| self.given_up_within(*first, *last)).collect();
        let mut batches = Vec::with_capacity(archived.len());
        for GivenUp { first, last, delivery_count, .. } in archived {
            self.runs.set(first, last, RecordState::Archived, delivery_count);
            let state = RecordState::Archived.number();
            StateBatch { first, last, state, delivery_count }.join(&mut batches);
        }
        if batches.is_empty() {
            return None;
        }
        self.move_start();
        Some(self.change(batches))
    }
}
