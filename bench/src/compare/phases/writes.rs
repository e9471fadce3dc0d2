//! Write amplification, from large batches down to one record per request.

use anyhow::Result;

use crate::compare::device::Written;
use crate::compare::load::Measured;
use crate::compare::results::{Case, Metrics};
use crate::compare::scenario::{large, plain};
use crate::compare::session::Session;
use crate::load::scenario::{Produce, Scenario};
use crate::result::Role;

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    let rate = session.bench.sizes.tail_rate;
    let loads = [
        ("small", format!("small requests, {rate} records/s"), plain(1024, Some(rate))),
        ("small", format!("small requests, {} records/s", 4 * rate), plain(1024, Some(4 * rate))),
        ("large", format!("batches of 256 KiB, {} records/s", 12 * rate), large(Some(12 * rate))),
        ("most", "batches of 256 KiB, closed loop".to_owned(), large(None)),
    ];
    for (name, title, produce) in loads {
        let case = measure(session, name, &title, produce)?;
        session.record("writes", case)?;
    }
    let case = eight_producers(session)?;
    session.record("writes", case)
}

/// Measures the device's bytes under a closed loop of eight producers.
pub fn eight_producers(session: &mut Session<'_>) -> Result<Case> {
    let produce = Produce { producers: 8, ..plain(1024, None) };
    measure(session, "eight", "batches of 16 KiB from eight producers, closed loop", produce)
}

fn measure(session: &mut Session<'_>, name: &str, title: &str, produce: Produce) -> Result<Case> {
    session.create_once("writes", 6)?;
    // A broker may defer writes beyond the end of a load. The deferred writes of this load make up for them.
    session.write_for("writes", &produce, 1)?;
    let has_rate = produce.rate.is_some();
    let scenario = session.scenario(&format!("writes-{name}"), "writes", produce);
    let (done, device) = load_with_device_counters(session, &scenario)?;
    let mut metrics = done.throughput(Role::Produce, "");
    metrics.extend(device);
    if has_rate {
        metrics.extend(done.latency(Role::Produce, "latency", ""));
    }
    metrics.extend(done.refused());
    metrics.extend(done.cost());
    Ok((format!("1 KiB, 6 partitions, acks=all, {title}"), metrics))
}

/// Runs a load, and returns the device's writes over all of it, including its warm-up.
#[expect(clippy::cast_precision_loss, reason = "approximate figures")]
pub(in crate::compare) fn load_with_device_counters(
    session: &mut Session<'_>,
    scenario: &Scenario,
) -> Result<(Measured, Metrics)> {
    // The device of an `--address` broker is unknown.
    let before = session.deployment.system.kind().and_then(|_| Written::below(&session.bench.work));
    let done = session.load(scenario)?;
    let unsynced = Written::so_far(&session.bench.work);
    let (Some(before), Some(after), Some(flow)) =
        (before, Written::below(&session.bench.work), done.flow(Role::Produce))
    else {
        return Ok((done, Metrics::new()));
    };
    let (written, produced) = (after.since(before), flow.seconds.iter().map(|second| second.bytes).sum::<u64>());
    let seconds = scenario.warmup_s + scenario.duration_s;
    let left_bytes = unsynced.map_or(0, |unsynced| after.since(unsynced).bytes);
    let metrics = vec![
        ("device_bytes_per_byte".to_owned(), written.bytes as f64 / produced.max(1) as f64),
        ("device_requests_s".to_owned(), written.requests as f64 / seconds as f64),
        ("device_mb_s".to_owned(), written.bytes.saturating_sub(left_bytes) as f64 / 1e6 / seconds as f64),
        ("unwritten_pct".to_owned(), 100.0 * left_bytes as f64 / written.bytes.max(1) as f64),
    ];
    Ok((done, metrics))
}
