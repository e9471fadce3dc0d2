//! The state that one core owns.

use std::cell::{Cell, RefCell};
use std::ops::Deref;
use std::rc::Rc;
use std::sync::Arc;

use futures::FutureExt;
use thalweg_cluster::Stopping;
use thalweg_cluster::balance::Balancer;
use thalweg_cluster::controller::Controller;
use thalweg_cluster::leadership::LeadershipWork;
use thalweg_cluster::peer::Peers;
use thalweg_coordinator::Now;
use thalweg_model::CoreId;
use thalweg_model::config::Config;
use thalweg_model::limits::METADATA_SETTLE_TIME_MAX;
use thalweg_model::metadata::{ClusterImage, PartitionInfo};
use thalweg_protocol::TimestampMs;
use thalweg_protocol::error::ErrorCode;
use thalweg_raft::MultiRaft;
use thalweg_raft_types::GroupId;
use thalweg_reactor::{Class, Task, spawn_in, within};
use thalweg_replica::partition::{Partition, PartitionRef};
use thalweg_replica::settings;
use thalweg_storage::store::Store;

use super::Shared;
use super::budgets::Budgets;
use super::clients::Clients;
use super::coordination::Coordination;
use super::mesh::{Mesh, await_all};
use super::replicas::Replicas;
use super::view::MetadataView;
use crate::metrics::Recorder;
use crate::traces::Tracer;

/// A handle to the core of this thread. It is the host of the core's replicas.
#[derive(Clone)]
pub struct Core(Rc<CoreState>);

impl Deref for Core {
    type Target = CoreState;

    #[inline]
    fn deref(&self) -> &CoreState {
        &self.0
    }
}

/// One core's state, grouped by purpose. It exists on its own thread only; other cores reach it with [`Core::on`].
///
/// **Invariant:** no borrow of a cell lives across an `.await`.
pub struct CoreState {
    pub id: CoreId,
    pub shared: Arc<Shared>,
    pub(crate) store: Store,
    pub(crate) view: MetadataView,
    pub(crate) clients: Clients,
    pub(crate) budgets: Budgets,
    pub(crate) replicas: Replicas,
    pub(crate) coordination: Coordination,
    pub(crate) leadership: LeadershipWork,
    pub(crate) balancer: Balancer,
    pub(crate) peers: Peers,
    pub(crate) recorder: Recorder,
    /// Present if traces are on.
    pub(crate) tracer: Option<Tracer>,
    /// On [`CoreId::FIRST`] only.
    pub(crate) controller: Option<Controller>,
    pub(crate) mesh: Mesh,
    /// Tasks that run until the core stops. They may append to the WAL.
    pub(crate) background: RefCell<Vec<Task<()>>>,
    /// The WAL's own I/O, which ends last.
    pub(crate) log_io: Cell<Option<Task<()>>>,
}

impl Core {
    pub(crate) fn new(
        id: CoreId,
        shared: Arc<Shared>,
        store: Store,
        mesh: Mesh,
        recorder: Recorder,
        tracer: Option<Tracer>,
    ) -> Self {
        let config = &shared.config;
        Self(Rc::new(CoreState {
            id,
            view: MetadataView::new(config, Arc::clone(&shared.board)),
            clients: Clients::new(id, &shared),
            budgets: Budgets::new(config, shared.cores),
            replicas: Replicas::new(config.node_id, MultiRaft::new(settings::raft_config(config, id.0)), &store),
            coordination: Coordination::default(),
            leadership: LeadershipWork::default(),
            balancer: Balancer::default(),
            peers: Peers::new(id, Arc::clone(&shared.node)),
            controller: (id == CoreId::FIRST).then(|| Controller::new(config.node_id, shared.known_levels)),
            recorder,
            tracer,
            mesh,
            background: RefCell::default(),
            log_io: Cell::default(),
            store,
            shared,
        }))
    }

