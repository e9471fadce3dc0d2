//! The cost of idle partitions in a fetch session (KIP-227).
//!
//! Both loads write the same records to one partition. Only the number of partitions in the consumer's session differs.

use anyhow::Result;

use crate::compare::load::Measured;
use crate::compare::results::Case;
use crate::compare::scenario::{keyed, one_consumer};
use crate::compare::session::Session;
use crate::load::scenario::Produce;
use crate::result::Role;

/// Records per second. At this rate, a consumer that keeps up fetches each record on its own.
const RATE: u64 = 1_000;

/// Measures the broker's CPU time with a consumer of one partition, and with one of thousands.
pub fn measure(session: &mut Session<'_>) -> Result<Case> {
    let partitions = session.bench.sizes.session_partitions;
    // Both topics exist during both loads, so that the cost of hosting the partitions is the same.
    session.create_once("session-one", 1)?;
    session.create_once("session-many", partitions)?;
    let (one, many) = (consume(session, "session-one")?, consume(session, "session-many")?);
    let cpu_pct = |done: &Measured| done.cpu_s().map(|cpu_s| 100.0 * cpu_s / done.seconds);
    let (one_pct, many_pct) = (cpu_pct(&one)?, cpu_pct(&many)?);
    let mut metrics = vec![
        ("one_cpu_pct".to_owned(), one_pct),
        ("many_cpu_pct".to_owned(), many_pct),
        ("cpu_x_one".to_owned(), many_pct / one_pct.max(0.01)),
    ];
    metrics.extend(many.latency(Role::Tail, "end_to_end", "tail_"));
    metrics.extend(many.refused());
    metrics.extend(many.cost());
    Ok((
        format!("{RATE} records/s of 100 B to one partition, a consumer of {partitions} partitions and of one"),
        metrics,
    ))
}

fn consume(session: &mut Session<'_>, topic: &str) -> Result<Measured> {
    let single_key = Produce { producers: 1, key_count: 1, ..keyed(100, Some(RATE)) };
    let mut scenario = session.scenario(topic, topic, single_key);
    scenario.tail = Some(one_consumer());
    session.load(&scenario)
}
