//! A process: one or two cores over a simulated disk and network. The broker's own code makes the decisions. This file
//! has what the reactor gives it: tasks, turns and a clock.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::rc::Rc;
use std::sync::{Arc, LazyLock};

use futures::FutureExt as _;
use futures::channel::oneshot;
use futures::executor::{LocalPool, LocalSpawner};
use futures::future::{Either, select};
use futures::task::LocalSpawnExt as _;
use thalweg_cluster::clocks::NodeClock;
use thalweg_cluster::controller::recovery::{Generations, Lineage};
use thalweg_cluster::controller::{self, Controller, GROUP};
use thalweg_cluster::peer::{Life, Liveness};
use thalweg_model::config::{BrokerTable, Config, Environment, ServiceTable};
use thalweg_model::metadata::{ClusterImage, KnownLevels};
use thalweg_protocol::{KafkaOffset, NodeId, TimestampMs};
use thalweg_raft::{GroupReady, MultiRaft, RaftConfig};
use thalweg_raft_types::{GroupId, HardState, Limit, Term};
use thalweg_reactor::Signal;
use thalweg_remote::RemoteSettings;
use thalweg_replica::partition::PartitionRef;
use thalweg_replica::replication::forgetting::Witness;
use thalweg_replica::replication::{
    ReplicaHost as _, ReplicaSet, lifecycle, members, ready, recovery, repair, screening,
};
use thalweg_storage::StorageError;
use thalweg_storage::io::sim::{SimDisk, polls};
use thalweg_storage::log::LogRef;
use thalweg_storage::log::producers::expire_producers;
use thalweg_storage::store::{Owners, Store, StoreConfig};
use thalweg_storage::wal::WalConfig;
use uuid::Uuid;

use super::clock::Reading;
use super::coordinators::Shards;
use super::disturbances::slow_drives::ProcessDrives;
use super::disturbances::{Past, SnapshotFaults};
use super::faults::Fault;
use super::model::{History, Model, Observation, Verdict, View};
use super::network::{Envelope, Network, Payload, SimResponse};
use super::run::HOSTS;

/// The facts that a process knows from its start on.
#[derive(Clone, Copy)]
pub(super) struct Birth {
    pub(super) node: NodeId,
    pub(super) directory: Uuid,
    pub(super) lineage: Lineage,
    /// The number of this process on its machine.
    pub(super) number: u64,
    pub(super) past: Past,
    pub(super) cores: usize,
    /// Its second drive works.
    pub(super) has_spare: bool,
    pub(super) seed: u64,
    pub(super) fault: Fault,
}

/// The first drive, which has the write-ahead logs.
pub(super) const DATA_DIR: &str = "/data";
pub(super) const SPARE_DIR: &str = "/spare";

/// After this many polls, a wait for the write-ahead log is a wait for free space.
const STUCK_POLLS: u64 = 100_000;

pub(super) struct Process {
    pool: LocalPool,
    pub(super) cores: Vec<SimCore>,
}

