//! `thalweg remote`: the object store, and the requests that backups and restores share.

pub(crate) mod backup;
mod jobs;
pub(crate) mod restore;
mod retention;
mod status;

use std::thread;
use std::time::Duration;

use clap::{Args, Subcommand};
use thalweg_admin::lists::only;
use thalweg_messages::admin::{AdminReply, AdminRequest};
use thalweg_messages::remote::{Job, Report, StoreReply, StoreRequest, StoreStatus};
use thalweg_protocol::ErrorCode;
use thalweg_text::escape::printable;
use thalweg_text::time::format_ms;
use thalweg_tools_base::consent::render;

use super::link::{connect, lines, unexpected};
use crate::cli::Global;
use crate::cluster::Cluster;
use crate::failure::Failure;
use crate::output::{Table, or_dash};
use crate::progress;
use crate::repeat::Repeat;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Show the store, the age of the newest cut, and each node's uploads
    Status(Repeat),
    /// Have every node write, read, list and delete in the store
    Check,
    /// List the clusters that have data in the store
    Clusters,
    /// List the cuts that a restore can go back to
    Cuts(backup::Of),
    /// List the running backups, verifications and restores
    Jobs,
    /// Stop one of those jobs
    Cancel(jobs::Cancel),
    /// Let the old records of restored topics expire
    ResumeRetention(retention::Arguments),
    /// Delete a lost cluster's cuts and backups, and its objects that no restored cluster needs
    Forget(Forget),
    /// Start over in a store that has lost this cluster's objects
    Reset,
    /// Declare that no other copy of this cluster uses its folder
    Claim,
    /// Give up the unnamed objects that a recovery or a claim has left in the store
    ExpireUnnamed,
}

#[derive(Debug, Args)]
pub(crate) struct Forget {
    /// The cluster's id or folder, as `thalweg remote clusters` shows them
    #[arg(allow_hyphen_values = true)]
    cluster: String,
    /// Even if it has given a sign of life in the last 10 minutes
    #[arg(long)]
    force: bool,
}

pub(crate) fn run(global: &Global, command: &Command) -> Result<(), Failure> {
    match command {
        Command::Status(repeat) => status::run(global, *repeat),
        Command::Check => status::check(global),
        Command::Clusters => clusters(global),
        Command::Cuts(of) => backup::cuts(global, of),
        Command::Jobs => jobs::list(global),
        Command::Cancel(arguments) => jobs::cancel(global, arguments),
        Command::ResumeRetention(arguments) => retention::resume(global, arguments),
        Command::Forget(Forget { cluster, force }) => {
            let job = Job::Forget { cluster: cluster.clone(), is_forced: *force };
            run_job(global, job, |_| "deleted that cluster's cuts and backups\n".to_owned())
        }
        Command::Claim => run_job(global, Job::Claim, |_| String::new()),
        Command::ExpireUnnamed => run_job(global, Job::ExpireUnnamed, |_| String::new()),
        Command::Reset => run_job(global, Job::Reset, |_| String::new()),
    }
}

pub(crate) fn ask(cluster: &mut Cluster, request: StoreRequest) -> Result<StoreReply, Failure> {
    store_reply(cluster.admin(&AdminRequest::Store(Box::new(request)))?)
}

fn store_reply(reply: AdminReply) -> Result<StoreReply, Failure> {
    match reply {
        AdminReply::Store(reply) => Ok(*reply),
        _ => Err(unexpected()),
    }
}

/// With `topic`, it has that topic's partitions.
pub(crate) fn status_of(cluster: &mut Cluster, topic: Option<&str>) -> Result<StoreStatus, Failure> {
    only(statuses_of(cluster, &[topic]))
}

/// Like [`status_of`], for each of these topics.
pub(crate) fn statuses_of(cluster: &mut Cluster, topics: &[Option<&str>]) -> Vec<Result<StoreStatus, Failure>> {
    let request = |topic: &Option<&str>| StoreRequest::Status { topic: topic.map(str::to_owned) };
    let requests: Vec<_> = topics.iter().map(|topic| AdminRequest::Store(Box::new(request(topic)))).collect();
    let statuses = cluster.admin_all(&requests).into_iter().map(|reply| match store_reply(reply?)? {
        StoreReply::Status(status) => Ok(status),
        _ => Err(unexpected()),
    });
    statuses.collect()
}

/// Waits for the job's end, and prints its report after `text`.
fn run_job(global: &Global, job: Job, text: impl FnOnce(&Report) -> String) -> Result<(), Failure> {
    emit(global, &await_job(global, job)?, text)
}

fn await_job(global: &Global, job: Job) -> Result<Report, Failure> {
    let mut cluster = connect(global)?;
    let StoreReply::Started(job) = ask(&mut cluster, StoreRequest::Start(job))? else { return Err(unexpected()) };
    loop {
        match ask(&mut cluster, StoreRequest::Poll { job }).map_err(explain_failed_poll)? {
            StoreReply::Running(doing) => progress::show(printable(&doing)),
            StoreReply::Report(report) => return Ok(report),
            _ => return Err(unexpected()),
        }
        thread::sleep(POLL_INTERVAL);
    }
}

/// An election or a lost connection leaves the job's outcome unknown.
fn explain_failed_poll(failure: Failure) -> Failure {
    if failure.code() == Some(ErrorCode::InvalidRequest) {
        return failure;
    }
    failure.and_hint("the job may go on: see `thalweg remote jobs` and `thalweg remote status` before you repeat it")
}

fn emit(global: &Global, report: &Report, text: impl FnOnce(&Report) -> String) -> Result<(), Failure> {
    // The losses of a backup include its faults.
    let problems = if report.losses.is_empty() { lines("! ", &report.faults) } else { render(&report.losses) };
    global.output().emit(report, |it| [text(it), lines("", &it.remarks), problems].concat())?;
    match report.faults.first() {
        Some(fault) => Err(Failure::new(format!("the store cannot be relied on: {}", printable(fault)))),
        None => Ok(()),
    }
}

fn clusters(global: &Global) -> Result<(), Failure> {
    let StoreReply::Clusters(folders) = ask(&mut connect(global)?, StoreRequest::Clusters)? else {
        return Err(unexpected());
    };
    global.output().emit(&folders, |folders| {
        let mut table = Table::new(["cluster", "folder", "newest cut", "backups", ""]);
        for it in folders {
            let (cut, own) = (or_dash(it.newest_cut_ms.map(format_ms)), if it.is_own { "this cluster" } else { "" });
            table.row([it.cluster.clone(), it.folder.clone(), cut, it.backups.to_string(), own.to_owned()]);
        }
        table.render()
    })
}
