//! `thalweg user import`: copies SCRAM keys from Kafka, so that users keep passwords that nobody else knows.

use std::collections::BTreeSet;
use std::path::PathBuf;

use clap::Args;
use serde::Serialize;
use thalweg_admin::access::users::{self, Change, Users};

use super::kafka_dump;
use crate::cli::Global;
use crate::cluster::{Cluster, wait, wait_all};
use crate::failure::Failure;
use crate::files;
use crate::output::{Table, count};

#[derive(Debug, Args)]
pub(crate) struct Import {
    /// The output of `kafka-dump-log.sh --cluster-metadata-decoder`, or `-` for stdin
    file: PathBuf,
    /// Leave existing users unchanged
    #[arg(long)]
    if_not_exists: bool,
    /// Replace the passwords of existing users
    #[arg(long, conflicts_with = "if_not_exists")]
    replace: bool,
    /// Show the users, and change nothing
    #[arg(long)]
    dry_run: bool,
}

#[derive(Serialize)]
struct Report {
    users: Vec<Planned>,
    dry_run: bool,
}

#[derive(Serialize)]
struct Planned {
    name: String,
    mechanisms: Vec<&'static str>,
    action: &'static str,
}

pub(super) fn run(global: &Global, cluster: &mut Cluster, known: &Users, import: &Import) -> Result<(), Failure> {
    let text = files::read_text(&import.file)?;
    let dumped = kafka_dump::users(&text).map_err(|failure| failure.context(import.file.display()))?;

    let mut existing: Vec<_> = dumped.iter().map(|(name, credentials)| (name.as_str(), credentials)).collect();
    existing.retain(|(name, _)| known.contains_key(*name));
    // An interrupted import leaves a user with some of its credentials.
    let compared = existing.iter().zip(wait(users::have_only(cluster.brokers(), &existing))?);
    let differing: BTreeSet<&str> = compared.filter(|(_, has_only)| !has_only).map(|((name, _), _)| *name).collect();

    let mut report = Report { users: Vec::new(), dry_run: import.dry_run };
    let mut changed = Vec::new();
    for (name, credentials) in &dumped {
        let mechanisms = users::mechanisms_of(credentials);
        let is_known = known.contains_key(name);
        let differs = differing.contains(name.as_str());
        let is_kept = if differs { import.if_not_exists } else { known.get(name) == Some(&mechanisms) };
        if differs && !is_kept && !import.replace {
            return Err(Failure::new(format!("user `{name}` exists already, with other keys"))
                .hint("--if-not-exists keeps the existing users, and --replace gives them Kafka's passwords"));
        }

        let mechanisms = mechanisms.iter().map(|mechanism| mechanism.name()).collect();
        let action = match (is_known, is_kept) {
            (false, _) => "create",
            (true, false) => "replace",
            (true, true) => "keep",
        };
        report.users.push(Planned { name: name.clone(), mechanisms, action });
        if !is_kept {
            changed.push(Change::import(name, credentials, known.get(name).map(Vec::as_slice).unwrap_or_default()));
        }
    }

    if !import.dry_run {
        wait_all(users::alter(cluster.brokers(), &changed))
            .map_err(|failure| failure.and_hint("all nodes need 0.5.0; the same command continues the import"))?;
    }
    global.output().emit(&report, |report| {
        let mut table = Table::new(["name", "mechanisms", "action"]);
        for user in &report.users {
            table.row([user.name.clone(), user.mechanisms.join(","), user.action.to_owned()]);
        }
        let verb = if report.dry_run { "would import" } else { "imported" };
        format!("{}\n{verb} {}", table.render(), count(changed.len() as u64, "user"))
    })
}
