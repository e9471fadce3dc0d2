//! The CPU time that all nodes together spend on idling, a request, a new topic, a scrape, a restart and a failover.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use thalweg_bench::client::Access;
use thalweg_bench::compare::admin;
use thalweg_bench::compare::broker::Broker;
use thalweg_bench::compare::meter::{cpu_s, rss_mib, sum};
use thalweg_bench::compare::results::{Metrics, metrics};
use thalweg_bench::compare::session::Session;

use super::Shape;
use super::state::{LIMIT, PROBE, await_leaders, await_true, connect, leader_of, new_topics};
use crate::features::http::Http;
use crate::features::usage::thread_times;

const REQUESTS: u32 = 1000;
const NEW_TOPICS: u32 = 40;
const SCRAPES: u32 = 3;

/// Subtracts the idle load from the cost of an event.
struct Clock {
    pids: Vec<u32>,
    idle_cores: f64,
}

impl Clock {
    /// The mean of several events, in seconds. A thread that ends meanwhile was idle.
    fn cost(&self, events: u32, event: &mut dyn FnMut(u32) -> Result<()>) -> Result<f64> {
        let began = Instant::now();
        let before = thread_times(&self.pids)?;
        (0..events).try_for_each(event)?;

        let after = thread_times(&self.pids)?;
        let used =
            after.iter().map(|(thread, time)| time.saturating_sub(before.get(thread).copied().unwrap_or_default()));
        let idle_s = self.idle_cores * began.elapsed().as_secs_f64();
        Ok((used.sum::<Duration>().as_secs_f64() - idle_s).max(0.0) / f64::from(events))
    }
}

pub(super) fn costs(session: &mut Session<'_>, shape: Shape) -> Result<Metrics> {
    let mut connections = Vec::new();
    let addresses: Vec<String> = session.brokers().map(|broker| broker.bootstrap.clone()).collect();
    for address in addresses.iter().cycle().take(shape.connections as usize) {
        let mut connection = Access::default().open(address, LIMIT)?;
        connection.versions()?;
        connections.push(connection);
    }

    await_flushes(session)?;
    let mut costs = steady_costs(session)?;
    let longest_before_ms = longest_task_ms(session.brokers())?;
    costs.push(("restart_cpu_ms".to_owned(), 1e3 * restart(session, shape)?));
    if shape.nodes > 1 {
        costs.push(("failover_cpu_ms".to_owned(), 1e3 * failover(session, shape)?));
    }
    costs.push(("longest_task_ms".to_owned(), longest_task_ms(session.brokers())?.max(longest_before_ms)));
    Ok(costs)
}

/// Acknowledged records can take minutes to reach thousands of small segments, and that is no idling.
fn await_flushes(session: &Session<'_>) -> Result<()> {
    let mut before = Vec::new();
    await_true(session, "the brokers still write segments", &mut || {
        let mut unwritten = Vec::new();
        for broker in session.brokers() {
            let pools = series(broker, "thalweg_memory_used_bytes")?;
            unwritten.extend(pools.into_iter().filter(|(labels, _)| labels.contains("unwritten")));
        }
        Ok(std::mem::replace(&mut before, unwritten) == before)
    })
}

fn idle(session: &Session<'_>) -> Result<()> {
    session.bench.interrupt.sleep(Duration::from_secs(session.bench.sizes.idle_s))
}

fn steady_costs(session: &Session<'_>) -> Result<Metrics> {
    idle(session)?;

    let mut clock = Clock { pids: session.pids(), idle_cores: 0.0 };
    let mut idle_cores = Vec::new();
    for _ in 0..session.bench.sizes.idle_s.max(1) {
        let began = Instant::now();
        let used_s = clock.cost(1, &mut |_| session.bench.interrupt.sleep(Duration::from_secs(1)))?;
        idle_cores.push(used_s / began.elapsed().as_secs_f64());
    }
    // A check of retention belongs to the mean. If it were subtracted from an event, that would seem free.
    let mean_idle_cores = idle_cores.iter().sum::<f64>() / idle_cores.len() as f64;
    clock.idle_cores = idle_cores.into_iter().fold(mean_idle_cores, f64::min);
    let memory_mib = sum(&clock.pids, rss_mib).context("a broker's memory cannot be read")?;

    let mut leader = leader_of(session, PROBE)?;
    let mut first = connect(session)?;

    let request_s = clock.cost(REQUESTS, &mut |_| admin::write_to(&mut leader, PROBE, 0))?;
    let topic = new_topics(session, 1);
    let topic_s =
        clock.cost(NEW_TOPICS, &mut |number| Ok(topic.create(&mut first, &[&format!("new-{number}")], false)?))?;
    let scrape_s = clock.cost(SCRAPES, &mut |_| session.brokers().try_for_each(|broker| scrape(broker).map(drop)))?;
    Ok(metrics(&[
        ("rss_mib", memory_mib),
        ("idle_pct_of_a_core", 100.0 * mean_idle_cores),
        ("request_cpu_us", 1e6 * request_s),
        ("new_topic_cpu_us", 1e6 * topic_s),
        ("scrape_cpu_ms", 1e3 * scrape_s),
    ]))
}

/// The first node's own time, from its start until it knows all leaders.
fn restart(session: &mut Session<'_>, shape: Shape) -> Result<f64> {
    session.restart()?;
    await_leaders(session, shape.nodes)?;
    cpu_s(session.pid()?).context("the broker's processor time cannot be read")
}

/// The other nodes' time after a kill of the last one. It includes their idle load.
fn failover(session: &mut Session<'_>, shape: Shape) -> Result<f64> {
    idle(session)?;
    let mut last = session.deployment.others.pop().context("the cluster has one node")?;
    let clock = Clock { pids: session.pids(), idle_cores: 0.0 };
    clock.cost(1, &mut |_| last.kill().and_then(|()| await_leaders(session, shape.nodes - 1)))
}

fn scrape(broker: &Broker) -> Result<String> {
    let mut http = Http::open(&broker.admin_address().context("the broker has no admin listener")?)?;
    Ok(String::from_utf8_lossy(http.ask("GET /metrics", "")?).into_owned())
}

/// The labels and the value of each series of a metric.
fn series(broker: &Broker, metric: &str) -> Result<Vec<(String, f64)>> {
    let page = scrape(broker)?;
    let lines = page.lines().filter_map(|line| line.strip_prefix(metric)?.rsplit_once(' '));
    lines.map(|(labels, value)| Ok((labels.to_owned(), value.parse()?))).collect()
}

/// Zero if no task has held a core for 10 ms. The longest one is named on stderr.
pub(super) fn longest_task_ms<'a>(brokers: impl Iterator<Item = &'a Broker>) -> Result<f64> {
    let mut stalls = Vec::new();
    for broker in brokers {
        stalls.extend(series(broker, "thalweg_core_longest_stall_seconds")?);
    }

    let Some((task, seconds)) = stalls.iter().max_by(|one, other| one.1.total_cmp(&other.1)) else { return Ok(0.0) };
    eprintln!("scale: {task} has held a core for {:.0} ms", 1e3 * seconds);
    Ok(1e3 * seconds)
}
