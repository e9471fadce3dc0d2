//! `thalweg remote jobs` and `thalweg remote cancel`

use clap::Args;
use thalweg_messages::remote::{ListedJob, StoreReply, StoreRequest};

use super::{ask, emit};
use crate::cli::Global;
use crate::commands::link::{connect, time, unexpected};
use crate::failure::Failure;
use crate::output::Table;

#[derive(Debug, Args)]
pub(crate) struct Cancel {
    /// The job's number, as `thalweg remote jobs` shows it
    job: u64,
}

pub(super) fn running(global: &Global) -> Result<Vec<ListedJob>, Failure> {
    match ask(&mut connect(global)?, StoreRequest::Jobs)? {
        StoreReply::Jobs(jobs) => Ok(jobs),
        _ => Err(unexpected()),
    }
}

pub(super) fn list(global: &Global) -> Result<(), Failure> {
    global.output().emit(&running(global)?, |jobs| {
        let mut table = Table::new(["job", "command", "running for", "progress"]);
        for job in jobs {
            table.row([job.job.to_string(), job.command.clone(), time(job.age_ms), job.progress.clone()]);
        }
        if jobs.is_empty() { "no job is running\n".to_owned() } else { table.render() }
    })
}

pub(super) fn cancel(global: &Global, &Cancel { job }: &Cancel) -> Result<(), Failure> {
    match ask(&mut connect(global)?, StoreRequest::Cancel { job })? {
        StoreReply::Report(report) => emit(global, &report, |_| format!("cancelled the job {job}\n")),
        _ => Err(unexpected()),
    }
}
