//! `thalweg apply` and `thalweg export`: spaces, topics, groups, users, rules, quotas and schemas as a file (docs/cli/apply.md).
//!
//! `file/` reads and writes the format. `plan/` compares it with a cluster, and changes nothing until all is checked.

pub(crate) mod export;
mod file;
mod plan;
mod site;
mod versions;

use std::path::PathBuf;

use clap::Args;
use serde::Serialize;
use thalweg_messages::loss::Losses;

use self::file::File;
use self::plan::{Difference, Plan, Pruning};
use self::site::Site;
use crate::cli::Global;
use crate::consent::{self, Accept};
use crate::failure::Failure;
use crate::output::{Table, count};
use crate::progress;
use crate::registry::Address;

type Result<T, E = Failure> = std::result::Result<T, E>;

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  thalweg export > cluster.yaml
  thalweg apply cluster.yaml --dry-run")]
pub(crate) struct Arguments {
    /// YAML or JSON (`-` is stdin)
    file: PathBuf,
    /// Show the changes without making them, and exit with 3 if there are any
    #[arg(long)]
    dry_run: bool,
    /// Also delete what the file's sections lack, including topics with their records
    #[arg(long)]
    prune: bool,
    /// Only validate the file, without a cluster, passwords and schema files
    #[arg(long, conflicts_with_all = ["dry_run", "prune"])]
    check: bool,
    #[command(flatten)]
    accept: Accept,
    #[command(flatten)]
    address: Address,
}

#[derive(Serialize)]
struct Report {
    changes: Vec<Difference>,
    /// The deletions that need `--prune`.
    extra: Vec<Difference>,
    /// The deletions that even `--prune` leaves out, until a file has named their items.
    spared: Vec<Difference>,
    losses: Losses,
    dry_run: bool,
}

pub(crate) fn run(global: &Global, arguments: &Arguments) -> Result<()> {
    let file = File::read(&arguments.file)?;
    if arguments.check {
        return global.output().emit(&serde_json::json!({"valid": true}), |_| "the file is valid".to_owned());
    }

    let mut site = Site::connect(global, &arguments.address)?;
    let pruning = if arguments.prune { Pruning::On } else { Pruning::Off };
    let plan = Plan::make(&file, &mut site, pruning).map_err(|failure| failure.also("nothing was changed"))?;
    let losses = plan.losses(&mut site);
    match losses.check(&arguments.accept.consent()) {
        Err(unaccepted) if arguments.dry_run => progress::note(format!("the run needs `{}`", unaccepted.option())),
        checked => checked?,
    }
    let mut report = Report {
        changes: Vec::new(),
        extra: plan.extra.clone(),
        spared: plan.spared(),
        losses,
        dry_run: arguments.dry_run,
    };

    let outcome = if arguments.dry_run {
        report.changes = plan.changes();
        if report.changes.is_empty() { Ok(()) } else { Err(Failure::drift()) }
    } else {
        plan.execute(&mut site, &mut report.changes)
    };
    if outcome.is_err() && report.changes.is_empty() {
        return outcome;
    }
    // A closed pipe must not hide a drift or a failure.
    outcome.and(global.output().emit(&report, Report::text))
}

impl Report {
    fn text(&self) -> String {
        let mut table = Table::new(["action", "kind", "name", "detail"]);
        let changes = self.changes.iter().map(|change| (change.action.name(), change));
        let changes = changes.chain(self.spared.iter().map(|spared| ("spared", spared)));
        for (action, Difference { kind, name, detail, .. }) in
            changes.chain(self.extra.iter().map(|extra| ("extra", extra)))
        {
            table.row([action, kind, name, detail].map(str::to_owned));
        }

        let is_empty = self.changes.is_empty() && self.extra.is_empty() && self.spared.is_empty();
        let mut text = if is_empty { String::new() } else { table.render() };
        text += &consent::render(&self.losses);
        text += &match self.changes.len() as u64 {
            0 => "nothing to change".to_owned(),
            number if self.dry_run => format!("{} to make: run without --dry-run", count(number, "change")),
            number => format!("{} made", count(number, "change")),
        };
        if !self.extra.is_empty() {
            text += &format!("; --prune would delete {}", count(self.extra.len() as u64, "extra item"));
        }
        if !self.spared.is_empty() {
            let items = count(self.spared.len() as u64, "item");
            text += &format!("; --prune spares {items} from a restore or a switch that no file has named");
        }
        text
    }
}
