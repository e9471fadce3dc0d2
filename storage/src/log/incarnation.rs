//! The start of an incarnation: a recovery continues the partition from this log alone.

use std::rc::Rc;

use super::{AppendError, LogDescriptor, PartitionLog};
use crate::types::{HardState, Incarnation, LogEntry, RaftIndex, Term};

impl PartitionLog {
    /// Appends the incarnation's first entry and commits the whole log. Votes and admissions of the earlier incarnation
    /// no longer bind this replica.
    ///
    /// # Errors
    /// When the entry cannot follow. The log is then unchanged.
    pub(crate) fn begin_incarnation(&mut self, incarnation: Incarnation, first: LogEntry) -> Result<(), AppendError> {
        let (index, term) = (first.index, first.term);
        self.try_append(first)?;
        self.commit(index);
        // A list from a snapshot may be ahead of the log.
        self.remote.rewind(self.next_offset(), self.last_stable_offset());
        self.remote.applied = self.remote.applied.min(index);
        self.hard_state = HardState { term, vote: 0, commit: index };
        self.descriptor = Rc::new(LogDescriptor {
            incarnation,
            votes_from: RaftIndex::ZERO,
            lost_log_term: Term::ZERO,
            ..self.descriptor.as_ref().clone()
        });
        Ok(())
    }
}
