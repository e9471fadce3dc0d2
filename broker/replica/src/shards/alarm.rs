//! A timer for the earliest of many deadlines.

use std::cell::Cell;
use std::time::Duration;

use thalweg_coordinator::MonotonicMs;
use thalweg_reactor::{Signal, within};

/// Owned by one core. Callers report each new deadline. A postponed deadline still fires at its old time.
#[derive(Default)]
pub struct Alarm {
    at: Cell<Option<MonotonicMs>>,
    sooner: Signal,
}

impl Alarm {
    /// Moves the alarm to `deadline` if that is earlier.
    pub fn set(&self, deadline: Option<MonotonicMs>) {
        let earliest = self.at.get();
        if let Some(deadline) = deadline.filter(|deadline| earliest.is_none_or(|earliest| *deadline < earliest)) {
            self.at.set(Some(deadline));
            self.sooner.raise();
        }
    }

    /// Resolves at the earliest deadline, and clears the alarm. The caller must set the remaining deadlines again.
    pub async fn wait(&self, now: impl Fn() -> MonotonicMs) {
        loop {
            let seen = self.sooner.count();
            let Some(at) = self.at.get() else {
                self.sooner.wait(seen).await;
                continue;
            };
            let left_ms = u64::try_from(at.0.saturating_sub(now().0)).unwrap_or(0);
            if left_ms == 0 {
                self.at.set(None);
                return;
            }
            // The loop checks again after a timeout or a signal.
            let _ = within(Duration::from_millis(left_ms), self.sooner.wait(seen)).await;
        }
    }
}
