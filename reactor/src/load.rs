//! Measures how busy a reactor is.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use rustix::time::{ClockId, clock_gettime};

use crate::Stalls;
use crate::executor::Local;

/// The longest turn is remembered for one to two windows.
const WINDOW: Duration = Duration::from_secs(30);

/// The load of a reactor.
#[derive(Clone, Copy, Debug)]
pub struct Load {
    /// The thread's CPU time, without idle polling.
    pub busy: Duration,
    /// The longest recent time between two polls for I/O.
    pub longest_turn: Duration,
    /// Zero unless the program's allocator calls [`count_allocation`].
    pub allocations: u64,
}

thread_local! {
    static ALLOCATIONS: Cell<u64> = const { Cell::new(0) };
}

/// Counts an allocation of this thread. It allocates nothing itself.
// Inlined into a crate that is optimised for size, the access would take several calls.
#[inline(never)]
pub fn count_allocation() {
    ALLOCATIONS.with(|count| count.update(|count| count + 1));
}

/// The load of this thread's reactor.
///
/// # Panics
/// When the thread has no reactor.
pub fn load() -> Load {
    let meter = &Local::current().load;
    let cpu_time = thread_cpu_time();
    // Polling is measured in elapsed time, which exceeds its CPU time if the thread is preempted.
    let worked = cpu_time.saturating_sub(meter.cpu_time.replace(cpu_time)).saturating_sub(meter.polled.take());
    meter.busy.update(|busy| busy + worked);
    Load { busy: meter.busy.get(), longest_turn: meter.longest_turn(), allocations: ALLOCATIONS.get() }
}

/// The stalls of this thread's reactor, by the name of the task.
///
/// # Panics
/// When the thread has no reactor.
pub fn stalls() -> BTreeMap<&'static str, Stalls> {
    Local::current().stalls.borrow().by_task.clone()
}

pub(crate) fn thread_cpu_time() -> Duration {
    Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default()
}

pub(crate) struct LoadMeter {
    turn_began: Cell<Instant>,
    window_ends: Cell<Instant>,
    longest: Cell<Duration>,
    longest_before: Cell<Duration>,
    /// Idle polling after the last call of [`load`].
    polled: Cell<Duration>,
    /// At the last call of [`load`].
    cpu_time: Cell<Duration>,
    busy: Cell<Duration>,
}

impl LoadMeter {
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            turn_began: Cell::new(now),
            window_ends: Cell::new(now + WINDOW),
            longest: Cell::default(),
            longest_before: Cell::default(),
            polled: Cell::default(),
            cpu_time: Cell::default(),
            busy: Cell::default(),
        }
    }

    pub(crate) fn begin_turn(&self, now: Instant) {
        self.turn_began.set(now);
    }

    pub(crate) fn end_turn(&self, now: Instant) {
        if now >= self.window_ends.get() {
            self.window_ends.set(now + WINDOW);
            self.longest_before.set(self.longest.take());
        }
        self.longest.update(|longest| longest.max(now - self.turn_began.get()));
    }

    pub(crate) fn note_polled(&self, time: Duration) {
        self.polled.update(|polled| polled + time);
    }

    fn longest_turn(&self) -> Duration {
        self.longest.get().max(self.longest_before.get())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_turn_is_forgotten_after_two_windows() {
        let start = Instant::now();
        let meter = LoadMeter::new(start);
        let turn = |(at_s, length_ms)| {
            let began = start + Duration::from_secs(at_s);
            meter.begin_turn(began);
            meter.end_turn(began + Duration::from_millis(length_ms));
            meter.longest_turn().as_millis()
        };
        assert_eq!([(1, 2), (2, 90), (31, 3), (59, 1), (62, 1)].map(turn), [2, 90, 90, 90, 3]);
    }
}
