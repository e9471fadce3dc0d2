//! A link's work on the partitions that this node leads and this thread copies. Each has one task, which is replaced
//! when its job changes.

mod aside;
mod backlog;
mod copied;
mod cursor;
mod fetcher;
mod follow;
mod gaps;
mod lacking_keys;
mod lag;
mod scan;
mod trim;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Instant;

use futures::future::join;
use thalweg_client::metadata;
use thalweg_messages::link::{End, MetadataVersion, PartitionStatus, Problem, Stage, Stop};
use thalweg_model::metadata::{ClusterImage, Command, LinkChange, Mirror, MirrorPartition};
use thalweg_protocol::{KafkaOffset, LeaderEpoch, NodeId};
use thalweg_raft_types::GroupId;
use thalweg_replica::orders::mirror::{Done, Order, Position};
use thalweg_service::tasks::{Task, unless};
use tokio::sync::Notify;
use uuid::Uuid;

use self::backlog::Backlog;
use self::fetcher::{Budget, Fetchers};
pub(crate) use self::follow::is_purged;
use self::lag::Lag;
pub(crate) use self::scan::{Scan, marker_of};
use crate::fork::{self, Log as _, Side};
use crate::life::is_other_topic;
use crate::limits::{RETRY_MAX, RETRY_MIN, SOURCE_LEADERS_INTERVAL, SUPERVISION_INTERVAL};
use crate::node::Running;
use crate::{Error, Result, Share, Site, SourceCluster as _, remote};

pub(crate) struct Copier<S: Site> {
    run: Rc<Running<S>>,
    led: RefCell<BTreeMap<GroupId, Led>>,
    /// The source's topics, by the names of their mirrors. A missing one is `None`.
    sighted: RefCell<BTreeMap<Arc<str>, Option<metadata::Topic>>>,
    /// Raised when the source's leaders may have changed.
    outdated: Notify,
    fetchers: Fetchers,
    budget: Budget,
    share: Share,
}

struct Led {
    replica: Rc<Replica>,
    job: Option<(Job, Task)>,
}

/// A mirror's partition in one leader epoch.
struct Replica {
    group: GroupId,
    epoch: LeaderEpoch,
    topic: Arc<str>,
    topic_id: Uuid,
    index: i32,
    status: RefCell<PartitionStatus>,
    lag: RefCell<Lag>,
    /// `None` until the partition is copied as a compacted one.
    backlog: Cell<Option<Backlog>>,
    /// The source has skipped offsets. It is then copied as a compacted one, whatever the present policy says.
    has_gaps: Cell<bool>,
    /// The log start in the metadata, if cuts decide it.
    settled_start: Cell<i64>,
    /// Raised when the task may have something to append.
    news: Notify,
}

#[derive(Clone, PartialEq, Eq, Debug)]
enum Job {
    Follow(follow::Route),
    /// Nothing can be fetched, perhaps for a reason worth telling.
    Wait(Option<&'static str>),
    /// Only this cluster has the partition.
    Idle,
    Stop(Stop),
    Rest(Stage),
    /// With the beginning of the copy, because a later one may have the same end.
    Trim(Stage, trim::Goal, MetadataVersion),
}

impl<S: Site> Copier<S> {
    pub(crate) fn new(run: Rc<Running<S>>, share: Share) -> Self {
        Self {
            budget: Budget::new(share.meter(run.link.id, run.link.spec.bandwidth, run.site.now())),
            run,
            led: RefCell::default(),
            sighted: RefCell::default(),
            outdated: Notify::new(),
            fetchers: Fetchers::default(),
            share,
        }
    }

    pub(crate) async fn run(self: Rc<Self>) {
        /// The tasks refer to the copier.
        struct Ending<S: Site>(Rc<Copier<S>>);
        impl<S: Site> Drop for Ending<S> {
            fn drop(&mut self) {
                drop((self.0.led.take(), self.0.fetchers.take()));
            }
        }
        let _ending = Ending(Rc::clone(&self));
        join(self.supervise(), self.sight()).await;
    }

    /// Of all threads.
    pub(crate) fn received_bytes(&self) -> u64 {
        self.budget.meter.received_bytes()
    }

    pub(crate) fn partitions(&self) -> BTreeMap<String, Vec<PartitionStatus>> {
        let (mut all, now) = (BTreeMap::<_, Vec<_>>::new(), self.run.site.now());
        for Led { replica, job } in self.led.borrow().values() {
            let (mut status, lag) = (replica.status.borrow().clone(), replica.lag.borrow());
            status.source_end = lag.source_end();
            if !matches!(job, Some((Job::Idle | Job::Rest(_) | Job::Trim(..), _))) {
                (status.lag_bytes, status.lag_ms) = (lag.bytes(), lag.time(now).as_millis() as u64);
                status.is_undated = lag.is_undated();
            }
            all.entry(replica.topic.to_string()).or_default().push(status);
        }
        all
    }

