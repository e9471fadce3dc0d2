//! The pace of mirrors that catch up on a core that also serves producers. Sans-IO.

use std::cell::Cell;
use std::time::{Duration, Instant};

/// A paced mirror appends this much at once, so a producer's write waits behind little.
pub(super) const SLICE_BYTES: usize = 128 << 10;
/// The slices of all of a core's mirrors start this far apart: 64 MiB/s.
const SLICE_INTERVAL: Duration = Duration::from_micros(1950);
/// A core counts as serving producers for this long after a write.
const PRODUCERS_TIME: Duration = Duration::from_secs(1);

#[derive(Default)]
pub struct Pace {
    /// A flag, so that producers' writes read no clock.
    is_produced: Cell<bool>,
    produced_at: Cell<Option<Instant>>,
    next_slice_at: Cell<Option<Instant>>,
}

impl Pace {
    pub fn note_producer(&self) {
        self.is_produced.set(true);
    }

    /// Takes the next turn for a slice, and returns the time until then. `None` while there are no producers.
    pub(super) fn take_turn(&self, now: Instant) -> Option<Duration> {
        if self.is_produced.take() {
            self.produced_at.set(Some(now));
        }
        self.produced_at.get().filter(|at| now < *at + PRODUCERS_TIME)?;
        let turn = self.next_slice_at.get().map_or(now, |next| next.max(now));
        self.next_slice_at.set(Some(turn + SLICE_INTERVAL));
        Some(turn - now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slices_take_turns_only_beside_producers() {
        let (pace, now) = (Pace::default(), Instant::now());
        assert_eq!(pace.take_turn(now), None);
        pace.note_producer();
        assert_eq!([0, 1, 2].map(|_| pace.take_turn(now)), [0, 1, 2].map(|turn| Some(turn * SLICE_INTERVAL)));
        assert_eq!(pace.take_turn(now + PRODUCERS_TIME / 2), Some(Duration::ZERO));
        assert_eq!(pace.take_turn(now + PRODUCERS_TIME), None);
    }
}
