//! `thalweg topic trim`

use clap::Args;
use serde::Serialize;
use thalweg_admin::scope::{self, Scope};
use thalweg_admin::trim::{self, PartitionTrim};
use thalweg_client::consumer::Until;

use crate::cli::Global;
use crate::cluster::{Cluster, wait};
use crate::commands::consume::start::parse_until;
use crate::failure::Failure;
use crate::output::{Table, count};

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// A topic, or the listed partitions of it
    #[arg(value_name = "TOPIC[:0,1]", value_parser = scope::parse)]
    scope: Scope,
    /// The first record to keep: an offset, @TIME, or `end` to keep none
    #[arg(long, short_alias = 'o', alias = "offset", value_name = "WHERE", value_parser = parse_until)]
    before: Until,
    /// Show the new start offsets without deleting anything
    #[arg(long)]
    dry_run: bool,
}

#[derive(Serialize)]
struct Trimmed {
    topic: String,
    dry_run: bool,
    partitions: Vec<PartitionTrim>,
}

pub(super) fn run(global: &Global, arguments: &Arguments) -> Result<(), Failure> {
    let mut cluster = Cluster::connect(global)?;
    let topic = wait(arguments.scope.look_up(cluster.brokers()))?;
    let partitions = wait(trim::plan(cluster.brokers(), &topic, arguments.before))
        .map_err(|failure| failure.also("nothing was deleted"))?;
    if !arguments.dry_run {
        let hint = format!("`thalweg topic describe {}` shows the start offsets", topic.name);
        wait(trim::delete(cluster.brokers(), &topic, &partitions, global.timeout_ms()))
            .map_err(|failure| failure.or_hint(hint))?;
    }
    global.output().emit(&Trimmed { topic: topic.name, dry_run: arguments.dry_run, partitions }, text_of)
}

fn text_of(trimmed: &Trimmed) -> String {
    let mut table = Table::new(["partition", "start before", "start after"]);
    trimmed
        .partitions
        .iter()
        .for_each(|trim| table.row([trim.partition.into(), trim.before, trim.after].map(|it| it.to_string())));
    let offsets = count(trimmed.partitions.iter().map(|trim| trim.after.abs_diff(trim.before)).sum(), "offset");
    format!(
        "{}{} {offsets} of {}",
        table.render(),
        if trimmed.dry_run { "would delete" } else { "deleted" },
        trimmed.topic
    )
}
