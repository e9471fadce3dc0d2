//! The pace of bulk copies on a core that also serves producers: mirrors that catch up, and uploads. Sans-IO.

use std::cell::Cell;
use std::time::{Duration, Instant};

/// A paced mirror appends this much at once, so a producer's write waits behind little.
pub(super) const SLICE_BYTES: usize = 128 << 10;
/// A core counts as serving producers for this long after a write.
const PRODUCERS_TIME: Duration = Duration::from_secs(1);
/// Uploads that pause for this long have caught up, or wait for the store. Their credit then expires.
const CREDIT_TIME: Duration = Duration::from_secs(5);

/// The size of the next slice of batches with these sizes. A batch is never split, so it can exceed [`SLICE_BYTES`].
pub(super) fn slice_bytes(batch_sizes: impl IntoIterator<Item = usize>) -> usize {
    let mut bytes = 0;
    for size in batch_sizes {
        bytes += size;
        if bytes >= SLICE_BYTES {
            break;
        }
    }
    bytes
}

#[derive(Default)]
pub struct Pace {
    /// A flag, so that producers' writes read no clock.
    is_produced: Cell<bool>,
    produced_at: Cell<Option<Instant>>,
    next_turn_at: Cell<Option<Instant>>,
    /// The bytes that uploads may take without a turn.
    credit_bytes: Cell<u64>,
    uploaded_at: Cell<Option<Instant>>,
}

impl Pace {
    #[inline]
    pub fn note_producer(&self) {
        self.is_produced.set(true);
    }

    /// Uploads get twice these bytes as credit, so they gain on any load, also on one that comes in bursts.
    #[inline]
    pub fn note_appended(&self, bytes: u64) {
        self.credit_bytes.update(|credit| credit.saturating_add(2 * bytes));
    }

    /// Takes the next turn for these bytes, and returns the time until then. `None` while there are no producers.
    pub(super) fn take_turn(&self, bytes: usize, per_second: f64, now: Instant) -> Option<Duration> {
        if self.is_produced.take() {
            self.produced_at.set(Some(now));
        }
        self.produced_at.get().filter(|at| now < *at + PRODUCERS_TIME)?;
        let turn = self.next_turn_at.get().map_or(now, |next| next.max(now));
        self.next_turn_at.set(Some(turn + Duration::from_secs_f64(bytes as f64 / per_second)));
        Some(turn - now)
    }

    /// Like [`Self::take_turn`], for the part of an upload's bytes that its credit does not cover.
    #[inline]
    pub(super) fn take_upload_turn(&self, bytes: usize, per_second: f64, now: Instant) -> Option<Duration> {
        let goes_on = self.uploaded_at.replace(Some(now)).is_some_and(|at| now < at + CREDIT_TIME);
        let credit = if goes_on { self.credit_bytes.get() } else { 0 };
        let covered = credit.min(bytes as u64);
        self.credit_bytes.set(credit - covered);
        Some(bytes - covered as usize).filter(|rest| *rest > 0).and_then(|rest| self.take_turn(rest, per_second, now))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RATE: f64 = 64_000.0;
    /// The bytes of one turn, and its length.
    const BYTES: usize = 1000;
    const TURN: Duration = Duration::from_micros(15_625);

    #[test]
    fn slices_take_turns_only_beside_producers() {
        let (pace, now) = (Pace::default(), Instant::now());
        assert_eq!(pace.take_turn(BYTES, RATE, now), None);
        pace.note_producer();
        assert_eq!([0, 1, 2].map(|_| pace.take_turn(BYTES, RATE, now)), [0, 1, 2].map(|turn| Some(turn * TURN)));
        assert_eq!(pace.take_turn(BYTES, RATE, now + PRODUCERS_TIME / 2), Some(Duration::ZERO));
        assert_eq!(pace.take_turn(BYTES, RATE, now + PRODUCERS_TIME), None);
    }

    #[test]
    fn a_slice_counts_its_last_batch_whole() {
        let sizes = [16 << 10, 100 << 10, 1 << 20].map(|size| slice_bytes([size; 20]));
        assert_eq!(sizes, [128 << 10, 200 << 10, 1 << 20]);
    }

    #[test]
    fn uploads_take_twice_the_bytes_that_are_appended_meanwhile_without_a_turn() {
        let (pace, start) = (Pace::default(), Instant::now());
        for now in [start, start + CREDIT_TIME] {
            pace.note_producer();
            pace.note_appended(1 << 30);
            assert_eq!(pace.take_upload_turn(BYTES, RATE, now), Some(Duration::ZERO), "a backlog is no credit");
            pace.note_appended(BYTES as u64);
            assert_eq!(
                [(); 4].map(|()| pace.take_upload_turn(BYTES, RATE, now)),
                [None, None, Some(TURN), Some(2 * TURN)]
            );
        }
    }
}
