//! Drives a core's shards of all kinds: loading, appends and timers.

use std::rc::Rc;

use futures::channel::mpsc;
use thalweg_coordinator::group::GroupShard;
use thalweg_coordinator::share::ShareStateShard;
use thalweg_coordinator::transaction::TransactionShard;
use thalweg_coordinator::{Effects, Now, ReplyKind, ReplyTo, Shard};
use thalweg_model::limits::{DEADLINE_INTERVAL_MIN, SHARD_RETRY_INTERVAL};
use thalweg_protocol::error::ErrorCode;
use thalweg_raft_types::GroupId;
use thalweg_reactor::{join_all, sleep};
use thalweg_replica::partition::PartitionRef;
use thalweg_replica::shards::drive::{self, ShardHost};
use thalweg_replica::shards::{Coordinators, Hosted, PendingAppend};

use crate::cores::Core;

/// A kind of shard that a core hosts.
pub trait Kind: Shard {
    /// Whether the shard has work without any request, and so must stay loaded.
    const ACTS_BY_ITSELF: bool = false;

    /// The core's shards of this kind.
    fn of(core: &Core) -> &Coordinators<Self>;

    /// Creates an empty shard for a partition that this core leads.
    fn open(core: &Core, group: GroupId) -> Self;

    /// Starts the work that a newly loaded shard needs.
    fn note_loaded(_core: &Core, _hosted: &Rc<Hosted<Self>>) {}

    /// Executes an effect other than a reply or an append.
    fn run(core: &Core, hosted: &Rc<Hosted<Self>>, errand: Self::Errand);
}

impl<S: Kind> ShardHost<S> for Core {
    fn coordinator_time(&self) -> Now {
        Core::now(self)
    }

