//! The coordinators on a simulated host: a shard for each internal partition that it leads.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use futures::channel::oneshot;
use thalweg_coordinator::group::{Errand, GroupConfig, GroupShard, OFFSETS_TOPIC};
use thalweg_coordinator::share::{self, STATE_TOPIC as SHARE_TOPIC, ShareStateConfig, ShareStateShard};
use thalweg_coordinator::transaction::{
    Marking, OpenTransaction, STATE_TOPIC, TopicPartition, TransactionConfig, TransactionShard, TransactionStatus,
};
use thalweg_coordinator::{Effects, Now, ReplyKind, ReplyTo, Shard};
use thalweg_model::metadata::Command;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::records::Marker;
use thalweg_protocol::transaction::EndRequest;
use thalweg_protocol::{NodeId, PartitionIndex, ProducerId};
use thalweg_raft_types::GroupId;
use thalweg_replica::partition::PartitionRef;
use thalweg_replica::replication::ReplicaHost as _;
use thalweg_replica::shards::drive::{self, ShardHost};
use thalweg_replica::shards::{Answer, Coordinators, Hosted};

use super::draw::crowd::CHECK_INTERVAL_MS;
use super::faults::Fault;
use super::network::Payload;
use super::peers::PERIOD_TICKS;
use super::process::SimCore;

/// The timeout of a marker request, in ticks.
const MARKER_TICKS: u32 = 20;

/// The shards of one core.
#[derive(Default)]
pub(super) struct Shards {
    pub(super) groups: Coordinators<GroupShard>,
    pub(super) transactions: Coordinators<TransactionShard>,
    pub(super) shares: Coordinators<ShareStateShard>,
    /// The planted bug of links that matches [`Fault::UnfollowedForks`].
    pub(super) ignores_forks: Cell<bool>,
    /// Markers that others were asked to write.
    asked: RefCell<BTreeMap<u64, Asked>>,
    /// Markings of an earlier coordinator. Each waits until the image is current, which a feature of its own name
    /// shows.
    inherited: RefCell<Vec<Inherited>>,
}

/// Resolves to the result of a marker.
type Ending = futures::future::LocalBoxFuture<'static, Option<Result<(), ErrorCode>>>;

/// The awaited feature, and the marking.
type Inherited = (String, Rc<Hosted<TransactionShard>>, Marking);

/// Short intervals, so that a run has snapshots and pruning.
fn share_config() -> ShareStateConfig {
    ShareStateConfig {
        updates_per_snapshot: 4,
        cold_snapshot_interval_ms: 2_000,
        prune_interval_ms: 3_000,
        ..ShareStateConfig::default()
    }
}

fn group_config() -> GroupConfig {
    GroupConfig { offsets_retention_check_interval_ms: CHECK_INTERVAL_MS, ..GroupConfig::default() }
}

fn transaction_config() -> TransactionConfig {
    TransactionConfig {
        abort_interval_ms: CHECK_INTERVAL_MS,
        expiry_interval_ms: CHECK_INTERVAL_MS,
        ..TransactionConfig::default()
    }
}

struct Asked {
    hosted: Rc<Hosted<TransactionShard>>,
    marking: Marking,
    partition: TopicPartition,
    until: u32,
}

/// A request for a marker, to the partition's leader.
#[derive(Clone, Copy)]
pub(super) struct MarkerOrder {
    id: u64,
    pub(super) group: GroupId,
    end: EndRequest,
    marker: Marker,
}

/// The response to a [`MarkerOrder`].
#[derive(Clone, Copy)]
pub(super) struct MarkerFate {
    id: u64,
    result: Result<(), ErrorCode>,
}

impl ShardHost<GroupShard> for SimCore {
    fn coordinator_time(&self) -> Now {
        self.now()
    }

    fn partition_of(&self, hosted: &Hosted<GroupShard>) -> Option<PartitionRef> {
        self.partition(hosted.group)
    }

