//! The removal of replicas during crashes, checkpoints and drive failures.

use thalweg_protocol::records::Marker;

use super::*;
use crate::log::{FileKind, file_path};
use crate::quarantine;

fn exists(sim: &SimDisk, path: &str) -> bool {
    let path = Path::new(path);
    let names = futures::executor::block_on(sim.disk().read_dir(path.parent().unwrap())).unwrap();
    names.iter().any(|name| Some(name.as_os_str()) == path.file_name())
}

/// Removes a replica, starts a checkpoint, and cuts the power after `turns`. The replica and its directory must both
/// exist or both be gone. A `busy` replica cannot be renamed before the power cut.
fn remove_and_crash(seed: u64, turns: u64, busy: bool) {
    let sim = SimDisk::new(seed);
    sim.set_faults(SimFaults { write_delay_polls_max: seed % 5, ..SimFaults::default() });
    let mut running = Running::open(&sim);
    for group in [1, 2] {
        running.filled(group, 20);
    }
    let writing = running.store.log(GroupId(1)).unwrap().borrow().writing.clone();
    let guard = busy.then(|| running.run(writing.pass()));
    running.store.remove(GroupId(1));
    let (store, wal) = (running.store.clone(), running.store.wal().clone());
    let removal = wal.last_appended();
    running.begin(turns, async move {
        store.wal().flush();
        if busy {
            store.inner.wait_durable(removal).await.unwrap_or_default();
        }
        store.checkpoint().await.unwrap_or_default();
    });
    let was_durable = wal.durable() >= removal;
    drop((running, wal, guard));
    sim.power_cut();
    let mut again = Running::open(&sim);
    let groups: Vec<_> = again.recovered.iter().map(|found| found.group.0).collect();
    let store = again.store.clone();
    again.run(store.tick(TimestampMs(i64::MAX / 2))).unwrap();
    let has_directory = exists(&sim, "/data/t-1");
    match groups.as_slice() {
        // The removal was not durable, so the broker repeats it.
        [1, 2] => assert!(has_directory && !was_durable, "seed {seed}, {turns} turns"),
        [2] => assert!(!has_directory, "seed {seed}, {turns} turns: the directory was left behind"),
        other => panic!("seed {seed}, {turns} turns: {other:?}"),
    }
    let log = store.log(GroupId(2)).unwrap();
    let last = log.borrow().last_index();
    assert_eq!(last, RaftIndex(20), "the other one has everything");
}

#[test]
fn a_crash_leaves_no_directory_behind() {
    for seed in 0..10 {
        for turns in 0..60 {
            remove_and_crash(seed, turns, false);
            remove_and_crash(seed, turns, true);
        }
    }
}

/// A full write-ahead log waits for a checkpoint, and a removal for the write-ahead log.
#[test]
fn a_removal_does_not_hold_up_the_checkpoint_it_waits_for() {
    let sim = SimDisk::new(1);
    let mut running = Running::open(&sim);
    running.create(1);
    let log = running.create(2);
    running.settle();
    let store = running.store.clone();
    // More than the write-ahead log can hold.
    for _ in 0..70 {
        let entry = batch(&log, 1, 1, 40_000);
        store.persist_entry(GroupId(2), entry);
    }
    store.remove(GroupId(1));
    let again = store.clone();
    let same_place = LogDescriptor { dir: PathBuf::from("/data/t-1"), ..descriptor(3) };
    running.begin(200, async move {
        again.create(GroupId(3), same_place, log_config()).await.unwrap();
    });
    for _ in 0..20 {
        let last = log.borrow().last_index();
        log.borrow_mut().commit(last);
        running.run(store.checkpoint()).unwrap();
        running.begin(200, async {});
    }
    assert!(store.log(GroupId(3)).is_some());
    assert!(exists(&sim, "/data/t-1"));
}

#[test]
fn a_replica_that_came_back_is_removed_again() {
    let sim = SimDisk::new(1);
    let mut running = Running::open(&sim);
    for _ in 0..3 {
        let log = running.filled(1, 20);
        running.run(crate::log::flush(&log, crate::log::FlushMode::FullBlocks)).unwrap();
        running.store.remove(GroupId(1));
        running.settle();
        assert!(!exists(&sim, "/data/t-1"));
    }
}

