//! Compaction, checked against a model. For any history, and wherever a pass or the power is cut off, each key has the
//! same latest value in the compacted log as in the full log.

use super::*;
use crate::log::{FlushMode, flush};

mod crash;
pub(super) mod history;
mod script;
mod transfers;

use history::History;

/// A compacted topic whose dirty segments are always due.
pub(super) fn compacted() -> LogConfig {
    LogConfig {
        segment_bytes: 3 << 10,
        compact_enabled: true,
        delete_enabled: false,
        min_cleanable_dirty_ratio: 0.0,
        delete_retention_ms: 60_000,
        file_delete_delay_ms: 1000,
        ..log_config()
    }
}

fn store_config(key_map_bytes: usize) -> StoreConfig {
    let compaction = CompactionBudget { key_map_bytes, write_size_bytes: 1 << 10, ..CompactionBudget::default() };
    StoreConfig { log_config: compacted(), compaction, ..config() }
}

/// A compaction pass that runs concurrently with the test.
struct Pass(Rc<RefCell<Option<Result<(), StorageError>>>>);

impl Pass {
    /// Starts a pass and runs it for `turns` turns.
    fn begin(running: &mut Running, now: TimestampMs, turns: u64) -> Self {
        let (store, result) = (running.store.clone(), Rc::default());
        let pass = Self(Rc::clone(&result));
        running.begin(turns, async move {
            let done = store.compact(now).await;
            result.replace(Some(done));
        });
        pass
    }

    fn finish(self, running: &mut Running) {
        running.run(async {
            while self.0.borrow().is_none() {
                yield_now().await;
            }
        });
        self.0.take().unwrap().unwrap();
    }
}

fn simulate(seed: u64) {
    let sim = SimDisk::new(seed);
    let mut random = SimRandom::new(seed ^ 0xc1ea);
    let mut history = History::new(seed);
    // The key map ranges from a few keys, which takes many passes, to more than all keys.
    let key_map_bytes = [24 * 5, 24 * 9, 24 * 40, 1 << 20][random.below(4) as usize];
    let mut running = Running::try_open(&sim, store_config(key_map_bytes)).unwrap();
    let log = running.create(1);
    log.borrow_mut().set_config(compacted());
    for _ in 0..12 {
        for _ in 0..random.below(40) {
            history.step(&mut running, &log, &mut random);
        }
        history.pass_time(&mut running, random.below(100_000) as i64);
        running.settle();
        history.commit(&log);
        if random.one_in(2) {
            running.run(flush(&log, FlushMode::FullBlocks)).unwrap();
        }
        match random.below(4) {
            0 => history.compact(&mut running),
            1 => history.compact_beside(&mut running, &log, &mut random),
            _ => {}
        }
        history.verify(&mut running, &log, &mut random);
    }
    let stats = running.store.compaction_stats();
    assert_eq!(stats.uncleanable_logs, 0);
    running.close();
    // Verify again from the files, after a clean stop.
    let mut running = Running::try_open(&sim, store_config(key_map_bytes)).unwrap();
    let log = running.store.log(GroupId(1)).unwrap();
    history.verify(&mut running, &log, &mut random);
}

#[test]
fn a_compacted_log_keeps_the_latest_value_of_every_key() {
    for seed in 0..150 {
        simulate(seed);
    }
}

#[test]
fn retention_during_a_pass_causes_no_error() {
    for turns in 0..80 {
        let (mut random, mut history) = (SimRandom::new(turns), History::new(turns));
        let mut running = Running::try_open(&SimDisk::new(turns), store_config(1 << 20)).unwrap();
        let log = running.create(1);
        log.borrow_mut().set_config(compacted());
        for _ in 0..200 {
            history.step(&mut running, &log, &mut random);
        }
        running.settle();
        history.commit(&log);
        running.run(flush(&log, FlushMode::FullBlocks)).unwrap();
        let pass = Pass::begin(&mut running, history.now, turns);
        let store = running.store.clone();
        let start = log.borrow().segments.get(1).map(|segment| segment.base_offset);
        if let Some(start) = start {
            store.persist_log_start(GroupId(1), start).unwrap();
        }
        running.run(retain_as_leader(&store, history.now)).unwrap();
        pass.finish(&mut running);
        assert!(!running.run(read_all(&log)).is_empty(), "after {turns} turns");
    }
}
