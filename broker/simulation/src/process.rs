//! A process: what a core of the reactor is, over a simulated disk and network. What it decides is the broker's own code; this has its
//! queues, and hands things from one to the other. What it does as time passes is in `upkeep.rs`.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::rc::Rc;
use std::sync::{Arc, LazyLock};

use futures::executor::{LocalPool, LocalSpawner};
use futures::future::{Either, select};
use futures::task::LocalSpawnExt as _;
use thalweg_broker::cluster::lacks_room_for;
use thalweg_broker::cluster::repair::UncommittedTails;
use thalweg_broker::controller::{Controller, GROUP, LOG_TOPIC};
use thalweg_broker::partition::{Partition, PartitionRef, act};
use thalweg_broker::peer::{Life, Liveness};
use thalweg_broker::replicas::{EarlyMessages, admit, restore_of};
use thalweg_model::config::Config;
use thalweg_model::metadata::{ClusterImage, KnownLevels};
use thalweg_protocol::{KafkaOffset, NodeId, PartitionIndex, TimestampMs};
use thalweg_raft::{GroupReady, Membership, MultiRaft, PeerMessage, RaftConfig, ReadyNumber, raft_id};
use thalweg_raft_types::{GroupId, HardState, LogEntry, RaftIndex};
use thalweg_storage::StorageError;
use thalweg_storage::io::sim::{SimDisk, polls};
use thalweg_storage::log::{LogConfig, LogDescriptor, LogPoint};
use thalweg_storage::store::{RecoveredGroup, Store, StoreConfig};
use thalweg_storage::types::WalSequence;
use thalweg_storage::wal::WalConfig;
use uuid::Uuid;

use super::clock::Reading;
use super::coordinators::Shards;
use super::faults::Fault;
use super::model::{Model, Verdict};
use super::network::{Envelope, Network, Said};
use super::run::FOUNDERS;

/// What a process knows from its start on.
#[derive(Clone, Copy)]
pub(super) struct Birth {
    pub(super) node: NodeId,
    pub(super) directory: Uuid,
    pub(super) joined_at: RaftIndex,
    pub(super) incarnation: u64,
    /// Its second drive works.
    pub(super) has_spare: bool,
    pub(super) seed: u64,
    pub(super) fault: Fault,
}

/// Of the second drive, which has no write-ahead log.
pub(super) const SPARE_DIR: &str = "/spare";
/// Polls behind which whoever waits for the write-ahead log waits for room.
const STUCK_POLLS: u64 = 100_000;

pub(super) struct Process {
    pool: LocalPool,
    disk: SimDisk,
    pub(super) core: SimCore,
}

/// See the module.
#[derive(Clone)]
pub(super) struct SimCore(Rc<State>);

impl Deref for SimCore {
    type Target = State;

    fn deref(&self) -> &State {
        &self.0
    }
}

/// What it owns.
pub(super) struct State {
    pub(super) birth: Birth,
    pub(super) config: Config,
    pub(super) raft: RefCell<MultiRaft>,
    pub(super) store: Store,
    pub(super) partitions: RefCell<BTreeMap<GroupId, PartitionRef>>,
    pub(super) controller: Controller,
    /// The newest image that was carried out.
    pub(super) image: RefCell<Arc<ClusterImage>>,
    pub(super) liveness: RefCell<Liveness>,
    pub(super) early: RefCell<EarlyMessages>,
    pub(super) clock: Cell<Reading>,
    /// Groups whose members are looked at, with what was committed at the last look.
    pub(super) goals: RefCell<BTreeMap<GroupId, RaftIndex>>,
    /// Snapshots that were offered: until when, of which group, to whom.
    pub(super) offers: RefCell<Vec<(u32, GroupId, u64)>>,
    pub(super) tails: RefCell<UncommittedTails>,
    pub(super) shards: Shards,
    spawner: LocalSpawner,
    /// Why this process cannot go on.
    pub(super) failure: Cell<Option<StorageError>>,
    pub(super) unpersisted: RefCell<VecDeque<(WalSequence, GroupId, ReadyNumber)>>,
    said: RefCell<Vec<Envelope>>,
    pub(super) committed: RefCell<Vec<(GroupId, LogEntry)>>,
    /// Groups in which something happened since they were last checked.
    touched: RefCell<BTreeSet<GroupId>>,
}

