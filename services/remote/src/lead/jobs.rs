//! Operators' jobs. They run side by side, and those that change the store queue for their turn.

use std::cell::{Cell, RefCell, RefMut};
use std::future::poll_fn;
use std::rc::Rc;
use std::time::Instant;

use futures::FutureExt as _;
use thalweg_messages::remote::{Job, ListedJob, Report, StoreReply, StoreRequest};
use thalweg_service::cluster::Cluster as _;
use thalweg_service::tasks::Task;

use super::Lead;
use super::restore::{Scope, Wanted};
use crate::limits::{JOB_PATIENCE, RETRY_MIN};
use crate::{Error, Result, Site};

/// The limit is for each command, so that verifications cannot keep a restore out.
const RUNNING_PER_COMMAND_MAX: usize = 4;
/// This many ended jobs keep their outcomes.
const ENDED_MAX: usize = 16;

#[derive(Clone, Copy, PartialEq, Eq)]
struct JobId(u64);

#[derive(Default)]
pub(super) struct Jobs {
    running: RefCell<Vec<Running>>,
    /// Oldest first.
    ended: RefCell<Vec<Ended>>,
    /// The job whose future is being polled. Code that jobs share with rounds thus needs no handle to show progress.
    polled: Cell<Option<JobId>>,
}

struct Running {
    id: JobId,
    command: &'static str,
    began: Instant,
    progress: String,
    can_cancel: bool,
    _task: Task,
}

struct Ended {
    id: JobId,
    outcome: Result<Report>,
}

impl Jobs {
    /// Stops all jobs.
    pub(super) fn clear(&self) {
        self.running.take();
        self.ended.take();
    }

    /// Called by a job before a change that it must finish.
    pub(super) fn forbid_cancelling(&self) {
        if let Some(mut job) = self.caller() {
            job.can_cancel = false;
        }
    }

    fn caller(&self) -> Option<RefMut<'_, Running>> {
        self.find(self.polled.get()?)
    }

    fn find(&self, id: JobId) -> Option<RefMut<'_, Running>> {
        RefMut::filter_map(self.running.borrow_mut(), |jobs| jobs.iter_mut().find(|job| job.id == id)).ok()
    }

    fn end(&self, id: JobId, outcome: Result<Report>) {
        self.running.borrow_mut().retain(|job| job.id != id);

        let mut ended = self.ended.borrow_mut();
        if ended.len() == ENDED_MAX {
            ended.remove(0);
        }
        ended.push(Ended { id, outcome });
    }

    fn poll(&self, id: JobId) -> Result<StoreReply> {
        if let Some(job) = self.find(id) {
            return Ok(StoreReply::Running(job.progress.clone()));
        }
        if let Some(job) = self.ended.borrow().iter().find(|job| job.id == id) {
            return job.outcome.clone().map(StoreReply::Report);
        }
        let hint = "a restore that had begun goes on, as `thalweg remote status` shows; repeat any other job";
        Err(Error::Invalid(format!("the controller's leader has changed during the job: {hint}")))
    }

    fn cancel(&self, id: JobId) -> Result<StoreReply> {
        let unknown = || Error::Invalid(format!("no job {} is running; `thalweg remote jobs` lists them", id.0));
        if !self.find(id).ok_or_else(unknown)?.can_cancel {
            return Err(Error::Invalid("the job has begun a change that it must finish; wait for its end".to_owned()));
        }
        self.end(id, Err(Error::Invalid("the job was cancelled".to_owned())));
        Ok(StoreReply::Report(Report::default()))
    }

    fn list(&self, now: Instant) -> Vec<ListedJob> {
        let listed = |job: &Running| ListedJob {
            job: job.id.0,
            command: job.command.to_owned(),
            age_ms: (now - job.began).as_millis() as u64,
            progress: job.progress.clone(),
        };
        self.running.borrow().iter().map(listed).collect()
    }
}

const fn command_of(job: &Job) -> &'static str {
    match job {
        Job::CreateBackup { .. } => "backup create",
        Job::DeleteBackup { .. } => "backup delete",
        Job::Verify { .. } => "backup verify",
        Job::RestoreCluster { .. } => "cluster restore",
        Job::RestoreTopic { .. } => "topic restore",
        Job::Forget { .. } => "remote forget",
        Job::Reset => "remote reset",
        Job::Claim => "remote claim",
        Job::ExpireUnnamed => "remote expire-unnamed",
    }
}

