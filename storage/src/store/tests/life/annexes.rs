//! Checkpoints that leave idle producers in annexes.

use super::*;

const CORE: &str = "/data/thalweg/core-0";

fn open(sim: &SimDisk) -> Running {
    let running = Running::open(sim);
    running.store.raise_to_level_6();
    running
}

/// Appends a durable batch of each producer, and commits none.
fn write(running: &mut Running, log: &LogRef, producers: impl Iterator<Item = i64>) {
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

fn commit(log: &LogRef) {
    let last = log.borrow().last_index();
    log.borrow_mut().commit(last);
}

fn checkpoint(running: &mut Running) {
    let store = running.store.clone();
    running.run(store.checkpoint()).unwrap();
}

pub(in crate::store) fn annexes(sim: &SimDisk) -> Vec<PathBuf> {
    let names = block_on(sim.disk().read_dir(Path::new(CORE))).unwrap();
    names
        .iter()
        .filter(|name| name.to_str().unwrap().starts_with("annex-"))
        .map(|name| Path::new(CORE).join(name))
        .collect()
}

pub(in crate::store) fn with_idle_producers(sim: &SimDisk) -> (Running, LogRef) {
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
    let saved = annexes(&sim);
    assert_eq!(saved.len(), 1);

    write(&mut running, &log, 995..1005);
    commit(&log);
    checkpoint(&mut running);
    assert_eq!(annexes(&sim), saved);
    let file = block_on(sim.disk().read_file(&config().checkpoint_path())).unwrap();
    assert!(file.len() < log.borrow().producers().to_bytes().len() / 4, "{}", file.len());

    log.borrow_mut().expire_producers(TimestampMs(i64::MAX), 1);
    checkpoint(&mut running);
    assert_eq!(annexes(&sim).len(), 0);
}

#[test]
fn a_missing_or_damaged_annex_is_named() {
    let sim = SimDisk::new(1);
    with_idle_producers(&sim).0.close();
    let path = annexes(&sim).remove(0);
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
                assert!(annexes(&sim).len() <= logs.len(), "seed {seed}");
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
