//! `thalweg debug …`

mod archive;
mod bundle;
mod collect;

use clap::Subcommand;

use crate::cli::Global;
use crate::failure::Failure;

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Collect settings, metrics, logs, Raft state and a CPU profile into one file for a bug report
    Bundle(bundle::Arguments),
}

pub(crate) fn run(global: &Global, command: &Command) -> Result<(), Failure> {
    match command {
        Command::Bundle(arguments) => bundle::run(global, arguments),
    }
}
