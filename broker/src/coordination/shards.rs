//! Driving the shards of a core, whatever they coordinate: loading them from their partitions, proposing what they append,
//! keeping time.

use std::rc::Rc;

use futures::channel::mpsc;
use thalweg_coordinator::group::GroupShard;
use thalweg_coordinator::share::ShareStateShard;
use thalweg_coordinator::transaction::TransactionShard;
use thalweg_coordinator::{Effects, ReplyToken, Shard};
use thalweg_model::limits::{DEADLINE_INTERVAL_MIN, SHARD_RETRY_INTERVAL};
use thalweg_protocol::TimestampMs;
use thalweg_protocol::error::ErrorCode;
use thalweg_raft_types::GroupId;
use thalweg_reactor::sleep;

use crate::cores::Core;
use crate::partition::PartitionRef;
use crate::shards::drive::ShardHost;
use crate::shards::{Coordinators, Hosted, PendingAppend, drive};

/// A kind of shard that a core hosts.
pub trait Kind: Shard {
    /// It has things to do that nobody asks for.
    const ACTS_BY_ITSELF: bool = false;

    /// Those of a core.
    fn of(core: &Core) -> &Coordinators<Self>;

    /// A shard to be loaded from a partition that this core leads.
    fn open(core: &Core, group: GroupId) -> Self;

    /// Carries out what the shard asks for besides answers and writes.
    fn run(core: &Rc<Core>, hosted: &Rc<Hosted<Self>>, errand: Self::Errand);
}

impl<S: Kind> ShardHost<S> for Rc<Core> {
    fn coordinator_time(&self) -> TimestampMs {
        Core::now(self)
    }

    fn partition_of(&self, hosted: &Hosted<S>) -> Option<PartitionRef> {
        self.partition(hosted.group)
    }

    fn run(&self, hosted: &Rc<Hosted<S>>, errand: S::Errand) {
        S::run(self, hosted, errand);
    }

    fn note_deadline(&self, hosted: &Hosted<S>) {
        S::of(self).alarm.set(hosted.shard.borrow().next_deadline());
    }
}

impl Core {
    /// Has the shard of a partition handle an event, and gives the answer once there is one.
    pub async fn ask_shard<S: Kind>(
        self: Rc<Self>,
        group: GroupId,
        handle: impl FnOnce(&mut S, ReplyToken, TimestampMs) -> Effects<S>,
    ) -> Result<S::Response, ErrorCode> {
        let hosted = self.shard::<S>(group).await?;
        let (token, answer) = hosted.expect();
        let effects = handle(&mut hosted.shard.borrow_mut(), token, self.now());
        self.act_on(&hosted, effects);
        // What needs no waiting (a rebalance delay of 0, for one) does not wait for housekeeping either.
        self.tick_shard(&hosted);
        answer.await.map_err(|_| ErrorCode::NotCoordinator)
    }

    /// The shard of a partition, loaded.
    pub async fn shard<S: Kind>(self: &Rc<Self>, group: GroupId) -> Result<Rc<Hosted<S>>, ErrorCode> {
        let hosted = self.host_shard::<S>(group)?;
        let mut seen = 0;
        while !hosted.loaded.get() {
            seen = hosted.ready.wait(seen).await;
        }
        Ok(hosted)
    }

    /// The shard of a partition; begins to load it if it is not here yet.
    pub(super) fn host_shard<S: Kind>(self: &Rc<Self>, group: GroupId) -> Result<Rc<Hosted<S>>, ErrorCode> {
        if let Some(hosted) = S::of(self).get(group) {
            return Ok(hosted);
        }
        let serves = self.with_partition(group, |partition| partition.serves());
        if serves != Some(true) {
            return Err(ErrorCode::NotCoordinator);
        }
        let (hosted, queue) = S::of(self).host(group, S::open(self, group));
        thalweg_reactor::spawn(Rc::clone(self).load_shard(Rc::clone(&hosted), queue)).detach();
        Ok(hosted)
    }

    async fn load_shard<S: Kind>(self: Rc<Self>, hosted: Rc<Hosted<S>>, queue: mpsc::UnboundedReceiver<PendingAppend>) {
        if drive::load(&self, &hosted).await {
            drive::report_appends(&self, &hosted, queue).await;
        } else {
            // Whoever asks then has it read again.
            sleep(SHARD_RETRY_INTERVAL).await;
            S::of(&self).forget(&hosted);
            if S::ACTS_BY_ITSELF {
                // Or nobody leads here any more.
                let _ = self.host_shard::<S>(hosted.group);
            }
        }
    }

    pub(super) fn act_on<S: Kind>(self: &Rc<Self>, hosted: &Rc<Hosted<S>>, effects: Effects<S>) {
        drive::act_on(self, hosted, effects);
    }

    /// Has each shard do what it has to as soon as that is due.
    pub(crate) fn watch_deadlines(self: &Rc<Self>) {
        self.in_background(Rc::clone(self).run_deadlines::<GroupShard>());
        self.in_background(Rc::clone(self).run_deadlines::<TransactionShard>());
        self.in_background(Rc::clone(self).run_deadlines::<ShareStateShard>());
        self.in_background(Rc::clone(self).run_holds());
    }

    async fn run_deadlines<S: Kind>(self: Rc<Self>) {
        loop {
            S::of(&self).alarm.wait(|| self.now()).await;
            self.tick_all::<S>();
            // What is due again at once lets others have their turns.
            sleep(DEADLINE_INTERVAL_MIN).await;
            for hosted in S::of(&self).all().into_iter().filter(|hosted| hosted.loaded.get()) {
                self.note_deadline(&hosted);
            }
        }
    }

    fn tick_all<S: Kind>(self: &Rc<Self>) {
        for hosted in S::of(self).all() {
            self.tick_shard(&hosted);
        }
    }

    pub(super) fn tick_shard<S: Kind>(self: &Rc<Self>, hosted: &Rc<Hosted<S>>) {
        drive::tick(self, hosted);
    }

    /// The partition leaves this core: everybody who waits for what it coordinates is told.
    pub(crate) fn drop_shards(self: &Rc<Self>, group: GroupId) {
        self.drop_shard::<GroupShard>(group);
        self.drop_shard::<TransactionShard>(group);
        self.drop_shard::<ShareStateShard>(group);
        self.drop_shares(group);
    }

    fn drop_shard<S: Kind>(self: &Rc<Self>, group: GroupId) {
        if let Some(hosted) = S::of(self).remove(group) {
            drive::unload(self, &hosted);
        }
    }

    /// The settings of the partition's topic may be others now.
    pub(crate) fn reconfigure_shards(&self, group: GroupId) {
        self.reconfigure_shard::<GroupShard>(group);
        self.reconfigure_shard::<TransactionShard>(group);
        self.reconfigure_shard::<ShareStateShard>(group);
    }

    fn reconfigure_shard<S: Kind>(&self, group: GroupId) {
        if let Some(hosted) = S::of(self).get(group) {
            hosted.shard.borrow_mut().set_batch_size_max(self.batch_size_max_bytes(group));
        }
    }

    /// What the partition's topic takes: its `max.message.bytes`.
    pub(super) fn batch_size_max_bytes(&self, group: GroupId) -> usize {
        let of_topic = self.with_partition(group, |partition| partition.config.max_message_bytes);
        of_topic.unwrap_or_else(|| self.config().topic_config_default().max_message_bytes)
    }
}
