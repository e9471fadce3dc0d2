//! The work of the controller's leader: cuts, collections, signs of life and operators' jobs, side by side.
//!
//! A round or a job that relies on an object, or deletes one, begins with a command that gives it the cluster's
//! *token*, and checks at its end that it still has it. So a deposed leader's work never overlaps its successor's.

mod backup;
pub(crate) mod check;
pub(crate) mod collect;
mod ending;
pub(crate) mod folders;
mod jobs;
pub(crate) mod restore;
mod round;
mod schedule;
pub(crate) mod signs;

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::FutureExt as _;
use thalweg_model::config::Config;
use thalweg_model::metadata::{ClusterImage, Command, RemoteCommand};
use thalweg_raft_types::GroupId;
use thalweg_service::cluster::Cluster as _;
use thalweg_service::tasks::unless;
use tokio::sync::{Mutex, MutexGuard, Notify};
use uuid::Uuid;

use self::collect::{Collector, DeletedBackups};
use self::ending::Objection;
use self::signs::Signer;
use crate::layout::{File, Kind, mark_path};
use crate::limits::{RETRY_MAX, RETRY_MIN, SCAN_INTERVAL};
use crate::node::Shared;
use crate::point::Point;
use crate::settings::RemoteSettings;
use crate::{Error, Result, Site};

/// The problems that only the controller's leader has.
const SUBJECTS: [&str; 10] = [
    "cuts",
    round::PARTIAL_CUTS,
    "backups",
    schedule::SUBJECT,
    "collections",
    "expiries",
    "sweeps",
    "listings",
    collect::KEPT_UNNAMED,
    "signs of life",
];
/// Well below the time after which `thalweg remote forget` takes a cluster for dead.
const SIGN_INTERVAL_MAX: Duration = Duration::from_secs(60);

pub(crate) struct Lead<S> {
    shared: Rc<Shared<S>>,
    pub(crate) began: Instant,
    /// Held during a turn.
    turns: Mutex<()>,
    /// Ends a periodic round, because a job needs its turn.
    job_waits: Notify,
    rotation: schedule::Rotation,
    jobs: jobs::Jobs,
    deleted_backups: DeletedBackups,
    /// The partitions that the last cut lacks. A periodic cut does not wait for them again.
    troubled: RefCell<BTreeSet<GroupId>>,
    /// The folder of the last attempt to adopt one. An interrupted attempt may have marked it in the store.
    candidate: Cell<Option<u64>>,
}

/// Paces one periodic task, and tells its failures.
struct Routine {
    subject: &'static str,
    interval: fn(&Config) -> Duration,
    began: Instant,
    retry_pause: Duration,
}

/// Identifies one turn. The next turn replaces the token in the metadata, which fences this one.
#[derive(Clone, Copy)]
struct FencingToken {
    owner: u64,
    round: u64,
    token: Uuid,
}

impl Routine {
    const fn new(subject: &'static str, interval: fn(&Config) -> Duration, began: Instant) -> Self {
        Self { subject, interval, began, retry_pause: RETRY_MIN }
    }

    /// Waits until the next attempt is due.
    async fn rest<S: Site>(&mut self, shared: &Shared<S>, outcome: Result<()>) {
        let site = &shared.site;
        let interval = || (self.interval)(&site.settings()).max(SCAN_INTERVAL);
        if let Err(error) = outcome {
            // A single failure is usual while leaders change.
            if self.retry_pause > 2 * RETRY_MIN {
                shared.tell(self.subject, Some(error.to_string()));
            }
            site.sleep(self.retry_pause).await;
            self.retry_pause = (2 * self.retry_pause).min(RETRY_MAX).min(interval().max(4 * RETRY_MIN));
        } else {
            shared.tell(self.subject, None);
            self.retry_pause = RETRY_MIN;
            // The interval may be changed meanwhile.
            while site.now() - self.began < interval() {
                site.sleep(interval().saturating_sub(site.now() - self.began).min(SCAN_INTERVAL)).await;
            }
        }
        self.began = site.now();
    }
}

impl<S: Site> Lead<S> {
    pub(crate) fn new(shared: Rc<Shared<S>>) -> Self {
        Self {
            began: shared.site.now(),
            shared,
            turns: Mutex::default(),
            job_waits: Notify::new(),
            rotation: schedule::Rotation::default(),
            jobs: jobs::Jobs::default(),
            deleted_backups: DeletedBackups::default(),
            troubled: RefCell::default(),
            candidate: Cell::default(),
        }
    }

    pub(crate) fn resign(&self) {
        self.jobs.clear();
        self.shared.cut_ms.set(None);
        SUBJECTS.into_iter().for_each(|subject| self.shared.tell(subject, None));

        let mut gauges = self.shared.gauges.borrow_mut();
        gauges.unnamed_objects = 0;
        gauges.unnamed_bytes = 0;
    }

    pub(crate) async fn run(self: Rc<Self>) {
        futures::join!(
            self.run_cuts().boxed_local(),
            self.run_signs().boxed_local(),
            self.run_rotation().boxed_local(),
            self.run_collections().boxed_local()
        );
    }

