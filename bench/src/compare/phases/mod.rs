//! The phases, one per file. This module decides which phases share a broker.

mod catch_up;
mod cluster;
mod idle;
mod java;
mod latency;
mod partitions;
mod rates;
mod recovery;
mod retention;
mod small;
mod start;
mod tail;
mod throughput;
mod transactions;
mod writes;

use anyhow::Result;

use super::results::Line;
use super::session::{Bench, Session};
use super::systems::{Kind, Source, System};

/// The phases, in running order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, clap::ValueEnum)]
pub(crate) enum Phase {
    /// Process start to readiness on an empty directory
    Start,
    /// Memory and CPU time without any client
    Idle,
    /// Latency of one record at a time, compared with the device and loopback
    Latency,
    /// Bytes and requests to the device, with small requests and with large batches
    Writes,
    /// Maximum throughput with records of 1 KiB and 100 B
    Throughput,
    /// Produce latency at fixed rates
    Rates,
    /// Maximum throughput with small keyed batches
    Small,
    /// End-to-end latency at a fixed rate
    Tail,
    /// End-to-end latency while another consumer reads from the beginning
    CatchUp,
    /// Transactions at a fixed rate, with a read_committed consumer
    Transactions,
    /// Kafka's own performance tools as clients
    Java,
    /// Scaling from 1 to 10 000 partitions
    Partitions,
    /// Retention on a file system that is 80 % full
    Retention,
    /// Start with data, after a stop and after kill -9 under load
    Recovery,
    /// Three brokers, three replicas: throughput, latency, failover, idle partitions
    Cluster,
}

impl Phase {
    fn name(self) -> String {
        let value = clap::ValueEnum::to_possible_value(&self);
        value.map_or_else(String::new, |value| value.get_name().to_owned())
    }

    /// Who does it. What flush.messages cannot change is done once per kind of broker, and what restarts a broker only
    /// with those that are started here.
    fn is_for(self, system: &System) -> bool {
        let starts = matches!(self, Self::Start | Self::Idle | Self::Retention | Self::Recovery | Self::Cluster);
        match &system.source {
            Source::Address { .. } => !starts,
            Source::Start(Kind::KafkaDurable) => self == Self::Cluster || (!starts && self != Self::Partitions),
            Source::Start(Kind::Thalweg | Kind::Kafka) => true,
        }
    }

    fn run(self, session: &mut Session<'_>) -> Result<()> {
        match self {
            Self::Start => start::run(session),
            Self::Idle => idle::run(session),
            Self::Latency => latency::run(session),
            Self::Throughput => throughput::run(session),
            Self::Writes => writes::run(session),
            Self::Rates => rates::run(session),
            Self::Small => small::run(session),
            Self::Tail => tail::run(session),
            Self::CatchUp => catch_up::run(session),
            Self::Transactions => transactions::run(session),
            Self::Java => java::run(session),
            Self::Partitions => partitions::run(session),
            Self::Recovery => recovery::run(session),
            // They bring sessions of their own.
            Self::Retention | Self::Cluster => Ok(()),
        }
    }
}

/// One repetition on one system. What fails is noted, and the rest goes on; only an interruption ends it all.
pub(super) fn repetition(bench: &mut Bench, system: &System, rep: u32, phases: &[Phase]) -> Result<()> {
    let wanted: Vec<Phase> = phases.iter().copied().filter(|phase| phase.is_for(system)).collect();
    // A broker of its own for what leaves one unlike others behind.
    let alone = [Phase::Partitions, Phase::Recovery];
    let own_session = [Phase::Retention, Phase::Cluster];
    let (apart, together): (Vec<Phase>, Vec<Phase>) =
        wanted.into_iter().filter(|phase| !own_session.contains(phase)).partition(|phase| alone.contains(phase));
    let groups = std::iter::once(together).chain(apart.into_iter().map(|phase| vec![phase]));
    for group in groups.filter(|group| !group.is_empty()) {
        on_one_broker(bench, system, rep, &group)?;
    }
    if phases.contains(&Phase::Retention) && Phase::Retention.is_for(system) {
        let outcome = retention::run(bench, system, rep);
        note(bench, system, rep, Phase::Retention, outcome)?;
    }
    if phases.contains(&Phase::Cluster) && Phase::Cluster.is_for(system) {
        let outcome = cluster::run(bench, system, rep);
        note(bench, system, rep, Phase::Cluster, outcome)?;
    }
    Ok(())
}

fn on_one_broker(bench: &mut Bench, system: &System, rep: u32, phases: &[Phase]) -> Result<()> {
    let first = phases.first().copied().unwrap_or(Phase::Start);
    let mut session = match Session::begin(bench, system, rep) {
        Ok(session) => session,
        Err(error) => return note(bench, system, rep, first, Err(error)),
    };
    for phase in phases {
        let outcome = phase.run(&mut session);
        note(session.bench, system, rep, *phase, outcome)?;
        if session.broker.is_gone() {
            break;
        }
    }
    // That it is gone has been said.
    let outcome = if session.broker.is_gone() { Ok(()) } else { session.end() };
    note(bench, system, rep, phases.last().copied().unwrap_or(first), outcome)
}

/// Keeps what went wrong among the results.
fn note(bench: &mut Bench, system: &System, rep: u32, phase: Phase, outcome: Result<()>) -> Result<()> {
    bench.interrupt.check()?;
    match outcome {
        Ok(()) => Ok(()),
        Err(error) => bench.missing(&phase.name(), &system.name, rep, format!("{error:#}")),
    }
}

/// What a phase leaves out for want of something that is not the broker's fault.
fn left_out(session: &mut Session<'_>, phase: Phase, why: &str) -> Result<()> {
    let (name, rep) = (session.system.name.clone(), session.rep);
    session.bench.results.add(Line::Missing { phase: phase.name(), system: name, rep, why: format!("left out: {why}") })
}
