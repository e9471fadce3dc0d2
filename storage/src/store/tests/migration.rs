//! A log migrates back and forth between cores, with a crash after any step.

use futures::executor::block_on;

use super::*;
use crate::log::DirectAppends;

const GROUP: GroupId = GroupId(2);
const STEPS: u64 = 7;

fn dirs() -> Vec<PathBuf> {
    vec!["/data".into(), "/more".into()]
}

fn open(sim: &SimDisk, core: usize, cores: usize) -> Result<Running, StorageError> {
    let wal = WalConfig { dir: dirs()[core % 2].join(format!("thalweg/core-{core}/wal")), ..config().wal };
    Running::try_open(sim, StoreConfig { core, cores, wal, log_dirs: dirs(), direct_min_bytes: Some(3000), ..config() })
}

struct Node {
    sim: SimDisk,
    cores: Vec<Running>,
    owners: Owners,
}

impl Node {
    fn start(sim: &SimDisk, count: usize) -> Self {
        block_on(rehome(sim.disk(), &dirs(), count, &Lost::default())).unwrap();
        let cores: Vec<_> = (0..count).map(|core| open(sim, core, count).unwrap()).collect();
        Self { sim: sim.clone(), owners: cores[0].store.owners_at_start().clone(), cores }
    }

    fn owner(&self) -> usize {
        self.owners.of(GROUP, self.cores.len())
    }

    /// Checks that exactly one core has the log, with these bytes, and appends. The last batch stays uncommitted.
    fn check_and_append(&mut self, expected: &mut Vec<u8>) {
        assert_eq!(self.cores.iter().filter(|core| core.store.log(GROUP).is_some()).count(), 1);
        let owner = self.owner();
        let core = &mut self.cores[owner];
        let log = core.store.log(GROUP).unwrap();
        log.borrow_mut().allow_direct_appends(DirectAppends::OnAnyDrive);
        for len in [100, 9000, 9000] {
            let entry = batch(&log, 1, 1, len);
            log.borrow_mut().commit(entry.index.previous());
            assert!(core.run(read_all(&log)) == *expected);
            expected.extend_from_slice(&entry.data);
            core.store.persist_entry(GROUP, entry);
            core.settle();
        }
    }

    /// Runs the first `steps` of a migration. With `stays`, it is abandoned before it is final.
    fn migrate(&mut self, steps: u64, stays: bool) {
        let (from, to) = (self.owner(), (self.owner() + 1) % self.cores.len());
        let (owner, other) = if stays { (from, to) } else { (to, from) };
        let stores: Vec<_> = self.cores.iter().map(|core| core.store.clone()).collect();
        let mut state = None;
        for step in 0..steps {
            match step {
                0 => self.list(from, 2),
                1 => state = self.cores[from].run(stores[from].park(GROUP)).unwrap(),
                2 if !stays => self.cores[from].run(stores[from].checkpoint()).unwrap(),
                3 => assert!(self.cores[to].run(stores[to].take_parked(GROUP, state.take().unwrap())).unwrap()),
                4 => self.list(owner, 1),
                5 => self.list(owner, 2),
                6 => {
                    stores[owner].resume(GROUP).unwrap();
                    stores[other].end_migration(GROUP, &self.owners);
                }
                _ => {}
            }
        }
    }

    fn list(&mut self, core: usize, drives: usize) {
        self.owners = self.owners.with_owner(GROUP, core);
        block_on(self.owners.spread(&self.sim, &dirs()[..drives])).unwrap();
    }
}

#[test]
fn one_core_has_all_of_the_log_after_any_crash() {
    for seed in 0..30 {
        let (sim, mut random, mut expected) = (SimDisk::new(seed), SimRandom::new(seed), Vec::new());
        let mut node = Node::start(&sim, 2);
        node.cores[0].create(GROUP.0);
        for _ in 0..12 {
            node.check_and_append(&mut expected);
            let steps = random.below(2 * STEPS).min(STEPS);
            node.migrate(steps, random.one_in(3));
            if steps < STEPS {
                let count = if random.one_in(6) { 5 - node.cores.len() } else { node.cores.len() };
                drop(node);
                sim.power_cut();
                node = Node::start(&sim, count);
            }
        }
    }
}

