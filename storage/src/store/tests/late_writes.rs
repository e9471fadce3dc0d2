//! A killed process's writes land while the next process writes to the same files.

use super::*;

/// The first process pads a segment's end to seal it. The second has a larger `segment_bytes`, and writes records to
/// the same position.
#[test]
fn late_padding_of_a_sealed_segment_overwrites_no_later_record() {
    for turns in 0..40 {
        let sim = SimDisk::new(turns);
        let mut running = Running::open(&sim);
        let log = running.filled(1, 40);
        running.run(running.store.clone().checkpoint()).unwrap();
        let forces_roll = batch(&log, 1, 1, 20_000);
        running.store.persist_entry(GroupId(1), forces_roll);
        running.settle();
        log.borrow_mut().commit(RaftIndex(41));
        let mut expected = running.run(read_all(&log));
        sim.set_faults(SimFaults { write_delay_polls_max: 30, ..SimFaults::default() });
        let store = running.store.clone();
        running.begin(turns, async move { store.checkpoint().await.unwrap_or_default() });
        drop((log, running));
        sim.kill();

        sim.set_faults(SimFaults::default());
        let log_config = LogConfig { segment_bytes: 1 << 20, ..log_config() };
        let mut running = Running::try_open(&sim, StoreConfig { log_config, ..config() }).unwrap();
        let log = running.store.log(GroupId(1)).unwrap();
        for index in 42..60 {
            let entry = batch(&log, 1, 2, 500);
            expected.extend_from_slice(&entry.data);
            running.store.persist_entry(GroupId(1), entry);
            running.settle();
            log.borrow_mut().commit(RaftIndex(index));
            running.run(running.store.clone().checkpoint()).unwrap();
        }
        drop(log);
        running.close();
        let mut running = Running::open(&sim);
        let log = running.store.log(GroupId(1)).unwrap();
        assert!(running.run(read_all(&log)) == expected, "killed after {turns} turns");
    }
}