/// A recreated topic's replica has the same directory, but belongs to another core.
#[test]
fn a_directory_that_another_core_reuses_survives_a_crash() {
    for turns in 0..40 {
        let sim = SimDisk::new(turns);
        let other = || {
            let wal = WalConfig { dir: PathBuf::from("/data/thalweg/core-1/wal"), ..config().wal };
            StoreConfig { core: 1, cores: 2, wal, ..config() }
        };
        let (mut running, mut second) = (Running::open(&sim), Running::try_open(&sim, other()).unwrap());
        running.filled(2, 20);
        running.store.remove(GroupId(2));
        let removed = running.store.clone();
        running.run(removed.finish_removals()).unwrap();
        let same_place = LogDescriptor { dir: PathBuf::from("/data/t-2"), ..descriptor(3) };
        let store = second.store.clone();
        second.run(store.create(GroupId(3), same_place, log_config())).unwrap();
        let log = second.filled(3, 20);
        second.run(store.checkpoint()).unwrap();
        let expected = second.run(read_all(&log));
        running.begin(turns, async move { removed.checkpoint().await.unwrap_or_default() });
        drop((running, second, store, log));
        sim.power_cut();
        let mut again = Running::open(&sim);
        let store = again.store.clone();
        again.run(store.tick(TimestampMs(i64::MAX / 2))).unwrap();
        let mut second = Running::try_open(&sim, other()).unwrap();
        let log = second.store.log(GroupId(3)).unwrap();
        assert!(second.run(read_all(&log)) == expected, "{turns} turns: records are gone");
    }
}

/// The drive failed before the directory was renamed. The directory is left to the operator.
#[test]
fn a_replica_removed_from_a_dead_drive_does_not_prevent_a_start() {
    let sim = SimDisk::new(1);
    let mut running = Running::open(&sim);
    let (store, on_spare) = (running.store.clone(), LogDescriptor { dir: "/spare/t-1".into(), ..descriptor(1) });
    running.run(store.create(GroupId(1), on_spare, log_config())).unwrap();
    sim.change_faults(|faults| faults.dead = Some("/spare".into()));
    store.remove(GroupId(1));
    assert!(running.run(store.finish_removals()).unwrap_err().is_drive_error());
    drop((running, store));
    sim.kill();
    let mut again = Running::try_open(&sim, StoreConfig { lost_dirs: vec!["/spare".into()], ..config() }).unwrap();
    assert!(again.recovered.is_empty());
    again.run(again.store.clone().tick(NOW)).unwrap();
    again.run(again.store.clone().finish_removals()).unwrap();
}

/// After a power cut at any time, either the replica exists with its files, or its records are in the quarantine.
#[test]
fn a_replica_that_is_set_aside_leaves_its_records() {
    let aside = "/data/quarantine/1/t-1";
    for turns in 0..200 {
        let sim = SimDisk::new(turns);
        let mut running = Running::open(&sim);
        running.filled(2, 20);
        let log = running.filled(1, 20);
        let (store, uncommitted) = (running.store.clone(), batch(&log, 1, 2, 500));
        let expected = [running.run(read_all(&log)), uncommitted.data.to_vec()].concat();
        store.persist_entry(GroupId(1), uncommitted);
        running.settle();
        sim.set_faults(SimFaults { one_at_a_time: true, ..SimFaults::default() });
        running.begin(turns, async move {
            drop(store.set_aside(&[GroupId(1)]).await);
            store.finish_removals().await.unwrap_or_default();
        });
        drop((running, log));
        sim.power_cut();
        let mut again = Running::open(&sim);
        let store = again.store.clone();
        assert!(store.log(GroupId(1)).is_none_or(|log| log.borrow().commit_index() <= RaftIndex(20)), "{turns} turns");
        assert!(store.log(GroupId(1)).is_none() || exists(&sim, "/data/t-1"), "{turns} turns: a log without files");
        again.run(store.set_aside(&[GroupId(1)])).remove(0).unwrap();
        again.settle();
        again.run(store.tick(TimestampMs(i64::MAX / 2))).unwrap();
        assert!(store.log(GroupId(1)).is_none() && !exists(&sim, "/data/t-1"), "{turns} turns");
        let segments = [0, 40].map(|base| sim.content(&file_path(Path::new(aside), KafkaOffset(base), FileKind::Log)));
        let found = segments.map(Option::unwrap_or_default).concat();
        assert!(found == expected, "{turns} turns: {} of {} bytes", found.len(), expected.len());
        assert_eq!(store.log(GroupId(2)).unwrap().borrow().last_index(), RaftIndex(20), "{turns} turns: the other one");
    }
}

