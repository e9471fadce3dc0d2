//! The headline loads, and the figures that each reports.

use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result};
use thalweg_protocol::records::Compression;

use super::{drive_limit_mb_s, highest_rate};
use crate::compare::launch::Setup;
use crate::compare::load::{self, GRACE, Measured, cost};
use crate::compare::phases::{cluster, latency, sustained, tail, throughput, tls, writes};
use crate::compare::results::Metrics;
use crate::compare::scenario::{keyed, large, plain};
use crate::compare::schedule::{Measurement, flag_value};
use crate::compare::session::{Bench, Session};
use crate::compare::systems::System;
use crate::load::scenario::{Consume, Produce};
use crate::result::Role;

const TOPIC: &str = "headline";
const PARTITIONS: u64 = 6;
/// A closed loop's warm-up lasts this many times as long as that of other loads, to fill the page cache.
const FILL_FACTOR: u64 = 3;
/// A system with a higher median latency does not keep up with its rate.
const BEHIND_US: f64 = 100_000.0;
const TRANSACTION_RECORDS: u64 = 10;
const P99_MAX_US: f64 = 10_000.0;
const LIBRDKAFKA_SCRIPT: &str = include_str!("../../../librdkafka/transactions.py");

#[derive(Clone, Copy, PartialEq, Eq, Debug, clap::ValueEnum)]
pub(crate) enum Load {
    /// Two producers of 1 KiB in batches of 16 KiB, 6 partitions with retention, closed loop
    #[value(name = "1k")]
    Plain,
    /// Eight idempotent producers of 300 B with keys, 100 partitions, closed loop
    Idempotent,
    /// 60 MB/s of 1 KiB to a consumer, while retention deletes the records of a burst
    Retention,
    /// Two producers of 1 KiB with keys in batches of 128 KiB, 6 partitions, closed loop
    Batches,
    /// Two producers of 1 KiB with keys in batches of 128 KiB, 6 compacted partitions, closed loop; no segment is old enough for the cleaner
    Compacted,
    /// Two producers of 100 B with keys in batches of 16 KiB, 1 000 partitions, closed loop
    Keyed,
    /// Two producers of 100 B with keys in batches of 1 KiB, 1 000 partitions, closed loop
    Scattered,
    /// Two producers of 1 KiB of JSON in batches of 64 KiB with LZ4, 6 partitions, closed loop
    Lz4,
    /// Two producers of 1 KiB of JSON in batches of 64 KiB with zstd, 6 partitions, closed loop
    Zstd,
    /// 20 MB/s of 1 KiB to a consumer, while another reads a backlog as large as the broker's memory
    ColdReader,
    /// The highest rate of 1 KiB to a consumer with a p99 below 10 ms, two producers, 6 partitions
    HighestRate,
    /// 200 idempotent producers, 10 000 records/s of 100 B with keys, 48 partitions, four consumers
    Clients,
    /// 16 producers, transactions of ten records of 100 B to one of 6 partitions, closed loop
    Transactions,
    /// One librdkafka producer, transactions of ten records of 100 B and a consumer's offset, closed loop
    Librdkafka,
    /// 10 000 offset commits/s from 100 groups
    Commits,
    /// Four sessions of a share group accept a backlog of 100 B records, up to 500 at a time, 6 partitions
    Shares,
    /// Three replicas with TLS, four idempotent producers, 10 000 records/s of 300 B with keys, 24 partitions, three consumers that commit after each poll
    Replicated,
}

