//! A host's clocks: a monotonic one with its own speed, and a wall clock that jumps.

use std::time::Instant;

use thalweg_model::limits::RAFT_TICK_INTERVAL;
use thalweg_protocol::TimestampMs;
use thalweg_storage::io::sim::SimRandom;

/// The start time of every run.
pub(super) const BEGIN: TimestampMs = TimestampMs(1_700_000_000_000);
/// Brokers refuse records that are an hour ahead of them.
const AHEAD_MAX_MS: u64 = 20 * 60_000;

pub(super) struct Clock {
    began: Instant,
    ticks: u32,
    /// The relative tick rate.
    pub(super) speed: u64,
    ahead_ms: i64,
}

/// The clocks at one moment.
#[derive(Clone, Copy)]
pub(super) struct Reading {
    pub(super) wall: TimestampMs,
    /// The wall clock without its jumps, like `Core::now`.
    pub(super) now: TimestampMs,
    pub(super) steady: Instant,
    pub(super) ticks: u32,
}

impl Clock {
    pub(super) fn new(began: Instant, speed: u64) -> Self {
        Self { began, ticks: 0, speed, ahead_ms: 0 }
    }

    pub(super) fn tick(&mut self) {
        self.ticks += 1;
    }

    pub(super) fn read(&self) -> Reading {
        let passed = RAFT_TICK_INTERVAL * self.ticks;
        let now = BEGIN.0 + i64::try_from(passed.as_millis()).unwrap();
        let wall = TimestampMs(now + self.ahead_ms);
        Reading { wall, now: TimestampMs(now), steady: self.began + passed, ticks: self.ticks }
    }

    /// Steps the wall clock forward or back.
    pub(super) fn jump(&mut self, random: &mut SimRandom) {
        self.ahead_ms = i64::try_from(random.below(2 * AHEAD_MAX_MS)).unwrap() - i64::try_from(AHEAD_MAX_MS).unwrap();
    }
}
