//! The migrator, alone and with the stores of two cores on the simulated disk.
#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

use std::path::PathBuf;

use futures::FutureExt as _;
use futures::executor::{LocalPool, block_on};
use futures::task::LocalSpawnExt as _;
use thalweg_model::CoreId;
use thalweg_protocol::records::BatchBuilder;
use thalweg_protocol::{PartitionIndex, TimestampMs};
use thalweg_raft_types::{EntryKind, GroupId, HardState, LogEntry, RaftIndex, Term};
use thalweg_storage::io::sim::{SimDisk, SimFaults, polls};
use thalweg_storage::log::{DirectAppends, LogConfig, LogDescriptor, read_entries};
use thalweg_storage::store::{Lost, Owners, Store, StoreConfig, rehome};
use thalweg_storage::wal::WalConfig;

use super::{Action, CoreLoad, Event, Migration, Migrator};

const GROUP: GroupId = GroupId(2);
const CORES: usize = 2;
/// More turns than a migration takes with free space.
const TURNS_MAX: u64 = 2_000;

fn dirs() -> Vec<PathBuf> {
    vec!["/data".into(), "/more".into()]
}

fn store_config(core: usize) -> StoreConfig {
    let wal = WalConfig::new(dirs()[core].join(format!("thalweg/core-{core}/wal")));
    let wal = WalConfig { file_size_bytes: 128 << 10, files_max: 4, block_size_max_bytes: 64 << 10, ..wal };
    StoreConfig { core, cores: CORES, wal, log_dirs: dirs(), direct_min_bytes: Some(3000), ..StoreConfig::default() }
}

/// Carries out an action as the broker does, without Raft and reconciliation.
async fn carry_out(sim: &SimDisk, stores: &[Store], action: Action) -> Event {
    match action {
        Action::CheckpointRemovals => {
            let mut are_taken = true;
            for store in stores {
                are_taken &= store.checkpoint_removals().await.unwrap();
            }
            Event::done_if(are_taken)
        }
        Action::StageOwners(owners) => Event::done_if(owners.stage(sim, &dirs()).await.is_ok()),
        Action::CommitOwners(owners) => owners.commit(sim, &dirs()).await.map(|()| Event::Done).unwrap(),
        Action::Hold(_) => Event::Held(vec![Some(1); CORES]),
        Action::Park { core, group } => Event::Parked(stores[core.0].park(group).await.unwrap()),
        Action::Take { core, group, log } => Event::done_if(stores[core.0].take_parked(group, log).await.unwrap()),
        Action::Resume { core, group } => stores[core.0].resume(group).map(|_| Event::Done).unwrap(),
        Action::Release { group, owners } => {
            stores.iter().for_each(|store| store.end_migration(group, &owners));
            Event::Done
        }
    }
}

struct Node {
    sim: SimDisk,
    pool: LocalPool,
    stores: Vec<Store>,
    entries: Vec<LogEntry>,
    /// The number of entries that were reported durable.
    durable: usize,
    owner: usize,
}

impl Node {
    fn start(sim: &SimDisk) -> Self {
        block_on(rehome(sim.disk(), &dirs(), CORES, &Lost::default())).unwrap();
        let mut pool = LocalPool::new();
        let open = |core| pool.run_until(Store::open(sim.disk(), store_config(core))).unwrap().0;
        let stores: Vec<Store> = (0..CORES).map(open).collect();
        for store in &stores {
            let store = store.clone();
            let run = async move { futures::try_join!(store.wal().run(), store.run()).map(drop).unwrap() };
            pool.spawner().spawn_local(run).unwrap();
        }
        let owner = stores[0].owners_at_start().of(GROUP, CORES);
        Self { sim: sim.clone(), pool, stores, entries: Vec::new(), durable: 0, owner }
    }

    /// A replica with entries in segments, in direct appends and in memory. The last ones are not durable.
    fn with_replica(seed: u64) -> (Self, Migrator) {
        let sim = SimDisk::new(seed);
        sim.set_faults(SimFaults { one_at_a_time: true, write_delay_polls_max: seed % 4, ..SimFaults::default() });
        let mut node = Self::start(&sim);
        let descriptor = LogDescriptor {
            topic_id: [1; 16],
            topic: "t".into(),
            partition: PartitionIndex(0),
            dir: "/data/t-0".into(),
            voters: vec![1],
            created: TimestampMs(0),
            ..LogDescriptor::default()
        };
        node.pool.run_until(node.stores[0].create(GROUP, descriptor, LogConfig::default())).unwrap();
        node.stores[0].persist_hard_state(GROUP, HardState { term: Term(1), vote: 1, commit: RaftIndex::ZERO });
        node.write();
        // A deleted group in the list makes the migration start with checkpoints.
        (node, Migrator::new(Owners::default().with_owner(GroupId(9), 0), CORES, 0))
    }