impl Load {
    pub(super) const fn title(self) -> &'static str {
        match self {
            Self::Plain => "Records of 1 KiB",
            Self::Retention => "60 MB/s beside retention",
            Self::Batches => "Batches of 128 KiB",
            Self::Compacted => "Appends to a compacted topic",
            Self::Keyed => "1 000 partitions",
            Self::Scattered => "Batches of 1 KiB",
            Self::Lz4 => "LZ4",
            Self::Zstd => "zstd",
            Self::Clients => "200 producers",
            Self::Transactions => "Transactions",
            Self::Commits => "Offset commits",
            Self::Shares => "A share group",
            Self::Idempotent => "Idempotent producers",
            Self::ColdReader => "A cold reader",
            Self::HighestRate => "A p99 below 10 ms",
            Self::Librdkafka => "librdkafka's transactions",
            Self::Replicated => "Three replicas with TLS",
        }
    }

    pub(super) fn description(self) -> String {
        let value = clap::ValueEnum::to_possible_value(&self);
        value.and_then(|value| value.get_help().map(ToString::to_string)).unwrap_or_default()
    }

    /// The warm-up has run none of the JVM's code for some loads, and has created no coordinator's topic.
    const fn rehearsals(self) -> u32 {
        match self {
            Self::Plain | Self::Retention | Self::Batches | Self::Compacted | Self::Keyed | Self::Scattered => 0,
            Self::Lz4 | Self::Zstd | Self::Clients | Self::Commits | Self::Shares => 2,
            Self::ColdReader => 0,
            Self::HighestRate => 1,
            Self::Idempotent | Self::Librdkafka => 2,
            Self::Transactions | Self::Replicated => 6,
        }
    }

    fn create_topic(self, session: &mut Session<'_>) -> Result<Duration> {
        match self {
            Self::Plain | Self::Retention => {
                // Kafka's heap takes the other half, so no record is deleted while it is only in the page cache.
                let retained_mib = sustained::memory_mib(session) / 2;
                sustained::create_retaining(session, TOPIC, retained_mib)
            }
            Self::Compacted => session.create(
                TOPIC,
                PARTITIONS,
                &[("cleanup.policy", "compact"), ("min.compaction.lag.ms", "86400000")],
            ),
            Self::Keyed | Self::Scattered => session.create(TOPIC, 1000, &[]),
            Self::Idempotent => session.create(TOPIC, 100, &[]),
            Self::Clients => session.create(TOPIC, 48, &[]),
            Self::Replicated => session.create(TOPIC, 24, &[]),
            _ => session.create(TOPIC, PARTITIONS, &[]),
        }
    }

    fn measure(self, session: &mut Session<'_>) -> Result<Metrics> {
        self.create_topic(session)?;
        let compressed =
            |compression| Produce { compression, json_values: true, batch_bytes: 64 << 10, ..plain(1024, None) };
        match self {
            Self::Plain => self.closed_loop(session, plain(1024, None)),
            Self::Batches | Self::Compacted => {
                self.closed_loop(session, Produce { batch_bytes: 128 << 10, ..keyed(1024, None) })
            }
            Self::Keyed => self.closed_loop(session, keyed(100, None)),
            Self::Scattered => self.closed_loop(session, Produce { batch_bytes: 1024, ..keyed(100, None) }),
            Self::Lz4 => self.closed_loop(session, compressed(Compression::Lz4)),
            Self::Zstd => self.closed_loop(session, compressed(Compression::Zstd)),
            Self::Retention => {
                session.fill(TOPIC, sustained::memory_mib(session) * 1024, &large(None))?;
                self.with_consumers(session, plain(1024, Some(60_000)), 1)
            }
            Self::Clients => self.with_consumers(
                session,
                Produce { producers: 200, idempotent: true, ..keyed(100, Some(10_000)) },
                4,
            ),
            Self::Idempotent => {
                self.closed_loop(session, Produce { producers: 8, idempotent: true, ..keyed(300, None) })
            }
            Self::ColdReader => cold_reader(session),
            Self::HighestRate => rate_within_p99(session),
            Self::Replicated => replicated(session),
            Self::Librdkafka => librdkafka(session),
            Self::Transactions => transactions(session),
            Self::Commits => commits(session),
            Self::Shares => shares(session),
        }
    }

    fn closed_loop(self, session: &mut Session<'_>, produce: Produce) -> Result<Metrics> {
        let replay = produce.may_replay();
        let mut scenario = session.scenario(&flag_value(&self), TOPIC, Produce { replay, ..produce });
        scenario.warmup_s *= FILL_FACTOR;
        let (done, device) = writes::load_with_device_counters(session, &scenario)?;

        let mut metrics = throughput::metrics(&done);
        metrics.extend(device);
        let share = figure(&metrics, "device_mb_s").zip(drive_limit_mb_s(&session.bench.results.lines));
        metrics.extend(share.map(|(mb_s, limit)| ("drive_limit_pct".to_owned(), 100.0 * mb_s / limit)));
        Ok(metrics)
    }

    fn with_consumers(self, session: &mut Session<'_>, produce: Produce, consumers: u32) -> Result<Metrics> {
        let mut scenario = session.scenario(&flag_value(&self), TOPIC, produce);
        scenario.tail = Some(Consume { consumers, ..Consume::default() });
        if self == Self::Retention {
            // A warm-up, or a wait for a quiet host, would let the burst's deletions pass unmeasured.
            scenario.warmup_s = 0;
        } else {
            session.settle()?;
        }

        Ok(delivered(&load::run(session, &scenario)?))
    }
}