/// The state that a process's cores share.
pub(super) struct Node {
    pub(super) birth: Birth,
    pub(super) config: Arc<Config>,
    pub(super) disk: SimDisk,
    pub(super) drives: ProcessDrives,
    pub(super) controller: Controller,
    pub(super) generations: Generations,
    /// Outlives the process.
    pub(super) stored_lineage: Cell<Lineage>,
    pub(super) controller_leader: Cell<Option<NodeId>>,
    /// The newest image that the cores were given.
    pub(super) image: RefCell<Arc<ClusterImage>>,
    pub(super) image_changed: Signal,
    pub(super) owners: RefCell<Owners>,
    /// Reconciliation pauses while a replica migrates.
    pub(super) is_paused: Cell<bool>,
    pub(super) is_migrating: Cell<bool>,
    pub(super) liveness: RefCell<Liveness>,
    pub(super) clock: Cell<Reading>,
    pub(super) node_clock: Arc<NodeClock>,
    /// The date of the start, by the host's wall clock.
    pub(super) started_at: TimestampMs,
    /// Sleeping tasks, by the tick at which they wake.
    pub(super) timers: RefCell<BTreeMap<(u32, u64), oneshot::Sender<()>>>,
    pub(super) requests: RefCell<BTreeMap<u64, oneshot::Sender<SimResponse>>>,
    /// Why this process cannot go on.
    pub(super) failure: RefCell<Option<StorageError>>,
    /// A request to recover the metadata from this node is in flight.
    pub(super) is_keeping: Cell<bool>,
    /// The next turn closes this host's connections.
    pub(super) must_reconnect: Cell<bool>,
    pub(super) was_offered_snapshot: Cell<bool>,
    /// The offset at which the model last checked the controller's image.
    checked_offset: Cell<Option<KafkaOffset>>,
    pub(super) tear: Cell<Tear>,
    /// The reason why the controller's log could not be loaded.
    pub(super) load_error: RefCell<Option<String>>,
    pub(super) observations: RefCell<Vec<Observation>>,
    outbox: RefCell<Vec<Envelope>>,
    ids: Cell<u64>,
    spawner: LocalSpawner,
}

/// A crash between an entry of a new term and the record of that term. Random crashes seldom separate the two.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Tear {
    #[default]
    None,
    Planned,
    /// The entries are in the write-ahead log, and the process must end.
    Done,
}

/// A handle to one core.
#[derive(Clone)]
pub(super) struct SimCore(Rc<CoreState>);

pub(super) struct CoreState {
    node: Rc<Node>,
    pub(super) id: usize,
    pub(super) store: Store,
    pub(super) replicas: ReplicaSet,
    pub(super) shards: Shards,
    /// The newest image whose removals are done, and the newest that is wholly reconciled.
    pub(super) dropped_version: Cell<u64>,
    pub(super) settled: RefCell<Arc<ClusterImage>>,
    pub(super) is_reconciling: Cell<bool>,
    /// Groups whose leader notices must be sent.
    pub(super) notices: RefCell<BTreeSet<GroupId>>,
    /// Groups that changed since the model last saw them.
    touched: RefCell<BTreeSet<GroupId>>,
}

impl Deref for SimCore {
    type Target = CoreState;

    fn deref(&self) -> &CoreState {
        &self.0
    }
}

impl Deref for CoreState {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.node
    }
}

impl Node {
    pub(super) fn say(&self, to: NodeId, payload: Payload) {
        if !self.lets_pass(payload.subject(), self.generations.own()) {
            return;
        }
        self.outbox.borrow_mut().push(Envelope {
            from: self.birth.node,
            generation: self.generations.own(),
            to,
            payload,
        });
    }

    pub(super) fn observe(&self, observation: Observation) {
        self.observations.borrow_mut().push(observation);
    }

    /// Differs in every process of every host.
    pub(super) fn next_id(&self) -> u64 {
        self.ids.set(self.ids.get() + 1);
        (u64::try_from(self.birth.node.0).unwrap() + 1) << 40 | self.birth.number << 24 | self.ids.get()
    }

    pub(super) fn spawn_task(&self, task: impl Future<Output = ()> + 'static) {
        self.spawner.spawn_local(task).unwrap();
    }

    /// Only drives end a process. It ends before its host next does anything.
    pub(super) fn survive<T>(&self, result: Result<T, StorageError>) -> Option<T> {
        let error = match result {
            Ok(value) => return Some(value),
            Err(error) => error,
        };
        let is_expected = error.is_drive_error() || matches!(error, StorageError::SyncFailed { .. });
        assert!(is_expected || self.has_failed(), "host {}: {error}", self.birth.node);
        self.failure.borrow_mut().get_or_insert(error);
        None
    }

    pub(super) fn has_failed(&self) -> bool {
        self.failure.borrow().is_some()
    }

