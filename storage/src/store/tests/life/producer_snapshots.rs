//! Checkpoints that leave idle producers in producer snapshots.

use super::*;
use crate::log::producers::expire_producers;
use crate::stride::in_one_step;

const CORE: &str = "/data/thalweg/core-0";

pub(in crate::store) fn open(sim: &SimDisk) -> Running {
    let running = Running::open(sim);
    running.store.allow_current_formats();
    running
}

/// Appends a durable batch of each producer, and commits none.
pub(in crate::store) fn write(running: &mut Running, log: &LogRef, producers: impl Iterator<Item = i64>) {
    for producer in producers {
        let base = log.borrow().next_offset();
        let mut builder = BatchBuilder::new()
            .with_base_offset(base)
            .with_leader_epoch(Term(1).leader_epoch())
            .with_producer(ProducerId(producer), ProducerEpoch(0), base.0 as i32);
        builder.push(NOW, None, None, &[]).unwrap();

        let entry = LogEntry { kind: EntryKind::Batch, data: builder.build().unwrap().freeze(), ..noop(log, 1) };
        let group = log.borrow().group();
        running.store.persist_entry(group, entry);
    }
    running.settle();
}

pub(in crate::store) fn commit(log: &LogRef) {
    let last = log.borrow().last_index();
    log.borrow_mut().commit(last);
}

pub(in crate::store) fn checkpoint(running: &mut Running) {
    let store = running.store.clone();
    running.run(store.checkpoint()).unwrap();
}

pub(in crate::store) fn producer_snapshots(sim: &SimDisk) -> Vec<PathBuf> {
    let names = block_on(sim.disk().read_dir(Path::new(CORE))).unwrap();
    names
        .iter()
        .filter(|name| name.to_str().unwrap().starts_with("annex-"))
        .map(|name| Path::new(CORE).join(name))
        .collect()
}

fn with_idle_producers(sim: &SimDisk) -> (Running, LogRef) {
    let mut running = open(sim);
    let log = running.create(1);
    write(&mut running, &log, 0..1000);
    commit(&log);
    checkpoint(&mut running);
    (running, log)
}

#[test]
fn a_checkpoint_writes_only_the_producers_that_have_changed() {
    let sim = SimDisk::new(1);
    let (mut running, log) = with_idle_producers(&sim);
    let saved = producer_snapshots(&sim);
    assert_eq!(saved.len(), 1);

    write(&mut running, &log, 995..1005);
    commit(&log);
    checkpoint(&mut running);
    assert_eq!(producer_snapshots(&sim), saved);
    let file = block_on(sim.disk().read_file(&config().checkpoint_path())).unwrap();
    assert!(file.len() < log.borrow().producers().to_bytes().len() / 4, "{}", file.len());

    in_one_step(expire_producers(&log, TimestampMs(i64::MAX), 1));
    checkpoint(&mut running);
    assert_eq!(producer_snapshots(&sim).len(), 0);
}

#[test]
fn a_missing_or_damaged_producer_snapshot_is_named() {
    let sim = SimDisk::new(1);
    with_idle_producers(&sim).0.close();
    let path = producer_snapshots(&sim).remove(0);
    let is_named =
        || matches!(Running::try_open(&sim, config()), Err(StorageError::FileDamaged { file, .. }) if file == path);

    let mut bytes = block_on(sim.disk().read_file(&path)).unwrap().to_vec();
    bytes[100] ^= 1;
    block_on(sim.disk().replace_file(&path, bytes.into())).unwrap();
    assert!(is_named());
    block_on(sim.disk().remove_file(&path)).unwrap();
    assert!(is_named());
}

#[test]
fn the_producers_survive_a_crash_at_any_step_of_a_checkpoint() {
    for seed in 0..30 {
        let sim = SimDisk::new(seed);
        let mut random = SimRandom::new(seed);
        let mut running = open(&sim);
        let mut logs = [1, 2].map(|group| running.create(group));

        for _ in 0..30 {
            let log = &logs[random.below(2) as usize];
            let count = [1, 3, 150][random.below(3) as usize];
            write(&mut running, log, (0..count).map(|_| random.below(300) as i64));
            if !random.one_in(3) {
                commit(log);
            }
            if !random.one_in(5) {
                checkpoint(&mut running);
                assert!(producer_snapshots(&sim).len() <= logs.len(), "seed {seed}");
                continue;
            }

            let expected = logs.each_ref().map(|log| log.borrow().producers().clone());
            let store = running.store.clone();
            running.begin(random.below(40), async move { store.checkpoint().await.unwrap() });
            drop(running);
            sim.power_cut();
            running = open(&sim);
            logs = [1, 2].map(|group| running.store.log(GroupId(group)).unwrap());
            assert!(logs.each_ref().map(|log| log.borrow().producers().clone()) == expected, "seed {seed}");
        }
    }
}

#[test]
fn a_stop_or_a_hundred_checkpoints_replace_a_rotten_producer_snapshot() {
    for stops in [true, false] {
        let sim = SimDisk::new(1);
        let (mut running, _) = with_idle_producers(&sim);
        assert!(sim.rot(&producer_snapshots(&sim)[0], 100, 1));

        if stops {
            running.close();
        } else {
            (0..100).for_each(|_| checkpoint(&mut running));
            drop(running);
            sim.kill();
        }
        assert_eq!(open(&sim).store.log(GroupId(1)).unwrap().borrow().producers().len(), 1000);
    }
}

#[test]
fn a_checkpoint_that_does_not_fit_leaves_no_producer_snapshot() {
    let sim = SimDisk::new(1);
    with_idle_producers(&sim).0.close();
    let before = producer_snapshots(&sim);

    let mut running = open(&sim);
    let capacity_bytes = sim.used_bytes() + sim.content(&before[0]).unwrap().len() as u64 + 100;
    sim.change_faults(|faults| faults.capacity_bytes = Some(capacity_bytes));
    checkpoint(&mut running);
    assert!(running.store.is_disk_full());
    assert_eq!(producer_snapshots(&sim), before);
}

#[test]
fn producers_that_change_or_expire_while_they_are_saved_are_checkpointed_as_they_end_up() {
    for steps in 0..12 {
        let sim = SimDisk::new(steps);
        let mut running = open(&sim);
        let log = running.create(1);
        write(&mut running, &log, 0..2500);
        commit(&log);

        let store = running.store.clone();
        running.begin(steps / 2, async move { store.checkpoint().await.unwrap() });
        if steps % 2 == 0 {
            in_one_step(expire_producers(&log, TimestampMs(i64::MAX), 1));
            assert_eq!(log.borrow().producers().len(), 0);
        }
        write(&mut running, &log, [3, 2400, 9000].into_iter());
        commit(&log);
        checkpoint(&mut running);

        drop(running);
        sim.power_cut();
        let recovered = open(&sim).store.log(GroupId(1)).unwrap();
        assert!(recovered.borrow().producers() == log.borrow().producers(), "after {steps} steps");
    }
}
