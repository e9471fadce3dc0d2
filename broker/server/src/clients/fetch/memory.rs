//! The budget for fetch responses. It covers the records of all connections of a core, from before they are read until
//! they are sent, or given back because their client is slow (`net/slow_reader.rs`).
//!
//! A connection builds a response only after the previous one is sent, and a response gets at most a quarter of the
//! budget. Large fetches queue for seven eighths of the budget, as long as they would wait for data. Small ones pass
//! them, so consumers at the log's end do not wait for those that lag.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::{Poll, Waker};

// Parts of the budget, as divisors.
/// The limit on one response.
const RESPONSE_SHARE: usize = 4;
/// The part that only small fetches use. A larger batch is admitted once this much is free, and overdraws the rest.
const RESERVED_SHARE: usize = 8;
/// The smallest reservation of a large fetch. Without it, reservations shrink to single batches under pressure.
const CUT_SHARE: usize = 32;
/// The limit on a small fetch.
const SMALL_SHARE: usize = 64;

/// Owned by one core.
pub struct FetchMemory {
    total: Cell<usize>,
    state: Rc<RefCell<State>>,
}

#[derive(Default, Debug)]
struct State {
    held: usize,
    /// The most that was held after the last [`FetchMemory::take_peak`].
    peak: usize,
    /// The waiting fetches by ticket. Only the first one is woken.
    queue: BTreeMap<u64, Waker>,
    next_ticket: u64,
}

impl State {
    fn wake_first(&self) {
        self.queue.values().next().inspect(|waker| waker.wake_by_ref());
    }
}

/// The reservation of one response. Dropping it returns the bytes to the budget.
#[derive(Debug)]
pub struct FetchReservation {
    state: Rc<RefCell<State>>,
    bytes: usize,
}

/// A place in the queue, until this is dropped.
struct Ticket<'a> {
    state: &'a RefCell<State>,
    number: u64,
}

impl Drop for Ticket<'_> {
    fn drop(&mut self) {
        let mut state = self.state.borrow_mut();
        state.queue.remove(&self.number);
        state.wake_first();
    }
}

impl FetchMemory {
    pub fn new(total: usize) -> Self {
        Self { total: Cell::new(total), state: Rc::default() }
    }

    pub fn total_bytes(&self) -> usize {
        self.total.get()
    }

    pub fn set_total(&self, total: usize) {
        self.total.set(total);
        self.state.borrow().wake_first();
    }

    pub fn take_peak(&self) -> usize {
        let mut state = self.state.borrow_mut();
        std::mem::take(&mut state.peak).max(state.held)
    }

    pub fn held_bytes(&self) -> usize {
        self.state.borrow().held
    }

    pub fn response_max_bytes(&self) -> usize {
        self.total.get() / RESPONSE_SHARE
    }

    /// Whether a lack of memory currently reduces the size of responses.
    pub fn is_short(&self) -> bool {
        self.free_for_large(&self.state.borrow()) < self.response_max_bytes()
    }

    /// Reserves the budget divided by `share`, for a fetch that does not know its size yet. Does not wait.
    pub fn try_take_share(&self, share: usize) -> Option<FetchReservation> {
        self.try_take(self.total.get() / share, self.total.get() / share)
    }

    /// Reserves `most` bytes, or fewer down to `least` if memory is short. `least` is the need of the first batch.
    pub async fn take(&self, least: usize, most: usize) -> FetchReservation {
        let most = most.max(least);
        if let Some(reservation) = self.try_take(least, most) {
            return reservation;
        }
        let ticket = self.next_ticket();
        poll_fn(|context| {
            let mut state = self.state.borrow_mut();
            state.queue.insert(ticket.number, context.waker().clone());
            let is_first = state.queue.keys().next() == Some(&ticket.number);
            is_first.then(|| self.reserve_large(&mut state, least, most)).flatten().map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }

    fn next_ticket(&self) -> Ticket<'_> {
        let mut state = self.state.borrow_mut();
        state.next_ticket += 1;
        Ticket { state: &self.state, number: state.next_ticket }
    }

    fn try_take(&self, least: usize, most: usize) -> Option<FetchReservation> {
        let mut state = self.state.borrow_mut();
        if most <= self.total.get() / SMALL_SHARE && state.held + most <= self.total.get() {
            return Some(self.hold(&mut state, most));
        }
        state.queue.is_empty().then(|| self.reserve_large(&mut state, least, most))?
    }

    fn reserve_large(&self, state: &mut State, least: usize, most: usize) -> Option<FetchReservation> {
        let free = self.free_for_large(state);
        // Any of the waiting fetches may keep its reservation for a whole lease, so a long queue gets small ones.
        let most = most.min(self.total.get() / state.queue.len().clamp(1, CUT_SHARE));
        let needed = least.max(most.min(self.total.get() / CUT_SHARE)).min(self.total.get() / RESERVED_SHARE);
        (free >= needed).then(|| self.hold(state, most.min(free).max(least)))
    }

    fn free_for_large(&self, state: &State) -> usize {
        (self.total.get() - self.total.get() / RESERVED_SHARE).saturating_sub(state.held)
    }

    fn hold(&self, state: &mut State, bytes: usize) -> FetchReservation {
        state.held += bytes;
        state.peak = state.peak.max(state.held);
        FetchReservation { state: Rc::clone(&self.state), bytes }
    }
}

impl FetchReservation {
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Corrects the reservation to the memory that the records turned out to hold. `None` if they hold none.
    pub fn settle(mut self, bytes: usize) -> Option<Self> {
        self.set(bytes);
        (bytes > 0).then_some(self)
    }

    pub(crate) fn set(&mut self, bytes: usize) {
        if bytes == self.bytes {
            return;
        }
        let mut state = self.state.borrow_mut();
        state.held = state.held - self.bytes + bytes;
        self.bytes = bytes;
        state.wake_first();
    }
}

impl Drop for FetchReservation {
    fn drop(&mut self) {
        self.set(0);
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use futures::FutureExt as _;

    use super::*;

    fn at_once(memory: &FetchMemory, least: usize, most: usize) -> Option<FetchReservation> {
        memory.take(least, most).now_or_never()
    }

    #[test]
    fn large_fetches_are_served_in_order_and_small_ones_pass_them() {
        let memory = FetchMemory::new(6400);
        let mut held: Vec<FetchReservation> = (0..4).map(|_| at_once(&memory, 100, 1600).unwrap()).collect();
        assert_eq!(held.iter().map(FetchReservation::bytes).collect::<Vec<_>>(), [1600, 1600, 1600, 800]);
        let (mut first, mut second) = (Box::pin(memory.take(100, 1600)), Box::pin(memory.take(100, 1600)));
        assert!((&mut first).now_or_never().is_none() && (&mut second).now_or_never().is_none());
        assert_eq!(at_once(&memory, 100, 100).unwrap().bytes(), 100);
        held.pop();
        assert!(at_once(&memory, 100, 200).is_none() && (&mut second).now_or_never().is_none());
        drop(first);
        assert_eq!(second.now_or_never().unwrap().bytes(), 800, "the first one gave up");
    }

    #[test]
    fn one_batch_at_a_time_overdraws_the_budget() {
        let memory = FetchMemory::new(800);
        let _stalled = at_once(&memory, 1, 200);
        let large = at_once(&memory, 5000, 200).unwrap();
        assert_eq!(large.bytes(), 5000);
        assert!(memory.is_short() && at_once(&memory, 5000, 200).is_none() && at_once(&memory, 1, 1).is_none());
    }
}
