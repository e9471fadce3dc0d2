//! Tells a slow request from one that has stopped. Sans-IO.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::time::Duration;

/// Bytes whose progress cannot be seen are given time at this rate.
const HIDDEN_BYTES_PER_SECOND: usize = 256 << 10;
const TICKS_PER_TIMEOUT: u32 = 8;

/// A store's reports about one request, from any thread.
#[derive(Clone, Default)]
pub struct Progress(Arc<Reports>);

#[derive(Default)]
struct Reports {
    done: AtomicUsize,
    hidden_bytes: AtomicUsize,
    is_queued: AtomicBool,
}

impl Progress {
    /// Reports further bytes that have moved, or further objects that are deleted.
    pub fn advance(&self, count: usize) {
        self.0.done.fetch_add(count, Relaxed);
    }

    /// This many bytes may be moving without a report, as from a socket's buffer.
    pub(crate) fn set_hidden_bytes(&self, bytes: usize) {
        self.0.hidden_bytes.store(bytes, Relaxed);
    }

    /// A wait for a free connection is not the store's silence.
    pub(crate) fn set_queued(&self, is_queued: bool) {
        self.0.is_queued.store(is_queued, Relaxed);
    }
}

/// How near a transfer came to its time limit.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Flow {
    Smooth,
    Halting,
    Congested,
}

/// Measures a request's pauses. It counts ticks and reads no clock, so a stall of this process is not held against
/// the store.
pub(super) struct Watch {
    timeout: Duration,
    done: usize,
    idle: Duration,
    idle_max: Duration,
}

impl Watch {
    pub(super) const fn new(timeout: Duration) -> Self {
        Self { timeout, done: 0, idle: Duration::ZERO, idle_max: Duration::ZERO }
    }

    /// The time between two ticks.
    pub(super) fn interval(&self) -> Duration {
        self.timeout / TICKS_PER_TIMEOUT
    }

    /// Fails with the time without progress, once the request must be given up.
    pub(super) fn tick(&mut self, Progress(reports): &Progress) -> Result<(), Duration> {
        let done = reports.done.load(Relaxed);
        if done != self.done || reports.is_queued.load(Relaxed) {
            self.done = done;
            self.idle = Duration::ZERO;
            return Ok(());
        }

        self.idle += self.interval();
        self.idle_max = self.idle_max.max(self.idle);
        let grace = Duration::from_secs((reports.hidden_bytes.load(Relaxed) / HIDDEN_BYTES_PER_SECOND) as u64);
        if self.idle < self.timeout + grace { Ok(()) } else { Err(self.idle) }
    }

    pub(super) fn flow(&self) -> Flow {
        if self.idle_max < self.timeout / 4 {
            Flow::Smooth
        } else if self.idle_max < self.timeout / 2 {
            Flow::Halting
        } else {
            Flow::Congested
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(8);

    fn given_up_after(progress: &Progress) -> Option<Duration> {
        let mut watch = Watch::new(TIMEOUT);
        (0..1000).find_map(|_| watch.tick(progress).err())
    }

    #[test]
    fn a_trickle_never_times_out_and_its_pauses_are_judged() {
        for (ticks_per_byte, flow) in [(1, Flow::Smooth), (3, Flow::Halting), (8, Flow::Congested)] {
            let progress = Progress::default();
            let mut watch = Watch::new(TIMEOUT);
            for tick in 0..1000 {
                progress.advance(usize::from(tick % ticks_per_byte == 0));
                assert_eq!(watch.tick(&progress), Ok(()));
            }
            assert_eq!(watch.flow(), flow);
        }
    }

    #[test]
    fn silence_counts_after_the_queue_and_the_buffers() {
        let progress = Progress::default();
        assert_eq!(given_up_after(&progress), Some(TIMEOUT));

        progress.set_hidden_bytes(4 << 20);
        assert_eq!(given_up_after(&progress), Some(TIMEOUT + Duration::from_secs(16)));

        progress.set_queued(true);
        assert_eq!(given_up_after(&progress), None);
    }
}
