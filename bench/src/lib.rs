//! `thalweg-bench`: measures the device, the host, and any broker that speaks Kafka's protocol.
//!
//! **Invariant:** never links the broker: it must be able to drive any Kafka.
//!
//! Apart from [`main`], an item is public only if `thalweg-goals` (`bench/goals`) needs it. That program adds its
//! measurements to the harness in [`compare`], and describes their loads with [`load::scenario`].

#![warn(missing_docs)]

pub mod client;
pub mod compare;
mod groups;
pub mod host;
mod latency;
pub mod load;
mod merge;
mod probe;
mod ready;
mod report;
pub mod result;
mod shares;
mod stalls;
mod summary;
mod topic;
mod verify;

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::Context as _;
use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand};

#[derive(Parser)]
#[command(name = "thalweg-bench", version, about = "Measures a device, a host, and any Kafka-protocol broker")]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Measure the device and the loopback interface, without a broker
    Probe(probe::Args),
    /// Measure the latency of one Produce request at a time over one connection
    Latency(latency::Args),
    /// Generate load at a given rate or at maximum throughput
    Run(Box<load::Args>),
    /// Measure simultaneous group rebalances, and offset commits at a given rate
    Groups(groups::Args),
    /// Measure a share group that reads a topic from its start
    Shares(shares::Args),
    /// Turn saved results into text, an HTML page and plots
    Report(report::Args),
    /// Merge the results of several processes or hosts
    Merge(merge::Args),
    /// Check a broker's guarantees: write records and read them back while it is disturbed
    Verify(Box<verify::Args>),
    /// Create a topic and wait until every partition has a leader
    Topic(topic::Args),
    /// Wait until a broker is ready, and print the elapsed time
    Ready(ready::Args),
    /// Measure scheduling stalls on each core; `compare` runs this during its loads
    Stalls(stalls::Args),
    /// Compare Thalweg with Apache Kafka and other brokers on this host, one at a time
    Compare(Box<compare::Args>),
    /// Print a completion script for a shell
    Completion { shell: clap_complete::Shell },
    /// Write the man pages into a directory
    Manual { dir: PathBuf },
}

/// Runs the command of the process's arguments. `commit` is for `--version`.
pub fn main(commit: &str) -> ExitCode {
    #[cfg(panic = "abort")]
    exit_on_panic();

    let version: &str = format!("{} ({commit})", env!("CARGO_PKG_VERSION")).leak();
    let matches = Cli::command().version(version).get_matches();
    let cli = Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());

    let outcome = match cli.command {
        Command::Probe(args) => probe::run(&args),
        Command::Latency(args) => latency::run(&args),
        Command::Run(args) => load::run(&args),
        Command::Groups(args) => groups::run(&args),
        Command::Shares(args) => shares::run(&args),
        Command::Report(args) => report::run(&args),
        Command::Merge(args) => merge::run(&args),
        Command::Verify(args) => verify::run(&args),
        Command::Topic(args) => topic::run(&args),
        Command::Ready(args) => ready::run(&args),
        Command::Stalls(args) => stalls::run(&args),
        Command::Compare(args) => compare::run(&args),
        Command::Completion { shell } => print_completion(shell),
        Command::Manual { dir } => write_manual(&dir),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("thalweg-bench: {error:#}");
            ExitCode::FAILURE
        }
    }
}

/// Exits with the code of an unwinding panic, and without a core dump.
#[cfg(panic = "abort")]
fn exit_on_panic() {
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        report(panic);
        std::process::exit(101);
    }));
}

fn print_completion(shell: clap_complete::Shell) -> anyhow::Result<()> {
    // The script is buffered, because clap's generator panics when stdout is closed.
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "thalweg-bench", &mut script);
    Ok(std::io::stdout().write_all(&script)?)
}

fn write_manual(dir: &Path) -> anyhow::Result<()> {
    let written = std::fs::create_dir_all(dir).and_then(|()| clap_mangen::generate_to(Cli::command(), dir));
    written.with_context(|| format!("cannot write to {}", dir.display()))
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    #[test]
    fn the_command_line_is_consistent() {
        super::Cli::command().debug_assert();
        let ready = ["thalweg-bench", "ready", "--http", "127.0.0.1:1", "--pid", "1", "--since", "1.5"];
        assert!(super::Cli::command().try_get_matches_from(ready).is_ok());
        assert!(super::Cli::command().try_get_matches_from(["thalweg-bench", "ready"]).is_err());
        let latency = ["thalweg-bench", "latency", "--bootstrap", "h:1", "--topic", "t", "--acks", "-1"];
        assert!(super::Cli::command().try_get_matches_from(latency).is_ok());
    }
}
