//! Measures the write outage after a leader is killed or stopped, and its catch-up time after a restart.

use std::time::Duration;

use anyhow::{Context, Result};

use super::NODES;
use super::probes::Probes;
use super::replicas::{await_in_sync, leader};
use crate::compare::broker::Broker;
use crate::compare::session::{Deployment, Session};
use crate::host::now_s;

const TOPIC: &str = "outage";
const PARTITIONS: u16 = 6;
const LIMIT: Duration = Duration::from_secs(120);
/// The unmeasured pause before a stop, after all replicas are in sync.
const PAUSE_BEFORE_STOP: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Shutdown {
    Kill,
    Stop,
}

#[derive(Default)]
struct Timings {
    outage_ms: Vec<f64>,
    ready_ms: Vec<f64>,
    in_sync_ms: Vec<f64>,
}

pub(super) fn run(session: &mut Session<'_>, shutdown: Shutdown) -> Result<()> {
    let topic = format!("{TOPIC}-{shutdown:?}").to_lowercase();
    session.create(&topic, PARTITIONS.into(), &[])?;
    let (topic, brokers) = (session.topic(&topic), bootstraps(session));
    let probes = Probes::start(&brokers, &topic, PARTITIONS);
    let mut timings = Timings::default();
    for _ in 0..session.bench.sizes.cluster_stops {
        once(session, shutdown, &topic, &probes, &mut timings)?;
    }
    drop(probes);
    let mut metrics = Vec::new();
    for (name, values) in [
        ("outage_ms", &mut timings.outage_ms),
        ("ready_ms", &mut timings.ready_ms),
        ("in_sync_ms", &mut timings.in_sync_ms),
    ] {
        values.sort_by(f64::total_cmp);
        metrics.push((name.to_owned(), values.get(values.len() / 2).copied().unwrap_or_default()));
        if name == "outage_ms" {
            metrics.push(("outage_max_ms".to_owned(), values.last().copied().unwrap_or_default()));
        }
    }
    let what = match shutdown {
        Shutdown::Kill => "kill -9",
        Shutdown::Stop => "SIGTERM",
    };
    session.row("three brokers: a leader's end", &format!("{what}, {PARTITIONS} partitions, 3 replicas"), metrics)
}

fn once(
    session: &mut Session<'_>,
    shutdown: Shutdown,
    topic: &str,
    probes: &Probes,
    timings: &mut Timings,
) -> Result<()> {
    let brokers = bootstraps(session);
    let first = brokers.first().context("no brokers")?;
    await_in_sync(first, topic, NODES.into(), LIMIT, &session.bench.interrupt)?;
    session.bench.interrupt.sleep(PAUSE_BEFORE_STOP)?;
    let leader = leader(&brokers, topic, 0)?;
    probes.begin();
    let broker = member(session, &leader)?;
    match shutdown {
        Shutdown::Kill => broker.kill()?,
        Shutdown::Stop => broker.stop()?,
    }
    probes.await_all_since(probes.now(), LIMIT, &session.bench.interrupt)?;
    timings.outage_ms.push(probes.longest().as_secs_f64() * 1000.0);
    let Session { bench, deployment, .. } = session;
    let Deployment { broker, others, .. } = deployment;
    let broker = std::iter::once(broker).chain(others).find(|broker| broker.bootstrap == leader);
    let broker = broker.context("the leader is not a known broker")?;
    broker.start_again(&bench.programs, &bench.interrupt)?;
    await_in_sync(&leader, topic, NODES.into(), LIMIT, &bench.interrupt)?;
    timings.ready_ms.push(broker.ready_ms);
    timings.in_sync_ms.push((now_s() - broker.started_s) * 1000.0);
    Ok(())
}

fn bootstraps(session: &Session<'_>) -> Vec<String> {
    session.brokers().map(|broker| broker.bootstrap.clone()).collect()
}

fn member<'a>(session: &'a mut Session<'_>, address: &str) -> Result<&'a mut Broker> {
    let mut all = std::iter::once(&mut session.deployment.broker).chain(&mut session.deployment.others);
    all.find(|broker| broker.bootstrap == address).context("the leader is not a known broker")
}
