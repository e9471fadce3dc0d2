//! Transaction latency: the commit, and delivery to a read_committed consumer.

use anyhow::Result;

use crate::compare::results::Metrics;
use crate::compare::scenario::{one_consumer, plain};
use crate::compare::session::Session;
use crate::load::scenario::{Consume, Produce};
use crate::result::Role;

/// Records per transaction. A transaction also ends after [`LENGTH_MS`].
const RECORDS: u64 = 100;
const LENGTH_MS: u64 = 20;

/// Transactional producers of 1 KiB, at this many records per second.
pub fn produce(rate: u64) -> Produce {
    Produce {
        idempotent: true,
        transactional: true,
        transaction_records: RECORDS,
        transaction_ms: LENGTH_MS,
        ..plain(1024, Some(rate))
    }
}

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    session.create("transactions", 6, &[])?;
    let rate = session.bench.sizes.tail_rate;
    let mut scenario = session.scenario("transactions", "transactions", produce(rate));
    scenario.tail = Some(Consume { read_committed: true, ..one_consumer() });
    let done = session.load(&scenario)?;
    let mut metrics: Metrics = done.latency(Role::Produce, "commit", "commit_");
    metrics.extend(done.latency(Role::Produce, "latency", "produce_"));
    metrics.extend(done.latency(Role::Tail, "end_to_end", "tail_"));
    metrics.extend(done.throughput(Role::Produce, ""));
    metrics.extend(done.refused());
    metrics.extend(done.cost());
    let case = format!("1 KiB, 6 partitions, {RECORDS} records or {LENGTH_MS} ms each, {rate} records/s");
    session.row("transactions", &case, metrics)
}
