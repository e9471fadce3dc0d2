//! Several groups that read the same records as they are written.

use anyhow::Result;

use super::tail;
use crate::compare::scenario::{one_consumer, plain};
use crate::compare::session::Session;
use crate::load::scenario::Consume;

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    session.create("fan-out", 6, &[])?;
    let rate = 4 * session.bench.sizes.tail_rate;
    for groups in session.bench.sizes.fan_out_groups.clone() {
        let mut scenario = session.scenario(&format!("fan-out-{groups}"), "fan-out", plain(1024, Some(rate)));
        scenario.tail = Some(Consume { groups, ..one_consumer() });
        let done = session.load(&scenario)?;
        let readers = if groups == 1 { "1 group".to_owned() } else { format!("{groups} groups") };
        let case = format!("{readers}, 1 KiB, 6 partitions, acks=all, {rate} records/s");
        session.row("fan-out", &case, tail::metrics(&done))?;
    }
    Ok(())
}