    pub(super) fn life(&self) -> Life {
        Life { directory: self.birth.directory, incarnation: self.birth.number, cores: self.birth.cores }
    }

    pub(super) fn log_dirs(&self) -> Vec<PathBuf> {
        store_config(self.birth, 0).log_dirs
    }
}

impl SimCore {
    pub(super) fn partition(&self, group: GroupId) -> Option<PartitionRef> {
        self.replicas.get(group)
    }

    pub(super) fn serves(&self, group: GroupId) -> bool {
        self.replicas.serves(group)
    }

    /// The history of this core's log of the group.
    pub(super) fn history(&self, group: GroupId) -> Option<History> {
        self.store.log(group).map(|log| History::of(&log.borrow()))
    }

    pub(super) fn touch(&self, group: GroupId) {
        self.touched.borrow_mut().insert(group);
    }

    pub(super) fn process_readies(&self) {
        loop {
            let mut readies = std::iter::from_fn(|| self.replicas.raft.borrow_mut().next_ready()).peekable();
            if readies.peek().is_none() || self.tear.get() == Tear::Done {
                break;
            }
            for mut ready in readies {
                let term = self.store.log(ready.group).map(|log| log.borrow().hard_state().term);
                match self.tear.get() {
                    Tear::Done => break,
                    Tear::Planned
                        if ready.snapshot.is_none() && ready.entries.last().map(|entry| entry.term) > term =>
                    {
                        (ready.hard_state, ready.role) = (None, None);
                        ready.committed.clear();
                        ready.membership.clear();
                        self.tear.set(Tear::Done);
                    }
                    _ => {}
                }
                let group = ready.group;
                self.touch(group);
                ready::act(self, self.with_planted_fault(ready));
                self.observe_exposed(group);
            }
            if self.birth.fault == Fault::SkippedFsync {
                ready::note_persisted(self, self.store.wal().last_appended());
            }
        }
        if self.tear.get() == Tear::Done {
            // The remaining Readies were dropped, so the groups must accept nothing more.
            let groups: Vec<GroupId> = self.replicas.raft.borrow().groups().collect();
            groups.into_iter().for_each(|group| self.replicas.raft.borrow_mut().close(group));
        }
        self.store.wal().flush();
    }

    /// Periodic work must reach every partition that needs it. A dying core drops its Readies.
    fn check_roster(&self) -> Verdict {
        if self.has_failed() || self.tear.get() == Tear::Done {
            return Ok(());
        }
        thalweg_replica::replication::note_tidied(self);
        match self.replicas.groups_where(|partition| partition.is_neglected()).first() {
            Some(group) => {
                Err(format!("host {} no longer visits group {group}, which is not at rest", self.birth.node))
            }
            None => Ok(()),
        }
    }

    fn with_planted_fault(&self, mut ready: GroupReady) -> GroupReady {
        let is_deposed = self.replicas.leads(ready.group) && ready.role.is_some_and(|role| !role.is_leader());
        if self.birth.fault == Fault::DeposedAnswers && is_deposed {
            ready.role = None;
        }
        ready
    }

    /// Shows the model what clients could see of a replica.
    fn show(&self, group: GroupId, model: &mut Model) -> Verdict {
        let node = self.birth.node;
        if group == GROUP {
            let image = self.controller.image();
            let applied = self.controller.applied_offset();
            if self.checked_offset.replace(applied) != applied
                && let Some(applied) = applied
            {
                model.lines.check_image(node, self.generations.own(), applied, &image)?;
            }
            // Until its recovery is applied, a generation may have commands that the previous one never committed.
            return if image.generation == self.generations.own() { model.decides(node, &image) } else { Ok(()) };
        }
        let Some(partition) = self.partition(group) else { return Ok(()) };
        let (partition, settled) = (partition.borrow(), self.settled.borrow());
        if settled.partition_of_group(group).is_some_and(|info| info.recovery.incarnation > partition.incarnation()) {
            return Err(format!("host {node} knows of the recovery of {group}, and runs its earlier incarnation"));
        }
        let log = partition.log.borrow();
        let (history, view, epoch) = (History::of(&log), View::of(&log), partition.leader_epoch());
        model.shows(node, history, view.clone())?;
        if partition.leads() {
            model.calls_in_sync(node, history, Term::from(epoch), &partition.in_sync())?;
        }
        if partition.serves() { model.serves(node, history, epoch, &view) } else { Ok(()) }
    }

