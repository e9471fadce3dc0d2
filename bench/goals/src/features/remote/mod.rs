//! Thalweg's remote store, against MinIO on the same host.

mod minio;
mod readers;

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use thalweg_bench::client::Access;
use thalweg_bench::compare::broker::Broker;
use thalweg_bench::compare::launch::{Launch, Setup};
use thalweg_bench::compare::phases::first_read;
use thalweg_bench::compare::process::Process;
use thalweg_bench::compare::results::metrics;
use thalweg_bench::compare::scenario::{one_consumer, plain};
use thalweg_bench::compare::session::{Bench, Session};
use thalweg_bench::compare::systems::Kind;
use thalweg_bench::compare::{admin, load, meter};
use thalweg_bench::load::scenario::{Consume, Scenario};
use thalweg_bench::result::Role;

use self::minio::Minio;
use crate::features::distance::{Distance, GIGABIT};
use crate::features::sizes;

const PHASE: &str = "remote";
const FAR_ROUND_TRIP: Duration = Duration::from_millis(30);
/// Records of 1 KiB per second.
const RATE: u64 = 5_000;
const POLL: Duration = Duration::from_millis(100);
const LIMIT: Duration = Duration::from_secs(600);

pub(super) fn setup(bench: &Bench) -> Result<Setup> {
    minio::require(bench)?;
    let mut setup = Setup::single("one broker, for the remote store");
    setup.settings = vec![
        ("thalweg.remote.upload.interval.ms", "-1"),
        ("remote.log.manager.task.interval.ms", "500"),
        ("log.retention.check.interval.ms", "500"),
    ];
    Ok(setup)
}

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    let dir = session.deployment.broker.dir().context("the broker has no directory")?.to_owned();
    let (store, distance, narrow) = (Minio::start(session.bench, &dir)?, Distance::bind()?, Distance::bind()?);
    distance.serve(store.address.clone(), FAR_ROUND_TRIP, None)?;
    // There the network is the limit, and not the CPUs that the store shares with the broker.
    narrow.serve(store.address.clone(), FAR_ROUND_TRIP, Some(GIGABIT))?;
    for (name, endpoint, delay, bandwidth) in [
        ("near", store.address.clone(), Duration::ZERO, ""),
        ("far", distance.address()?, FAR_ROUND_TRIP, ""),
        ("narrow", narrow.address()?, FAR_ROUND_TRIP, "; 1 Gbit/s"),
    ] {
        replace_broker(session, &dir, &endpoint, name)?;
        let (mib, round_trip) = (sizes::of(session.bench).remote_mib, delay.as_millis());
        let case = format!("{mib} MiB of 1 KiB; round trip {round_trip} ms{bandwidth}");
        let (alone, uploading) = upload(session)?;
        let local_start = await_local_start(session)?;
        let (topic, records) = (session.topic("cold"), sizes::of(session.bench).remote_mib * 1024);
        session.settle()?;
        let first_s = median(readers::first_records(session, &topic, local_start)?);
        let round_trip_s = median(store.round_trips(session.bench, &endpoint, name)?);
        let plain_mb_s = store.read_all(session.bench, &endpoint, name)?;
        let read = first_read::read(session, &first_read::scenario(session, "cold"), records)?;
        let mut figures = metrics(&[
            ("read_mb_s", read.bytes(Role::CatchUp) / 1e6 / read.seconds),
            ("plain_mb_s", plain_mb_s),
            ("first_record_ms", first_s * 1000.0),
            ("plain_request_ms", round_trip_s * 1000.0),
            ("alone_p99_us", alone),
            ("uploading_p99_us", uploading),
            ("reading_p99_us", beside_reads(session, &dir)?),
        ]);
        session.restart()?;
        let idle_mib = meter::rss_mib(session.pid()?).unwrap_or_default();
        figures.extend(metrics(&[("many_readers_mib", readers::many(session, &topic, local_start)? - idle_mib)]));
        session.row(PHASE, &case, figures)?;
    }
    restore(session, &dir, &distance.address()?)
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied().unwrap_or(f64::NAN)
}

/// Kills the broker, and starts an empty one that uses the store.
fn replace_broker(session: &mut Session<'_>, dir: &Path, endpoint: &str, prefix: &str) -> Result<()> {
    let (Bench { programs, interrupt, .. }, deployment) = (&*session.bench, &mut *session.deployment);
    let (mut system, dir) = (deployment.system.clone(), dir.join("with-store"));
    let settings = Minio::settings(endpoint, prefix).into_iter();
    let settings = settings.chain([("remote.log.storage.system.enable", "true".to_owned())]);
    system.settings.extend(settings.map(|(key, value)| (key.to_owned(), value)));
    deployment.broker.kill()?;
    deployment.topics.clear();
    if dir.exists() {
        std::fs::remove_dir_all(&dir)?;
    }
    let launch = Launch::new(Kind::Thalweg, &system, &dir, &deployment.setup)?;
    deployment.broker = Broker::start_together(vec![launch], programs, interrupt)?.pop().context("no broker runs")?;
    Ok(())
}

