//! A link beside MirrorMaker 2. The measured broker is the target, and a Thalweg broker is the source of both.

#![expect(clippy::cast_precision_loss, reason = "approximate figures")]

mod copier;

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use thalweg_bench::compare::broker::Broker;
use thalweg_bench::compare::launch::{Launch, Setup};
use thalweg_bench::compare::phases::{first_read, transactions};
use thalweg_bench::compare::process::Process;
use thalweg_bench::compare::results::{Metrics, metrics};
use thalweg_bench::compare::scenario::{large, one_consumer, plain};
use thalweg_bench::compare::session::{Bench, Scratch, Session, TRANSFER_LIMIT_S};
use thalweg_bench::compare::systems::{Kind, System};
use thalweg_bench::compare::{admin, load};
use thalweg_bench::host::now_s;
use thalweg_bench::load::scenario::{Produce, Scenario};
use thalweg_bench::result::Role;

use self::copier::Copier;
use crate::features::distance::Distance;
use crate::features::sizes;

const PHASE: &str = "link";
const PARTITIONS: u64 = 6;
const FAR_ROUND_TRIP: Duration = Duration::from_millis(50);
/// Records of 1 KiB per second.
const RATE: u64 = 5_000;
/// A shorter run can end before its first record has been copied.
const LAG_SECONDS_MIN: u64 = 3;
const POLL: Duration = Duration::from_millis(20);
const COPY_LIMIT: Duration = Duration::from_secs(600);

/// The broker that is copied. Drop order matters: the broker, then its data.
struct SourceBroker {
    broker: Broker,
    distance: Distance,
    scratch: Scratch,
}

pub(super) fn setup(_: &Bench) -> Result<Setup> {
    Ok(Setup::single("one broker, as a link's target"))
}

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    session.bench.programs.require_thalweg()?;
    let mut source = SourceBroker::start(session)?;
    for (name, from, round_trip) in
        [("near", source.broker.bootstrap.clone(), Duration::ZERO), ("far", source.distance.address()?, FAR_ROUND_TRIP)]
    {
        source.create(session, name, PARTITIONS)?;
        let records = sizes::of(session.bench).link_mib * 1024;
        source.fill(session, name, records)?;
        let read = Scenario { bootstrap: from.clone(), ..first_read::scenario(session, name) };
        let read = first_read::read(session, &read, records)?;
        let mut copier = Copier::start(session, name, &from, &source.scratch.0)?;
        // The first backlog warms the JVMs up.
        await_copied(session, &mut copier, name, records)?;
        let mut figures = catch_up(session, &source, &mut copier, name)?;
        figures.extend(metrics(&[("consumer_mb_s", read.bytes(Role::CatchUp) / 1e6 / read.seconds)]));
        figures.extend(lag(session, &source, name)?);
        if round_trip.is_zero() {
            figures.extend(write_limit(session)?);
        }
        let (mib, round_trip) = (sizes::of(session.bench).link_mib, round_trip.as_millis());
        session.row(
            PHASE,
            &format!("{mib} MiB of 1 KiB, then {RATE} records/s; round trip {round_trip} ms"),
            figures,
        )?;
    }
    if session.deployment.system.is_thalweg() {
        beside_catch_up(session, &source)?;
        fail_over(session, &mut source)?;
    }
    Ok(())
}

impl SourceBroker {
    fn start(session: &Session<'_>) -> Result<Self> {
        let (bench, distance) = (&*session.bench, Distance::bind()?);
        let scratch = Scratch(bench.work.join("link-source"));
        let mut setup = Setup::single("a link's source");
        setup.far = Some(distance.address()?);
        let launch = Launch::new(Kind::Thalweg, &System::of(Kind::Thalweg), &scratch.0, &setup)?;
        distance.serve(launch.far_address(), FAR_ROUND_TRIP, None)?;
        let broker = Broker::start_together(vec![launch], &bench.programs, &bench.interrupt)?.pop();
        Ok(Self { broker: broker.context("the source did not start")?, distance, scratch })
    }

    fn create(&self, session: &Session<'_>, name: &str, partitions: u64) -> Result<()> {
        admin::create_topic(&self.broker.bootstrap, &session.topic(name), partitions, 1, Vec::new(), COPY_LIMIT)
    }

    fn writes(&self, session: &Session<'_>, name: &str, topic: &str, produce: Produce) -> Scenario {
        Scenario { bootstrap: self.broker.bootstrap.clone(), ..session.scenario(name, topic, produce) }
    }

    fn fill(&self, session: &mut Session<'_>, topic: &str, records: u64) -> Result<()> {
        let writes = self.writes(session, load::FILL, topic, Produce { records: Some(records), ..plain(1024, None) });
        let done = load::run(session, &Scenario { warmup_s: 0, duration_s: TRANSFER_LIMIT_S, ..writes })?;
        done.expect_records(Role::Produce, records)
    }

    /// Starts a load that runs beside the measured one.
    fn start_load(&self, session: &Session<'_>, scenario: &Scenario) -> Result<Process> {
        let mut command = load::command(session, scenario, &self.scratch.0.join("writes.toml"))?;
        Process::start(&mut command, "the source's producer", &self.scratch.0.join("writes.log"))
    }
}

