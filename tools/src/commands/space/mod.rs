//! `thalweg space …`

mod change;
mod show;

use clap::Subcommand;

pub(super) use self::change::await_space;
pub(super) use self::show::misfits;
use crate::cli::Global;
use crate::failure::Failure;

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Create a space
    Create(change::Create),
    /// List the spaces, with their owners and budgets
    #[command(visible_alias = "ls")]
    List,
    /// Show a space with its use, and the topics that do not fit it
    Describe {
        #[arg(value_name = "SPACE")]
        name: String,
    },
    /// Change a space; whatever no option names stays
    Alter(change::Alter),
    /// Remove a space's rules; its topics, groups and subjects stay
    #[command(visible_alias = "rm")]
    Delete {
        #[arg(value_name = "SPACE")]
        name: String,
    },
}

pub(crate) fn run(global: &Global, command: &Command) -> Result<(), Failure> {
    match command {
        Command::Create(arguments) => change::create(global, arguments),
        Command::List => show::list(global),
        Command::Describe { name } => show::describe(global, name),
        Command::Alter(arguments) => change::alter(global, arguments),
        Command::Delete { name } => change::delete(global, name),
    }
}
