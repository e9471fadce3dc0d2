//! Rewinds that begin late. A link commits its partitions' rewinds some ticks apart, and a simulated drive finishes
//! each within one tick. Without a delay, a core hardly ever has two at once.

use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use futures::future::{Either, select};
use thalweg_raft_types::Limit;
use thalweg_replica::replication::{ReplicaHost as _, rewind};

use crate::process::SimCore;

/// Enough for a link to set aside the records of another partition.
const DELAY: Duration = Duration::from_secs(3);

impl SimCore {
    /// Runs the broker's task. Every other host delays it while [`Limit::Rewinds`] is lowered.
    pub(crate) async fn run_rewinds(self) {
        let mut task = pin!(rewind::run(self.clone()));
        let is_lowered = Limit::Rewinds.of(usize::MAX) != usize::MAX;
        if !is_lowered || self.birth.node.0 % 2 == 0 {
            return task.await;
        }

        // The conditions need no waker: the task's own events change them. `select` polls its first future first.
        loop {
            let due = poll_fn(|_| if self.has_due_rewind() { Poll::Ready(()) } else { Poll::Pending });
            if let Either::Right(_) = select(due, task.as_mut()).await {
                return;
            }

            self.sleep(DELAY).await;

            let done = poll_fn(|_| if self.has_due_rewind() { Poll::Pending } else { Poll::Ready(()) });
            if let Either::Left(_) = select(task.as_mut(), done).await {
                return;
            }
        }
    }

    fn has_due_rewind(&self) -> bool {
        self.store.logs().iter().any(|log| log.borrow().must_rewind())
    }
}
