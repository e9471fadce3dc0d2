//! `thalweg backup`

use clap::{Args, Subcommand};
use thalweg_messages::remote::{CutSummary, Job, Report, RestorePoint, StoreReply, StoreRequest};
use thalweg_text::escape::printable;
use thalweg_text::time::format_ms;

use super::{ask, run_job};
use crate::cli::Global;
use crate::commands::link::{connect, unexpected};
use crate::failure::Failure;
use crate::output::{Table, bytes, count};

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Take a cut of the whole cluster, and keep it until it is deleted
    Create(Named),
    /// List the backups
    #[command(visible_alias = "ls")]
    List(Of),
    /// Read a backup from the store, and check every byte
    Verify(Verify),
    /// Delete a backup; the objects that only it has kept go within minutes
    #[command(visible_alias = "rm")]
    Delete(Named),
}

#[derive(Debug, Args)]
pub(crate) struct Named {
    /// The backup's name
    name: String,
}

#[derive(Debug, Args)]
pub(crate) struct Of {
    /// The id or the folder of another cluster in the store
    #[arg(long, allow_hyphen_values = true)]
    cluster: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct Verify {
    /// The backup's name [default: the newest cut]
    name: Option<String>,
    #[command(flatten)]
    of: Of,
    /// Read only the indexes, which shows that every object is there
    #[arg(long)]
    quick: bool,
}

pub(crate) fn run(global: &Global, command: &Command) -> Result<(), Failure> {
    match command {
        Command::Create(Named { name }) => run_job(global, Job::CreateBackup { name: name.clone() }, |it| {
            about(it, if it.faults.is_empty() { "created" } else { "created, WITH FAULTS," })
        }),
        Command::List(Of { cluster }) => list(global, cluster.clone()),
        Command::Verify(Verify { name, of, quick }) => {
            let source = RestorePoint { cluster: of.cluster.clone(), backup: name.clone(), ..RestorePoint::default() };
            let text = |it: &Report| about(it, if it.faults.is_empty() { "verified" } else { "FOUND FAULTS IN" });
            run_job(global, Job::Verify { source, reads_records: !quick }, text)
        }
        Command::Delete(Named { name }) => run_job(global, Job::DeleteBackup { name: name.clone() }, |_| {
            format!("deleted the backup {}\n", printable(name))
        }),
    }
}

/// One sentence on the report's cut.
pub(super) fn about(report: &Report, verb: &str) -> String {
    let Some(CutSummary { cluster, backup, taken_ms, groups, objects, keys, topics }) = &report.cut else {
        return String::new();
    };
    let what = backup.as_ref().map_or("the cut".to_owned(), |name| format!("the backup {name}"));
    let (size, keys) = (bytes(topics.iter().map(|it| it.size_bytes).sum()), keys.join(", "));
    let counts =
        [(topics.len(), "topic"), (*groups, "group"), (*objects, "object")].map(|(n, noun)| count(n as u64, noun));
    let keys = if keys.is_empty() { keys } else { format!("; needs the keys {keys}") };
    printable(&format!(
        "{verb} {what} of cluster {cluster} at {}: {}, {size}{keys}",
        format_ms(*taken_ms),
        counts.join(", ")
    )) + "\n"
}

pub(super) fn cuts(global: &Global, of: &Of) -> Result<(), Failure> {
    let request = StoreRequest::Cuts { cluster: of.cluster.clone() };
    let StoreReply::Cuts(cuts) = ask(&mut connect(global)?, request)? else { return Err(unexpected()) };
    global.output().emit(&cuts, |cuts| {
        let mut table = Table::new(["taken", "topics", "stale partitions"]);
        for cut in cuts {
            table.row([format_ms(cut.taken_ms), cut.topics.to_string(), cut.stale_partitions.to_string()]);
        }
        if cuts.is_empty() { "there are no cuts\n".to_owned() } else { table.render() }
    })
}

fn list(global: &Global, cluster: Option<String>) -> Result<(), Failure> {
    let StoreReply::Backups(backups) = ask(&mut connect(global)?, StoreRequest::Backups { cluster })? else {
        return Err(unexpected());
    };
    global.output().emit(&backups, |backups| {
        let mut table = Table::new(["backup", "taken"]);
        backups.iter().for_each(|backup| table.row([backup.name.clone(), format_ms(backup.taken_ms)]));
        if backups.is_empty() { "there are no backups\n".to_owned() } else { table.render() }
    })
}