impl Measurement for Load {
    fn phase(self) -> String {
        format!("headline {}", flag_value(&self))
    }

    fn applies_to(self, system: &System) -> bool {
        // The TLS listener of an `--address` broker is unknown.
        self != Self::Replicated || system.kind().is_some()
    }

    fn setup(self, bench: &Bench) -> Result<Setup> {
        let mut setup = if self == Self::Replicated {
            let mut setup = Setup { key_store: tls::setup(bench)?.key_store, ..cluster::setup() };
            setup.settings.push(("offsets.topic.replication.factor", "3"));
            setup
        } else {
            Setup { description: "one broker, for the headline loads", ..sustained::setup(bench)? }
        };
        // With Kafka's defaults, the loads would measure these waits and buffers.
        setup.settings.extend([
            ("group.initial.rebalance.delay.ms", "0"),
            ("add.partitions.to.txn.retry.backoff.ms", "1"),
            ("socket.receive.buffer.bytes", "-1"),
            ("socket.send.buffer.bytes", "-1"),
        ]);
        Ok(setup)
    }

    fn shares_brokers_with(self, next: Self) -> bool {
        self != Self::Replicated && next != Self::Replicated
    }

    fn take(self, session: &mut Session<'_>) -> Result<()> {
        session.deployment.broker.check()?;
        if self == Self::Librdkafka && !has_librdkafka() {
            return session.skip(&self.phase(), "python3 lacks the package confluent-kafka");
        }
        if session.rep == 1 {
            let rehearsals =
                if session.deployment.system.is_thalweg() { self.rehearsals().min(1) } else { self.rehearsals() };
            (0..rehearsals).try_for_each(|_| self.measure(session).and(session.delete_topics()))?;
        }

        let recorded =
            self.measure(session).and_then(|metrics| session.row(&self.phase(), &self.description(), metrics));
        session.bench.interrupt.check()?;
        recorded.and(session.delete_topics())
    }
}

fn figure(metrics: &Metrics, name: &str) -> Option<f64> {
    metrics.iter().find(|(known, _)| known == name).map(|(_, value)| *value)
}

fn delivered(done: &Measured) -> Metrics {
    let mut metrics = tail::metrics(done);
    // Records count at their due times, so a system that falls behind would seem fast and cheap.
    if figure(&metrics, "tail_p50_us") > Some(BEHIND_US) {
        metrics.retain(|(name, _)| name.ends_with("_us") || name.ends_with("_pct") || name == "refused");
    }
    metrics
}

fn cold_reader(session: &mut Session<'_>) -> Result<Metrics> {
    session.fill(TOPIC, sustained::memory_mib(session) * 1024, &large(None))?;
    let mut scenario = session.scenario("cold-reader", TOPIC, plain(1024, Some(20_000)));
    scenario.tail = Some(Consume::default());
    scenario.catch_up = Some(Consume::default());
    let done = session.load(&scenario)?;

    let mut metrics = done.throughput(Role::CatchUp, "read_");
    metrics.extend(delivered(&done));
    Ok(metrics)
}

