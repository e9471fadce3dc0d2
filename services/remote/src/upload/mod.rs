//! A node's uploads, for the partitions that it leads.
//!
//! - **Invariant:** an object is recorded only in the term in which its upload began.
//! - **Invariant:** from before its upload until after its entry is proposed, an object is in [`Uploader::in_flight`].
//!
//! So an object that a listing has shown, and that no current leader reports afterwards, is never used again.

mod audit;
mod catalog;
mod plan;
mod refresh;
mod save;
mod segments;
mod tenure;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::{Duration, Instant};

use thalweg_protocol::{KafkaOffset, LeaderEpoch};
use thalweg_raft_types::remote::{ObjectId, RemoteChange, SegmentList};
use thalweg_raft_types::{GroupId, Limit};
use thalweg_replica::orders::remote::{Done, Order, Standing};
use thalweg_service::cluster::Cluster as _;
use tokio::sync::{Mutex, Semaphore};

pub(crate) use self::audit::Auditor;
pub(crate) use self::catalog::Wish;
use self::plan::{Freshness, Step, next_step};
use self::tenure::{Tenure, Tenures};
use crate::bucket::{File, Kind};
use crate::limits::{POLL_INTERVAL, RETRY_MAX, RETRY_MIN, SEGMENTS_PER_ENTRY_MAX};
use crate::node::Shared;
use crate::point::Point;
use crate::{Error, Result, Site};

pub(crate) struct Uploader<S> {
    shared: Rc<Shared<S>>,
    in_flight: RefCell<BTreeSet<ObjectId>>,
    /// The partitions whose lists a task is changing.
    busy: RefCell<BTreeSet<GroupId>>,
    failed: RefCell<BTreeMap<GroupId, Failure>>,
    /// One permit for each object in memory.
    objects: Semaphore,
    /// The folder whose mark this node has seen.
    checked: Cell<Option<u64>>,
    seed: Mutex<Option<(u64, Rc<Point>)>>,
    tenures: Tenures,
    catalog: RefCell<Option<catalog::Preparation>>,
}

struct Failure {
    next_attempt: Instant,
    /// The pause before that attempt.
    pause: Duration,
    error: Error,
}

/// Removes an item from its set.
pub(crate) struct Member<'a, T: Ord>(&'a RefCell<BTreeSet<T>>, T);

impl<T: Ord> Drop for Member<'_, T> {
    fn drop(&mut self) {
        self.0.borrow_mut().remove(&self.1);
    }
}

impl<S: Site> Uploader<S> {
    pub(crate) fn new(shared: Rc<Shared<S>>) -> Self {
        Self {
            objects: Semaphore::new(shared.sizes.uploads),
            shared,
            in_flight: RefCell::default(),
            busy: RefCell::default(),
            failed: RefCell::default(),
            checked: Cell::default(),
            seed: Mutex::default(),
            tenures: Tenures::default(),
            catalog: RefCell::default(),
        }
    }

    pub(crate) fn used_bytes(&self) -> usize {
        (self.shared.sizes.uploads - self.objects.available_permits()) * self.shared.sizes.object_bytes
    }

    /// Starts a task for each of these partitions that has work and no task.
    pub(crate) fn start_due(self: &Rc<Self>, led: &[Standing]) {
        let (site, groups) = (&self.shared.site, led.iter().map(|it| it.group).collect::<BTreeSet<_>>());
        let due: Vec<_> = led.iter().filter(|it| self.step(it).is_some()).collect();
        let due_groups: BTreeSet<_> = due.iter().map(|it| it.group).collect();
        self.failed.borrow_mut().retain(|group, _| due_groups.contains(group));
        self.tenures.keep_only(&groups);
        if led.iter().all(|leader| !leader.awaits_seed()) {
            self.seed.try_lock().into_iter().for_each(|mut seed| *seed = None);
        }

        for standing in due {
            let is_paused =
                self.failed.borrow().get(&standing.group).is_some_and(|failure| site.now() < failure.next_attempt);
            if !is_paused && !self.busy.borrow().contains(&standing.group) {
                site.spawn(Rc::clone(self).work_on(standing.clone()));
            }
        }

        let failed = self.failed.borrow();
        let problem = failed.values().next().map(|first| format!("{} partitions wait: {}", failed.len(), first.error));
        self.shared.tell("uploads", problem);
    }

    fn step(&self, standing: &Standing) -> Option<Step> {
        let has_cuts = self.shared.site.settings().remote.cut_interval.is_some();
        next_step(standing, &self.shared.sizes, has_cuts, self.freshness(standing))
    }

    fn tenure<T>(&self, leader: &Standing, visit: impl FnOnce(&mut Tenure) -> T) -> T {
        self.tenures.with(leader, self.shared.site.now(), visit)
    }