impl SimCore {
    pub(super) fn partition(&self, group: GroupId) -> Option<PartitionRef> {
        self.partitions.borrow().get(&group).cloned()
    }

    pub(super) fn serves(&self, group: GroupId) -> bool {
        self.partition(group).is_some_and(|partition| partition.borrow().serves())
    }

    pub(super) fn touch(&self, group: GroupId) {
        self.touched.borrow_mut().insert(group);
    }

    pub(super) fn say(&self, to: NodeId, said: Said) {
        self.said.borrow_mut().push(Envelope { from: self.birth.node, to, said });
    }

    /// Goes on as the disk does.
    pub(super) fn spawn(&self, future: impl Future<Output = ()> + 'static) {
        self.spawner.spawn_local(future).unwrap();
    }

    /// What `fatal` does: the process ends when the host next does something.
    pub(super) fn fail(&self, error: StorageError) {
        self.failure.set(Some(error));
    }

    pub(super) fn has_failed(&self) -> bool {
        let failure = self.failure.take();
        let has_failed = failure.is_some();
        self.failure.set(failure);
        has_failed
    }

    /// Only drives end a process.
    pub(super) fn survive(&self, done: Result<(), StorageError>) {
        match done {
            Ok(()) => {}
            Err(error) if error.is_of_drive() || matches!(error, StorageError::SyncFailed { .. }) => self.fail(error),
            Err(error) => panic!("host {}: {error}", self.birth.node),
        }
    }

    /// Where a replica lies: on either drive, while there are two.
    pub(super) fn place(&self, group: GroupId, name: &str) -> PathBuf {
        let is_spare = self.birth.has_spare && group.0.is_multiple_of(2);
        Path::new(if is_spare { SPARE_DIR } else { "/data" }).join(name)
    }

    pub(super) fn life(&self) -> Life {
        Life { directory: self.birth.directory, incarnation: self.birth.incarnation, cores: 1 }
    }
}

impl Process {
    pub(super) fn start(birth: Birth, disk: &SimDisk, clock: Reading) -> Result<Self, StorageError> {
        disk.set_wall_clock(clock.wall);
        let mut pool = LocalPool::new();
        let (store, recovered) = pool.run_until(Store::open(disk.disk(), store_config(birth.has_spare)))?;
        let (wal, spawner) = (store.wal().clone(), pool.spawner());
        spawner.spawn_local(async move { wal.run().await.unwrap() }).unwrap();
        let core = State {
            birth,
            config: Config { node_id: birth.node, ..CONFIG.clone() },
            raft: RefCell::new(MultiRaft::new(RaftConfig::new(birth.node, birth.seed))),
            store,
            partitions: RefCell::default(),
            controller: Controller::new(birth.node, KnownLevels::OURS),
            image: RefCell::default(),
            liveness: RefCell::default(),
            early: RefCell::default(),
            clock: Cell::new(clock),
            goals: RefCell::default(),
            offers: RefCell::default(),
            tails: RefCell::default(),
            shards: Shards::default(),
            spawner,
            failure: Cell::default(),
            unpersisted: RefCell::default(),
            said: RefCell::default(),
            committed: RefCell::default(),
            touched: RefCell::default(),
        };
        let mut process = Self { pool, disk: disk.clone(), core: SimCore(Rc::new(core)) };
        let core = process.core.clone();
        process.core.spawn(async move { core.survive(core.store.run_direct_appends().await) });
        process.open_all(recovered);
        Ok(process)
    }

    fn open_all(&mut self, recovered: Vec<RecoveredGroup>) {
        for group in recovered {
            if self.core.birth.fault == Fault::ForgottenProducers {
                group.log.borrow_mut().expire_producers(TimestampMs(i64::MAX), 1);
            }
            self.core.open(group);
        }
        if self.core.partition(GROUP).is_none() {
            let descriptor = LogDescriptor {
                topic_id: [1; 16],
                topic: LOG_TOPIC.into(),
                partition: PartitionIndex(0),
                dir: PathBuf::from("/data/controller"),
                voters: self.core.first_controllers().voters,
                created: self.core.clock.get().wall,
                start: LogPoint::default(),
                votes_from: RaftIndex::ZERO,
                remembers: thalweg_raft_types::Term::ZERO,
            };
            self.create(GROUP, descriptor);
        }
        let core = self.core.clone();
        self.core.spawn(async move {
            let log = core.store.log(GROUP).unwrap();
            core.controller.load(&log, KafkaOffset::ZERO).await.unwrap();
        });
    }

