//! All systems' brokers run for a whole stage and take turns under each load, so Kafka is warmed once per stage.

use anyhow::Result;

use crate::compare::broker::Broker;
use crate::compare::phases::Stage;
use crate::compare::session::{Bench, Deployment, Session};
use crate::compare::systems::System;

/// A load under which the systems take turns.
pub(in crate::compare) trait Turn: Copy {
    /// The phase name of its rows.
    fn phase(self) -> String;
    fn stage(self) -> Stage;
    fn applies_to(self, system: &System) -> bool;
    /// Measures and records one repetition.
    fn take(self, session: &mut Session<'_>) -> Result<()>;
}

/// A load's name on the command line.
pub(in crate::compare) fn flag_value(load: &impl clap::ValueEnum) -> String {
    load.to_possible_value().map_or_else(String::new, |value| value.get_name().to_owned())
}

pub(in crate::compare) fn take_turns(bench: &mut Bench, loads: &[impl Turn]) -> Result<()> {
    loads.chunk_by(|one, next| one.stage() == next.stage()).try_for_each(|loads| run_stage(bench, loads))
}

fn run_stage(bench: &mut Bench, loads: &[impl Turn]) -> Result<()> {
    let Some(first) = loads.first() else { return Ok(()) };
    let mut deployments = Vec::new();
    for system in bench.systems.clone() {
        if loads.iter().any(|load| load.applies_to(&system)) {
            deployments.extend(first.stage().deploy(bench, &system, &first.phase(), 1)?);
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

fn measure(bench: &mut Bench, deployments: &mut [Deployment], loads: &[impl Turn]) -> Result<()> {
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
