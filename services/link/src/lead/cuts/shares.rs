//! Reads the source's share positions beside the cuts, so that a long reading neither delays a cut nor is given up.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use thalweg_messages::link::{LinkState, Problem, Stage};

use crate::lead::Lead;
use crate::lead::positions::{self, Read};
use crate::limits::{CUT_RETRY, FIRST_SHARES_PATIENCE, OFFSETS_INTERVAL, SHARES_INTERVAL, SUPERVISION_INTERVAL};
use crate::{GroupKind, Site};

#[derive(Default)]
pub(super) struct ShareReader {
    /// The newest reading that no cut has taken.
    finished: RefCell<Option<Read>>,
    /// Cuts no longer wait for the first reading.
    has_begun: Cell<bool>,
}

impl ShareReader {
    pub(super) async fn run<S: Site>(&self, lead: &Lead<S>) {
        if !lead.link.spec.follows.offsets {
            self.has_begun.set(true);
            return;
        }

        loop {
            let began = lead.site.now();
            let is_active = lead.current().is_some_and(|link| link.state == LinkState::Active);
            let interval = if is_active || lead.has_mirror(Stage::is_copying) {
                self.read(lead).await
            } else {
                lead.tell(Problem::SharePositions, None);
                OFFSETS_INTERVAL
            };
            lead.rest(began, interval).await;
        }
    }

    /// Returns the time until the next reading.
    async fn read<S: Site>(&self, lead: &Lead<S>) -> Duration {
        let outcome = positions::read(&lead.control, &lead.link, &[GroupKind::Share]).await;
        self.has_begun.set(true);

        match outcome {
            Ok(read) => {
                lead.tell(Problem::SharePositions, read.problem());
                let interval = if read.is_whole() { SHARES_INTERVAL } else { OFFSETS_INTERVAL };
                self.finished.replace(Some(read));
                interval
            }
            Err(error) => {
                lead.tell(Problem::SharePositions, Some(error.to_string()));
                CUT_RETRY
            }
        }
    }

    /// The reading that has finished since the last call. Only the first call waits for one.
    pub(super) async fn take(&self, site: &impl Site) -> Option<Read> {
        let deadline = site.now() + FIRST_SHARES_PATIENCE;
        while !self.has_begun.get() && site.now() < deadline {
            site.sleep(SUPERVISION_INTERVAL).await;
        }
        self.has_begun.set(true);
        self.finished.take()
    }
}