    pub(super) fn create(&mut self, group: GroupId, descriptor: LogDescriptor) {
        let store = self.core.store.clone();
        let mut created = pin!(store.create(group, descriptor.clone(), LogConfig::default()));
        let created = loop {
            match self.pool.run_until(select(created.as_mut(), pin!(polls(STUCK_POLLS)))) {
                Either::Left((created, _)) => break created,
                // The write-ahead log waits for room on the drive: nobody here could do anything else meanwhile.
                Either::Right(_) => self.make_room(),
            }
        };
        match created {
            Ok(log) => self.core.open(RecoveredGroup { group, descriptor, hard_state: HardState::default(), log }),
            Err(error) => self.core.survive(Err(error)),
        }
    }

    fn make_room(&self) {
        self.disk.change_faults(|faults| faults.capacity_bytes = None);
        let core = self.core.clone();
        self.core.spawn(async move { core.survive(core.store.checkpoint().await) });
    }

    pub(super) fn set_clock(&self, clock: Reading) {
        self.disk.set_wall_clock(clock.wall);
        self.core.clock.set(clock);
    }

    pub(super) fn finish<T>(&mut self, future: impl Future<Output = T>) -> T {
        self.pool.run_until(future)
    }

    pub(super) fn go_on(&mut self, polls_max: Option<u64>) {
        match polls_max {
            Some(count) => self.pool.run_until(polls(count)),
            None => self.pool.run_until_stalled(),
        }
    }

    /// The disk goes on by so many polls, or until all is done, and Raft hears what is on the device.
    pub(super) fn write(&mut self, polls_max: Option<u64>) {
        self.go_on(polls_max);
        if self.core.has_failed() {
            return;
        }
        let durable = self.core.store.wal().durable();
        loop {
            let next = self.core.unpersisted.borrow_mut().pop_front();
            match next {
                Some((sequence, group, number)) if sequence <= durable => {
                    self.core.raft.borrow_mut().persisted(group, number);
                    self.core.count_copies(group);
                }
                Some(later) => break self.core.unpersisted.borrow_mut().push_front(later),
                None => break,
            }
        }
        let mut evictable = self.core.store.take_evictable();
        evictable.sort_unstable();
        evictable.into_iter().for_each(|(group, up_to)| self.core.raft.borrow_mut().evict(group, up_to));
    }

    /// What `Core::take_turn` does; then everything that happened is held against the model.
    pub(super) fn turn(&mut self, network: &mut Network, model: &mut Model) -> Verdict {
        let core = &self.core;
        loop {
            let readies = core.raft.borrow_mut().take_ready();
            if readies.is_empty() {
                break;
            }
            for ready in readies {
                core.touch(ready.group);
                act(core, core.twist(ready));
            }
        }
        core.store.wal().flush();
        core.said.borrow_mut().drain(..).for_each(|envelope| network.send(envelope));
        for (group, entry) in core.committed.borrow_mut().drain(..) {
            model.commits(core.birth.node, group, &entry)?;
        }
        let touched = std::mem::take(&mut *core.touched.borrow_mut());
        touched.into_iter().try_for_each(|group| core.show(group, model))
    }

    pub(super) fn receive(&mut self, from: NodeId, said: Said) -> Verdict {
        let core = &self.core;
        match said {
            Said::Raft(group, message) => {
                let (mut raft, mut early) = (core.raft.borrow_mut(), core.early.borrow_mut());
                let admitted = admit(&raft, &mut early, core.birth.joined_at, group, *message);
                let fits = |message: &PeerMessage| !lacks_room_for(&core.store, group, message);
                let admitted = admitted.map(|message| message.filter(fits));
                let stepped = admitted.and_then(|message| message.map_or(Ok(()), |message| raft.step(group, message)));
                stepped.map_err(|error| format!("{} takes {from} for a fool: {error}", core.birth.node))?;
                drop(raft);
                core.count_copies(group);
            }
            Said::Pulse(life) => core.hear(from, life),
            Said::Commands(commands) => core.propose_commands(&commands),
            Said::Mark(order) => core.write_marker(from, order),
            Said::Marked(fate) => core.note_marked(fate),
            Said::LogStarts(starts) => {
                starts.into_iter().for_each(|(group, start)| core.follow_log_start(group, start))
            }
        }
        Ok(())
    }
}

