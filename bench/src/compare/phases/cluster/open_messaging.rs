//! A load in the style of the OpenMessaging Benchmark: 100 partitions, three replicas, four producers, four consumers.

use anyhow::Result;

use crate::compare::load;
use crate::compare::phases::{tail, throughput};
use crate::compare::scenario::{one_consumer, plain};
use crate::compare::session::Session;
use crate::load::scenario::{Consume, Produce};
use crate::result::Role;

const PHASE: &str = "openmessaging";
const PARTITIONS: u64 = 100;
const LOAD: &str = "1 KiB, 100 partitions, 3 replicas, 4 producers, 4 consumers";

pub(in crate::compare::phases) fn run(session: &mut Session<'_>) -> Result<()> {
    let rate = 2 * session.bench.sizes.tail_rate;
    session.create(PHASE, PARTITIONS, &[])?;
    let mut scenario = session.scenario("openmessaging-rate", PHASE, producers(Some(rate)));
    scenario.tail = Some(consumers());
    let done = session.load(&scenario)?;
    session.row(PHASE, &format!("{LOAD}, {rate} records/s"), tail::metrics(&done))?;

    let mut scenario = session.scenario("openmessaging-maximum", PHASE, producers(None));
    scenario.tail = Some(consumers());
    let done = session.load(&scenario)?;
    session.row(PHASE, &format!("{LOAD}, closed loop"), throughput::metrics(&done))?;
    session.delete_topics()?;
    backlog(session, rate)
}

/// The consumers drain a backlog while the producers continue.
fn backlog(session: &mut Session<'_>, rate: u64) -> Result<()> {
    let mib = session.bench.sizes.backlog_mib;
    session.create(PHASE, PARTITIONS, &[])?;
    session.fill(PHASE, mib * 1024, &producers(None))?;
    let mut scenario = session.scenario("openmessaging-backlog", PHASE, producers(Some(rate)));
    scenario.catch_up = Some(Consume { repeat: Some(false), ..consumers() });
    let done = load::run(session, &scenario)?;
    // If the consumers do not finish, the rate is over the whole measured period.
    let read_s = done.caught_up_s.unwrap_or(done.seconds).min(done.seconds);
    let mut metrics = vec![("read_mb_s".to_owned(), done.bytes(Role::CatchUp) / 1e6 / read_s.max(0.001))];
    metrics.extend(done.caught_up_s.map(|seconds| ("caught_up_s".to_owned(), seconds)));
    metrics.extend(done.latency(Role::Produce, "latency", "produce_"));
    metrics.extend(done.refused());
    metrics.extend(done.cost());
    session.row(PHASE, &format!("{LOAD}, a backlog of {mib} MiB beside {rate} records/s"), metrics)
}

fn producers(rate: Option<u64>) -> Produce {
    Produce { producers: 4, idempotent: true, linger_ms: 1, batch_bytes: 128 << 10, ..plain(1024, rate) }
}

fn consumers() -> Consume {
    Consume { consumers: 4, ..one_consumer() }
}