    fn open_recovered(&self, log: LogRef) {
        let (group, hard_state) = (log.borrow().group(), log.borrow().hard_state());
        match self.birth.fault {
            Fault::ForgottenProducers => _ = expire_producers(&log, TimestampMs(i64::MAX), 1).now_or_never(),
            Fault::ForgottenVote => self.store.note_commit(group, HardState { vote: 0, ..hard_state }),
            _ => {}
        }
        lifecycle::open(self, log);
    }
}

impl Process {
    pub(super) fn start(
        birth: Birth,
        witness: Option<Arc<Witness>>,
        disk: &SimDisk,
        clock: Reading,
    ) -> Result<Self, StorageError> {
        disk.set_clocks(clock.steady, clock.wall);
        let mut pool = LocalPool::new();
        if birth.has_spare {
            // The list of owners is on every drive.
            let dir = Path::new(SPARE_DIR).join("thalweg");
            pool.run_until(disk.disk().create_dir_all(&dir)).map_err(StorageError::io("create", &dir))?;
        }
        let drives = ProcessDrives::new();
        let open = |core| pool.run_until(Store::open(disk.with_brake(&drives.brake), store_config(birth, core)));
        let opened: Vec<_> = (0..birth.cores).map(open).collect::<Result<_, _>>()?;
        let node = Rc::new(Node {
            birth,
            config: Arc::new(Config {
                node_id: birth.node,
                metadata_snapshot_bytes: SnapshotFaults::new(birth.seed).interval_bytes,
                ..CONFIG.clone()
            }),
            disk: disk.clone(),
            drives,
            controller: Controller::new(birth.node, KnownLevels::OURS),
            generations: Generations::of(birth.lineage),
            stored_lineage: Cell::new(birth.lineage),
            controller_leader: Cell::default(),
            image: RefCell::default(),
            image_changed: Signal::default(),
            owners: RefCell::new(opened[0].0.owners_at_start().clone()),
            is_paused: Cell::default(),
            is_migrating: Cell::default(),
            liveness: RefCell::default(),
            clock: Cell::new(clock),
            node_clock: Arc::new(NodeClock::new(clock.steady)),
            started_at: clock.wall,
            timers: RefCell::default(),
            requests: RefCell::default(),
            failure: RefCell::default(),
            is_keeping: Cell::default(),
            must_reconnect: Cell::default(),
            was_offered_snapshot: Cell::default(),
            checked_offset: Cell::default(),
            tear: Cell::default(),
            load_error: RefCell::default(),
            observations: RefCell::default(),
            outbox: RefCell::default(),
            ids: Cell::default(),
            spawner: pool.spawner(),
        });
        let mut process = Self { pool, cores: Vec::new() };
        for (id, (store, recovered)) in opened.into_iter().enumerate() {
            store.set_date_check(node.node_clock.date_check());
            let raft = MultiRaft::new(RaftConfig::new(birth.node, birth.seed));
            let core = SimCore(Rc::new(CoreState {
                node: Rc::clone(&node),
                id,
                replicas: ReplicaSet::new(birth.node, raft, &store),
                store,
                shards: Shards::default(),
                dropped_version: Cell::default(),
                settled: RefCell::default(),
                is_reconciling: Cell::default(),
                notices: RefCell::default(),
                touched: RefCell::default(),
            }));
            witness.iter().try_for_each(|witness| core.start_witness(witness))?;
            recovered.into_iter().for_each(|group| core.open_recovered(group.log));
            process.cores.push(core);
        }
        process.cores.iter().for_each(|core| process.spawn_background(core));
        process.first().spawn(process.first().clone().compare_clocks());
        process.open_controller()?;
        Ok(process)
    }

