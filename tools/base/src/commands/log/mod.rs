//! `thalweg log …`: data files, read without a broker, and the log levels of nodes.

mod batch;
mod dump;
mod files;
mod index;
mod level;
mod object;
mod segment;
mod verify;
mod wal;

use clap::Subcommand;

pub use self::dump::BatchPrinter;
use crate::failure::Failure;
use crate::global::Global;

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Print the contents of data files
    Dump(dump::Arguments),
    /// Check every byte of data files
    Verify(verify::Arguments),
    /// Show or change the log levels of running nodes
    Level(level::Arguments),
}

pub fn run(global: &Global, command: &Command) -> Result<(), Failure> {
    match command {
        Command::Dump(arguments) => dump::run(global, arguments),
        Command::Level(arguments) => level::run(global, arguments),
        Command::Verify(arguments) => verify::run(global, arguments),
    }
}