fn rate_within_p99(session: &mut Session<'_>) -> Result<Metrics> {
    let rate = highest_rate::search(|rate| {
        let mut scenario = session.scenario(&format!("rate-{rate}"), TOPIC, plain(1024, Some(rate)));
        scenario.duration_s = scenario.duration_s.div_ceil(3);
        scenario.tail = Some(Consume::default());
        let metrics = tail::metrics(&session.load(&scenario)?);
        let is_quick = figure(&metrics, "tail_p99_us").is_some_and(|p99_us| p99_us < P99_MAX_US);
        Ok(is_quick && figure(&metrics, "refused").is_none())
    })?;
    Ok(vec![("records_s".to_owned(), rate as f64)])
}

fn replicated(session: &mut Session<'_>) -> Result<Metrics> {
    let produce = Produce { producers: 4, idempotent: true, ..keyed(300, Some(10_000)) };
    let mut scenario = session.scenario("replicated", TOPIC, produce);
    scenario.bootstrap = tls::connect(session)?;
    scenario.tail = Some(Consume { consumers: 3, commit: true, ..Consume::default() });
    Ok(delivered(&session.load(&scenario)?))
}

fn librdkafka(session: &mut Session<'_>) -> Result<Metrics> {
    let mut command = Command::new("python3");
    command.args(["-c", LIBRDKAFKA_SCRIPT, &session.deployment.broker.bootstrap, &session.topic(TOPIC)]);
    command.arg(session.bench.sizes.measure_s.to_string());
    run_program(session, command, "count")
}

fn has_librdkafka() -> bool {
    let imported = Command::new("python3").args(["-c", "import confluent_kafka"]).output();
    imported.is_ok_and(|imported| imported.status.success())
}

fn transactions(session: &mut Session<'_>) -> Result<Metrics> {
    let produce =
        Produce { producers: 16, transactional: true, transaction_records: TRANSACTION_RECORDS, ..plain(100, None) };
    let scenario = session.scenario("transactions", TOPIC, produce);
    let done = session.load(&scenario)?;
    let commits = done.flow(Role::Produce).and_then(|flow| flow.latencies.get("commit"));
    let count = commits.context("no transaction has ended")?.count as f64;

    let mut metrics = vec![("transactions_s".to_owned(), count / done.seconds)];
    metrics.extend(done.latency(Role::Produce, "commit", ""));
    metrics.extend(done.refused());
    metrics.extend(cost(&done.usage, count, 0.0));
    Ok(metrics)
}

fn commits(session: &mut Session<'_>) -> Result<Metrics> {
    let seconds = session.bench.sizes.measure_s;
    run_command(
        session,
        &format!("groups --groups 100 --members 1 --rounds 0 --commits 10000 --duration {seconds}"),
        "count",
    )
}

fn shares(session: &mut Session<'_>) -> Result<Metrics> {
    let records = 500_000 * session.bench.sizes.measure_s;
    session.fill(TOPIC, records, &plain(100, None))?;
    run_command(session, &format!("shares --members 4 --records {records}"), "records")
}

/// Runs another command of this program.
fn run_command(session: &mut Session<'_>, line: &str, counted: &str) -> Result<Metrics> {
    let mut command = Command::new(&session.bench.programs.bench);
    command.args(line.split(' ')).arg("--tsv");
    command.args(["--bootstrap", &session.deployment.broker.bootstrap, "--topic", &session.topic(TOPIC)]);
    run_program(session, command, counted)
}

/// Returns the figures in the program's last line. The cost is per unit of the figure `counted`.
fn run_program(session: &mut Session<'_>, mut command: Command, counted: &str) -> Result<Metrics> {
    session.settle()?;
    let limit = 2 * GRACE + Duration::from_secs(session.bench.sizes.measure_s);
    let (text, samples) = session.run_monitored(&mut command, "the load", limit)?.successful()?;

    let (_, mut metrics) = text.lines().last().and_then(latency::figures).context("the load printed no figures")?;
    metrics.extend(cost(&samples.whole(), figure(&metrics, counted).unwrap_or_default(), 0.0));
    Ok(metrics)
}