    /// Runs a future until this core stops and closes its WAL.
    pub(crate) fn in_background(&self, future: impl Future<Output = ()> + 'static) {
        self.in_class(Class::Records, future);
    }

    /// Like [`Self::in_background`], in this class of work.
    pub(crate) fn in_class(&self, class: Class, future: impl Future<Output = ()> + 'static) {
        let task = spawn_in(class, future);
        self.background.borrow_mut().push(task);
    }

    /// Both kinds of time. Callers pass them into sans-IO code.
    pub fn now(&self) -> Now {
        self.shared.clock.now()
    }

    /// The date for records, and for comparisons with their timestamps. A deletion needs [`Now::agreed_date`].
    pub fn wall_clock(&self) -> TimestampMs {
        self.shared.clock.date()
    }

    pub fn cores(&self) -> impl Iterator<Item = CoreId> + use<> {
        (0..self.shared.cores).map(CoreId)
    }

    /// The core that owns the group's replica now. Replicas migrate between cores, so ask again instead of keeping it.
    pub fn owner(&self, group: GroupId) -> CoreId {
        CoreId(self.replicas.migrations.owners.borrow().of(group, self.shared.cores))
    }

    /// The current settings, including dynamic ones.
    pub fn config(&self) -> Arc<Config> {
        Arc::clone(&self.view.config.borrow())
    }

    /// The newest image of the cluster that this core knows.
    ///
    /// Two calls can give different images even without an `.await` between them. The later one then has further
    /// topics.
    pub fn image(&self) -> Arc<ClusterImage> {
        Arc::clone(&self.view.image())
    }

    /// Waits until every core sees an image of at least this version, and has done its part of that.
    pub async fn settle(&self, version: u64) -> Result<(), Stopping> {
        let settle_on = |target, version| self.on(target, async move |core| core.view.await_settled(version).await);

        settle_on(CoreId::FIRST, version).await?;
        let waits = self.cores().filter_map(|core| Some(settle_on(core, self.shared.board.owed(core, version)?)));
        await_all(waits.map(FutureExt::boxed_local).collect()).await
    }

    /// Like [`Self::settle`], for a version seen by another node or core. Returns `false` on a timeout or shutdown.
    pub async fn catch_up(&self, version: u64) -> bool {
        if self.view.settled_everywhere.get() < version {
            match within(METADATA_SETTLE_TIME_MAX, self.settle(version)).await {
                Some(Ok(())) => self.view.settled_everywhere.set(version.max(self.view.settled_everywhere.get())),
                _ => return false,
            }
        }
        true
    }

    /// Whether a replica of the partition belongs on this core.
    pub(crate) fn hosts(&self, info: &PartitionInfo) -> bool {
        self.owner(info.group) == self.id && info.replicas.contains(&self.shared.config.node_id.0)
    }

    pub fn partition(&self, group: GroupId) -> Option<PartitionRef> {
        self.replicas.get(group)
    }

    /// Looks up a partition for a client's request.
    ///
    /// # Errors
    /// If its topic was deleted, or another node or core holds it.
    pub fn partition_here(&self, group: GroupId) -> Result<PartitionRef, ErrorCode> {
        self.partition(group).ok_or_else(|| self.why_missing(group))
    }

    /// The error code for a partition that this core does not hold.
    pub fn why_missing(&self, group: GroupId) -> ErrorCode {
        match self.view.image().partition_of_group(group) {
            Some(_) => ErrorCode::NotLeaderOrFollower,
            None => ErrorCode::UnknownTopicOrPartition,
        }
    }

    /// Runs `act` on a partition of this core, if it is here.
    pub fn with_partition<R>(&self, group: GroupId, act: impl FnOnce(&mut Partition) -> R) -> Option<R> {
        self.replicas.with(group, act)
    }

    /// A unique id for a fetch that waits.
    pub fn next_watch(&self) -> (CoreId, u64) {
        let id = self.clients.next_watch.get();
        self.clients.next_watch.set(id + 1);
        (self.id, id)
    }
}
