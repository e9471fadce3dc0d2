//! Loads that outgrow the page cache, with retention, so that every system writes to the drive and deletes segments.
//!
//! A memory limit shrinks the page cache, which keeps the run short.

use std::rc::Rc;
use std::time::Duration;

use anyhow::{Context, Result};

use super::retention::CHECK_INTERVAL;
use super::{tail, writes};
use crate::compare::launch::Setup;
use crate::compare::memory_cap::MemoryCap;
use crate::compare::scenario::{large, one_consumer, plain};
use crate::compare::session::{Bench, Session};
use crate::host::host;
use crate::result::Role;

const TOPIC: &str = "sustained";
const PARTITIONS: u64 = 6;
const SEGMENT_BYTES: u64 = 64 << 20;

pub(in crate::compare) fn setup(bench: &Bench) -> Result<Setup> {
    let mib = bench.sizes.memory_mib;
    let cap = (mib > 0 && bench.starts_brokers()).then(|| MemoryCap::create(mib, &bench.work)).transpose();
    let memory_cap = cap.context("cannot limit the broker's memory; --memory-mib 0 runs without a limit")?.map(Rc::new);
    Ok(Setup { settings: vec![CHECK_INTERVAL], memory_cap, ..Setup::single("one broker, for sustained") })
}

/// Of each broker.
pub(in crate::compare) fn memory_mib(session: &Session<'_>) -> u64 {
    let limit_mib = session.bench.sizes.memory_mib;
    if limit_mib == 0 { host().memory_mib } else { limit_mib }
}

pub(in crate::compare) fn create_retaining(session: &mut Session<'_>, topic: &str, mib: u64) -> Result<Duration> {
    let retention_bytes = ((mib << 20) / PARTITIONS).to_string();
    let config = [("segment.bytes", &SEGMENT_BYTES.to_string()[..]), ("retention.bytes", &retention_bytes)];
    session.create(topic, PARTITIONS, &config)
}

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    let sizes = session.bench.sizes.clone();
    let memory_mib = memory_mib(session);
    // The topic retains as much as the broker has memory, so no record is deleted while it is only in the page cache.
    create_retaining(session, TOPIC, memory_mib)?;
    // After this, the page cache is full and retention is active.
    session.fill(TOPIC, memory_mib * 1024, &large(None))?;
    let load = format!("1 KiB, {PARTITIONS} partitions, acks=all, {memory_mib} MiB of memory and of retention");

    let mut scenario = session.scenario("sustained", TOPIC, plain(1024, None));
    scenario.duration_s = sizes.sustained_s;
    let (done, device) = writes::load_with_device_counters(session, &scenario)?;
    let mut metrics = done.throughput(Role::Produce, "");
    metrics.push(("produced_mib".to_owned(), done.bytes(Role::Produce) / f64::from(1 << 20)));
    metrics.extend(device);
    metrics.extend(done.refused());
    metrics.extend(done.cost());
    session.row("sustained", &format!("{load}, closed loop"), metrics)?;

    let rate = 12 * sizes.tail_rate;
    let mut scenario = session.scenario("sustained-tail", TOPIC, plain(1024, Some(rate)));
    (scenario.duration_s, scenario.tail) = (sizes.sustained_s, Some(one_consumer()));
    let done = session.load(&scenario)?;
    session.row("sustained", &format!("{load}, {rate} records/s to a consumer"), tail::metrics(&done))
}
