//! The cost of direct appends, and their behaviour on failing drives.

use super::moving::two_dirs;
use super::*;
use crate::log::{DirectAppends, MemoryRead, read};

mod crash;
mod guards;
mod runs;

const GROUP: GroupId = GroupId(1);
const SEGMENT: &str = "/more/t-1/00000000000000000000.log";

fn direct_config() -> StoreConfig {
    let log_config = LogConfig { segment_bytes: 1 << 30, ..log_config() };
    StoreConfig { direct_min_bytes: Some(3000), log_config, ..two_dirs() }
}

/// A log with an active segment, on the drive without the write-ahead log.
fn begin(sim: &SimDisk, allowed: DirectAppends) -> (Running, LogRef) {
    let mut running = Running::try_open(sim, direct_config()).unwrap();
    let (store, descriptor) = (running.store.clone(), LogDescriptor { dir: "/more/t-1".into(), ..descriptor(1) });
    let log = running.run(store.create(GROUP, descriptor, direct_config().log_config)).unwrap();
    log.borrow_mut().allow_direct_appends(allowed);
    append(&mut running, &log, 1, 10);
    running.run(store.checkpoint()).unwrap();
    (running, log)
}

fn append(running: &mut Running, log: &LogRef, batches: usize, value_len: usize) {
    for _ in 0..batches {
        let entry = batch(log, 1, 1, value_len);
        let index = entry.index;
        running.store.persist_entry(GROUP, entry);
        running.settle();
        log.borrow_mut().commit(index);
    }
}

fn reopen(sim: &SimDisk, config: StoreConfig) -> (Running, LogRef) {
    sim.power_cut();
    let running = Running::try_open(sim, config).unwrap();
    let log = running.store.log(GROUP).unwrap();
    let last = log.borrow().last_index();
    log.borrow_mut().commit(last);
    (running, log)
}

/// Writes three direct appends of 20 kB that no checkpoint covers. Returns all bytes of the log.
fn crashed(sim: &SimDisk) -> Vec<u8> {
    let (mut running, log) = begin(sim, DirectAppends::OnAnyDrive);
    append(&mut running, &log, 3, 20_000);
    assert!(running.store.direct_bytes() > 60_000);
    running.run(read_all(&log))
}

#[test]
fn large_batches_are_written_once_where_that_is_allowed() {
    let written_percent = |allowed| {
        let sim = SimDisk::new(1);
        let (mut running, log) = begin(&sim, allowed);
        let before = sim.writes().1;
        append(&mut running, &log, 50, 200_000);
        running.run(running.store.clone().checkpoint()).unwrap();
        100 * (sim.writes().1 - before) / log.borrow().size_bytes()
    };
    assert!((100..=110).contains(&written_percent(DirectAppends::OnAnyDrive)));
    assert!(written_percent(DirectAppends::BesideWal) >= 200);
    assert!(written_percent(DirectAppends::Never) >= 200);
}

#[test]
fn a_corrupt_batch_is_never_served_and_the_others_are() {
    let sim = SimDisk::new(1);
    crashed(&sim);
    assert!(sim.rot(Path::new(SEGMENT), 30_000, 1));
    let (mut running, log) = reopen(&sim, direct_config());
    assert_eq!(running.store.damaged().len(), 1);
    assert_eq!(log.borrow().last_unread(), Some((RaftIndex(3), Term(1))));
    let in_memory = |from| match log.borrow().read_from_memory(KafkaOffset(from), KafkaOffset(4), usize::MAX) {
        MemoryRead::Hit(batches) => batches.len(),
        _ => 0,
    };
    assert_eq!([1, 2, 3].map(in_memory), [1, 0, 1]);
    let error = running.run(read(&log, KafkaOffset(2), KafkaOffset(4), 1)).unwrap_err();
    assert!(error.is_damage() && error.to_string().contains(SEGMENT), "{error}");
    append(&mut running, &log, 1, 20_000);
    running.close();
    let (mut running, log) = reopen(&sim, direct_config());
    let is_read = |from| running.run(read(&log, KafkaOffset(from), KafkaOffset(5), 1)).is_ok();
    assert_eq!([1, 2, 3, 4].map(is_read), [true, false, true, true]);
}

