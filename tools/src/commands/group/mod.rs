//! `thalweg group …`

mod delete;
mod delete_offsets;
mod describe;
pub(super) mod find;
mod lag;
mod list;
mod reset;
pub(super) mod reset_file;
mod retry;
mod skip;

use clap::Subcommand;

use crate::cli::Global;
use crate::failure::Failure;

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// List groups
    #[command(visible_alias = "ls")]
    List(list::Arguments),
    /// Show groups with their members and assignments
    Describe(describe::Arguments),
    /// Show consumer lag
    Lag(lag::Arguments),
    /// Reset a group's offsets
    #[command(visible_alias = "seek")]
    ResetOffsets(reset::Arguments),
    /// Move a consumer group past one record, also while it runs
    Skip(skip::Arguments),
    /// List a share group's dead letters, and send them back to their topics
    Retry(retry::Arguments),
    /// Delete a group's offsets for topics that it no longer reads
    #[command(alias = "offset-delete")]
    DeleteOffsets(delete_offsets::Arguments),
    /// Delete groups and their offsets
    #[command(visible_alias = "rm")]
    Delete(delete::Arguments),
}

pub(crate) fn run(global: &Global, command: Command) -> Result<(), Failure> {
    match command {
        Command::List(arguments) => list::run(global, &arguments),
        Command::Describe(arguments) => describe::run(global, &arguments),
        Command::Lag(arguments) => lag::run(global, arguments),
        Command::ResetOffsets(arguments) => reset::run(global, &arguments),
        Command::Skip(arguments) => skip::run(global, &arguments),
        Command::Retry(arguments) => retry::run(global, &arguments),
        Command::DeleteOffsets(arguments) => delete_offsets::run(global, &arguments),
        Command::Delete(arguments) => delete::run(global, &arguments),
    }
}
