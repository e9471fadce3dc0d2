//! A host's clocks: a monotonic one with its own speed, and a wall clock that jumps. The broker's own code compares them.

use std::time::Instant;

use thalweg_cluster::clocks::{self, ClockHost, Comparison, NodeClock};
use thalweg_coordinator::Now;
use thalweg_model::limits::RAFT_TICK_INTERVAL;
use thalweg_protocol::{NodeId, TimestampMs};
use thalweg_replica::replication::ReplicaHost as _;
use thalweg_storage::io::sim::SimRandom;

use super::faults::Fault;
use super::network::{SimRequest, SimResponse};
use super::process::SimCore;

/// The start time of every run.
pub(super) const BEGIN: TimestampMs = TimestampMs(1_700_000_000_000);
/// Brokers refuse records that are an hour ahead of them.
const AHEAD_MAX_MS: u64 = 20 * 60_000;

#[derive(Clone)]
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
        Reading { wall, steady: self.began + passed, ticks: self.ticks }
    }

    pub(super) fn set_ahead(&mut self, ahead_ms: i64) {
        self.ahead_ms = ahead_ms;
    }

    /// Steps the wall clock forward or back.
    pub(super) fn jump(&mut self, random: &mut SimRandom) {
        self.ahead_ms = i64::try_from(random.below(2 * AHEAD_MAX_MS)).unwrap() - i64::try_from(AHEAD_MAX_MS).unwrap();
    }
}

impl ClockHost for SimCore {
    fn node_clock(&self) -> &NodeClock {
        &self.node_clock
    }

    fn host_date(&self) -> TimestampMs {
        self.clock.get().wall
    }

    fn other_nodes(&self) -> Vec<NodeId> {
        if self.birth.fault == Fault::UncomparedClocks { Vec::new() } else { self.others() }
    }

    async fn ask_date(&self, node: NodeId) -> clocks::Answer {
        match self.ask_peer(node, SimRequest::Date).await {
            Some(SimResponse::Date(date)) => clocks::Answer::Date(date),
            _ => clocks::Answer::Silent,
        }
    }
}

impl SimCore {
    /// Like `Core::now`.
    pub(super) fn now(&self) -> Now {
        let reading = self.clock.get();
        let mut now = self.node_clock.judge(reading.steady, reading.wall);
        if self.birth.fault == Fault::UncorrectedDates {
            now.date = TimestampMs(self.started_at.0 + now.monotonic.0);
        }
        now
    }

    pub(super) fn now_dated(&self, date: TimestampMs) -> Now {
        Now { date, ..self.now() }
    }

    pub(super) async fn compare_clocks(self) {
        let mut comparison = Comparison::default();
        loop {
            clocks::compare(&self, &mut comparison).await;
            self.sleep(clocks::ROUND_INTERVAL).await;
        }
    }
}
