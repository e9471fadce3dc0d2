//! The work of the controller's leader: rounds at an interval, and operators' jobs between them.
//!
//! A round or a job that relies on an object, or deletes one, begins with a command that gives it the cluster's
//! *token*, and checks at its end that it still has it. So a deposed leader's work never overlaps its successor's.

mod backup;
pub(crate) mod check;
mod collect;
pub(crate) mod folders;
mod prepare;
mod restore;
mod round;

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use thalweg_model::metadata::{Command, RemoteCommand};
use thalweg_protocol::remote::{Job, Report, StoreReply, StoreRequest};
use thalweg_service::cluster::Cluster as _;
use thalweg_service::tasks::{Task, unless};
use tokio::sync::{Mutex, Notify};
use uuid::Uuid;

use self::collect::Collector;
use crate::bucket::{Kind, mark_path};
use crate::limits::{JOB_PATIENCE, RETRY_MAX, RETRY_MIN, SCAN_INTERVAL};
use crate::node::Shared;
use crate::{Error, Result, Site};

pub(crate) struct Lead<S> {
    shared: Rc<Shared<S>>,
    pub(crate) began: std::time::Instant,
    /// Held during a round.
    collector: Mutex<Collector>,
    /// Ends a periodic round, because a job needs its turn.
    job_waits: Notify,
    job: RefCell<Option<Running>>,
    /// The folder of the last attempt to adopt one. An interrupted attempt may have marked it in the store.
    candidate: Cell<Option<u64>>,
}

struct Running {
    number: u64,
    progress: String,
    outcome: Option<Result<Report>>,
    _task: Task,
}

/// One holder's time with the token.
#[derive(Clone, Copy)]
struct Turn {
    owner: u64,
    round: u64,
    token: Uuid,
}

impl<S: Site> Lead<S> {
    pub(crate) fn new(shared: Rc<Shared<S>>) -> Self {
        Self {
            began: shared.site.now(),
            shared,
            collector: Mutex::default(),
            job_waits: Notify::new(),
            job: RefCell::default(),
            candidate: Cell::default(),
        }
    }

    pub(crate) fn resign(&self) {
        self.job.take();
        self.shared.cut_ms.set(None);
        ["cuts", "collections", "backups"].into_iter().for_each(|subject| self.shared.tell(subject, None));
    }

    pub(crate) async fn run(self: Rc<Self>) {
        let (site, mut pause) = (&self.shared.site, RETRY_MIN);
        loop {
            let (mut collector, began) = (self.collector.lock().await, site.now());
            let outcome = unless(self.job_waits.notified(), self.work(&mut collector)).await;
            drop(collector);
            let interval = || {
                let settings = &site.settings().remote;
                settings.cut_interval.unwrap_or(settings.collection_interval).max(SCAN_INTERVAL)
            };
            match outcome {
                Some(Err(error)) => {
                    // A single failure is usual while leaders change.
                    if pause > 2 * RETRY_MIN {
                        self.shared.tell("cuts", Some(error.to_string()));
                    }
                    site.sleep(pause).await;
                    pause = (2 * pause).min(RETRY_MAX).min(interval().max(4 * RETRY_MIN));
                }
                Some(Ok(())) => {
                    self.shared.tell("cuts", None);
                    pause = RETRY_MIN;
                    // The interval may be changed meanwhile.
                    while site.now() < began + interval() {
                        site.sleep((began + interval() - site.now()).min(SCAN_INTERVAL)).await;
                    }
                }
                None => {}
            }
        }
    }

    async fn work(&self, collector: &mut Collector) -> Result<()> {
        let shared = &self.shared;
        let owner = match shared.owner() {
            Ok(owner) => owner,
            Err(_) => self.adopt().await?,
        };
        if shared.cut_ms.get().is_none() {
            let cuts = shared.bucket.files(owner, Kind::Cuts).await?;
            shared.cut_ms.set(folders::date_of_newest(shared, &cuts).await);
        }
        if let Some(seed) = shared.site.image().remote.restoring {
            self.finish_restore(seed).await?;
        }
        let scheduled = self.scheduled_backup(collector);
        let saves = shared.site.settings().remote.cut_interval.is_some() || scheduled.is_some();
        if let Some((cut, point)) = self.round(collector, saves).await?
            && let Some(name) = scheduled
        {
            shared.tell(
                "backups",
                self.keep_scheduled(collector, &cut, &point, name).await.err().map(|error| error.to_string()),
            );
        }
        Ok(())
    }

