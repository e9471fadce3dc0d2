//! `--goals`: the loads of the project's performance goals, in the shortest run that measures them.

mod summary;

use anyhow::{Context, Result};
use thalweg_bench::compare::launch::Setup;
use thalweg_bench::compare::phases::{cluster, dedicated, first_read, rates, sessions, small, throughput, writes};
use thalweg_bench::compare::results::{Case, values};
use thalweg_bench::compare::schedule::{Measurement, flag_value, take_turns};
use thalweg_bench::compare::session::{Bench, Session};
use thalweg_bench::compare::systems::{Kind, System};
use thalweg_bench::compare::tables::median;

pub(super) use self::summary::summary;

/// No goal is a ratio to `kafka-durable`.
pub(super) const SYSTEMS: [Kind; 3] = [Kind::Thalweg, Kind::ThalwegCached, Kind::Kafka];

const LOW_RATE: u64 = 5_000;
const HIGH_RATE_PCT: u64 = 70;

/// The goals' loads, in running order.
#[derive(Clone, Copy, PartialEq, Eq, Debug, clap::ValueEnum)]
pub(crate) enum Goal {
    /// Throughput and CPU time with records of 1 KiB
    #[value(name = "1k")]
    Large,
    /// Throughput and CPU time with records of 100 B
    #[value(name = "100b")]
    Small,
    /// Throughput and CPU time with keyed records of 100 B in 1 000 partitions
    Keyed,
    /// Produce latency at 5 000 records/s
    P50,
    /// Produce latency at 70 % of Kafka's maximum; implies 1k
    P99,
    /// The first read of data just written to 100 partitions
    FirstRead,
    /// Device bytes per produced byte
    DeviceBytes,
    /// CPU time with a consumer of 5 000 partitions and of one
    Sessions,
    /// Throughput with the broker on a CPU of its own
    Dedicated,
    /// Throughput of three nodes with three replicas
    Cluster,
}

/// The goals of a stage share their brokers.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Shared,
    Dedicated,
    Cluster,
}

impl Measurement for Goal {
    fn phase(self) -> String {
        format!("goal {}", flag_value(&self))
    }

    fn applies_to(self, system: &System) -> bool {
        match self {
            // These goals are not ratios to Kafka.
            Self::DeviceBytes | Self::Sessions => system.is_thalweg(),
            _ => self.stage() == Stage::Shared || system.kind().is_some(),
        }
    }

    fn setup(self, bench: &Bench) -> Result<Setup> {
        match self.stage() {
            Stage::Shared => Ok(Setup::single("one broker")),
            Stage::Dedicated => dedicated::setup(bench),
            Stage::Cluster => Ok(cluster::setup()),
        }
    }

    fn shares_brokers_with(self, next: Self) -> bool {
        self.stage() == next.stage()
    }

    fn take(self, session: &mut Session<'_>) -> Result<()> {
        session.deployment.broker.check()?;
        let recorded = self.measure(session).and_then(|case| session.record(&self.phase(), case));
        // `sessions` writes little and is the last goal of its stage, so it keeps its thousands of partitions.
        if self == Self::Sessions {
            return recorded;
        }
        session.bench.interrupt.check()?;
        recorded.and(session.delete_topics())
    }
}

impl Goal {
    fn stage(self) -> Stage {
        match self {
            Self::Dedicated => Stage::Dedicated,
            Self::Cluster => Stage::Cluster,
            _ => Stage::Shared,
        }
    }

    fn measure(self, session: &mut Session<'_>) -> Result<Case> {
        match self {
            Self::Large | Self::Cluster => throughput::measure(session, 1024),
            Self::Small => throughput::measure(session, 100),
            Self::Keyed => small::measure(session, 1_000),
            Self::P50 => rates::measure(session, "", LOW_RATE),
            Self::P99 => {
                let (name, maximum) = reference_maximum(session.bench)?;
                let rate = rates::share(maximum, HIGH_RATE_PCT);
                rates::measure(session, &format!("{HIGH_RATE_PCT} % of {name}'s maximum, "), rate)
            }
            Self::FirstRead => first_read::measure(session),
            Self::DeviceBytes => writes::eight_producers(session),
            Self::Sessions => sessions::measure(session),
            Self::Dedicated => dedicated::measure(session),
        }
    }
}

/// The median throughput of Kafka, or of the first system in a comparison without Kafka.
fn reference_maximum(bench: &Bench) -> Result<(String, f64)> {
    let kafka = bench.systems.iter().find(|system| system.kind() == Some(Kind::Kafka));
    let name = &kafka.or(bench.systems.first()).context("there is no system")?.name;
    let maximum = median(&values(&bench.results.lines, &Goal::Large.phase(), name, "records_s"));
    Ok((name.clone(), maximum.with_context(|| format!("the maximum throughput of {name} was not measured"))?))
}

pub(super) fn run(bench: &mut Bench, goals: &[Goal]) -> Result<()> {
    let implied = (goals.contains(&Goal::P99) && !goals.contains(&Goal::Large)).then_some(Goal::Large);
    let goals: Vec<Goal> = implied.into_iter().chain(goals.iter().copied()).collect();
    take_turns(bench, &goals)
}
