//! Each cost of a cluster at one size, and at ten times that. Costs are CPU time, so a small host can run a large cluster.

mod events;
mod neighbours;
mod state;

use anyhow::Result;
use thalweg_bench::compare::launch::Setup;
use thalweg_bench::compare::results::Side;
use thalweg_bench::compare::session::{Bench, Deployment, Session};
use thalweg_bench::compare::systems::System;

use crate::features::sizes;

const PHASE: &str = "scale";
const GROWTH: u32 = 10;
/// The balancer would move the measured partitions.
const NO_BALANCER: (&str, &str) = ("thalweg.balance.enable", "false");
/// The write-ahead logs of a hundred cores must fit one drive.
const SMALL_LOGS: (&str, &str) = ("thalweg.wal.file.bytes", "4194304");

/// The one quantity that differs between two clusters.
#[derive(Clone, Copy, PartialEq, Eq, Debug, clap::ValueEnum)]
pub(crate) enum Dimension {
    Cores,
    Nodes,
    Drives,
    Topics,
    Partitions,
    Segments,
    Producers,
    Connections,
    Groups,
    /// Partitions without followers, on one node
    Unreplicated,
    /// Other work beside a producer: Metadata requests, a rebuild and compaction
    Neighbours,
}

/// A cluster and its state. Cores and drives are those of each node.
#[derive(Clone, Copy)]
struct Shape {
    nodes: u32,
    cores: u32,
    drives: u32,
    /// Each has one partition.
    topics: u32,
    partitions: u32,
    segments: u32,
    producers: u32,
    connections: u32,
    groups: u32,
}

impl Shape {
    const BASE: Self = Self {
        nodes: 3,
        cores: 2,
        drives: 1,
        topics: 0,
        partitions: 120,
        segments: 0,
        producers: 0,
        connections: 0,
        groups: 0,
    };
}

impl Dimension {
    /// The smaller size. `unit` is that of topics.
    const fn size(self, unit: u32) -> u32 {
        match self {
            Self::Drives => 1,
            Self::Cores | Self::Nodes => 3,
            Self::Topics | Self::Partitions | Self::Segments | Self::Connections | Self::Groups => unit,
            Self::Producers | Self::Unreplicated | Self::Neighbours => 10 * unit,
        }
    }

    const fn shape(self, size: u32) -> Shape {
        match self {
            Self::Cores => Shape { cores: size, ..Shape::BASE },
            Self::Nodes => Shape { nodes: size, ..Shape::BASE },
            Self::Drives => Shape { drives: size, ..Shape::BASE },
            Self::Topics => Shape { topics: size, ..Shape::BASE },
            Self::Partitions | Self::Neighbours => Shape { partitions: size, ..Shape::BASE },
            Self::Segments => Shape { segments: size, ..Shape::BASE },
            Self::Producers => Shape { producers: size, ..Shape::BASE },
            Self::Connections => Shape { connections: size, ..Shape::BASE },
            Self::Groups => Shape { groups: size, ..Shape::BASE },
            Self::Unreplicated => Shape { nodes: 1, partitions: size, ..Shape::BASE },
        }
    }
}

/// A failure is recorded, and the next dimension runs.
pub(super) fn run(bench: &mut Bench, system: &System, rep: u32, dimensions: &[Dimension]) -> Result<()> {
    for &dimension in dimensions {
        let outcome = measure(bench, system, rep, dimension);
        bench.note(PHASE, &system.name, rep, outcome)?;
    }
    Ok(())
}

fn measure(bench: &mut Bench, system: &System, rep: u32, dimension: Dimension) -> Result<()> {
    let smaller = dimension.size(sizes::of(bench).scale_unit);
    if dimension == Dimension::Neighbours {
        // The rebuild needs a second node. One core is the worst case for work beside a producer.
        let shape = Shape { nodes: 2, cores: 1, ..dimension.shape(smaller) };
        let mut system = system.clone();
        system.settings.push(("log.cleaner.backoff.ms".to_owned(), "500".to_owned()));
        return with_cluster(bench, &system, rep, shape, &neighbours::run);
    }

    let case = format!("{}, {}", format!("{dimension:?}").to_lowercase(), system.name);
    for (size, side) in [(smaller, Side::Theirs), (GROWTH * smaller, Side::Ours)] {
        let shape = dimension.shape(size);
        with_cluster(bench, system, rep, shape, &|session| {
            let costs = events::costs(session, shape)?;
            session.row_of(PHASE, &case, &size.to_string(), side, costs)
        })?;
    }
    Ok(())
}

fn with_cluster(
    bench: &mut Bench,
    system: &System,
    rep: u32,
    shape: Shape,
    work: &dyn Fn(&mut Session<'_>) -> Result<()>,
) -> Result<()> {
    let mut setup = Setup::single("a cluster, for scale");
    setup.nodes = shape.nodes.try_into()?;
    setup.drives = shape.drives;
    setup.settings.push(NO_BALANCER);
    if shape.nodes >= Shape::BASE.nodes {
        setup.settings.push(SMALL_LOGS);
    }
    let mut system = system.clone();
    system.settings.insert(0, ("thalweg.cores".to_owned(), shape.cores.to_string()));

    let mut deployment = Deployment::start(bench, &system, &setup)?;
    let mut session = Session::new(bench, &mut deployment, rep);
    let outcome = state::fill(&session, shape).and_then(|()| work(&mut session));
    session.explain(outcome)?;
    deployment.end()
}
