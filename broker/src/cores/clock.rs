//! The clock of the coordinators.
//!
//! A step of the host's clock must not shorten or extend sessions, acquisition locks or transactions. A plain monotonic
//! clock is not enough, because other nodes read the stored timestamps.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use thalweg_protocol::TimestampMs;

/// The clock runs up to 1/10 fast or slow to approach the wall clock. Correcting 1 hour takes 10 hours.
const SLEW: i64 = 10;

/// Starts at the wall clock and follows it, but never jumps or runs backwards. Sans-IO; owned by one core.
#[derive(Clone, Copy)]
pub(crate) struct SteadyClock {
    read: Instant,
    since_epoch_ns: i64,
}

impl SteadyClock {
    pub(crate) fn new(wall: Duration, now: Instant) -> Self {
        Self { read: now, since_epoch_ns: nanoseconds(wall) }
    }

    /// `wall` is the host's time since the Unix epoch.
    pub(crate) fn read(&mut self, wall: Duration, now: Instant) -> TimestampMs {
        let passed = nanoseconds(now.saturating_duration_since(self.read));
        let behind = nanoseconds(wall).saturating_sub(self.since_epoch_ns.saturating_add(passed));
        let slew = passed / SLEW;
        self.since_epoch_ns = self.since_epoch_ns.saturating_add(passed + behind.clamp(-slew, slew));
        self.read = self.read.max(now);
        TimestampMs(self.since_epoch_ns / 1_000_000)
    }
}

/// The host's clock.
pub(super) fn wall_clock() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

pub(crate) fn wall_clock_ms() -> TimestampMs {
    TimestampMs(i64::try_from(wall_clock().as_millis()).unwrap_or(i64::MAX))
}

/// Saturates in the year 2262.
fn nanoseconds(time: Duration) -> i64 {
    i64::try_from(time.as_nanos()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const EPOCH: Duration = Duration::from_secs(1_800_000_000);
    const SECOND: Duration = Duration::from_secs(1);
    const HOUR: Duration = Duration::from_secs(3600);

    /// Reads once a second while the wall clock is off by `jump`; gives how far the steady one went each time, in milliseconds.
    fn steps(jump: impl Fn(Duration) -> Duration, seconds: u32) -> Vec<i64> {
        let began = Instant::now();
        let mut clock = SteadyClock::new(EPOCH, began);
        let read = (0..=seconds).map(|at| clock.read(jump(EPOCH + SECOND * at), began + SECOND * at).0);
        let read: Vec<i64> = read.collect();
        read.iter().zip(read.iter().skip(1)).map(|(before, after)| after - before).collect()
    }

    #[test]
    fn without_a_jump_it_is_the_wall_clock() {
        assert!(steps(|wall| wall, 100).iter().all(|step| *step == 1000));
    }

    #[test]
    fn a_jump_in_either_direction_ends_no_session_and_keeps_none() {
        assert!(steps(|wall| wall + HOUR, 100).iter().all(|step| *step == 1100));
        assert!(steps(|wall| wall.saturating_sub(HOUR), 100).iter().all(|step| *step == 900));
        assert!(steps(|_| Duration::ZERO, 100).iter().all(|step| *step == 900), "a host without a battery");
    }

    #[test]
    fn it_comes_to_what_the_wall_clock_says_and_stays_there() {
        let steps = steps(|wall| wall + SECOND * 5, 100);
        assert_eq!(steps.iter().sum::<i64>(), 105_000);
        assert_eq!(steps.last(), Some(&1000));
    }
}