    /// Gives the cluster a folder, instead of its present one if it has any.
    async fn adopt(&self) -> Result<u64> {
        let (site, bucket) = (&self.shared.site, &self.shared.bucket);
        let (remote, (high, low)) = (site.image().remote.clone(), site.unique_id().as_u64_pair());
        let unused = self.candidate.get().filter(|it| remote.owner != Some(*it) && !remote.lost.contains(it));
        // It fits a JSON number.
        let (owner, replaces) = (unused.unwrap_or((high.rotate_left(20) ^ low) & ((1 << 53) - 1)), remote.owner);
        self.candidate.set(Some(owner));
        bucket.put(&mark_path(owner), vec![site.cluster_id().into()]).await?;
        site.submit(vec![RemoteCommand::Adopt { owner, replaces }.into()]).await?;
        self.shared.cut_ms.set(None);
        self.shared.owner()
    }

    async fn begin(&self) -> Result<Turn> {
        let (site, token) = (&self.shared.site, self.shared.site.unique_id());
        site.submit(vec![RemoteCommand::Begin { token, now_ms: site.date_ms().unsigned_abs() }.into()]).await?;
        let remote = site.image().remote.clone();
        if remote.restoring.is_some() {
            return Err(Error::Unavailable("a restore is in progress".to_owned()));
        }
        let turn = Turn { owner: self.shared.owner()?, round: remote.round, token };
        (remote.token == token).then_some(turn).ok_or_else(overtaken)
    }

    /// Fails if another turn has begun.
    async fn confirm(&self, turn: Turn) -> Result<()> {
        self.shared.site.submit(vec![Command::nothing()]).await?;
        (self.shared.site.image().remote.token == turn.token).then_some(()).ok_or_else(overtaken)
    }

    pub(crate) fn answer(self: Rc<Self>, request: StoreRequest) -> Result<StoreReply> {
        let mut current = self.job.borrow_mut();
        match (request, &*current) {
            (StoreRequest::Start(_), Some(Running { outcome: None, progress, .. })) => {
                Err(Error::Invalid(format!("another job is running ({progress}); try again after it")))
            }
            (StoreRequest::Start(job), _) => {
                let (number, lead) = (self.shared.site.unique_id().as_u64_pair().1 as u32 as u64, Rc::clone(&self));
                let task = Task::spawn(&*self.shared.site, async move {
                    let outcome = lead.carry_out(job).await;
                    if let Some(job) = lead.job.borrow_mut().as_mut() {
                        job.outcome = Some(outcome);
                    }
                });
                *current = Some(Running { number, progress: "starting".to_owned(), outcome: None, _task: task });
                Ok(StoreReply::Started(number))
            }
            (StoreRequest::Poll { job }, Some(running)) if running.number == job => match &running.outcome {
                Some(outcome) => outcome.clone().map(StoreReply::Report),
                None => Ok(StoreReply::Running(running.progress.clone())),
            },
            _ => {
                let hint = "a restore that had begun goes on, as `thalweg remote status` shows; repeat any other job";
                Err(Error::Invalid(format!("the controller's leader has changed during the job: {hint}")))
            }
        }
    }

    fn show(&self, progress: impl Into<String>) {
        if let Some(job) = self.job.borrow_mut().as_mut().filter(|job| job.outcome.is_none()) {
            job.progress = progress.into();
        }
    }

    async fn take_turn(&self) -> Result<tokio::sync::MutexGuard<'_, Collector>> {
        let (collector, ()) = futures::join!(self.collector.lock(), async { self.job_waits.notify_waiters() });
        if self.shared.owner().is_err() {
            self.adopt().await?;
        }
        Ok(collector)
    }

    /// Repeats an attempt that fails for a passing reason.
    async fn patiently<T>(&self, mut attempt: impl AsyncFnMut() -> Result<T>) -> Result<T> {
        let (site, mut failing_since) = (&self.shared.site, None);
        loop {
            match attempt().await {
                Err(error @ (Error::Unavailable(_) | Error::Moved))
                    if site.now() < *failing_since.get_or_insert(site.now()) + JOB_PATIENCE =>
                {
                    self.show(format!("trying again: {error}"));
                    site.sleep(RETRY_MIN).await;
                }
                outcome => return outcome,
            }
        }
    }

    async fn carry_out(&self, job: Job) -> Result<Report> {
        match job {
            Job::CreateBackup { name } => self.create_backup(name).await,
            Job::DeleteBackup { name } => self.delete_backup(&name).await,
            Job::Verify { source, reads_records } => self.verify(&source, reads_records).await,
            Job::RestoreCluster { source, is_dry } => self.restore(&source, None, is_dry).await,
            Job::RestoreTopic { source, topic, name, is_dry } => {
                self.restore(&source, Some((&topic, &name)), is_dry).await
            }
            Job::Forget { cluster, is_forced } => self.forget(&cluster, is_forced).await,
            Job::Reset => self.reset().await,
        }
    }
}

fn overtaken() -> Error {
    Error::Unavailable("another node has taken over the work on the store".to_owned())
}
