//! Write amplification, from large batches down to one record per request.

use anyhow::Result;

use crate::compare::device::Written;
use crate::compare::scenario::{large, plain};
use crate::compare::session::Session;
use crate::load::scenario::Produce;
use crate::result::Role;

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    session.warm_up()?;
    session.create("writes", 6, &[])?;
    let rate = session.bench.sizes.tail_rate;
    for rate in [rate, 4 * rate] {
        measure(session, "small", &format!("small requests, {rate} records/s"), plain(1024, Some(rate)))?;
    }
    measure(session, "large", &format!("batches of 256 KiB, {} records/s", 12 * rate), large(Some(12 * rate)))?;
    measure(session, "most", "batches of 256 KiB, closed loop", large(None))
}

#[expect(clippy::cast_precision_loss, reason = "figures for people")]
fn measure(session: &mut Session<'_>, name: &str, case: &str, produce: Produce) -> Result<()> {
    let has_rate = produce.rate.is_some();
    let scenario = session.scenario(&format!("writes-{name}"), "writes", produce);
    // The device of a broker that was started elsewhere is not known.
    let before = session.system.kind().and_then(|_| Written::below(&session.bench.work));
    let done = session.load(&scenario)?;
    let mut metrics = done.throughput(Role::Produce, "");
    if let (Some(before), Some(after), Some(flow)) =
        (before, Written::below(&session.bench.work), done.flow(Role::Produce))
    {
        // Both with the warm-up.
        let (written, produced) = (after.since(before), flow.seconds.iter().map(|second| second.bytes).sum::<u64>());
        let seconds = scenario.warmup_s + scenario.duration_s;
        metrics.push(("device_bytes_per_byte".to_owned(), written.bytes as f64 / produced.max(1) as f64));
        metrics.push(("device_requests_s".to_owned(), written.requests as f64 / seconds as f64));
    }
    if has_rate {
        metrics.extend(done.latency(Role::Produce, "latency", ""));
    }
    metrics.extend(done.refused());
    metrics.extend(done.cost());
    session.row("writes", &format!("1 KiB, 6 partitions, acks=all, {case}"), metrics)
}
