//! The two orders of measurements: the systems take turns under each load, or one system runs at a time.
//!
//! Consecutive measurements that share their brokers form a stage.

use anyhow::Result;

use super::broker::Broker;
use super::launch::Setup;
use super::session::{Bench, Deployment, Session};
use super::systems::System;

/// A phase or a load that a comparison can run.
pub trait Measurement: Copy {
    /// The phase name of its rows.
    fn phase(self) -> String;
    /// Whether the system is measured.
    fn applies_to(self, system: &System) -> bool;
    /// Describes the brokers of its stage. Fails if the host lacks something that they need.
    fn setup(self, bench: &Bench) -> Result<Setup>;
    /// Whether the next measurement belongs to the same stage.
    fn shares_brokers_with(self, next: Self) -> bool;
    /// Measures and records one repetition.
    fn take(self, session: &mut Session<'_>) -> Result<()>;
}

/// A measurement's name on the command line.
pub fn flag_value(measurement: &impl clap::ValueEnum) -> String {
    measurement.to_possible_value().map_or_else(String::new, |value| value.get_name().to_owned())
}

/// Calls `measure` for each repetition and system. The systems alternate.
pub fn for_each_repetition(
    bench: &mut Bench,
    mut measure: impl FnMut(&mut Bench, &System, u32) -> Result<()>,
) -> Result<()> {
    for rep in 1..=bench.sizes.reps {
        for system in bench.systems.clone() {
            measure(bench, &system, rep)?;
        }
    }
    Ok(())
}

/// Runs one repetition, with no other system's brokers beside it. A failure is recorded, and the next phase runs.
pub fn run_alone<M: Measurement>(bench: &mut Bench, system: &System, rep: u32, phases: &[M]) -> Result<()> {
    let phases: Vec<M> = phases.iter().copied().filter(|phase| phase.applies_to(system)).collect();
    stages(&phases).try_for_each(|phases| run_stage_alone(bench, system, rep, phases))
}

/// Runs all repetitions. All systems' brokers run for a whole stage, so Kafka is warmed once per stage.
pub fn take_turns(bench: &mut Bench, loads: &[impl Measurement]) -> Result<()> {
    stages(loads).try_for_each(|loads| run_stage_in_turns(bench, loads))
}

fn stages<M: Measurement>(measurements: &[M]) -> impl Iterator<Item = &[M]> {
    measurements.chunk_by(|one, next| one.shares_brokers_with(*next))
}

/// Starts the brokers of the stage that begins with `first`. If that is impossible, it records why and returns `None`.
fn deploy(bench: &mut Bench, system: &System, rep: u32, first: impl Measurement) -> Result<Option<Deployment>> {
    let setup = match first.setup(bench) {
        Ok(setup) => setup,
        Err(error) => {
            bench.interrupt.check()?;
            return bench.skip(&first.phase(), &system.name, rep, &format!("{error:#}")).map(|()| None);
        }
    };
    match Deployment::start(bench, system, &setup) {
        Ok(deployment) => Ok(Some(deployment)),
        Err(error) => bench.note(&first.phase(), &system.name, rep, Err(error)).map(|()| None),
    }
}

fn run_stage_alone(bench: &mut Bench, system: &System, rep: u32, phases: &[impl Measurement]) -> Result<()> {
    let (Some(first), Some(last)) = (phases.first(), phases.last()) else { return Ok(()) };
    let Some(mut deployment) = deploy(bench, system, rep, *first)? else { return Ok(()) };
    for phase in phases {
        let mut session = Session::new(bench, &mut deployment, rep);
        let outcome = session.delete_topics().and_then(|()| phase.take(&mut session));
        let outcome = session.explain(outcome);
        bench.note(&phase.phase(), &system.name, rep, outcome)?;
        if deployment.broker.is_gone() {
            return Ok(());
        }
    }
    bench.note(&last.phase(), &system.name, rep, deployment.end())
}

fn run_stage_in_turns(bench: &mut Bench, loads: &[impl Measurement]) -> Result<()> {
    let Some(first) = loads.first() else { return Ok(()) };
    let mut deployments = Vec::new();
    for system in bench.systems.clone() {
        if loads.iter().any(|load| load.applies_to(&system)) {
            deployments.extend(deploy(bench, &system, 1, *first)?);
        }
    }
    bench.bystanders = deployments.iter().flat_map(Deployment::brokers).filter_map(Broker::pid).collect();
    let measured = measure(bench, &mut deployments, loads);

    // Also after an interrupt, because an `--address` broker would keep the topics.
    for deployment in deployments {
        let name = deployment.system.name.clone();
        match deployment.end() {
            Err(error) if measured.is_err() => eprintln!("thalweg-bench: {name}: {error:#}"),
            Err(error) => bench.note(&first.phase(), &name, bench.sizes.reps, Err(error))?,
            Ok(()) => {}
        }
    }
    measured
}

fn measure(bench: &mut Bench, deployments: &mut [Deployment], loads: &[impl Measurement]) -> Result<()> {
    // All warm-ups come first, so that none separates the systems' first measurements.
    for deployment in &mut *deployments {
        let outcome = Session::new(bench, deployment, 1).warm_up();
        bench.note("warm-up", &deployment.system.name, 1, outcome)?;
    }
    for load in loads {
        for rep in 1..=bench.sizes.reps {
            for deployment in deployments.iter_mut().filter(|deployment| load.applies_to(&deployment.system)) {
                let outcome = load.take(&mut Session::new(bench, deployment, rep));
                bench.note(&load.phase(), &deployment.system.name, rep, outcome)?;
            }
        }
    }
    Ok(())
}
