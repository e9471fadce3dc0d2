//! Many small batches with keys: the hard case, since each request touches many partitions a little.

use anyhow::Result;

use super::throughput;
use crate::compare::results::Case;
use crate::compare::scenario::keyed;
use crate::compare::session::Session;

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    for partitions in session.bench.sizes.small_partitions.clone() {
        let case = measure(session, partitions)?;
        session.record("small", case)?;
    }
    Ok(())
}

/// Measures a closed loop of 100 B with keys over this many partitions.
pub fn measure(session: &mut Session<'_>, partitions: u64) -> Result<Case> {
    let topic = format!("small-{partitions}");
    session.create(&topic, partitions, &[])?;
    let scenario = session.scenario(&topic, &topic, keyed(100, None));
    let done = session.load(&scenario)?;
    Ok((format!("100 B with keys, {partitions} partitions, linger 0, acks=all"), throughput::metrics(&done)))
}