impl SimCore {
    /// The members that the controller's group began with, as this node was told.
    fn first_controllers(&self) -> Membership {
        let (me, joined) = (raft_id(self.birth.node), self.birth.joined_at > RaftIndex::ZERO);
        let founders = FOUNDERS.iter().map(|node| raft_id(*node));
        let voters = founders.filter(|id| !joined || *id != me).collect();
        Membership { voters, learners: if joined { vec![me] } else { Vec::new() }, ..Membership::default() }
    }

    pub(super) fn open(&self, recovered: RecoveredGroup) {
        let RecoveredGroup { group, descriptor, mut hard_state, log } = recovered;
        if self.birth.fault == Fault::ForgottenVote {
            hard_state.vote = 0;
        }
        let (first, votes_from) = match group {
            GROUP => (self.first_controllers(), self.birth.joined_at),
            _ => (Membership { voters: descriptor.voters.clone(), ..Membership::default() }, descriptor.votes_from),
        };
        let mut restore = restore_of(&log.borrow(), hard_state, first, votes_from).unwrap();
        if self.birth.fault == Fault::ForgottenLog {
            restore.votes_from = RaftIndex::ZERO;
        }
        self.raft.borrow_mut().open(group, restore).unwrap();
        let partition = Partition::open(group, log, &self.config);
        if let Some(members) = self.raft.borrow().membership(group) {
            partition.borrow_mut().set_members(&members);
        }
        self.partitions.borrow_mut().insert(group, partition);
        let members = self.raft.borrow().membership(group).unwrap();
        if members.voters == [raft_id(self.birth.node)] && members.voters_outgoing.is_empty() {
            // One that cannot waits for its clock.
            let _ = self.raft.borrow_mut().campaign(group);
        }
    }

    /// What goes wrong here on purpose.
    fn twist(&self, mut ready: GroupReady) -> GroupReady {
        let leads = self.partition(ready.group).is_some_and(|partition| partition.borrow().leads());
        if self.birth.fault == Fault::DeposedAnswers && leads && ready.role.is_some_and(|role| !role.is_leader()) {
            ready.role = None;
        }
        ready
    }

    /// What clients could see of a replica now, and what it knows.
    fn show(&self, group: GroupId, model: &mut Model) -> Verdict {
        let node = self.birth.node;
        if group == GROUP {
            return model.decides(node, &self.controller.image());
        }
        let Some(partition) = self.partition(group) else { return Ok(()) };
        let partition = partition.borrow();
        if partition.serves() {
            model.serves(node, group, partition.high_watermark(), partition.leader_epoch())?;
        }
        let log = partition.log.borrow();
        model.shows(node, &log)
    }

    pub(super) fn log_start(&self, group: GroupId) -> KafkaOffset {
        self.partition(group).map(|partition| partition.borrow().log_start_offset()).unwrap_or_default()
    }

    pub(super) fn produced_until(&self, group: GroupId) -> KafkaOffset {
        self.partition(group).map(|partition| partition.borrow().high_watermark()).unwrap_or_default()
    }
}

/// Read once: processes start all the time.
static CONFIG: LazyLock<Config> = LazyLock::new(|| Config::load(None, &["log.dirs=/data".to_owned()]).unwrap().config);

fn store_config(has_spare: bool) -> StoreConfig {
    let (mut log_dirs, mut lost_dirs) = (vec![PathBuf::from("/data")], Vec::new());
    if has_spare { &mut log_dirs } else { &mut lost_dirs }.push(SPARE_DIR.into());
    StoreConfig {
        log_dirs,
        lost_dirs,
        wal: WalConfig {
            file_size_bytes: 512 << 10,
            files_max: 8,
            writes_in_flight_max: 4,
            block_size_max_bytes: 64 << 10,
            ..WalConfig::new(PathBuf::from("/data/thalweg/core-0/wal"))
        },
        direct_min_bytes: Some(1000),
        ..StoreConfig::default()
    }
}