/// The power fails between the removal's record and the rename.
#[test]
fn a_start_keeps_the_directory_of_a_replica_that_was_set_aside() {
    for (cores, is_mark_damaged) in [(1, false), (2, false), (1, true)] {
        let sim = SimDisk::new(1);
        let mut running = Running::open(&sim);
        let log = running.filled(1, 20);
        let (store, expected) = (running.store.clone(), running.run(read_all(&log)));
        let writing = log.borrow().writing.clone();
        let busy = running.run(async {
            store.set_aside(&[GroupId(1)]).await.remove(0).unwrap();
            writing.pass().await
        });
        running.run(store.sync()).unwrap();
        drop((running, store, log, busy));
        sim.power_cut();
        assert!(exists(&sim, "/data/t-1"));
        if is_mark_damaged {
            let mark = Path::new("/data/t-1/aside");
            futures::executor::block_on(sim.disk().replace_file(mark, vec![0xff].into())).unwrap();
        }

        futures::executor::block_on(rehome(sim.disk(), &config().log_dirs, cores, &Lost::default())).unwrap();
        let mut again = Running::try_open(&sim, StoreConfig { cores, ..config() }).unwrap();
        again.run(again.store.clone().finish_removals()).unwrap();
        again.run(again.store.clone().tick(TimestampMs(i64::MAX / 2))).unwrap();
        let aside = PathBuf::from("/data/quarantine/1/t-1");
        assert!(again.recovered.is_empty() && !exists(&sim, "/data/t-1"));
        assert!(sim.content(&file_path(&aside, KafkaOffset::ZERO, FileKind::Log)) == Some(expected), "{cores} cores");
    }
}

/// The directory of the same topic is an outdated copy, unless the partition was recovered.
#[test]
fn the_directory_of_another_history_moves_into_the_quarantine_when_its_drive_returns() {
    let both = || StoreConfig { log_dirs: vec!["/data".into(), "/spare".into()], ..config() };
    let own = descriptor(1);
    let other_topic = LogDescriptor { topic_id: [0xee; 16], ..descriptor(1) };
    let recovered = LogDescriptor { incarnation: Incarnation(7), ..descriptor(1) };
    let successors = [&own, &other_topic, &recovered].into_iter();
    for (next, is_created_before_return) in successors.flat_map(|next| [(next, false), (next, true)]) {
        let sim = SimDisk::new(1);
        futures::executor::block_on(sim.disk().create_dir_all(Path::new("/spare"))).unwrap();
        let mut running = Running::try_open(&sim, both()).unwrap();
        let (store, lost) = (running.store.clone(), LogDescriptor { dir: "/spare/t-1".into(), ..descriptor(1) });
        running.run(store.create(GroupId(1), lost, log_config())).unwrap();
        let log = running.filled(1, 20);
        let expected = running.run(read_all(&log));
        running.run(store.close()).unwrap();
        drop((running, store, log));

        let create = |running: &mut Running| {
            let store = running.store.clone();
            running.run(store.create(GroupId(2), next.clone(), log_config())).unwrap();
        };
        let mut without =
            Running::try_open(&sim, StoreConfig { lost_dirs: vec!["/spare".into()], ..config() }).unwrap();
        let store = without.store.clone();
        without.run(store.set_aside(&[GroupId(1)])).remove(0).unwrap();
        if is_created_before_return {
            create(&mut without);
        }
        without.run(store.close()).unwrap();
        drop((without, store));

        let mut again = Running::try_open(&sim, both()).unwrap();
        let store = again.store.clone();
        again.run(store.inner.deleter.find_misplaced(&store.inner)).unwrap();
        if !is_created_before_return {
            create(&mut again);
        }
        let kept = sim.content(&file_path(Path::new("/spare/quarantine/1/t-1"), KafkaOffset::ZERO, FileKind::Log));
        assert!(!exists(&sim, "/spare/t-1") && kept == (*next != own).then_some(expected));
    }
}

