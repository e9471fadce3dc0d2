//! Throughput and end-to-end latency with the Java producer's defaults, from the benchmark's own generator.

use anyhow::Result;

use super::{tail, throughput};
use crate::compare::scenario::{java_defaults, one_consumer};
use crate::compare::session::Session;

const PHASE: &str = "java-defaults";
const LOAD: &str = "1 KiB, 6 partitions, idempotent, linger 5 ms";

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    session.create(PHASE, 6, &[])?;
    let rate = session.bench.sizes.tail_rate;
    let mut scenario = session.scenario("java-defaults-tail", PHASE, java_defaults(Some(rate)));
    scenario.tail = Some(one_consumer());
    let done = session.load(&scenario)?;
    session.row(PHASE, &format!("{LOAD}, {rate} records/s"), tail::metrics(&done))?;

    let scenario = session.scenario(PHASE, PHASE, java_defaults(None));
    let done = session.load(&scenario)?;
    session.row(PHASE, &format!("{LOAD}, closed loop"), throughput::metrics(&done))
}
