//! `thalweg topic …`

mod accounts;
mod add_partitions;
mod alter;
mod create;
mod delete;
mod describe;
pub(crate) mod forks;
mod list;
mod trim;

use clap::Subcommand;

use crate::cli::Global;
use crate::commands::{consume, produce};
use crate::failure::Failure;

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Create topics
    Create(create::Arguments),
    /// List topics; with --long, their sizes and rates
    #[command(visible_alias = "ls")]
    List(list::Arguments),
    /// Show topics with their partitions, offsets, sizes, settings, writers and readers
    Describe(describe::Arguments),
    /// Change a topic's settings
    Alter(alter::Arguments),
    /// Delete topics and their records
    #[command(visible_alias = "rm")]
    Delete(delete::Arguments),
    /// Bring a deleted topic back from a cut or a backup in the remote store
    Restore(super::remote::restore::Topic),
    /// Add partitions to a topic
    AddPartitions(add_partitions::Arguments),
    /// Delete the records before an offset or a time
    #[command(visible_alias = "trim-prefix")]
    Trim(trim::Arguments),
    /// The same as `thalweg produce`
    #[command(hide = true)]
    Produce(Box<produce::Arguments>),
    /// The same as `thalweg consume`
    #[command(hide = true)]
    Consume(Box<consume::Arguments>),
}

pub(crate) fn run(global: &Global, command: Command) -> Result<(), Failure> {
    match command {
        Command::Create(arguments) => create::run(global, &arguments),
        Command::List(arguments) => list::run(global, &arguments),
        Command::Describe(arguments) => describe::run(global, &arguments),
        Command::Alter(arguments) => alter::run(global, &arguments),
        Command::Delete(arguments) => delete::run(global, &arguments),
        Command::Restore(arguments) => super::remote::restore::topic(global, &arguments),
        Command::Trim(arguments) => trim::run(global, &arguments),
        Command::Produce(arguments) => produce::run(global, &arguments),
        Command::Consume(arguments) => consume::run(global, &arguments),
        Command::AddPartitions(arguments) => add_partitions::run(global, &arguments),
    }
}