    async fn supervise(self: &Rc<Self>) {
        let site = &self.run.site;
        loop {
            // A leader acts only on metadata that is newer than its election. It could otherwise copy into a partition
            // that an earlier leader has sealed, or rewind one that is promoted.
            let has_elected = self.note_leaders(&site.image());
            if !has_elected || self.run.note(Problem::Metadata, site.submit(vec![Command::nothing()]).await).is_some() {
                self.assign_jobs(&site.image());
            }
            site.pause(SUPERVISION_INTERVAL).await;
        }
    }

    /// Returns whether a replica has no job yet.
    fn note_leaders(&self, image: &ClusterImage) -> bool {
        let (me, now) = (Some(NodeId(self.run.site.node())), self.run.site.now());
        let (mut before, mut led, mut partitions) = (self.led.take(), BTreeMap::new(), 0);
        let mut led_by_node = 0;
        for (topic, _) in image.mirrors(self.run.name()) {
            partitions += topic.partitions.len();
            for (info, index) in topic.partitions.iter().zip(0..) {
                let leader = info.leadership.leader();
                led_by_node += usize::from(leader.node == me);
                if leader.node == me && self.share.copies(self.run.link.id, info.group) {
                    let known = before.remove(&info.group).filter(|known| known.replica.epoch == leader.epoch);
                    let elected = || Replica::new((info.group, leader.epoch), (&topic.name, topic.id), index, now);
                    led.insert(info.group, known.unwrap_or_else(|| Led { replica: Rc::new(elected()), job: None }));
                }
            }
        }
        self.budget.set_share(self.run.link.spec.bandwidth, led_by_node, partitions);
        let has_elected = led.values().any(|led| led.job.is_none());
        self.led.replace(led);
        has_elected
    }

    fn assign_jobs(self: &Rc<Self>, image: &ClusterImage) {
        for Led { replica, job } in self.led.borrow_mut().values_mut() {
            let Some(topic) = image.topic_by_id(replica.topic_id) else { continue };
            let Some(mirror) = &topic.mirror else { continue };
            let Some(known) = mirror.partitions.get(replica.index as usize) else { continue };
            if replica.settled_start.replace(known.settled_start) != known.settled_start {
                replica.news.notify_one();
            }
            let due = self.job(replica, mirror, known, mirror.settings.as_ref().unwrap_or(&topic.configs));
            if job.as_ref().is_none_or(|(job, _)| *job != due) {
                replica.begin(&due);
                let work = Rc::clone(self).work(Rc::clone(replica), due.clone());
                *job = Some((due, Task::spawn(&self.run.site, work)));
            }
        }
    }

    /// `settings` are those of the source, as far as the link has copied them.
    fn job(
        &self,
        replica: &Replica,
        mirror: &Mirror,
        known: &MirrorPartition,
        settings: &BTreeMap<String, String>,
    ) -> Job {
        match mirror.stage {
            Stage::Returning | Stage::Cutting => {
                let starts_over = known.starts_over && mirror.stage == Stage::Returning;
                let is_archive = !self.run.link.spec.follows.log_start;
                let goal = trim::Goal { end: known.end, starts_over, source_end: known.may_skip_to, is_archive };
                return Job::Trim(mirror.stage, goal, mirror.began);
            }
            Stage::Sealed | Stage::Abandoned | Stage::Promoted => return Job::Rest(mirror.stage),
            Stage::Following | Stage::Draining if known.stop.is_some() => return Job::Wait(None),
            Stage::Following | Stage::Draining => {}
        }
        let sighted = self.sighted.borrow();
        let topic = match sighted.get(&replica.topic) {
            Some(Some(topic)) => topic,
            Some(None) => return Job::Wait(Some("the source lacks the topic, or hides it from the link's user")),
            None => {
                self.outdated.notify_one();
                return Job::Wait(None);
            }
        };
        if is_other_topic(topic.id, mirror.source_id) {
            return Job::Stop(Stop::Recreated);
        }
        match topic.partitions.get(replica.index as usize).map(|it| (it.leader, it.leader_epoch)) {
            Some((Some(broker), epoch)) => {
                let skipping = follow::Skipping::of(&topic.name, mirror, known);
                Job::Follow(follow::Route {
                    broker,
                    epoch,
                    topic_id: topic.id,
                    skipping,
                    has_returned: mirror.has_returned,
                    tombstone_setting: settings.get(follow::TOMBSTONE_SETTING).cloned(),
                })
            }
            // A partition that only the old site had stays empty after a failback.
            None if mirror.has_returned && known.may_skip_to < 0 => Job::Idle,
            _ => {
                self.outdated.notify_one();
                Job::Wait(Some("the source's partition has no leader"))
            }
        }
    }

