//! `thalweg table …`

use clap::Subcommand;
use serde::Serialize;
use thalweg_admin::tables;
use thalweg_messages::table::{MODE, TableList, TableState, TableStatus};
use thalweg_text::time::format_ms;

use crate::cli::Global;
use crate::cluster::{Cluster, wait};
use crate::failure::Failure;
use crate::near::suggestion;
use crate::output::{Table, bytes, or_dash};
use crate::progress;

const WAITING: &str =
    "a table begins within seconds, if all nodes have thalweg.tables.url and there are fewer than 1000";

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// List the tables, with their lag, errors and size
    #[command(visible_alias = "ls")]
    List,
    /// Show a table with its gaps and corrections, and a query for it
    Describe {
        #[arg(value_name = "TOPIC")]
        name: String,
    },
    /// Delete a table and its files; a new one begins if its topic still has a mode
    Drop {
        #[arg(value_name = "TOPIC")]
        name: String,
    },
}

#[derive(Serialize)]
struct Described<'a> {
    #[serde(flatten)]
    status: &'a TableStatus,
    catalog: Option<&'a str>,
}

pub(crate) fn run(global: &Global, command: &Command) -> Result<(), Failure> {
    let mut cluster = Cluster::connect(global)?;
    let list = wait(tables::list(cluster.brokers()))?;
    match command {
        Command::List => {
            if !list.waiting.is_empty() && !global.json {
                progress::note(format!("note: no table yet for {}: {WAITING}", list.waiting.join(", ")));
            }
            global.output().emit(&list, table_of)
        }
        Command::Describe { name } => {
            global.output().emit(&Described { status: named(&list, name)?, catalog: list.catalog.as_deref() }, text_of)
        }
        Command::Drop { name } => {
            let status = named(&list, name)?;
            wait(tables::drop(cluster.brokers(), status))?;
            let has_mode = !matches!(status.state, TableState::Paused | TableState::Detached);
            let next = if has_mode { ", and a new one begins with what the topic has" } else { "" };
            let dropped = serde_json::json!({ "dropped": name });
            global.output().emit(&dropped, |_| format!("dropped table {name}; its files are being deleted{next}"))
        }
    }
}

fn named<'a>(list: &'a TableList, name: &str) -> Result<&'a TableStatus, Failure> {
    list.tables.iter().find(|table| table.name == name).ok_or_else(|| {
        let hint = match suggestion(name, list.tables.iter().map(|table| table.name.as_str())) {
            _ if list.waiting.iter().any(|topic| topic == name) => WAITING.to_owned(),
            Some(similar) => similar,
            None => format!("`thalweg topic alter TOPIC --set {MODE}=append` gives a topic one"),
        };
        Failure::new(format!("there is no table `{name}`")).hint(hint)
    })
}

fn lag_of(status: &TableStatus) -> String {
    or_dash(status.lag_ms.map(|lag_ms| format!("{} s", lag_ms / 1000)))
}

fn table_of(list: &TableList) -> String {
    let mut table = Table::new(["table", "mode", "state", "as of", "lag", "rows", "errors", "size"]);
    for status in &list.tables {
        table.row([
            status.name.clone(),
            status.mode.name().to_owned(),
            status.state.name().to_owned(),
            or_dash(status.as_of_ms.map(format_ms)),
            lag_of(status),
            status.size.rows.to_string(),
            status.size.errors.to_string(),
            bytes(status.size.size_bytes),
        ]);
    }

    let problems =
        list.tables.iter().filter_map(|status| Some(format!("\n{}: {}", status.name, status.problem.as_ref()?)));
    table.render() + &problems.collect::<String>()
}

fn text_of(Described { status, catalog }: &Described<'_>) -> String {
    let mut table = Table::with_headings(["table".to_owned(), status.name.clone()]);
    let facts = [
        ("mode", status.mode.name().to_owned()),
        ("state", status.state.name().to_owned()),
        ("as of", or_dash(status.as_of_ms.map(format_ms))),
        ("lag", lag_of(status)),
        ("rows", status.size.rows.to_string()),
        ("errors", status.size.errors.to_string()),
        ("missed offsets", status.missed_offsets.to_string()),
        ("files", status.size.files.to_string()),
        ("size", bytes(status.size.size_bytes)),
        ("location", status.location.clone()),
        ("written by node", or_dash(status.node)),
    ];
    facts.into_iter().for_each(|(label, value)| table.row([label.to_owned(), value]));

    let problem = status.problem.iter().map(|problem| format!("\nIt is blocked: {problem}\n"));
    let events = status.events.iter().map(|event| format!("\n{} {}\n", format_ms(event.date_ms), event.text));
    let query = match catalog {
        Some(catalog) => format!("\nIn DuckDB:\n{}", tables::sample_query(catalog, &status.name)),
        None => "\nThis node serves no catalog: thalweg.tables.listener turns it on.".to_owned(),
    };
    std::iter::once(table.render()).chain(problem).chain(events).chain([query]).collect()
}
