//! Back-pressure: Produce requests wait on their owner, in order, while its unflushed records fill their budget. Each
//! keeps its part of the request budget meanwhile, so the connections stop reading when that is used up too.

use std::time::Instant;

use thalweg_reactor::{Budget, Permit, Signal, within};
use thalweg_storage::store::Store;

pub(crate) struct Admission {
    /// Held by the first waiting request.
    turn: Budget,
    room: Signal,
}

impl Default for Admission {
    fn default() -> Self {
        Self { turn: Budget::new(1), room: Signal::default() }
    }
}

impl Admission {
    pub(crate) fn is_idle(&self) -> bool {
        self.turn.used_bytes() == 0
    }

    /// Whether a request may append without waiting.
    pub(crate) fn is_open(&self, store: &Store) -> bool {
        self.is_idle() && store.has_room_for_producers()
    }

    /// Waits for room, or until the deadline. Later requests wait until the permit is dropped.
    pub(crate) async fn wait(&self, store: &Store, deadline: Instant) -> Option<Permit> {
        let admitted = async {
            let turn = self.turn.take(1).await;
            while !store.has_room_for_producers() {
                self.room.wait(self.room.count()).await;
            }
            turn
        };
        within(deadline.saturating_duration_since(Instant::now()), admitted).await
    }

    /// Called when memory may have been freed.
    pub(super) fn check(&self, store: &Store) {
        if !self.is_idle() && store.has_room_for_producers() {
            self.room.raise();
        }
    }
}