    fn run(&self, hosted: &Rc<Hosted<GroupShard>>, errand: Errand) {
        let (token, appended) = match errand {
            Errand::Offsets { token, batch, guard } => {
                (token, self.replicas.with(hosted.group, |partition| partition.append_offsets(self, &batch, guard)))
            }
            Errand::End { token, end, commit } => {
                let marker = if commit { Marker::Commit } else { Marker::Abort };
                (token, self.replicas.with(hosted.group, |it| it.end_transaction(self, &end, marker, self.timestamp())))
            }
        };
        let fate = appended.unwrap_or(Err(ErrorCode::NotLeaderOrFollower)).unwrap_or_else(|code| {
            let (sender, fate) = oneshot::channel();
            sender.send(Err(code)).unwrap();
            fate
        });
        hosted.queue_append(token, fate);
    }
}

impl ShardHost<ShareStateShard> for SimCore {
    fn coordinator_time(&self) -> Now {
        self.now()
    }

    fn partition_of(&self, hosted: &Hosted<ShareStateShard>) -> Option<PartitionRef> {
        self.partition(hosted.group)
    }

    fn run(&self, hosted: &Rc<Hosted<ShareStateShard>>, share::Errand::DeleteBefore(offset): share::Errand) {
        self.delete_records(hosted.group, offset);
    }
}

impl ShardHost<TransactionShard> for SimCore {
    fn coordinator_time(&self) -> Now {
        self.now()
    }

    fn partition_of(&self, hosted: &Hosted<TransactionShard>) -> Option<PartitionRef> {
        self.partition(hosted.group)
    }

    fn run(&self, hosted: &Rc<Hosted<TransactionShard>>, marking: Marking) {
        if marking.inherited {
            let feature = format!("known-to-{}", self.next_id());
            self.shards.inherited.borrow_mut().push((feature, Rc::clone(hosted), marking));
        } else {
            self.order_markers(hosted, &marking);
        }
    }
}

impl SimCore {
    fn order_markers(&self, hosted: &Rc<Hosted<TransactionShard>>, marking: &Marking) {
        let end = EndRequest {
            producer: marking.producer.id,
            epoch: marking.producer.epoch,
            coordinator_epoch: marking.coordinator_epoch,
            transaction_version: i8::try_from(marking.version.level()).unwrap(),
        };
        let marker = if marking.commit { Marker::Commit } else { Marker::Abort };
        let image = self.controller.image();
        for partition in &marking.partitions {
            let id = self.next_id();
            let until = self.clock.get().ticks + MARKER_TICKS;
            let (hosted, marking, partition) = (Rc::clone(hosted), marking.clone(), partition.clone());
            let info = image.topic(&partition.topic).and_then(|topic| topic.partition(PartitionIndex(partition.index)));
            self.shards.asked.borrow_mut().insert(id, Asked { hosted, marking, partition, until });
            match info.map(|info| info.group) {
                // Only the leader responds, and always through the network.
                Some(group) => self.tell_everybody(&Payload::Mark(MarkerOrder { id, group, end, marker })),
                None => self.say(self.birth.node, Payload::Marked(MarkerFate { id, result: Ok(()) })),
            }
        }
    }

    /// Starts the markings whose features have appeared in the image.
    fn order_inherited(&self) {
        let image = self.controller.image();
        let known: Vec<_> =
            self.shards.inherited.borrow_mut().extract_if(.., |(feature, ..)| image.feature(feature) > 0).collect();
        known.iter().for_each(|(_, hosted, marking)| self.order_markers(hosted, marking));
        let unknown = self.shards.inherited.borrow();
        if !unknown.is_empty() && self.clock.get().ticks.is_multiple_of(PERIOD_TICKS) {
            let levels = unknown.iter().map(|(feature, ..)| (feature.clone(), 1)).collect();
            self.tell_controller(vec![Command::SetFeatures { levels }]);
        }
    }