    fn freshness(&self, leader: &Standing) -> Freshness {
        if !leader.is_compacted_locally() {
            return Freshness::Fresh;
        }
        self.tenure(leader, |tenure| tenure.freshness(leader, self.shared.site.now()))
    }

    fn name_of(&self, leader: &Standing) -> String {
        match self.shared.site.image().groups.get(&leader.group) {
            Some((topic, index)) => format!("{topic}-{index}"),
            None => "a deleted partition".to_owned(),
        }
    }

    async fn await_lock(&self, leader: &Standing) -> Result<Member<'_, GroupId>> {
        loop {
            if let Some(lock) = self.lock(leader.group) {
                return Ok(lock);
            }
            self.shared.site.sleep(POLL_INTERVAL).await;
            self.ask(leader, Order::Look).await?;
        }
    }

    /// Excludes other changes of the partition's list. `None` while another task has the lock.
    pub(crate) fn lock(&self, group: GroupId) -> Option<Member<'_, GroupId>> {
        let is_free = self.busy.borrow_mut().insert(group);
        is_free.then(|| Member(&self.busy, group))
    }

    async fn work_on(self: Rc<Self>, seen: Standing) {
        let Some(_lock) = self.lock(seen.group) else { return };
        let work = async {
            let mut standing = self.ask(&seen, Order::Look).await?;
            while let Some(step) = self.step(&standing) {
                let is_upload = matches!(step, Step::Upload { .. } | Step::Refresh);
                self.take(&standing, step).await?;
                // A round may be waiting for the partition.
                if is_upload {
                    break;
                }
                standing = self.ask(&seen, Order::Look).await?;
            }
            Ok(())
        };
        let outcome: Result<()> = work.await;

        let mut failed = self.failed.borrow_mut();
        let pause = failed.remove(&seen.group).map_or(RETRY_MIN, |last| (2 * last.pause).min(RETRY_MAX));
        if let Err(error) = outcome
            && !matches!(error, Error::Moved)
        {
            failed.insert(seen.group, Failure { next_attempt: self.shared.site.now() + pause, pause, error });
        }
    }

    async fn take(&self, standing: &Standing, step: Step) -> Result<()> {
        match step {
            Step::Seed(seed) => self.plant(standing, seed).await,
            Step::Record(change) => self.record(standing, change).await,
            Step::EndTiering => {
                self.ask(standing, Order::MoveStart(standing.local_start)).await?;
                self.record(standing, RemoteChange::Tiering(false)).await
            }
            Step::Upload { up_to, objects } => self.upload(standing, up_to, objects).await,
            Step::Refresh => self.refresh(standing, &BTreeSet::new()).await,
        }
    }

    async fn ask(&self, leader: &Standing, order: Order) -> Result<Standing> {
        match self.shared.site.ask_leader(leader.group, leader.term, order).await? {
            Done::Standing(standing) => Ok(*standing),
            _ => Err(Error::unexpected_reply()),
        }
    }

    async fn list(&self, leader: &Standing) -> Result<SegmentList> {
        match self.shared.site.ask_leader(leader.group, leader.term, Order::List).await? {
            Done::List(list) => Ok(list),
            _ => Err(Error::unexpected_reply()),
        }
    }

    pub(crate) async fn record(&self, leader: &Standing, change: RemoteChange) -> Result<()> {
        let after = self.ask(leader, Order::Record(change.clone())).await?;
        self.shared.journal.note(&self.shared.site.image(), &after, &change);
        crate::recovery::note_change(&self.shared, &after);
        Ok(())
    }

    /// Gives a restored partition its remote segments.
    async fn plant(&self, standing: &Standing, seed: u64) -> Result<()> {
        let mut cached = self.seed.lock().await;
        let point = match cached.as_ref().filter(|(number, _)| *number == seed) {
            Some((_, point)) => Rc::clone(point),
            None => Rc::new(self.shared.read_point(&File::new(self.shared.owner()?, Kind::Seeds, seed)).await?),
        };
        *cached = Some((seed, Rc::clone(&point)));
        drop(cached);
        let image = self.shared.site.image();
        let (name, index) = image.groups.get(&standing.group).ok_or(Error::Moved)?;
        let topic = point.topics.iter().find(|topic| topic.name == **name);
        let lacks = || Error::Invalid(format!("the seed lacks {name}-{index}"));
        let saved = topic.and_then(|topic| topic.partitions.get(index.0 as usize)).ok_or_else(lacks)?;
        let per_entry = Limit::SegmentsPerEntry.for_demand(saved.segments.extents().len(), SEGMENTS_PER_ENTRY_MAX);
        for change in saved.segments.changes(per_entry) {
            self.record(standing, change).await?;
        }
        let epochs = saved.epochs.iter().map(|(epoch, offset)| (LeaderEpoch(*epoch), KafkaOffset(*offset))).collect();
        self.record(standing, RemoteChange::Restored { log_start: KafkaOffset(saved.start), epochs }).await
    }
}
