//! Retention under produce load, on a fixed-size file system image that is 80 % full.

use std::rc::Rc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

use crate::compare::admin::{records, set_topic_config};
use crate::compare::disk::Disk;
use crate::compare::launch::Setup;
use crate::compare::results::Metrics;
use crate::compare::scenario::plain;
use crate::compare::session::{Bench, Session};
use crate::result::Role;

const PARTITIONS: u64 = 4;
/// Records of 1 KiB per second.
const RATE: u64 = 10_000;
const FILLED_PCT: f64 = 80.0;
const FILL_LIMIT: Duration = Duration::from_secs(900);
/// The log bytes of a 1 KiB record, with its framing and its share of the batch header.
const RECORD_BYTES: u64 = 1036;
/// With the default interval of five minutes, a short run would never meet a deletion.
pub(super) const CHECK_INTERVAL: (&str, &str) = ("log.retention.check.interval.ms", "2000");

pub(super) fn setup(bench: &Bench) -> Result<Setup> {
    let disk = Disk::mount(bench).context("cannot create a fixed-size file system")?;
    Ok(Setup {
        settings: vec![CHECK_INTERVAL],
        disk: Some(Rc::new(disk)),
        ..Setup::single("one broker, for retention")
    })
}

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    let disk = &session.deployment.setup.disk.clone().context("the broker has no fixed-size file system")?;
    let topic = "retention";
    session.create(topic, PARTITIONS, &[("segment.bytes", "16777216"), ("retention.ms", "-1")])?;
    if disk.used_pct()? >= FILLED_PCT {
        return session.skip("retention", "the broker alone fills the file system: give a larger --image-mib");
    }
    fill(session, topic, disk)?;
    // The current size becomes the retention limit.
    let records = records(&session.deployment.broker.bootstrap, &session.topic(topic), PARTITIONS)?;
    let records = records.context("the broker does not report its record count")?;
    let keep = records.unsigned_abs() * RECORD_BYTES / PARTITIONS;
    set_topic_config(
        &session.deployment.broker.bootstrap,
        &session.topic(topic),
        "retention.bytes",
        &keep.to_string(),
    )?;
    let mut scenario = session.scenario("retention", topic, plain(1024, Some(RATE)));
    scenario.duration_s = session.bench.sizes.retention_s;
    let done = session.load(&scenario)?;
    let mut metrics: Metrics = done.throughput(Role::Produce, "");
    metrics.extend(done.latency(Role::Produce, "latency", ""));
    metrics.push(("filled_pct".to_owned(), disk.used_pct()?));
    metrics.extend(done.refused());
    metrics.extend(done.cost());
    let case = format!("{} MiB four fifths full, {RATE} records/s of 1 KiB", session.bench.sizes.image_mib);
    session.row("retention", &case, metrics)
}

/// Fills the file system to 80 %. It slows down near the target, so as not to overshoot.
fn fill(session: &mut Session<'_>, topic: &str, disk: &Disk) -> Result<()> {
    let deadline = Instant::now() + FILL_LIMIT;
    loop {
        let rate = match disk.used_pct()? {
            used if used >= FILLED_PCT => return Ok(()),
            used if used >= FILLED_PCT - 15.0 => Some(2 * RATE),
            _ => None,
        };
        session.write_for(topic, &plain(1024, rate), 1)?;
        ensure!(Instant::now() < deadline, "the file system is not 80 % full after {} s", FILL_LIMIT.as_secs());
    }
}
