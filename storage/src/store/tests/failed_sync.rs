//! A failed sync is fatal. A retry would succeed without writing the lost data.

use thalweg_raft_types::Limit;

use super::*;

/// Fails the sync that follows `syncs` good ones, and checks that acknowledged data survives `shut_down` and a power
/// cut. Returns whether `shut_down` reported the failure.
fn check_with_failed_sync(syncs: u64, shut_down: impl FnOnce(&mut Running) -> Result<(), StorageError>) -> bool {
    let sim = SimDisk::new(syncs);
    let mut running = Running::open(&sim);
    let logs: Vec<LogRef> = (1..6).map(|group| running.filled(group, 60)).collect();
    let expected: Vec<Vec<u8>> = logs.iter().map(|log| running.run(read_all(log))).collect();
    sim.set_faults(SimFaults { syncs_until_loss: Some(syncs), ..SimFaults::default() });
    let failed = match shut_down(&mut running) {
        Ok(()) => false,
        Err(StorageError::SyncFailed { .. }) => true,
        Err(other) => panic!("{other}"),
    };
    drop((logs, running));
    sim.power_cut();
    let mut again = Running::open(&sim);
    for (group, expected) in (1..).zip(expected) {
        let log = again.store.log(GroupId(group)).unwrap();
        log.borrow_mut().commit(RaftIndex(60));
        assert!(again.run(read_all(&log)) == expected, "group {group} after sync {syncs}");
    }
    failed
}

#[test]
fn a_failed_sync_fails_all_later_checkpoints() {
    let failures = (0..20).filter(|syncs| {
        check_with_failed_sync(*syncs, |running| {
            let store = running.store.clone();
            let first = running.run(store.checkpoint());
            let closed = running.run(store.close());
            assert!(first.is_ok() || closed.is_err(), "the store closed cleanly after a failed sync");
            closed
        })
    });
    assert!(failures.count() >= 5, "each log is synced at least once");
}

#[test]
fn an_error_while_the_store_closes_is_not_lost() {
    let failures =
        (0..20).filter(|syncs| check_with_failed_sync(*syncs, |running| running.run(running.store.clone().close())));
    assert!(failures.count() >= 5, "each log is synced at least once");
}

#[test]
fn one_sync_of_the_file_system_covers_many_logs_and_reports_its_failure() {
    Limit::SeparateSyncs.set(Some(1));
    let failures = (0..40)
        .filter(|syncs| check_with_failed_sync(*syncs, |running| running.run(running.store.clone().checkpoint())));
    assert!((5..40).contains(&failures.count()));
    assert!(Limit::SeparateSyncs.set(None) >= 40);
}