#[test]
fn a_replica_whose_directory_cannot_be_listed_is_not_taken_for_empty() {
    let sim = SimDisk::new(1);
    let mut running = Running::open(&sim);
    running.filled(1, 20);
    let store = running.store.clone();
    sim.change_faults(|faults| faults.dead = Some("/data/t-1".into()));

    assert!(running.run(store.set_aside(&[GroupId(1)])).remove(0).is_err());
    assert!(store.log(GroupId(1)).is_some());
}

#[test]
fn the_quarantine_frees_only_what_the_serving_log_has() {
    for (serving_batches, is_freed) in [(0, false), (19, false), (20, true), (25, true)] {
        let sim = SimDisk::new(1);
        let mut running = Running::open(&sim);
        let given_up = running.filled(1, 20);
        let records = running.run(read_all(&given_up));
        let store = running.store.clone();
        running.run(store.set_aside(&[GroupId(1)])).remove(0).unwrap();
        running.run(store.finish_removals()).unwrap();

        let serving = running.filled(1, serving_batches);
        let entry = running.run(quarantine::list(store.disk(), store.log_dirs())).unwrap().remove(0);
        running.run(quarantine::free_known(store.disk(), &entry, &serving)).unwrap();

        let bases = running.run(entry.segments(store.disk())).unwrap();
        let kept: Vec<u8> = bases.iter().flat_map(|base| sim.content(&entry.segment_path(*base)).unwrap()).collect();
        assert_eq!(kept.is_empty(), is_freed, "{serving_batches} batches");
        assert!(records.ends_with(&kept));
        assert!(kept.len() + running.run(read_all(&serving)).len() >= records.len());
    }
}

#[test]
fn the_quarantine_keeps_a_batch_that_the_serving_log_has_bridged() {
    let sim = SimDisk::new(1);
    let mut running = Running::open(&sim);
    running.create(1).borrow_mut().set_config(LogConfig { segment_bytes: 5000, ..log_config() });
    let given_up = running.filled(1, 20);
    let records = running.run(read_all(&given_up));
    let store = running.store.clone();
    running.run(store.set_aside(&[GroupId(1)])).remove(0).unwrap();
    running.run(store.finish_removals()).unwrap();

    let serving = running.create(1);
    for number in 0..20 {
        let mut entry = batch(&serving, 1, 2, 500);
        if number == 1 {
            entry.data = thalweg_protocol::records::filler(KafkaOffset(2), KafkaOffset(4), entry.term.leader_epoch());
        }
        store.persist_entry(GroupId(1), entry);
    }
    running.settle();
    serving.borrow_mut().commit(RaftIndex(20));
    let entry = running.run(quarantine::list(store.disk(), store.log_dirs())).unwrap().remove(0);
    running.run(quarantine::free_known(store.disk(), &entry, &serving)).unwrap();

    assert_eq!(running.run(entry.segments(store.disk())).unwrap(), [KafkaOffset::ZERO]);
    assert!(records.starts_with(&sim.content(&entry.segment_path(KafkaOffset::ZERO)).unwrap()));
    assert!(running.run(entry.has_hole(store.disk())).unwrap());
}