    /// The group of the one partition of an internal topic.
    pub(super) fn internal(&self, topic: &str) -> Option<GroupId> {
        self.image.borrow().topic(topic)?.partition(PartitionIndex(0)).map(|info| info.group)
    }

    /// Loads the shards of the partitions that this core serves, and runs their timers.
    pub(super) fn tick_shards(&self) {
        if let Some(group) = self.internal(OFFSETS_TOPIC).filter(|group| self.serves(*group)) {
            self.host(|shards| &shards.groups, group, || GroupShard::new(group_config(), self.next_id()));
        }
        if let Some(group) = self.internal(STATE_TOPIC).filter(|group| self.serves(*group)) {
            let epoch = || self.partition(group).unwrap().borrow().leader_epoch().0;
            self.host(
                |shards| &shards.transactions,
                group,
                || {
                    let mut shard = TransactionShard::new(transaction_config(), epoch());
                    shard.follow_forks(&self.metadata(), self.metadata().last_fork_of(group));
                    shard
                },
            );
        }
        if let Some(group) = self.internal(SHARE_TOPIC).filter(|group| self.serves(*group)) {
            self.host(|shards| &shards.shares, group, || ShareStateShard::new(share_config()));
        }
        self.order_inherited();
        self.show_forks();
        self.shards.groups.all().iter().for_each(|hosted| drive::tick(self, hosted));
        self.shards.shares.all().iter().for_each(|hosted| drive::tick(self, hosted));
        for hosted in self.shards.transactions.all() {
            hosted.shard.borrow_mut().follow_forks(&self.metadata(), self.metadata().last_fork_of(hosted.group));
            if hosted.shard.borrow().wants_producer_id() {
                // Two linked clusters have neighbouring seeds, and need different ids.
                let id = self.next_id() | (self.birth.seed & 1) << 44;
                hosted.shard.borrow_mut().supply(ProducerId(i64::try_from(id).unwrap()));
            }
            drive::tick(self, &hosted);
        }
        let now = self.clock.get().ticks;
        let late: Vec<u64> =
            self.shards.asked.borrow().iter().filter(|(_, asked)| asked.until < now).map(|(id, _)| *id).collect();
        for id in late {
            self.note_marked(MarkerFate { id, result: Err(ErrorCode::NotLeaderOrFollower) });
        }
    }

    pub(super) fn show_forks(&self) {
        if self.birth.fault != Fault::UnfollowedForks && !self.shards.ignores_forks.get() {
            let image = self.metadata();
            self.shards.groups.all().iter().for_each(|hosted| drive::show_forks(self, hosted, &image));
            self.shards.shares.all().iter().for_each(|hosted| drive::show_forks(self, hosted, &image));
        }
    }

    fn host<S: Shard>(&self, of: fn(&Shards) -> &Coordinators<S>, group: GroupId, open: impl FnOnce() -> S)
    where
        Self: ShardHost<S>,
    {
        if of(&self.shards).get(group).is_none() {
            let (hosted, queue) = of(&self.shards).host(group, open());
            let core = self.clone();
            self.spawn(async move {
                if drive::load(&core, &hosted).await {
                    drive::report_appends(&core, &hosted, queue).await;
                } else {
                    // Its log may be damaged. The next tick loads it again.
                    core.sleep(Duration::from_secs(1)).await;
                    of(&core.shards).forget(&hosted);
                }
            });
        }
    }

    /// This process does not lead the partition any more.
    pub(super) fn drop_shards(&self, group: GroupId) {
        if let Some(hosted) = self.shards.groups.remove(group) {
            drive::unload(self, &hosted);
        }
        if let Some(hosted) = self.shards.transactions.remove(group) {
            drive::unload(self, &hosted);
        }
        if let Some(hosted) = self.shards.shares.remove(group) {
            drive::unload(self, &hosted);
        }
    }

