//! Closed-loop maximum throughput and its cost to the broker.

use anyhow::Result;

use crate::compare::load::Measured;
use crate::compare::results::{Case, Metrics};
use crate::compare::scenario::plain;
use crate::compare::session::Session;
use crate::result::Role;

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    measure_maximum(session)?;
    let case = measure(session, 100)?;
    session.record("throughput", case)
}

/// Measures a closed loop with records of `size` bytes.
pub fn measure(session: &mut Session<'_>, size: u32) -> Result<Case> {
    let done = closed_loop(session, size)?;
    Ok((describe(session, size), metrics(&done)))
}

fn describe(session: &Session<'_>, size: u32) -> String {
    let size = if size == 1024 { "1 KiB".to_owned() } else { format!("{size} B") };
    let replicas = if session.deployment.others.is_empty() { "" } else { ", 3 replicas" };
    format!("{size}, 6 partitions{replicas}, acks=all")
}

/// The system's maximum in records of 1 KiB per second. The first measurement is kept, so that all repetitions of
/// `rates` offer the same rates.
pub(super) fn maximum(session: &mut Session<'_>) -> Result<f64> {
    match known(session) {
        Some(maximum) => Ok(maximum),
        None => measure_maximum(session),
    }
}

fn known(session: &Session<'_>) -> Option<f64> {
    let name = &session.deployment.system.name;
    session.bench.maxima.iter().find(|(system, _)| system == name).map(|(_, maximum)| *maximum)
}

fn measure_maximum(session: &mut Session<'_>) -> Result<f64> {
    let done = closed_loop(session, 1024)?;
    let maximum = done.records_s(Role::Produce);
    if known(session).is_none() {
        session.bench.maxima.push((session.deployment.system.name.clone(), maximum));
    }
    session.record("throughput", (describe(session, 1024), metrics(&done)))?;
    Ok(maximum)
}

pub(super) fn closed_loop(session: &mut Session<'_>, size: u32) -> Result<Measured> {
    let topic = format!("throughput-{size}");
    session.create(&topic, 6, &[])?;
    let scenario = session.scenario(&topic, &topic, plain(size, None));
    session.load(&scenario)
}

/// Latency is omitted, because a closed loop mostly measures the wait in the client.
pub(in crate::compare) fn metrics(done: &Measured) -> Metrics {
    let mut metrics = done.throughput(Role::Produce, "");
    metrics.extend(done.refused());
    metrics.extend(done.cost());
    metrics
}
