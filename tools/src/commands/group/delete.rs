//! `thalweg group delete`

use clap::Args;
use serde::Serialize;
use thalweg_admin::groups;
use thalweg_protocol::error::ErrorCode;

use super::find;
use crate::cli::Global;
use crate::cluster::{Cluster, wait};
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
    for name in &arguments.groups {
        let Err(failure) = wait(groups::delete(cluster.brokers(), name)) else {
            done.deleted.push(name.clone());
            continue;
        };
        match failure.code() {
            Some(ErrorCode::GroupIdNotFound) if arguments.if_exists => done.missing.push(name.clone()),
            Some(ErrorCode::GroupIdNotFound) => {
                let all = find::all(&mut cluster)?;
                failed = failed.or_else(|| Some(find::unknown(&all, name)));
            }
            _ => failed = failed.or(Some(failure)),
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