    fn write(&mut self) {
        let store = self.stores[self.owner].clone();
        let log = store.log(GROUP).unwrap();
        store.allow_current_formats();
        log.borrow_mut().allow_direct_appends(DirectAppends::OnAnyDrive);
        for (len, is_awaited) in [(9000, true), (100, true), (9000, true), (9000, false), (100, false)] {
            let mut batch = BatchBuilder::new()
                .with_leader_epoch(Term(1).leader_epoch())
                .with_base_offset(log.borrow().next_offset());
            let index = log.borrow().last_index().next();
            batch.push(TimestampMs(0), None, Some(&vec![index.0 as u8; len]), &[]).unwrap();
            let entry =
                LogEntry { index, term: Term(1), kind: EntryKind::Batch, data: batch.build().unwrap().freeze() };
            store.persist_entry(GROUP, entry.clone());
            store.await_durable(&log, index.0);
            self.entries.push(entry);
            if is_awaited {
                store.wal().flush();
                self.pool.run_until_stalled();
                assert_eq!(self.note_durable(), self.entries.len());
                log.borrow_mut().commit(index.previous());
            }
        }
    }

    fn note_durable(&mut self) -> usize {
        let store = &self.stores[self.owner];
        while let Some((_, index)) = store.take_durable(store.wal().durable()) {
            self.durable = self.durable.max(index as usize);
        }
        self.durable
    }

    /// Runs a migration to the other core for at most `turns`, then calls `interrupt`. If that returns true, the
    /// migration continues. Returns the migrator if it has ended.
    fn migrate(&mut self, mut migrator: Migrator, turns: u64, interrupt: impl FnOnce() -> bool) -> Option<Migrator> {
        let migration = Migration { group: GROUP, from: CoreId(self.owner), to: CoreId(1 - self.owner) };
        let (sim, stores) = (self.sim.clone(), self.stores.clone());
        let was_reopened = std::cell::Cell::new(false);
        let work = async {
            let mut next = Some(migrator.begin(migration, |group| group == GROUP));
            while let Some(action) = next {
                was_reopened.set(was_reopened.get() || matches!(action, Action::Resume { .. }));
                next = migrator.handle(carry_out(&sim, &stores, action).await);
            }
        };
        let has_ended = self.pool.run_until(async {
            let mut work = std::pin::pin!(work.fuse());
            let mut run_for = async |turns| {
                futures::select_biased! { () = work => true, () = Box::pin(polls(turns)).fuse() => false }
            };
            run_for(turns).await || (interrupt() && run_for(TURNS_MAX).await)
        });
        if was_reopened.get() {
            // A reopened replica acknowledges its whole log.
            self.durable = self.entries.len();
            self.owner = migrator.owner(GROUP).0;
        }
        has_ended.then_some(migrator)
    }

    /// Checks that only the owner has the replica, and that it has all of `entries`.
    fn check(&mut self, case: &str) {
        let holders: Vec<usize> = (0..CORES).filter(|core| self.stores[*core].log(GROUP).is_some()).collect();
        assert_eq!(holders, [self.owner], "{case}");
        let store = &self.stores[self.owner];
        assert!(store.damaged().is_empty(), "{case}: {:?}", store.damaged());
        let (log, end) = (store.log(GROUP).unwrap(), RaftIndex(self.entries.len() as u64 + 1));
        assert!(log.borrow().last_index().next() >= end, "{case}: {:?} lacks entries before {end}", log.borrow());
        assert_eq!(log.borrow().hard_state().vote, 1, "{case}");
        let found = self.pool.run_until(read_entries(&log, RaftIndex(1), end, usize::MAX)).unwrap();
        assert!(found.iter().eq(&self.entries), "{case}");
    }

    /// Cuts the power, starts again, and checks the acknowledged entries.
    fn check_after_power_cut(mut self, case: &str) {
        let durable = self.note_durable();
        let Self { sim, pool, stores, mut entries, .. } = self;
        entries.truncate(durable);
        drop((pool, stores));
        sim.power_cut();
        Self { entries, ..Self::start(&sim) }.check(case);
    }
}

/// Calls `case` with a node before its first migration and before the return, for each turn of the migration. `case`
/// returns whether the migration ended before that turn.
fn at_every_turn(case: impl Fn(Node, Migrator, u64) -> bool) {
    for is_return in [false, true] {
        let turns = (0..TURNS_MAX).find(|turn| {
            let (mut node, mut migrator) = Node::with_replica(*turn);
            if is_return {
                migrator = node.migrate(migrator, TURNS_MAX, || false).unwrap();
                assert_eq!(node.owner, 1);
                node.write();
            }
            case(node, migrator, *turn)
        });
        assert!(turns > Some(20), "the migration took {turns:?} turns");
    }
}