    /// Repeats the job until it is done.
    async fn work(self: Rc<Self>, replica: Rc<Replica>, mut job: Job) {
        let (site, mut backoff) = (&self.run.site, RETRY_MIN);
        loop {
            let began = site.now();
            let outcome = match &job {
                Job::Follow(route) => self.follow(&replica, route).await,
                Job::Wait(_) | Job::Idle => replica.look(site, Order::Follow { source_epoch: -1 }).await.map(drop),
                Job::Stop(stop) => self.stop(&replica, stop).await,
                Job::Rest(stage) => replica.look(site, Order::Rest(*stage)).await.map(drop),
                Job::Trim(stage, goal, _) => trim::trim(site, &replica, *stage, *goal).await,
            };
            match outcome {
                Ok(()) => break,
                Err(Error::Stopped(stop)) => job = Job::Stop(stop),
                Err(Error::Moved) => {}
                Err(error) => replica.status.borrow_mut().problem = Some(error.to_string()),
            }
            backoff = if site.now() - began > RETRY_MAX { RETRY_MIN } else { RETRY_MAX.min(backoff * 2) };
            site.sleep(backoff).await;
        }
        let mut status = replica.status.borrow_mut();
        (status.finished, status.problem) = match job {
            Job::Rest(stage) | Job::Trim(stage, ..) => (Some(stage), None),
            Job::Wait(reason) => (None, reason.map(str::to_owned)),
            Job::Follow(_) | Job::Idle | Job::Stop(_) => (None, None),
        };
    }

    /// The copy notices a loss at its own end, but cuts and forks need the first record that the source has lost.
    async fn follow(self: &Rc<Self>, replica: &Rc<Replica>, route: &follow::Route) -> Result<()> {
        let outcome = follow::follow(self, replica, route).await;
        if let Err(Error::Stopped(stop)) = &outcome
            && let Some(noticed) = stop.lost_from()
        {
            replica.status.borrow_mut().confirmed_epoch = None;
            let fork = match self.find_fork(replica, route, KafkaOffset(noticed)).await {
                Ok(fork) => fork,
                Err(error) if self.would_notice_again(replica, route).await => return Err(error),
                Err(_) => KafkaOffset(noticed),
            };
            if fork.0 < noticed {
                return Err(Error::Stopped(match *stop {
                    Stop::Truncated { end, source_end, .. } => Stop::Truncated { end, source_end, fork: Some(fork.0) },
                    _ => Stop::Diverged { offset: fork.0 },
                }));
            }
        }
        outcome
    }

    /// Without leader epochs, a copy goes on as soon as the source has grown beyond its end.
    async fn would_notice_again(&self, replica: &Replica, route: &follow::Route) -> bool {
        let Some(source_epoch) = route.epoch else { return false };
        let position = replica.look(&self.run.site, Order::Follow { source_epoch }).await;
        position.is_ok_and(|position| !cursor::Cursor::new(position.end.offset, position.last).is_confirmed())
    }

    async fn find_fork(&self, replica: &Replica, route: &follow::Route, noticed: KafkaOffset) -> Result<KafkaOffset> {
        let Running { site, source, link, .. } = &*self.run;
        let source_name = link.source_name(&replica.topic);
        let own = site.own();
        let ours = Side::read_partition(&own, &replica.topic, replica.index).await?;
        let theirs = Side::read_partition(source, source_name, replica.index).await?;

        let mirror = ours.log(&replica.topic, replica.index as usize).ok_or(Error::Moved)?;
        let original = theirs.log(source_name, replica.index as usize).ok_or(Error::Moved)?;
        let found = fork::find(&mirror, &original, Some(noticed)).await?;
        let own_extent = mirror.extent();
        if found > original.extent().start || found <= own_extent.start {
            return Ok(found);
        }

        // The source has deleted the records before it, so the fork may be lower. In doubt, nothing is shared.
        let recorded = match mirror.batch_at(own_extent.end.plus(-1)).await? {
            Some(last) => remote::fork_after(source, link, route.topic_id, replica.index, last.leader_epoch).await?,
            None => None,
        };
        Ok(recorded.map_or(own_extent.start, |recorded| found.min(KafkaOffset(recorded))))
    }