/// The p99 of a producer of another topic, in microseconds.
fn producer_p99(session: &mut Session<'_>) -> Result<f64> {
    let scenario = session.scenario("remote-own", "own", plain(1024, Some(RATE)));
    let figures = load::run(session, &Scenario { warmup_s: 1, ..scenario })?.latency(Role::Produce, "latency", "");
    figures.into_iter().find(|(name, _)| name == "p99_us").map(|(_, value)| value).context("no record was written")
}

/// Fills a partition, and then has it tiered. Returns the producer's p99 before and during the uploads.
fn upload(session: &mut Session<'_>) -> Result<(f64, f64)> {
    let bytes = sizes::of(session.bench).remote_mib << 20;
    session.create("own", 6, &[])?;
    session.create("cold", 1, &[("segment.bytes", &(bytes / 32).to_string())])?;
    session.fill("cold", bytes / 1024, &plain(1024, None))?;
    session.settle()?;
    let (alone, topic, local) = (producer_p99(session)?, session.topic("cold"), bytes / 10);
    session.operate(&format!("config set topic {topic} remote.storage.enable=true local.retention.bytes={local}"))?;
    Ok((alone, producer_p99(session)?))
}

/// Waits until the local retention applies in full.
fn await_local_start(session: &Session<'_>) -> Result<i64> {
    let (deadline, least) = (Instant::now() + LIMIT, sizes::of(session.bench).remote_mib * 1024 * 85 / 100);
    loop {
        let said = session.operate(&format!("topic describe {} --json", session.topic("cold")))?;
        let said: serde_json::Value = serde_json::from_str(&said)?;
        let start = said.pointer("/topics/0/partitions/0/remote/local_start_offset").and_then(|it| it.as_u64());
        let start = start.with_context(|| format!("the topic's description has no local start: {said}"))?;
        if start >= least {
            return Ok(start.try_into()?);
        }
        ensure!(Instant::now() < deadline, "the partition was not uploaded in time");
        session.bench.interrupt.sleep(POLL)?;
    }
}

/// The producer's p99 while a consumer reads the partition again and again.
fn beside_reads(session: &mut Session<'_>, dir: &Path) -> Result<f64> {
    let catch_up = Some(Consume { repeat: Some(true), ..one_consumer() });
    let reads = Scenario { catch_up, ..first_read::scenario(session, "cold") };
    let mut command = load::command(session, &reads, &dir.join("reads.toml"))?;
    let _reader = Process::start(&mut command, "the reader", &dir.join("reads.log"))?;
    producer_p99(session)
}

/// From the command until each partition has taken a record.
fn restore(session: &mut Session<'_>, dir: &Path, endpoint: &str) -> Result<()> {
    let (partitions, mib) = (sizes::of(session.bench).failover_partitions, sizes::of(session.bench).remote_mib / 2);
    replace_broker(session, dir, endpoint, "lost")?;
    session.create("wide", partitions, &[])?;
    session.fill("wide", mib * 1024, &plain(1024, None))?;
    let began = Instant::now();
    session.operate("backup create last")?;
    let backup_s = began.elapsed().as_secs_f64();
    replace_broker(session, dir, endpoint, "lost")?;
    let (began, topic) = (Instant::now(), session.topic("wide"));
    session.operate("cluster restore --backup last")?;
    let mut connection = Access::default().open(&session.deployment.broker.bootstrap, LIMIT)?;
    for partition in 0..partitions.try_into()? {
        while let Err(error) = admin::write_to(&mut connection, &topic, partition) {
            ensure!(began.elapsed() < LIMIT, "partition {partition} takes no record: {error}");
            session.bench.interrupt.sleep(POLL)?;
        }
    }
    let figures = metrics(&[("backup_s", backup_s), ("restore_s", began.elapsed().as_secs_f64())]);
    let records = admin::records(&session.deployment.broker.bootstrap, &topic, partitions)?;
    ensure!(records == Some((mib * 1024 + partitions).try_into()?), "the restored topic has {records:?} records");
    let round_trip = FAR_ROUND_TRIP.as_millis();
    session.row(PHASE, &format!("{mib} MiB in {partitions} partitions; round trip {round_trip} ms"), figures)
}
