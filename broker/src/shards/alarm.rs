//! When the next of many things is due, and a wait for it.

use std::cell::Cell;
use std::time::Duration;

use thalweg_protocol::TimestampMs;
use thalweg_reactor::{Signal, within};

/// Owned by one core. Whatever gets another deadline says so; one that is put off is noticed when the old one has come.
#[derive(Default)]
pub struct Alarm {
    at: Cell<Option<TimestampMs>>,
    sooner: Signal,
}

impl Alarm {
    /// Something is due then, if at all.
    pub fn set(&self, deadline: Option<TimestampMs>) {
        let earliest = self.at.get();
        if let Some(deadline) = deadline.filter(|deadline| earliest.is_none_or(|earliest| *deadline < earliest)) {
            self.at.set(Some(deadline));
            self.sooner.raise();
        }
    }

    /// Resolves at the earliest deadline. From then on there is none: the caller sets what is left.
    pub async fn wait(&self, now: impl Fn() -> TimestampMs) {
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
            // Either way it is looked at anew.
            let _ = within(Duration::from_millis(left_ms), self.sooner.wait(seen)).await;
        }
    }
}