    fn spawn_background(&self, core: &SimCore) {
        let (wal, writer) = (core.store.wal().clone(), core.clone());
        core.spawn(async move { wal.run().await.unwrap() });
        core.spawn(async move { _ = writer.survive(writer.store.run_appends().await) });
        core.spawn(core.clone().run_reconciliation(self.cores.clone()));
        core.spawn(members::run(core.clone()));
        core.spawn(core.clone().run_rewinds());
        core.watch_drives();
        core.spawn(thalweg_replica::replication::reconcile::quarantine::run(core.clone()));
        if core.birth.fault != Fault::UnrestoredReplicas {
            core.spawn(recovery::run(core.clone()));
        }
        if !matches!(core.birth.fault, Fault::LeftDamaged | Fault::DiscardedLogs) {
            core.spawn(repair::run(core.clone()));
        }
    }

    fn open_controller(&mut self) -> Result<(), StorageError> {
        let core = self.first().clone();
        self.finish(core.create_controller_log())?;
        core.spawn(recovery::run_unclean_elections(core.clone()));
        let cores = self.cores.clone();
        self.first().spawn(async move {
            core.load_controller().await;
            if core.controller.applied_offset().is_none() {
                return;
            }
            if core.birth.fault != Fault::TrustedSeats {
                cores.iter().for_each(|each| screening::screen(each, &core.controller.image()));
            }
            core.spawn(controller::snapshot::run(core.clone()));
            controller::recovery::run(core).await;
        });
        Ok(())
    }

    /// The core with the controller.
    pub(super) fn first(&self) -> &SimCore {
        &self.cores[0]
    }

    pub(super) fn owner(&self, group: GroupId) -> &SimCore {
        &self.cores[self.first().owners.borrow().of(group, self.cores.len())]
    }

    /// Runs the process until `future` is done, and frees its drive if that waits for space.
    pub(super) fn finish<T>(&mut self, future: impl Future<Output = T>) -> T {
        // No time passes here.
        self.first().drives.brake.set(None);
        let mut future = pin!(future);
        for _ in 0..10 {
            if let Either::Left((result, _)) = self.pool.run_until(select(future.as_mut(), pin!(polls(STUCK_POLLS)))) {
                return result;
            }
            self.first().disk.change_faults(|faults| faults.capacity_bytes = None);
            for core in &self.cores {
                let writer = core.clone();
                core.spawn(async move { _ = writer.survive(writer.store.checkpoint().await) });
            }
        }
        panic!("host {} waits for its storage for ever", self.first().birth.node);
    }

    /// Runs the tasks and the disk for so many polls, or until nothing is left to do.
    pub(super) fn go_on(&mut self, polls_max: Option<u64>) {
        match polls_max {
            Some(count) => self.pool.run_until(polls(count)),
            None => self.pool.run_until_stalled(),
        }
    }

    /// Like [`Self::go_on`], and then tells Raft what is durable.
    pub(super) fn write(&mut self, polls_max: Option<u64>) {
        self.go_on(polls_max);
        for core in self.cores.iter().filter(|core| !core.has_failed() && core.tear.get() != Tear::Done) {
            while ready::note_persisted(core, core.store.wal().durable()) {}
            let mut evictable = core.store.take_evictable();
            evictable.sort_unstable();
            evictable.into_iter().for_each(|(group, up_to)| core.replicas.raft.borrow_mut().evict(group, up_to));
        }
    }