    /// Passes a request to a shard once it is loaded, and returns the receiver of the response.
    pub(super) fn ask<S: Shard, K: ReplyKind<Response = S::Response>>(
        &self,
        of: &Coordinators<S>,
        group: GroupId,
        handle: impl FnOnce(&mut S, ReplyTo<K>, Now) -> Effects<S> + 'static,
    ) -> Option<Answer<K>>
    where
        Self: ShardHost<S>,
    {
        let (core, hosted) = (self.clone(), of.get(group)?);
        let (token, answer) = hosted.expect();
        let asked = move |core: &Self, hosted: &Rc<Hosted<S>>| {
            let effects = handle(&mut hosted.shard.borrow_mut(), token, core.now());
            drive::act_on(core, hosted, effects);
        };
        if hosted.loaded.get() {
            asked(&core, &hosted);
        } else {
            self.spawn(async move {
                let mut seen = 0;
                while !hosted.loaded.get() {
                    seen = hosted.ready.wait(seen).await;
                }
                asked(&core, &hosted);
            });
        }
        Some(answer)
    }

    fn tell_everybody(&self, payload: &Payload) {
        super::run::HOSTS.into_iter().for_each(|node| self.say(node, payload.clone()));
    }

    /// Writes a marker where this process leads the partition.
    pub(super) fn write_marker(&self, from: NodeId, order: MarkerOrder) {
        let MarkerOrder { id, group, end, marker } = order;
        let (core, ending) = (self.clone(), self.end_transaction(group, end, marker));
        self.spawn(async move {
            if let Some(result) = ending.await {
                core.say(from, Payload::Marked(MarkerFate { id, result }));
            }
        });
    }

    /// Appends the marker at once. The result is `None` unless this process leads the partition.
    pub(super) fn end_transaction(&self, group: GroupId, end: EndRequest, marker: Marker) -> Ending {
        let Some(partition) = self.partition(group).filter(|partition| partition.borrow().serves()) else {
            return Box::pin(async { None });
        };
        if partition.borrow().log.borrow().descriptor().topic == OFFSETS_TOPIC {
            return self.end_transaction_of_groups(group, end, marker == Marker::Commit);
        }

        let appended = partition.borrow_mut().end_transaction(self, &end, marker, self.clock.get().wall);
        Box::pin(async move {
            Some(match appended {
                Ok(fate) => fate.await.unwrap_or(Err(ErrorCode::NotLeaderOrFollower)),
                Err(code) => Err(code),
            })
        })
    }

    /// The marker goes through the group shard, so that it takes effect after the shard's earlier appends.
    fn end_transaction_of_groups(&self, group: GroupId, end: EndRequest, commit: bool) -> Ending {
        let asked = self
            .ask(&self.shards.groups, group, move |shard, token, now| shard.end_transaction(end, commit, token, now));
        Box::pin(async move {
            let code = asked?.await.ok()?;
            Some(match ErrorCode::from_code(code).unwrap() {
                ErrorCode::None => Ok(()),
                ErrorCode::CoordinatorNotAvailable
                | ErrorCode::CoordinatorLoadInProgress
                | ErrorCode::NotCoordinator => Err(ErrorCode::NotLeaderOrFollower),
                code => Err(code),
            })
        })
    }

    pub(super) async fn statuses(
        &self,
        group: GroupId,
        open: &[OpenTransaction],
    ) -> Option<Vec<Option<TransactionStatus>>> {
        let hosted = self.shards.transactions.get(group).filter(|_| !self.is_paused.get())?;
        self.replicas.prove_leadership(group).await.ok()?;
        hosted.shard.borrow().statuses(open).ok()
    }

    /// Passes the result of a marker to the coordinator.
    pub(super) fn note_marked(&self, fate: MarkerFate) {
        let asked = self.shards.asked.borrow_mut().remove(&fate.id);
        if let Some(Asked { hosted, marking, partition, .. }) = asked {
            let marked = vec![(partition, fate.result)];
            let effects = hosted.shard.borrow_mut().marked(&marking, marked, self.now());
            drive::act_on(self, &hosted, effects);
        }
    }
}