impl<S: Site> Lead<S> {
    pub(crate) fn answer(self: Rc<Self>, request: StoreRequest) -> Result<StoreReply> {
        match request {
            StoreRequest::Start(job) => self.start_job(job),
            StoreRequest::Poll { job } => self.jobs.poll(JobId(job)),
            StoreRequest::Cancel { job } => self.jobs.cancel(JobId(job)),
            StoreRequest::Jobs => Ok(StoreReply::Jobs(self.jobs.list(self.shared.site.now()))),
            _ => Err(Error::Invalid("the request concerns no job".to_owned())),
        }
    }

    fn start_job(self: Rc<Self>, job: Job) -> Result<StoreReply> {
        let site = &self.shared.site;
        let command = command_of(&job);
        let alike = self.jobs.running.borrow().iter().filter(|job| job.command == command).count();
        if alike >= RUNNING_PER_COMMAND_MAX {
            let hint = "wait, or see `thalweg remote jobs` and `thalweg remote cancel`";
            return Err(Error::Invalid(format!("{alike} jobs of `{command}` are running, which is the limit; {hint}")));
        }

        let id = JobId(u64::from(site.unique_id().as_u64_pair().1 as u32));
        let can_cancel = !matches!(
            job,
            Job::DeleteBackup { .. } | Job::Forget { .. } | Job::Reset | Job::Claim | Job::ExpireUnnamed
        );
        let task = Task::spawn(&**site, Rc::clone(&self).run_job(id, job));
        let progress = "starting".to_owned();
        self.jobs.running.borrow_mut().push(Running {
            id,
            command,
            began: site.now(),
            progress,
            can_cancel,
            _task: task,
        });
        Ok(StoreReply::Started(id.0))
    }

    async fn run_job(self: Rc<Self>, id: JobId, job: Job) {
        let mut work = self.carry_out(job).boxed_local();
        let marked = poll_fn(|context| {
            self.jobs.polled.set(Some(id));
            let poll = work.poll_unpin(context);
            self.jobs.polled.set(None);
            poll
        });
        self.jobs.end(id, marked.await);
    }

    async fn carry_out(&self, job: Job) -> Result<Report> {
        match job {
            Job::CreateBackup { name } => self.create_backup(name).boxed_local().await,
            Job::DeleteBackup { name } => self.delete_backup(&name).await,
            Job::Verify { source, reads_records } => self.verify(&source, reads_records).boxed_local().await,
            Job::RestoreCluster { source, is_dry } => {
                self.restore(Wanted { source, scope: Scope::Cluster }, is_dry).boxed_local().await
            }
            Job::RestoreTopic { source, topic, name, is_dry } => {
                let scope = Scope::Topic { saved_name: topic, restored_name: name };
                self.restore(Wanted { source, scope }, is_dry).boxed_local().await
            }
            Job::Forget { cluster, is_forced } => self.forget(&cluster, is_forced).await,
            Job::Reset => self.reset().await,
            Job::Claim => self.claim().await,
            Job::ExpireUnnamed => self.expire_unnamed().await,
        }
    }

    /// Sets the progress of the calling job. Outside a job it does nothing.
    pub(super) fn show(&self, progress: impl Into<String>) {
        if let Some(mut job) = self.jobs.caller() {
            job.progress = progress.into();
        }
    }

    /// Repeats an attempt that fails for a passing reason.
    pub(super) async fn patiently<T>(&self, mut attempt: impl AsyncFnMut() -> Result<T>) -> Result<T> {
        let site = &self.shared.site;
        let mut failing_since = None;
        loop {
            match attempt().boxed_local().await {
                Err(error)
                    if error.is_passing() && site.now() < *failing_since.get_or_insert(site.now()) + JOB_PATIENCE =>
                {
                    self.show(format!("trying again: {error}"));
                    site.sleep(RETRY_MIN).await;
                }
                outcome => return outcome,
            }
        }
    }
}
