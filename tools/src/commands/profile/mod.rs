//! `thalweg profile …`

mod create;
mod show;

use std::path::PathBuf;

use clap::Subcommand;
use serde::Serialize;

use crate::cli::Global;
use crate::failure::Failure;
use crate::files::value_of;
use crate::output::{Table, or_dash};
use crate::profiles::{BOOTSTRAP, Profiles, parse_name};

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Save a cluster's address and a login under a name
    Create(create::Arguments),
    /// List profiles; `*` marks the one in use
    #[command(visible_alias = "ls")]
    List,
    /// Show a profile's properties, without its secrets
    Show {
        /// Default: the profile in use
        #[arg(value_parser = parse_name)]
        name: Option<String>,
    },
    /// Choose the profile for commands without -b, --command-config and --profile
    Use {
        #[arg(value_parser = parse_name, required_unless_present = "none")]
        name: Option<String>,
        /// Use no profile
        #[arg(long, conflicts_with = "name")]
        none: bool,
    },
    /// Delete a profile
    #[command(visible_alias = "rm")]
    Delete {
        #[arg(value_parser = parse_name)]
        name: String,
    },
}

#[derive(Serialize)]
struct List {
    profiles: Vec<Row>,
}

#[derive(Serialize)]
struct Row {
    name: String,
    current: bool,
    bootstrap: Option<String>,
    protocol: String,
    file: PathBuf,
}

pub(crate) fn run(global: &Global, command: Command) -> Result<(), Failure> {
    let profiles = Profiles::find()?;
    let said = match command {
        Command::Create(arguments) => create::run(global, &profiles, &arguments)?,
        Command::List => return global.output().emit(&list(&profiles), text_of),
        Command::Show { name } => return show::run(global, &profiles, name),
        Command::Use { name, .. } => {
            name.iter().try_for_each(|name| profiles.check_exists(name))?;
            profiles.set_current(name.as_deref())?;
            name.map_or_else(|| "using no profile".to_owned(), |name| format!("using profile {name}"))
        }
        Command::Delete { name } => profiles.delete(&name).map(|()| format!("deleted profile {name}"))?,
    };
    global.output().emit(&list(&profiles), |_| said)
}

fn list(profiles: &Profiles) -> List {
    let current = profiles.current();
    let row = |name: String| {
        // A damaged profile is listed too, so that it can be found and deleted.
        let pairs = profiles.read(&name).unwrap_or_default();
        Row {
            current: current.as_ref() == Some(&name),
            bootstrap: value_of(&pairs, BOOTSTRAP).map(str::to_owned),
            protocol: value_of(&pairs, "security.protocol").unwrap_or("PLAINTEXT").to_owned(),
            file: profiles.path(&name),
            name,
        }
    };
    List { profiles: profiles.names().into_iter().map(row).collect() }
}

fn text_of(list: &List) -> String {
    let mut table = Table::new(["name", "bootstrap", "protocol", "file"]);
    for row in &list.profiles {
        let name = format!("{}{}", row.name, if row.current { "*" } else { "" });
        table.row([name, or_dash(row.bootstrap.as_ref()), row.protocol.clone(), row.file.display().to_string()]);
    }
    table.render()
}
