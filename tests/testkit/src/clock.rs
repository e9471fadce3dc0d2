//! How long others may be kept waiting, on a machine that may stand still for a while.

use std::sync::Once;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

const TICK: Duration = Duration::from_millis(10);

/// Ticks after the first stopwatch was started.
static TICKS: AtomicU64 = AtomicU64::new(0);
static TICKING: Once = Once::new();

fn tick() {
    loop {
        std::thread::sleep(TICK);
        TICKS.fetch_add(1, Ordering::Relaxed);
    }
}

/// A stopwatch that stands still while the machine does.
#[derive(Clone, Copy)]
pub struct Stopwatch(u64);

impl Stopwatch {
    pub fn start() -> Self {
        TICKING.call_once(|| drop(std::thread::spawn(tick)));
        Self(TICKS.load(Ordering::Relaxed))
    }

    /// Never more than what has passed.
    pub fn elapsed(self) -> Duration {
        TICK * u32::try_from(TICKS.load(Ordering::Relaxed) - self.0).unwrap()
    }
}