fn await_copied(session: &Session<'_>, copier: &mut Copier, topic: &str, records: u64) -> Result<()> {
    let (deadline, topic) = (Instant::now() + COPY_LIMIT, session.topic(topic));
    let copied = || admin::records(&session.deployment.broker.bootstrap, &topic, PARTITIONS).ok().flatten();
    while copied() < Some(records.try_into()?) {
        ensure!(Instant::now() < deadline, "{:?} of {records} records were copied in time", copied());
        copier.check().and_then(|()| session.bench.interrupt.sleep(POLL))?;
    }
    Ok(())
}

fn catch_up(session: &mut Session<'_>, source: &SourceBroker, copier: &mut Copier, topic: &str) -> Result<Metrics> {
    let records = sizes::of(session.bench).link_mib * 1024;
    session.settle()?;
    let cpu_s = copier.paused(|| source.fill(session, topic, records).and_then(|()| copier.cpu_s()))?;
    let began = Instant::now();
    await_copied(session, copier, topic, 2 * records)?;
    let (seconds, gb) = (began.elapsed().as_secs_f64(), records as f64 * 1024.0 / 1e9);
    Ok(metrics(&[("copy_mb_s", gb * 1000.0 / seconds), ("copy_cpu_s_per_gb", (copier.cpu_s()? - cpu_s) / gb)]))
}

/// From the time at which a record is due at the source, until a consumer of the target has it.
fn lag(session: &mut Session<'_>, source: &SourceBroker, topic: &str) -> Result<Metrics> {
    session.settle()?;
    let start_at_ms = Duration::from_secs_f64(now_s() + 2.0).as_millis().try_into()?;
    let writes = source.writes(session, "link", topic, plain(1024, Some(RATE)));
    let duration_s = writes.duration_s.max(LAG_SECONDS_MIN);
    let writes = Scenario { run: std::process::id(), start_at_ms, duration_s, ..writes };
    let _producer = source.start_load(session, &writes)?;
    let bootstrap = session.deployment.broker.bootstrap.clone();
    let done = load::run(session, &Scenario { bootstrap, produce: None, tail: Some(one_consumer()), ..writes })?;
    ensure!(done.records(Role::Tail) > 0.0, "no record has reached the target");
    Ok(done.latency(Role::Tail, "end_to_end", "lag_"))
}

/// A copy is durable, so it cannot be faster than the target's drive. Tuned producers show that limit.
fn write_limit(session: &mut Session<'_>) -> Result<Metrics> {
    session.create("limit", PARTITIONS, &[])?;
    session.settle()?;
    let done = session.fill("limit", sizes::of(session.bench).link_mib * 1024, &large(None))?;
    Ok(done.throughput(Role::Produce, "producer_"))
}

/// A producer of the target's own topic, alone and while a link copies both backlogs again.
fn beside_catch_up(session: &mut Session<'_>, source: &SourceBroker) -> Result<()> {
    session.create("own", PARTITIONS, &[])?;
    let scenario = Scenario { warmup_s: 1, ..session.scenario("link-own", "own", plain(1024, Some(RATE))) };
    let mut figures = session.load(&scenario)?.latency(Role::Produce, "latency", "alone_");
    session.operate(&format!("link create again --from {} --topics .* --prefix again.", source.broker.bootstrap))?;
    figures.extend(load::run(session, &scenario)?.latency(Role::Produce, "latency", "beside_"));
    session.operate("link delete again --with-mirrors")?;
    session.settle()?;
    session.row(PHASE, &format!("{RATE} records/s to another topic, alone and while a link catches up"), figures)
}

/// The source is killed under transactions.
fn fail_over(session: &mut Session<'_>, source: &mut SourceBroker) -> Result<()> {
    let partitions = sizes::of(session.bench).failover_partitions;
    source.create(session, "wide", partitions)?;
    session.operate(&format!("link create wide --from {} --topics wide.*", source.broker.bootstrap))?;
    let writes = source.writes(session, "link-wide", "wide", transactions::produce(RATE));
    let _producer = source.start_load(session, &Scenario { duration_s: COPY_LIMIT.as_secs(), ..writes })?;
    session.bench.interrupt.sleep(Duration::from_secs(session.bench.sizes.measure_s))?;
    let deadline = Instant::now() + COPY_LIMIT;
    while !session.operate("link status wide")?.contains("cut from") {
        ensure!(Instant::now() < deadline, "the link has no cut");
        session.bench.interrupt.sleep(10 * POLL)?;
    }
    source.broker.kill()?;
    let began = Instant::now();
    let said = session.operate("link failover wide --json")?;
    let seconds = began.elapsed().as_secs_f64();
    let said: serde_json::Value = serde_json::from_str(&said)?;
    let aside = said.get("set_aside").and_then(|topics| topics.as_object()?.values().next()?.as_f64());
    let figures = metrics(&[("failover_s", seconds), ("set_aside", aside.unwrap_or(0.0))]);
    session.row(PHASE, &format!("failover of {partitions} partitions under transactions"), figures)
}