    async fn run_cuts(&self) {
        let mut routine = Routine::new("cuts", round_interval, self.began);
        loop {
            if let Some(outcome) = unless(self.job_waits.notified(), self.cut_if_due()).await {
                routine.rest(&self.shared, outcome).await;
            }
        }
    }

    async fn run_signs(&self) {
        let mut routine = Routine::new("signs of life", sign_interval, self.began);
        let mut signer = Signer::default();
        loop {
            let outcome = signer.sign(&self.shared, self.await_folder().await).await;
            routine.rest(&self.shared, outcome).await;
        }
    }

    async fn run_collections(&self) {
        let mut routine = Routine::new("collections", round_interval, self.began);
        let mut collector = None;
        loop {
            let outcome = self.collect(&mut collector).await;
            routine.rest(&self.shared, outcome).await;
        }
    }

    async fn await_folder(&self) -> u64 {
        loop {
            if let Ok(owner) = self.shared.owner() {
                return owner;
            }
            self.shared.site.sleep(SCAN_INTERVAL).await;
        }
    }

    async fn collect(&self, kept: &mut Option<Collector>) -> Result<()> {
        let owner = self.await_folder().await;
        if self.shared.site.image().remote.restoring.is_some() {
            return Ok(());
        }

        let collector = match kept.take() {
            Some(collector) if collector.owner == owner => collector,
            _ => Collector::load(&self.shared, owner).await?,
        };
        kept.insert(collector).pass(self).await
    }

    /// Also adopts a folder, and finishes an earlier leader's restore.
    async fn cut_if_due(&self) -> Result<()> {
        let _exclusive = self.turns.lock().await;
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

        let scheduled = self.scheduled_backup().await?;
        if shared.site.settings().remote.cut_interval.is_none() && scheduled.is_none() {
            return self.note_end_of_cuts().await;
        }

        let fencing = self.begin().await?;
        let (cut, point) = self.take_cut(fencing, round::CUT_PATIENCE).await?;
        if let Some(name) = scheduled {
            let kept = self.keep(&cut, &point, name).await;
            if kept.is_ok() {
                self.rotation.note_addition();
            }
            shared.tell("backups", kept.err().map(|error| error.to_string()));
        }
        Ok(())
    }

    /// Keeps the nodes from reporting an ageing cut once cuts are switched off on all of them.
    async fn note_end_of_cuts(&self) -> Result<()> {
        self.shared.tell(round::PARTIAL_CUTS, None);
        let is_noted = self.shared.site.image().remote.cut_interval_ms().is_some();
        match Objection::find(&self.shared).await {
            // A node that is down is no problem of a cluster without cuts.
            None | Some(Objection::Silent { .. }) if !is_noted => Ok(()),
            Some(objection) => Err(objection.into()),
            None => {
                let token = self.begin().await?.token;
                Ok(self.shared.site.submit(vec![RemoteCommand::NoteCut { token, cut: None }.into()]).await?)
            }
        }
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

    async fn begin(&self) -> Result<FencingToken> {
        let (site, token) = (&self.shared.site, self.shared.site.unique_id());
        site.submit(vec![RemoteCommand::Begin { token, now_ms: site.date_ms().unsigned_abs() }.into()]).await?;
        let remote = site.image().remote.clone();
        if remote.restoring.is_some() {
            return Err(Error::Unavailable("a restore is in progress".to_owned()));
        }
        let fencing = FencingToken { owner: self.shared.owner()?, round: remote.round, token };
        (remote.token == token).then_some(fencing).ok_or_else(overtaken)
    }

    /// Fails if another turn has begun.
    async fn confirm(&self, fencing: FencingToken) -> Result<()> {
        (current_image(&self.shared).await?.remote.token == fencing.token).then_some(()).ok_or_else(overtaken)
    }

    async fn take_turn(&self) -> Result<MutexGuard<'_, ()>> {
        let (exclusive, ()) = futures::join!(self.turns.lock(), async { self.job_waits.notify_waiters() });
        if self.shared.owner().is_err() {
            self.adopt().await?;
        }
        Ok(exclusive)
    }

    /// Also releases their objects.
    async fn delete_backups(&self, backups: &[File]) -> Result<()> {
        for backup in backups {
            self.deleted_backups.delete(&self.shared, backup).await?;
        }
        Ok(())
    }

    /// Returns false if a folder with objects of the cut is read-only.
    async fn hold(&self, fencing: FencingToken, point: &Point) -> Result<bool> {
        collect::holds::hold(&self.shared, fencing, point).await
    }
}

fn round_interval(config: &Config) -> Duration {
    config.remote.cut_interval.unwrap_or(config.service::<RemoteSettings>().collection_interval)
}

fn sign_interval(config: &Config) -> Duration {
    round_interval(config).min(SIGN_INTERVAL_MAX)
}

/// The metadata, with all that was committed before this call.
async fn current_image<S: Site>(shared: &Shared<S>) -> Result<Arc<ClusterImage>> {
    shared.site.submit(vec![Command::nothing()]).await?;
    Ok(shared.site.image())
}

fn overtaken() -> Error {
    Error::Unavailable("another node has taken over the work on the store".to_owned())
}