    async fn stop(&self, replica: &Replica, stop: &Stop) -> Result<()> {
        let (link, topic, partition) = (self.run.name(), &*replica.topic, replica.index);
        tracing::error!(link, topic, partition, reason = %stop, "a link stops copying a partition");
        let change = LinkChange::Stop { id: replica.topic_id, partition, stop: stop.clone() };
        self.run.site.submit(vec![change.into()]).await?;
        // The job ends when the metadata has the stop. It goes on here only if an operator has resumed it at once.
        self.run.site.sleep(RETRY_MAX).await;
        self.led.borrow_mut().get_mut(&replica.group).into_iter().for_each(|led| led.job = None);
        Ok(())
    }

    /// The first thread looks at all, so that a node reports an unreachable source before it leads a partition.
    fn mirrors_to_sight(&self, image: &ClusterImage) -> Vec<Arc<str>> {
        let led = self.led.borrow();
        let copying = image.mirrors(self.run.name()).filter(|(_, mirror)| mirror.stage.is_copying());
        let wanted = copying.filter(|(topic, _)| {
            self.share.is_first() || topic.partitions.iter().any(|info| led.contains_key(&info.group))
        });
        wanted.map(|(topic, _)| Arc::clone(&topic.name)).collect()
    }

    /// Keeps the source's leaders current.
    async fn sight(&self) {
        let Running { site, source, link, .. } = &*self.run;
        loop {
            let mirrors = self.mirrors_to_sight(&site.image());
            let names: Vec<&str> = mirrors.iter().map(|name| link.source_name(name)).collect();
            let found = if names.is_empty() { Ok(Vec::new()) } else { source.topics(Some(&names)).await };
            if let Some(found) = self.run.note(Problem::Source, found) {
                let mut found: BTreeMap<_, _> = found.into_iter().map(|topic| (topic.name.clone(), topic)).collect();
                let sighted = mirrors.iter().map(|name| (Arc::clone(name), found.remove(link.source_name(name))));
                self.sighted.replace(sighted.collect());
            }
            site.sleep(2 * SUPERVISION_INTERVAL).await;
            unless(site.sleep(SOURCE_LEADERS_INTERVAL), self.outdated.notified()).await;
        }
    }
}

impl Replica {
    fn new(
        (group, epoch): (GroupId, LeaderEpoch),
        (topic, topic_id): (&Arc<str>, Uuid),
        index: i32,
        now: Instant,
    ) -> Self {
        Self {
            group,
            epoch,
            topic: Arc::clone(topic),
            topic_id,
            index,
            status: RefCell::new(PartitionStatus { partition: index, ..PartitionStatus::default() }),
            lag: RefCell::new(Lag::new(now)),
            backlog: Cell::default(),
            has_gaps: Cell::new(false),
            settled_start: Cell::default(),
            news: Notify::new(),
        }
    }

    fn begin(&self, job: &Job) {
        let mut status = self.status.borrow_mut();
        status.finished = None;
        if matches!(job, Job::Rest(_) | Job::Trim(..)) {
            status.problem = None;
        }
        if matches!(job, Job::Trim(..)) {
            status.confirmed_epoch = None;
        }
    }

    /// The partition as the source has described it last, if that is still on this route.
    fn source_of<S: Site>(&self, copier: &Copier<S>, route: &follow::Route) -> Result<metadata::Topic> {
        let sighted = copier.sighted.borrow();
        let topic = sighted
            .get(&self.topic)
            .and_then(Option::as_ref)
            .filter(|topic| topic.id == route.topic_id)
            .ok_or(Error::Moved)?;
        let partition =
            topic.partitions.get(self.index as usize).filter(|partition| partition.leader_epoch == route.epoch);
        Ok(metadata::Topic {
            name: topic.name.clone(),
            id: topic.id,
            internal: false,
            partitions: vec![partition.ok_or(Error::Moved)?.clone()],
        })
    }

    async fn order(&self, site: &impl Site, order: Order) -> Result<Done> {
        site.order(self.group, self.epoch, order).await
    }

    async fn look(&self, site: &impl Site, order: Order) -> Result<Position> {
        let Done::Position(position) = self.order(site, order).await? else { return Err(Error::unexpected_reply()) };
        self.note_end(position.end);
        self.status.borrow_mut().log_start = position.log_start;
        Ok(position)
    }

    fn note_end(&self, end: End) {
        self.status.borrow_mut().end = Some(end);
        self.lag.borrow_mut().note_copy(end.offset);
    }
}
