//! The delay of one drive, from the durations of its checks. Sans-IO.
//!
//! Time is counted in looks. A process that does not run takes no looks, so its pause is not blamed on the drive.

use std::collections::VecDeque;
use std::time::Duration;

use serde::{Deserialize, Serialize};

pub(super) const LOOK_INTERVAL: Duration = Duration::from_millis(100);

/// A drive crawls from this sustained delay on.
const CRAWL: Duration = Duration::from_millis(150);
/// A drive hangs from this sustained delay on. One operation of this age is enough.
const HANG: Duration = Duration::from_secs(3);

const WINDOW_LOOKS: usize = 30;
const SUSTAINED_LOOKS: usize = 20;
/// From one check of a quick drive to the next.
const CHECK_INTERVAL_LOOKS: u32 = 5;
/// Another drive is better off if it is this many times as quick.
const ADVANTAGE: u32 = 4;

/// The time that a drive takes to respond.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Delay {
    /// The drive was at least this slow for two of the last three seconds.
    pub sustained: Duration,
    /// The drive was never slower in the last three seconds.
    pub worst: Duration,
}

impl Delay {
    pub fn is_slow(self) -> bool {
        self.sustained >= CRAWL
    }

    pub fn hangs(self) -> bool {
        self.sustained >= HANG
    }

    /// Compares the other's worst moment with this drive's usual one. Drives that stall together notice it at different
    /// times, and must not look better to each other meanwhile.
    pub(super) fn is_outpaced_by(self, other: Self) -> bool {
        self.is_slow() && other.worst < self.sustained / ADVANTAGE
    }

    pub(super) fn or_worse(self, other: Self) -> Self {
        Self { sustained: self.sustained.max(other.sustained), worst: self.worst.max(other.worst) }
    }

    /// The delay that an operation in flight proves. Large operations may take a second on a busy, healthy drive.
    pub(super) fn of_operation(age: Duration) -> Self {
        Self { sustained: if age >= HANG { age } else { Duration::ZERO }, worst: age }
    }
}

#[derive(Clone, Default)]
pub(super) struct Gauge {
    /// For each look, the newest first: the duration of the check that was in flight then, or zero.
    window: VecDeque<Duration>,
    looks_since_check: u32,
    is_checking: bool,
    delay: Delay,
}

impl Gauge {
    pub(super) fn delay(&self) -> Delay {
        self.delay
    }

    /// Returns whether a check must start. A drive has one in flight at most.
    pub(super) fn look(&mut self) -> bool {
        self.window.truncate(WINDOW_LOOKS - 1);
        self.window.push_front(Duration::ZERO);
        self.looks_since_check = self.looks_since_check.saturating_add(1);
        if self.is_checking {
            self.record(LOOK_INTERVAL * self.looks_since_check);
            return false;
        }

        self.summarize();
        self.is_checking = self.looks_since_check >= CHECK_INTERVAL_LOOKS || self.delay.worst >= CRAWL;
        if self.is_checking {
            self.looks_since_check = 0;
        }
        self.is_checking
    }

    pub(super) fn checked(&mut self, took: Duration) {
        assert!(self.is_checking, "a check ended that had not begun");
        self.is_checking = false;
        self.record(took.min(LOOK_INTERVAL * self.looks_since_check.saturating_add(1)));
    }

    fn record(&mut self, duration: Duration) {
        let covered = self.window.iter_mut().take(self.looks_since_check as usize + 1);
        covered.for_each(|sample| *sample = duration);
        self.summarize();
    }

    fn summarize(&mut self) {
        let mut samples = Vec::from(self.window.clone());
        samples.sort_unstable();
        self.delay = Delay {
            sustained: samples.iter().nth_back(SUSTAINED_LOOKS - 1).copied().unwrap_or_default(),
            worst: samples.last().copied().unwrap_or_default(),
        };
    }
}