#[test]
fn the_quarantine_keeps_a_transaction_that_the_serving_log_has_aborted() {
    for (is_committed, is_freed) in [(true, true), (false, false)] {
        let sim = SimDisk::new(1);
        let mut running = Running::open(&sim);
        let store = running.store.clone();
        let given_up = one_transaction(&mut running, true);
        let records = running.run(read_all(&given_up));
        running.run(store.set_aside(&[GroupId(1)])).remove(0).unwrap();
        running.run(store.finish_removals()).unwrap();

        let serving = one_transaction(&mut running, is_committed);
        let entry = running.run(quarantine::list(store.disk(), store.log_dirs())).unwrap().remove(0);
        assert!(running.run(entry.segments(store.disk())).unwrap().len() > 1);
        running.run(quarantine::free_known(store.disk(), &entry, &serving)).unwrap();

        let bases = running.run(entry.segments(store.disk())).unwrap();
        let kept: Vec<u8> = bases.iter().flat_map(|base| sim.content(&entry.segment_path(*base)).unwrap()).collect();
        assert!(if is_freed { kept.is_empty() } else { kept == records });
    }
}

/// A log with one transaction across several segments.
fn one_transaction(running: &mut Running, is_committed: bool) -> LogRef {
    let log = running.create(1);
    log.borrow_mut().set_config(LogConfig { segment_bytes: 200, ..log_config() });
    let marker = if is_committed { Marker::Commit } else { Marker::Abort };
    for end in [None; 8].into_iter().chain([Some(marker)]) {
        running.store.persist_entry(GroupId(1), super::golden::transaction_entry(&log, 7, end));
    }
    running.settle();
    log.borrow_mut().commit(RaftIndex(9));
    log
}

#[test]
fn the_directories_that_earlier_releases_have_set_aside_move_into_the_quarantine() {
    let sim = SimDisk::new(1);
    let disk = sim.disk();
    let formers = [("t-1.01-7-fenced", "aside"), ("t-1.02-stray", "aside"), ("u.v-0.00-stray", "reclaimable")];
    let entries = futures::executor::block_on(async {
        for (name, mark) in formers {
            let dir = Path::new("/data").join(name);
            disk.create_dir_all(&dir).await.unwrap();
            disk.replace_file(&dir.join(mark), Vec::new().into()).await.unwrap();
        }
        quarantine::adopt_former(disk.as_ref(), Path::new("/data")).await.unwrap();
        quarantine::list(disk.as_ref(), &["/data".into()]).await.unwrap()
    });

    let expected = ["1/t-1", "2/t-1", "offered/u.v-0"].map(|place| Path::new("/data/quarantine").join(place));
    assert_eq!(entries.into_iter().map(|entry| entry.dir).collect::<Vec<_>>(), expected);
}

/// A checkpoint runs beside the removal, and the crash may also interrupt the change of cores.
#[test]
fn a_crash_leaves_no_directory_behind_when_the_number_of_cores_changes() {
    let log_dirs = config().log_dirs;
    for (seed, turns) in (0..6).flat_map(|seed| (0..50).map(move |turns| (seed, turns))) {
        let sim = SimDisk::new(seed);
        let mut running = Running::open(&sim);
        for group in [1, 2] {
            running.filled(group, 20);
        }
        let store = running.store.clone();
        running.run(store.checkpoint()).unwrap();
        sim.set_faults(SimFaults { one_at_a_time: true, write_delay_polls_max: seed, ..SimFaults::default() });
        store.remove(GroupId(1));
        running.begin(turns, async move { store.checkpoint().await.unwrap_or_default() });
        drop(running);
        sim.power_cut();
        let change = async || rehome(sim.disk(), &log_dirs, 2, &Lost::default()).await.unwrap();
        let interrupted = futures::future::select(Box::pin(change()), Box::pin(crate::io::sim::polls(turns * seed)));
        drop(futures::executor::block_on(interrupted));
        sim.power_cut();
        futures::executor::block_on(change());
        for core in 0..2 {
            let wal = WalConfig { dir: format!("/data/thalweg/core-{core}/wal").into(), ..config().wal };
            let mut again = Running::try_open(&sim, StoreConfig { core, cores: 2, wal, ..config() }).unwrap();
            // The broker repeats a removal that was not durable.
            again.store.remove(GroupId(1));
            again.settle();
            again.run(again.store.clone().tick(TimestampMs(i64::MAX / 2))).unwrap();
        }
        let names = futures::executor::block_on(sim.disk().read_dir(Path::new("/data"))).unwrap();
        assert_eq!(names, ["t-2", "thalweg"].map(PathBuf::from), "seed {seed}, {turns} turns");
    }
}
