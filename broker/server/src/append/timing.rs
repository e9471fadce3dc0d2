//! Splits the time of an owner's appends into the device's part and the followers' part.

use std::time::Instant;

use thalweg_replica::partition::Completion;

use crate::metrics::{Recorder, Spent};

/// Appends in flight on their owner.
pub(super) struct Stopwatch {
    pub(super) appended: Instant,
    pub(super) durable: Completion,
    /// `None` with acks=1.
    pub(super) committed: Option<Completion>,
}

/// The stages of finished appends.
#[derive(Clone, Copy)]
pub(crate) struct Timing {
    pub(crate) spent: Spent,
    pub(crate) done: Instant,
}

impl Stopwatch {
    /// After a timeout, the rest of the time goes to the stage that was still running.
    pub(super) fn stop(self, recorder: &Recorder) -> Timing {
        let done = self.committed.as_ref().unwrap_or(&self.durable).time().unwrap_or_else(Instant::now);
        let durable = self.durable.time().map_or(done, |durable| durable.min(done));
        let spent = Spent { device: durable - self.appended, replicated: done - durable, ..Spent::default() };
        if self.committed.is_some() {
            recorder.commit_latency.borrow_mut().record_time(spent.total());
        }
        Timing { spent, done }
    }
}
