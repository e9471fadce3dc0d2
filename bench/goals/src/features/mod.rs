//! The phases that measure Thalweg's own features. Each starts its own brokers, and none has a warm-up.

mod console;
mod distance;
mod http;
mod link;
mod offsets;
mod proxy;
mod registry;
mod remote;
mod scale;
mod sizes;
mod usage;

use anyhow::Result;
use thalweg_bench::compare::launch::Setup;
use thalweg_bench::compare::schedule::{Measurement, flag_value, for_each_repetition, run_alone};
use thalweg_bench::compare::session::{Bench, Session};
use thalweg_bench::compare::systems::{Kind, System};

pub(crate) use self::scale::Dimension;

/// The phases, in running order.
#[derive(Clone, Copy, PartialEq, Eq, Debug, clap::ValueEnum)]
pub(crate) enum Phase {
    /// The schema registry: load time, memory, reads, validation, and its effect on producers
    Registry,
    /// The console: searches, their effect on producers, and its pages with 10 000 topics and groups
    Console,
    /// The HTTP proxy: CPU time for single records and batches, and latency beside Kafka's protocol
    Proxy,
    /// A link beside MirrorMaker 2: catching up, lag, CPU time and failover
    Link,
    /// The remote store, against MinIO: cold reads, their effect on producers, and a restore
    Remote,
    /// The costs with ten times the cores, nodes, drives, topics, partitions, segments or clients
    Scale,
}

impl Phase {
    fn applies_to(self, system: &System) -> bool {
        match self {
            Self::Registry | Self::Console | Self::Proxy | Self::Remote => system.is_thalweg(),
            // `flush.messages` does not change what this phase measures.
            Self::Link => system.kind().is_some_and(|kind| kind != Kind::KafkaDurable),
            Self::Scale => system.kind() == Some(Kind::Thalweg),
        }
    }

    fn run(self, bench: &mut Bench, system: &System, rep: u32, dimensions: &[Dimension]) -> Result<()> {
        let measurement = match self {
            Self::Registry => OnOneBroker { phase: self, setup: registry::setup, run: registry::run },
            Self::Console => OnOneBroker { phase: self, setup: console::setup, run: console::run },
            Self::Proxy => OnOneBroker { phase: self, setup: proxy::setup, run: proxy::run },
            Self::Link => OnOneBroker { phase: self, setup: link::setup, run: link::run },
            Self::Remote => OnOneBroker { phase: self, setup: remote::setup, run: remote::run },
            // It starts its own clusters.
            Self::Scale => return scale::run(bench, system, rep, dimensions),
        };
        run_alone(bench, system, rep, &[measurement])
    }
}

/// A phase that has one broker to itself.
#[derive(Clone, Copy)]
struct OnOneBroker {
    phase: Phase,
    setup: fn(&Bench) -> Result<Setup>,
    run: fn(&mut Session<'_>) -> Result<()>,
}

impl Measurement for OnOneBroker {
    fn phase(self) -> String {
        flag_value(&self.phase)
    }

    fn applies_to(self, system: &System) -> bool {
        self.phase.applies_to(system)
    }

    fn setup(self, bench: &Bench) -> Result<Setup> {
        (self.setup)(bench)
    }

    fn shares_brokers_with(self, _: Self) -> bool {
        false
    }

    fn take(self, session: &mut Session<'_>) -> Result<()> {
        (self.run)(session)
    }
}

/// Runs all repetitions of the phases. `scale` grows the given dimensions.
pub(crate) fn run(bench: &mut Bench, phases: &[Phase], dimensions: &[Dimension]) -> Result<()> {
    for_each_repetition(bench, |bench, system, rep| {
        for phase in phases.iter().filter(|phase| phase.applies_to(system)) {
            phase.run(bench, system, rep, dimensions)?;
        }
        Ok(())
    })
}
