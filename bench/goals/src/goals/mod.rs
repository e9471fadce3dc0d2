//! `compare --goals`: the loads of the project's performance goals, in the shortest run that measures them.

mod summary;
pub(super) mod turns;

use anyhow::{Context, Result};

pub(super) use self::summary::summary;
use self::turns::{Turn, take_turns};
use super::phases::{Stage, dedicated, first_read, rates, sessions, small, throughput, writes};
use super::results::{Case, values};
use super::session::{Bench, Session};
use super::systems::{Kind, System};
use super::tables::median;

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

impl Turn for Goal {
    fn phase(self) -> String {
        format!("goal {}", turns::flag_value(&self))
    }

    fn stage(self) -> Stage {
        match self {
            Self::Dedicated => Stage::Dedicated,
            Self::Cluster => Stage::Cluster,
            _ => Stage::Shared,
        }
    }

    fn applies_to(self, system: &System) -> bool {
        match self {
            // These goals are not ratios to Kafka.
            Self::DeviceBytes | Self::Sessions => system.is_thalweg(),
            _ => self.stage() == Stage::Shared || system.kind().is_some(),
        }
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