    /// Takes each core's turn, sends the messages, and checks everything that happened against the model.
    pub(super) fn turn(&mut self, network: &mut Network, model: &mut Model) -> Verdict {
        for core in &self.cores {
            core.process_readies();
            core.check_roster()?;
            core.send_notices();
        }
        let node = self.first();
        if node.must_reconnect.take() {
            network.reconnect(&HOSTS, node.birth.node);
        }
        node.outbox.take().into_iter().for_each(|envelope| network.send(envelope));
        self.report(model)?;
        model.lines.note_member(node.birth.node, node.generations.own());
        if node.tear.get() == Tear::Done {
            return Ok(());
        }
        self.cores
            .iter()
            .try_for_each(|core| core.touched.take().into_iter().try_for_each(|group| core.show(group, model)))
    }

    pub(super) fn report(&self, model: &mut Model) -> Verdict {
        let node = self.first();
        if let Some(error) = node.load_error.take().filter(|_| !node.has_failed()) {
            return Err(format!("host {} cannot load the controller's log: {error}", node.birth.node));
        }
        node.observations.take().into_iter().try_for_each(|observation| model.observes(node.birth.node, observation))
    }
}

/// Leaves the disk of a crashed process as a clean shutdown would.
pub(super) fn shut_down(birth: Birth, disk: &SimDisk) -> Result<(), StorageError> {
    (0..birth.cores).try_for_each(|core| {
        futures::executor::block_on(async {
            let (store, _) = Store::open(disk.disk(), store_config(birth, core)).await?;
            let (written, closed) = futures::future::join(store.wal().run(), store.close()).await;
            written.and(closed)
        })
    })
}

/// Read once, because processes start all the time.
static CONFIG: LazyLock<Config> = LazyLock::new(|| {
    const TABLE: BrokerTable = BrokerTable::with(&[ServiceTable::of::<RemoteSettings>()]);

    let overrides = ["log.dirs=/data".to_owned()];
    let mut config = Config::load_in(TABLE, &Environment::default(), None, &overrides).unwrap().config;

    // Only the runs with a store start its tasks. An object holds a few batches.
    config.remote.is_enabled = true;
    config.remote.cut_interval = Some(std::time::Duration::from_secs(1));
    let mut remote = config.service::<RemoteSettings>().clone();
    remote.memory_bytes = 32 << 10;
    remote.timeout = std::time::Duration::from_secs(2);
    config.set_service(remote);
    config
});

pub(super) fn store_config(birth: Birth, core: usize) -> StoreConfig {
    let (mut log_dirs, mut lost_dirs) = (vec![PathBuf::from(DATA_DIR)], Vec::new());
    if birth.has_spare { &mut log_dirs } else { &mut lost_dirs }.push(SPARE_DIR.into());
    // Without caches, reads reach the segments.
    let cache_bytes = if birth.seed.is_multiple_of(3) { 1 << 20 } else { 0 };
    StoreConfig {
        core,
        cores: birth.cores,
        log_dirs,
        lost_dirs,
        wal: WalConfig {
            file_size_bytes: (512 << 10) / birth.cores as u64,
            files_max: Limit::WalFiles.of(8),
            writes_in_flight_max: 4,
            // Small blocks often separate records that were appended together.
            block_size_max_bytes: if birth.seed.is_multiple_of(2) { 64 << 10 } else { 4 << 10 },
            ..WalConfig::new(PathBuf::from(format!("{DATA_DIR}/thalweg/core-{core}/wal")))
        },
        direct_min_bytes: Some(1000),
        flush_bytes: Limit::FlushBytes.of(1 << 20),
        unflushed_bytes: Limit::UnflushedBytes.of(64 << 20),
        read_ahead_bytes: Limit::ReadAheadBlocks.of(256) * thalweg_storage::io::BLOCK_SIZE_BYTES,
        tail_cache_bytes: cache_bytes,
        read_cache_bytes: cache_bytes,
        ..StoreConfig::default()
    }
}
