//! Back-pressure: Produce requests wait on their owner, in order, while its unflushed records fill their budget. Each
//! keeps its part of the request budget meanwhile, so the connections stop reading when that is used up too.

use std::cell::Cell;
use std::pin::pin;
use std::time::{Duration, Instant};

use futures::future::{Either, select};
use thalweg_reactor::{Budget, Permit, Signal, sleep, within};
use thalweg_storage::store::Store;

const LEADER_CHECK_INTERVAL: Duration = Duration::from_millis(200);

pub(crate) struct Admission {
    /// Held by the first waiting request.
    turn: Budget,
    /// The requests that have given up without the turn, and have yet to refuse all their batches.
    refusing: Cell<usize>,
    room: Signal,
}

/// Keeps later requests from appending. A new producer's second batch must not pass the refusal of its first.
pub(crate) struct AppendPermit<'a> {
    admission: &'a Admission,
    permit: Option<Permit>,
}

impl AppendPermit<'_> {
    /// False for a request that has given up.
    pub(crate) const fn is_granted(&self) -> bool {
        self.permit.is_some()
    }
}

impl Drop for AppendPermit<'_> {
    fn drop(&mut self) {
        if !self.is_granted() {
            self.admission.refusing.update(|count| count - 1);
            self.admission.room.raise();
        }
    }
}

impl Default for Admission {
    fn default() -> Self {
        Self { turn: Budget::new(1), refusing: Cell::new(0), room: Signal::default() }
    }
}

impl Admission {
    pub(crate) fn is_idle(&self) -> bool {
        self.turn.used_bytes() == 0 && self.refusing.get() == 0
    }

    /// Whether a request may append without waiting.
    pub(crate) fn is_open(&self, store: &Store) -> bool {
        self.is_idle() && store.has_room_for_producers()
    }

    /// Waits for the earlier requests, or until the deadline. Later requests wait until the result is dropped.
    ///
    /// The wait also ends once the core leads none of the request's partitions. A hanging drive never makes room, and
    /// the producer must turn to the next leader.
    pub(crate) async fn take_turn(&self, deadline: Instant, leads_any: impl Fn() -> bool) -> AppendPermit<'_> {
        let permit = unless_late(self.turn.take(1), deadline, leads_any).await;
        self.refusing.update(|count| count + usize::from(permit.is_none()));
        AppendPermit { admission: self, permit }
    }

    /// For the request that has the turn. It gives up as [`Self::take_turn`] does.
    pub(crate) async fn await_room(&self, store: &Store, deadline: Instant, leads_any: impl Fn() -> bool) -> bool {
        let room = async {
            while !store.has_room_for_producers() || self.refusing.get() > 0 {
                self.room.wait(self.room.count()).await;
            }
        };

        let has_room = unless_late(room, deadline, leads_any).await.is_some();
        if !has_room {
            // Only this drops the waker.
            self.room.raise();
        }
        has_room
    }

    /// Called when memory may have been freed.
    pub(crate) fn check(&self, store: &Store) {
        if !self.is_idle() && store.has_room_for_producers() {
            self.room.raise();
        }
    }
}

async fn unless_late<T>(work: impl Future<Output = T>, deadline: Instant, leads_any: impl Fn() -> bool) -> Option<T> {
    let deposed = async {
        while leads_any() {
            sleep(LEADER_CHECK_INTERVAL).await;
        }
    };

    let time_max = deadline.saturating_duration_since(Instant::now());
    match within(time_max, select(pin!(work), pin!(deposed))).await? {
        Either::Left((outcome, _)) => Some(outcome),
        Either::Right(_) => None,
    }
}