fn migrated(sim: &SimDisk) {
    let mut node = Node::start(sim, 2);
    node.cores[0].create(GROUP.0);
    node.check_and_append(&mut Vec::new());
    node.migrate(STEPS, false);
}

#[test]
fn a_lost_core_takes_the_logs_that_migrated_to_it() {
    let sim = SimDisk::new(1);
    migrated(&sim);
    block_on(sim.disk().remove_dir_all(Path::new("/more/thalweg/core-1"))).unwrap();
    let cores = block_on(missing_cores(sim.disk(), &dirs())).unwrap();
    assert_eq!(cores, Some(LostCores { of: 2, lost: vec![1], migrated: [(GROUP, 1)].into() }));
    block_on(rehome(sim.disk(), &dirs(), 2, &Lost { dirs: Vec::new(), cores })).unwrap();
    assert!(Node::start(&sim, 2).cores.iter().all(|core| core.recovered.is_empty()), "the old copy is out of date");
}

#[test]
fn a_node_does_not_start_without_its_list_of_owners() {
    let sim = SimDisk::new(1);
    migrated(&sim);
    dirs().iter().for_each(|dir| block_on(sim.disk().remove_file(&dir.join("thalweg/owners"))).unwrap());
    let error = open(&sim, 1, 2).err().unwrap().to_string();
    assert!(error.contains("/data/thalweg/owners") && error.contains("group 2"), "{error}");
}

#[test]
fn a_log_that_must_stay_is_durable_before_it_resumes() {
    let sim = SimDisk::new(1);
    let mut running = Running::open(&sim);
    let (store, log) = (running.store.clone(), running.filled(GROUP.0, 3));
    store.persist_entry(GROUP, batch(&log, 1, 1, 100));
    log.borrow_mut().set_config(LogConfig { compact_enabled: true, ..log_config() });
    assert!(running.run(store.park(GROUP)).unwrap().is_none());
    let last = store.resume(GROUP).unwrap().log.borrow().last_index();
    drop((running, store, log));
    sim.power_cut();
    assert_eq!(Running::open(&sim).store.log(GROUP).unwrap().borrow().last_index(), last);
}

/// The write-ahead log refers to the segments that retention drops, until a checkpoint.
#[test]
fn parking_during_retention_keeps_the_referenced_segments() {
    for turns in 0..40 {
        let sim = SimDisk::new(turns);
        sim.set_faults(SimFaults { one_at_a_time: true, write_delay_polls_max: 10, ..SimFaults::default() });
        let mut node = Node::start(&sim, 2);
        let (log, mut written) = (node.cores[0].create(GROUP.0), Vec::new());
        (0..8).for_each(|_| node.check_and_append(&mut written));
        let core = &mut node.cores[0];
        let (retention, store) = (core.store.clone(), core.store.clone());
        assert!(store.direct_bytes() > 0);
        log.borrow_mut().set_config(LogConfig { retention_bytes: 1, ..log_config() });
        core.begin(turns, async move { retain_as_leader(&retention, NOW).await.unwrap() });
        core.run(store.park(GROUP)).unwrap();
        let log = store.resume(GROUP).unwrap().log;
        let entry = batch(&log, 1, 1, 9000);
        store.persist_entry(GROUP, entry);
        core.begin(200, async {});
        core.settle();
        drop((node, store, log));
        sim.kill();
        let node = Node::start(&sim, 2);
        assert!(node.cores[0].store.damaged().is_empty(), "{turns} turns: {:?}", node.cores[0].store.damaged());
    }
}

#[test]
fn a_start_completes_an_interrupted_change_of_owners_on_a_full_drive() {
    let sim = SimDisk::new(1);
    let mut node = Node::start(&sim, 2);
    node.cores[0].create(GROUP.0);
    node.migrate(4, false);
    let owners = node.owners.with_owner(GROUP, 1);
    block_on(owners.stage(&sim, &dirs())).unwrap();
    sim.change_faults(|faults| faults.capacity_bytes = Some(0));
    block_on(owners.commit(&sim, &dirs()[..1])).unwrap();
    drop(node);
    sim.power_cut();
    block_on(rehome(sim.disk(), &dirs(), 2, &Lost::default())).unwrap();
    assert_eq!(block_on(Owners::read(&sim, &dirs()[1..])).unwrap(), owners);
}
