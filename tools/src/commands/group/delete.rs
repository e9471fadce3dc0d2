//! `thalweg group delete`

use std::collections::BTreeSet;

use clap::Args;
use serde::Serialize;
use thalweg_admin::groups;
use thalweg_protocol::error::ErrorCode;

use super::find;
use crate::cli::Global;
use crate::cluster::{Cluster, wait_each};
use crate::failure::Failure;

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    #[arg(required = true, value_name = "GROUP")]
    groups: Vec<String>,
    /// Ignore groups that do not exist
    #[arg(long)]
    if_exists: bool,
}

#[derive(Serialize)]
struct Deleted {
    deleted: Vec<String>,
    missing: Vec<String>,
}

pub(crate) fn run(global: &Global, arguments: &Arguments) -> Result<(), Failure> {
    let mut cluster = Cluster::connect(global)?;
    let mut done = Deleted { deleted: Vec::new(), missing: Vec::new() };
    let mut failed = None;
    let names: Vec<&str> = arguments.groups.iter().map(String::as_str).collect();
    let mut deleted = BTreeSet::new();
    for (&name, outcome) in names.iter().zip(wait_each(groups::delete(cluster.brokers(), &names))) {
        match outcome {
            // A name that is repeated finds its group deleted.
            Ok(()) if deleted.insert(name) => done.deleted.push(name.to_owned()),
            Err(failure) if failure.code() != Some(ErrorCode::GroupIdNotFound) => failed = failed.or(Some(failure)),
            _ if arguments.if_exists => done.missing.push(name.to_owned()),
            _ if failed.is_none() => failed = Some(find::unknown(&find::all(&mut cluster)?, name)),
            _ => {}
        }
    }
    if failed.is_none() || !done.deleted.is_empty() {
        global.output().emit(&done, text_of)?;
    }
    failed.map_or(Ok(()), Err)
}

fn text_of(done: &Deleted) -> String {
    let deleted = done.deleted.iter().map(|name| format!("deleted group {name}\n"));
    deleted.chain(done.missing.iter().map(|name| format!("group {name} did not exist\n"))).collect()
}
