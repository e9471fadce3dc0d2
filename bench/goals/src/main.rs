//! `thalweg-goals`: measures the project's performance goals, and Thalweg's own features. It is not installed.
//!
//! The harness is that of `thalweg-bench compare`, and the `thalweg-bench` beside this program generates the loads.

mod features;
mod goals;

use std::process::ExitCode;

use anyhow::{Context as _, Result};
use clap::{Parser, ValueEnum as _};
use thalweg_bench::compare::session::Bench;
use thalweg_bench::compare::sizes::Sizes;
use thalweg_bench::compare::systems::Kind;
use thalweg_bench::compare::{Options, Plan, chosen_or_all, execute};

use self::features::{Dimension, Phase};
use self::goals::Goal;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[derive(Parser)]
#[command(name = "thalweg-goals", version, about = "Measures Thalweg's own features, or its performance goals")]
struct Cli {
    /// The phases to run; by default, all
    #[arg(value_enum, value_name = "PHASE")]
    phases: Vec<Phase>,
    /// Measure the performance goals instead of phases: all of them, or those named; kafka-durable then starts only if --systems names it
    #[arg(long, value_enum, value_name = "GOAL", value_delimiter = ',', num_args = 0.., conflicts_with = "phases")]
    goals: Option<Vec<Goal>>,
    /// The dimensions of the phase `scale`; by default, all
    #[arg(long, value_enum, value_delimiter = ',')]
    grow: Vec<Dimension>,
    #[command(flatten)]
    options: Options,
}

fn main() -> ExitCode {
    match run(&Cli::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("thalweg-goals: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run(cli: &Cli) -> Result<()> {
    let own_path = std::env::current_exe().context("cannot find the path of this program")?;
    let scale = cli.options.scale;
    let has_goals = cli.goals.is_some();
    let measure = |bench: &mut Bench| match &cli.goals {
        Some(named) => goals::run(bench, &chosen_or_all(named)),
        None => features::run(bench, &chosen_or_all(&cli.phases), &chosen_or_all(&cli.grow)),
    };

    let plan = Plan {
        generator: own_path.with_file_name("thalweg-bench"),
        default_systems: if has_goals { &goals::SYSTEMS } else { Kind::value_variants() },
        needs_kafka_tools: false,
        sizes: if has_goals { Sizes::of_turns(scale) } else { Sizes::of(scale) },
        measure: &measure,
        summary: goals::summary,
    };
    execute(&cli.options, &plan)
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    #[test]
    fn the_command_line_is_consistent() {
        super::Cli::command().debug_assert();
    }
}