#[test]
fn references_to_a_dead_drive_outlast_checkpoints_until_it_returns() {
    let sim = SimDisk::new(1);
    let expected = crashed(&sim);
    sim.change_faults(|faults| faults.dead = Some("/more".into()));
    let without = StoreConfig { log_dirs: vec!["/data".into()], lost_dirs: vec!["/more".into()], ..direct_config() };
    let (running, log) = reopen(&sim, without);
    assert_eq!(log.borrow().last_unread(), Some((RaftIndex(4), Term(1))));
    running.close();
    sim.set_faults(SimFaults::default());
    let (mut running, log) = reopen(&sim, direct_config());
    assert!(running.run(read_all(&log)) == expected && running.store.damaged().is_empty());
}

#[test]
fn the_write_ahead_log_takes_a_batch_that_its_segment_has_no_room_for() {
    let sim = SimDisk::new(1);
    let (mut running, log) = begin(&sim, DirectAppends::OnAnyDrive);
    sim.change_faults(|faults| faults.capacity_bytes = Some(1));
    append(&mut running, &log, 1, 20_000);
    assert_eq!(running.store.direct_bytes(), 0);
    let expected = running.run(read_all(&log));
    drop(running);
    sim.set_faults(SimFaults::default());
    let (mut running, log) = reopen(&sim, direct_config());
    assert!(running.run(read_all(&log)) == expected);
}

#[test]
fn references_are_followed_when_the_number_of_cores_changes() {
    let sim = SimDisk::new(1);
    let expected = crashed(&sim);
    for cores in [2, 1] {
        futures::executor::block_on(rehome(sim.disk(), &two_dirs().log_dirs, cores, &Lost::default())).unwrap();
    }
    let (mut running, log) = reopen(&sim, direct_config());
    assert!(running.run(read_all(&log)) == expected);
}

#[test]
fn a_reference_has_these_bytes() {
    let entry = batch_at(RaftIndex(3), KafkaOffset(7), 4, 1, 100);
    let reference = crate::wal::BatchReference::to(&entry, KafkaOffset(5), 4000, 4096).unwrap();
    let record = WalRecord::Reference { group: GroupId(2), reference };
    let numbers = [2, 3, 4, 5, 4000].map(u64::to_le_bytes).concat();
    let bytes = Bytes::from([&[10], &numbers[..], &entry.data[..61], &entry.data[96..]].concat());
    assert_eq!(record.encode(), bytes);
    assert_eq!(WalRecord::decode(bytes.clone()), Ok(record));
    assert!((0..bytes.len()).all(|len| WalRecord::decode(bytes.slice(..len)).is_err()));

    let reference = crate::wal::BatchReference::to(&entry, KafkaOffset(5), 4000, 8192).unwrap();
    let unconfirmed =
        (WalRecord::Unconfirmed { group: GroupId(2), reference }, [&[13], &numbers[..], &entry.data[..61]].concat());
    for (record, bytes) in [unconfirmed, (WalRecord::Confirmed { group: GroupId(2) }, [&[14], &numbers[..8]].concat())]
    {
        assert_eq!(record.encode(), bytes);
        assert_eq!(WalRecord::decode(bytes.into()), Ok(record));
    }
}

/// Recovery would look for them in the old directory.
#[test]
fn a_moved_log_takes_no_direct_appends_until_a_checkpoint_names_its_directory() {
    let sim = SimDisk::new(1);
    let (mut running, log) = begin(&sim, DirectAppends::OnAnyDrive);
    let (store, gate) = (running.store.clone(), running.create(2).borrow().writing.clone());
    let stalls_checkpoints = running.run(gate.pass());
    let MoveAsked::Begun(token) = store.ask_move(GROUP, Path::new("/data")) else { panic!("no move") };
    running.begin(200, async move { assert!(store.execute_move(GROUP, token).await.unwrap()) });
    assert!(log.borrow().descriptor().dir.starts_with("/data"));
    append(&mut running, &log, 1, 20_000);
    assert_eq!(running.store.direct_bytes(), 0);
    drop(stalls_checkpoints);
    running.begin(200, async {});
    append(&mut running, &log, 1, 20_000);
    assert!(running.store.direct_bytes() > 20_000);
}
