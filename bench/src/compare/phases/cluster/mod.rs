//! Three brokers on one host, with replication factor 3.

pub(super) mod open_messaging;
mod probes;
mod replicas;
mod stops;

use std::time::{Duration, Instant};

use anyhow::{Context, Result};

use self::stops::Shutdown;
use super::{rates, tail, throughput};
use crate::compare::launch::Setup;
use crate::compare::meter::{cpu_s, rss_mib, sum};
use crate::compare::results::Metrics;
use crate::compare::scenario::{one_consumer, plain};
use crate::compare::session::Session;
use crate::result::Role;

const NODES: u16 = 3;
/// With this, acks=all continues on every system while one broker is down.
const SETTINGS: [(&str, &str); 1] = [("min.insync.replicas", "2")];
const WHAT: &str = "1 KiB, 6 partitions, 3 replicas, acks=all";
/// The time for the brokers to settle after a topic's creation.
const SETTLE: Duration = Duration::from_secs(10);

/// Three brokers, of which one may be down.
pub fn setup() -> Setup {
    Setup { nodes: NODES, settings: SETTINGS.to_vec(), ..Setup::single("three brokers") }
}

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    maximum_throughput(session)?;
    at_rates(session)?;
    end_to_end(session)?;
    stops::run(session, Shutdown::Kill)?;
    stops::run(session, Shutdown::Stop)?;
    idle(session)
}

fn maximum_throughput(session: &mut Session<'_>) -> Result<()> {
    let done = throughput::closed_loop(session, 1024)?;
    let name = session.deployment.system.name.clone();
    if session.bench.cluster_maxima.iter().all(|(known, _)| *known != name) {
        session.bench.cluster_maxima.push((name, done.records_s(Role::Produce)));
    }
    session.row("three brokers: throughput", WHAT, throughput::metrics(&done))
}

/// Thalweg runs at 70 % of each other system's maximum, and the others at 70 % of their own.
fn at_rates(session: &mut Session<'_>) -> Result<()> {
    session.create("rates", 6, &[])?;
    let maxima = session.bench.cluster_maxima.clone();
    for (name, maximum) in session.bench.offered(&session.deployment.system, &maxima) {
        let rate = rates::share(*maximum, 70);
        let scenario = session.scenario("cluster-rates", "rates", plain(1024, Some(rate)));
        let done = session.load(&scenario)?;
        let mut metrics: Metrics = done.throughput(Role::Produce, "");
        metrics.extend(done.latency(Role::Produce, "latency", ""));
        metrics.extend(done.refused());
        metrics.extend(done.cost());
        let case = format!("{WHAT}, 70 % of {name}'s maximum, {rate} records/s");
        session.row("three brokers: rates", &case, metrics)?;
    }
    Ok(())
}

fn end_to_end(session: &mut Session<'_>) -> Result<()> {
    session.create("tail", 6, &[])?;
    let rate = session.bench.sizes.tail_rate;
    let mut scenario = session.scenario("cluster-tail", "tail", plain(1024, Some(rate)));
    scenario.tail = Some(one_consumer());
    let done = session.load(&scenario)?;
    session.row("three brokers: tail", &format!("{WHAT}, {rate} records/s"), tail::metrics(&done))
}

/// The cost of many idle partitions: CPU time, and bytes on the loopback interface, which must have no other user.
fn idle(session: &mut Session<'_>) -> Result<()> {
    let (count, idle_s) = (session.bench.sizes.cluster_partitions, session.bench.sizes.idle_s);
    let created = session.create("idle", count, &[])?;
    session.bench.interrupt.sleep(SETTLE)?;
    let pids = session.pids();
    let cpu = || sum(&pids, cpu_s).context("a broker's processor time cannot be read");
    let (cpu_before, bytes_before, began) = (cpu()?, loopback_bytes()?, Instant::now());
    session.bench.interrupt.sleep(Duration::from_secs(idle_s))?;
    let (used, bytes, seconds) = (cpu()? - cpu_before, loopback_bytes()? - bytes_before, began.elapsed().as_secs_f64());
    let metrics = vec![
        ("create_ms".to_owned(), created.as_secs_f64() * 1000.0),
        ("cpu_pct_of_a_core".to_owned(), 100.0 * used / seconds),
        ("loopback_kb_s".to_owned(), bytes / 1000.0 / seconds),
        ("rss_mib".to_owned(), sum(&pids, rss_mib).context("a broker's memory cannot be read")?),
    ];
    session.row("three brokers: idle", &format!("{count} partitions, 3 replicas, no client"), metrics)
}

#[expect(clippy::cast_precision_loss, reason = "a number of bytes")]
fn loopback_bytes() -> Result<f64> {
    let text = std::fs::read_to_string("/sys/class/net/lo/statistics/tx_bytes")
        .context("cannot find the loopback counters")?;
    Ok(text.trim().parse::<u64>().context("a counter of the loopback")? as f64)
}