    fn read_memory(&self) -> Option<&thalweg_reactor::Budget> {
        Some(&self.budgets.reads.shards)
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
    /// Passes a request to a partition's shard, and waits for the response.
    ///
    /// The response waits for a proof of leadership, which takes a round trip between nodes. Join several such calls
    /// instead of awaiting them one by one.
    pub async fn ask_shard<S: Kind, K: ReplyKind<Response = S::Response>>(
        self,
        group: GroupId,
        handle: impl FnOnce(&mut S, ReplyTo<K>, Now) -> Effects<S>,
    ) -> Result<K::Body, ErrorCode> {
        let hosted = self.loaded_shard::<S>(group).await?;
        self.ask_loaded(hosted, handle).await
    }

    /// Like [`Self::ask_shard`], for the result of [`Self::loaded_shard`]. No other task runs before `handle`.
    pub async fn ask_loaded<S: Kind, K: ReplyKind<Response = S::Response>>(
        self,
        hosted: Rc<Hosted<S>>,
        handle: impl FnOnce(&mut S, ReplyTo<K>, Now) -> Effects<S>,
    ) -> Result<K::Body, ErrorCode> {
        let (token, answer) = hosted.expect();
        let effects = handle(&mut hosted.shard.borrow_mut(), token, self.now());
        self.act_on(&hosted, effects);
        // Timers that are already due, such as a rebalance delay of 0, run at once.
        self.tick_shard(&hosted);
        answer.await.map_err(|_| ErrorCode::NotCoordinator)
    }

    /// Returns the shard of a partition, for a read. It has all that any coordinator had acknowledged before the call.
    ///
    /// The proof of that takes a round trip between nodes, so join several such calls.
    pub async fn shard<S: Kind>(&self, group: GroupId) -> Result<Rc<Hosted<S>>, ErrorCode> {
        let hosted = self.loaded_shard::<S>(group).await?;
        self.replicas.prove_leadership(group).await.map_err(|_| ErrorCode::NotCoordinator)?;
        Ok(hosted)
    }

    /// Like [`Self::shard`], for a list that spans shards. Clients ask each node for such a list, and repeat that only
    /// after COORDINATOR_LOAD_IN_PROGRESS.
    pub async fn shards<S: Kind>(&self, groups: &[GroupId]) -> Result<Vec<Rc<Hosted<S>>>, ErrorCode> {
        let shards = join_all(groups.iter().map(|group| self.shard::<S>(*group))).await;
        shards.into_iter().map(|shard| shard.map_err(|_| ErrorCode::CoordinatorLoadInProgress)).collect()
    }

    /// Returns the shard of a partition after it has loaded, and has followed the forks in this core's image. It may have a successor already.
    pub async fn loaded_shard<S: Kind>(&self, group: GroupId) -> Result<Rc<Hosted<S>>, ErrorCode> {
        let hosted = self.host_shard::<S>(group)?;
        drive::show_forks(self, &hosted, &self.image());
        drive::await_ready(&hosted).await;
        Ok(hosted)
    }

    /// Returns the shard of a partition, and starts loading it if necessary.
    pub(super) fn host_shard<S: Kind>(&self, group: GroupId) -> Result<Rc<Hosted<S>>, ErrorCode> {
        if let Some(hosted) = S::of(self).get(group) {
            return Ok(hosted);
        }
        let serves = self.with_partition(group, |partition| partition.serves());
        if serves != Some(true) {
            return Err(ErrorCode::NotCoordinator);
        }
        let (hosted, queue) = S::of(self).host(group, S::open(self, group));
        thalweg_reactor::spawn(self.clone().load_shard(Rc::clone(&hosted), queue)).detach();
        Ok(hosted)
    }

    async fn load_shard<S: Kind>(self, hosted: Rc<Hosted<S>>, queue: mpsc::UnboundedReceiver<PendingAppend>) {
        if drive::load(&self, &hosted).await {
            S::note_loaded(&self, &hosted);
            drive::report_appends(&self, &hosted, queue).await;
        } else {
            // The first request after this pause loads the shard again.
            sleep(SHARD_RETRY_INTERVAL).await;
            S::of(&self).forget(&hosted);
            if S::ACTS_BY_ITSELF {
                // This fails if leadership was lost in the meantime.
                let _ = self.host_shard::<S>(hosted.group);
            }
        }
    }

    /// Gives an event to every shard of an internal topic that this core leads. Shards that are not loaded yet are loaded first.
    pub(super) fn notify_shards<S: Kind>(
        &self,
        topic: &str,
        handle: impl FnOnce(&mut S, Now) -> Effects<S> + Clone + 'static,
    ) {
        let image = self.image();
        let partitions = image.topic(topic).into_iter().flat_map(|topic| &topic.partitions);
        for group in partitions.filter(|info| self.hosts(info)).map(|info| info.group) {
            let (core, handle) = (self.clone(), handle.clone());
            thalweg_reactor::spawn(async move {
                // Another leader handles the event. Without any, the next one finds a deleted topic's offsets as orphans.
                let Ok(hosted) = core.loaded_shard::<S>(group).await else { return };
                let effects = handle(&mut hosted.shard.borrow_mut(), core.now());
                core.act_on(&hosted, effects);
            })
            .detach();
        }
    }

    pub(super) fn act_on<S: Kind>(&self, hosted: &Rc<Hosted<S>>, effects: Effects<S>) {
        drive::act_on(self, hosted, effects);
    }

    /// Starts the timer tasks of shards and acquisition locks.
    pub(crate) fn watch_deadlines(&self) {
        self.in_background(self.clone().run_deadlines::<GroupShard>());
        self.in_background(self.clone().run_deadlines::<TransactionShard>());
        self.in_background(self.clone().run_deadlines::<ShareStateShard>());
        self.in_background(self.clone().run_holds());
    }

    async fn run_deadlines<S: Kind>(self) {
        loop {
            S::of(&self).alarm.wait(|| self.now().monotonic).await;
            self.tick_all::<S>();
            // A deadline that is due again at once must not starve other tasks.
            sleep(DEADLINE_INTERVAL_MIN).await;
            for hosted in S::of(&self).all().into_iter().filter(|hosted| hosted.loaded.get()) {
                self.note_deadline(&hosted);
            }
        }
    }

    fn tick_all<S: Kind>(&self) {
        for hosted in S::of(self).all() {
            self.tick_shard(&hosted);
        }
    }

    pub(super) fn tick_shard<S: Kind>(&self, hosted: &Rc<Hosted<S>>) {
        drive::tick(self, hosted);
    }

    /// Unloads a partition's shards and share-partitions, and fails their pending requests.
    pub(crate) fn drop_shards(&self, group: GroupId) {
        self.drop_shard::<GroupShard>(group);
        self.drop_shard::<TransactionShard>(group);
        self.drop_shard::<ShareStateShard>(group);
        self.drop_shares(group);
    }

    fn drop_shard<S: Kind>(&self, group: GroupId) {
        if let Some(hosted) = S::of(self).remove(group) {
            drive::unload(self, &hosted);
        }
    }

    /// Applies changed topic settings to a partition's shards.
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

    /// `max.message.bytes` of the partition's topic.
    pub(super) fn batch_size_max_bytes(&self, group: GroupId) -> usize {
        let of_topic = self.with_partition(group, |partition| partition.config.max_message_bytes);
        of_topic.unwrap_or_else(|| self.config().topic_config_default().max_message_bytes)
    }
}