#[test]
fn one_core_has_all_acknowledged_entries_after_a_power_cut_at_any_turn() {
    at_every_turn(|mut node, migrator, turn| {
        let has_ended = node.migrate(migrator, turn, || false).is_some();
        node.check_after_power_cut(&format!("turn {turn}"));
        has_ended
    });
}

#[test]
fn a_drive_that_fills_at_any_turn_leaves_the_replica_on_one_core() {
    at_every_turn(|mut node, migrator, turn| {
        let (sim, case, mut has_filled) = (node.sim.clone(), format!("turn {turn}"), false);
        let ended = node.migrate(migrator, turn, || {
            sim.change_faults(|faults| faults.capacity_bytes = Some(0));
            has_filled = true;
            true
        });
        assert!(ended.is_some(), "{case}: the migration is stuck");
        node.check(&case);
        sim.change_faults(|faults| faults.capacity_bytes = None);
        node.check_after_power_cut(&case);
        !has_filled
    });
}

const MIGRATION: Migration = Migration { group: GROUP, from: CoreId(0), to: CoreId(1) };

#[test]
fn a_core_must_be_overloaded_in_two_consecutive_samples() {
    let busy = || CoreLoad { busy_percent: 90, work: 90, movable: vec![(GROUP, 40)] };
    let idle = || CoreLoad { busy_percent: 0, work: 0, movable: Vec::new() };
    let mut migrator = Migrator::new(Owners::default(), CORES, 70);
    let samples = [(true, true), (false, true), (true, true), (true, false), (true, true), (true, true), (true, true)];
    let chosen = samples
        .map(|(is_busy, may_migrate)| migrator.choose(&[if is_busy { busy() } else { idle() }, idle()], may_migrate));
    assert_eq!(chosen, [None, None, None, None, None, Some(MIGRATION), None]);
}

#[test]
fn cores_at_different_images_are_released_without_parking() {
    for versions in [[Some(1), Some(2)], [None, None], [Some(1), None]] {
        let mut migrator = Migrator::new(Owners::default(), CORES, 0);
        migrator.begin(MIGRATION, |_| true);
        let commit = migrator.handle(Event::Done);
        assert_eq!(migrator.handle(Event::Failed), commit, "a commit is repeated");
        migrator.handle(Event::Done);
        assert_eq!(migrator.handle(Event::Done), Some(Action::Hold(MIGRATION)));
        assert!(matches!(migrator.handle(Event::Held(versions.into())), Some(Action::Release { .. })));
        assert_eq!((migrator.handle(Event::Done), migrator.owner(GROUP)), (None, CoreId(0)));
    }
}

#[test]
fn a_deleted_group_stays_listed_until_all_checkpoints_have_dropped_it() {
    for (event, listed) in [(Event::Done, 1), (Event::Failed, 2)] {
        let mut migrator = Migrator::new(Owners::default().with_owner(GroupId(9), 0), CORES, 0);
        assert_eq!(migrator.begin(MIGRATION, |group| group == GROUP), Action::CheckpointRemovals);
        let Some(Action::StageOwners(owners)) = migrator.handle(event) else { panic!("no list") };
        assert_eq!(owners.migrated.len(), listed);
    }
}

/// A recovery reopens a log without a restart.
#[test]
fn raft_reopens_a_log_whose_cached_entries_were_deleted() {
    let (mut node, _) = Node::with_replica(0);
    let store = node.stores[node.owner].clone();
    let log = store.log(GROUP).unwrap();
    node.pool.run_until(store.sync()).unwrap();
    let last = log.borrow().last_index();
    let end = log.borrow_mut().commit(last);
    node.pool.run_until(store.checkpoint()).unwrap();
    store.persist_log_start(GROUP, end).unwrap();
    node.pool.run_until(store.check_retention(TimestampMs(0))).unwrap();
    let log = log.borrow();
    assert!(log.entries_in_memory().any(|entry| entry.index < log.first_index()), "{log:?}");
    let members = thalweg_raft::Membership { voters: vec![1], ..Default::default() };
    let restore = crate::replication::lifecycle::restore_of(&log, log.hard_state(), members, RaftIndex::ZERO).unwrap();
    thalweg_raft::MultiRaft::new(thalweg_raft::RaftConfig::new(thalweg_protocol::NodeId(0), 1))
        .open(GROUP, restore)
        .unwrap();
}
