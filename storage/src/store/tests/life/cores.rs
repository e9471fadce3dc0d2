//! A changed number of cores, and lost ones.

use super::*;

#[test]
fn groups_move_when_the_number_of_cores_changes() {
    let sim = SimDisk::new(1);
    let mut running = Running::open(&sim);
    let log = fill(&mut running, 1, 10, 100);
    fill(&mut running, 2, 10, 100);
    let expected = running.run(read_all(&log));
    drop((running, log));
    sim.power_cut();
    let dirs = [PathBuf::from("/data")];
    block_on(rehome(sim.disk(), &dirs, 2, &Lost::default())).unwrap();
    let core_1 = || StoreConfig {
        core: 1,
        wal: WalConfig { dir: PathBuf::from("/data/thalweg/core-1/wal"), ..config().wal },
        ..config()
    };
    let groups = |running: &Running| running.recovered.iter().map(|found| found.group.0).collect::<Vec<_>>();
    let core_0_store = Running::open(&sim);
    assert_eq!(core_0_store.recovered.iter().map(|it| it.group.0).collect::<Vec<_>>(), [2]);
    let mut core_1_store = Running::try_open(&sim, core_1()).unwrap();
    assert_eq!(groups(&core_1_store), [1]);
    let log = core_1_store.store.log(GroupId(1)).unwrap();
    let last = log.borrow().last_index();
    log.borrow_mut().commit(last);
    assert!(core_1_store.run(read_all(&log)) == expected);
    drop((core_0_store, core_1_store, log));
    block_on(rehome(sim.disk(), &dirs, 2, &Lost::default())).unwrap();
    block_on(rehome(sim.disk(), &dirs, 1, &Lost::default())).unwrap();
    assert_eq!(groups(&Running::open(&sim)), [1, 2]);
}

#[test]
fn core_state_moves_with_the_directories_and_its_absence_is_an_error() {
    let sim = SimDisk::new(1);
    let mut running = Running::open(&sim);
    let log = fill(&mut running, 1, 10, 100);
    let expected = running.run(read_all(&log));
    running.settle();
    drop((running, log));
    let rehome = |dirs: &[&str], cores| {
        let dirs: Vec<PathBuf> = dirs.iter().map(PathBuf::from).collect();
        block_on(super::super::rehome(sim.disk(), &dirs, cores, &Lost::default()))
    };
    rehome(&["/data"], 2).unwrap();
    // With a second drive, core 1 moves there.
    rehome(&["/data", "/more"], 2).unwrap();
    let core_1 = StoreConfig {
        core: 1,
        wal: WalConfig { dir: PathBuf::from("/more/thalweg/core-1/wal"), ..config().wal },
        ..config()
    };
    let mut core_1_store = Running::try_open(&sim, core_1).unwrap();
    let log = core_1_store.store.log(GroupId(1)).unwrap();
    let last = log.borrow().last_index();
    log.borrow_mut().commit(last);
    assert!(core_1_store.run(read_all(&log)) == expected);
    drop((core_1_store, log));
    // Without that drive, or with an empty replacement, core 1 would start with no data.
    for dirs in [&["/data"][..], &["/data", "/new"]] {
        let error = rehome(dirs, 2).unwrap_err().to_string();
        assert!(error.contains("the write-ahead log of core 1 is in no directory"), "{error}");
    }
    rehome(&["/data", "/more"], 1).unwrap();
    assert_eq!(Running::open(&sim).recovered.len(), 1);
    rehome(&["/data"], 1).unwrap();
}

#[test]
fn a_lost_write_ahead_log_affects_only_its_groups_and_can_be_restored() {
    let (sim, both) = (SimDisk::new(1), [PathBuf::from("/data"), PathBuf::from("/more")]);
    let mut running = Running::open(&sim);
    let old = fill(&mut running, 1, 10, 100).borrow().last_index();
    let log = fill(&mut running, 2, 10, 100);
    let expected = running.run(read_all(&log));
    drop(log);
    running.close();
    let (disk, whole) = (|| sim.disk(), Lost::default());
    block_on(rehome(disk(), &both, 2, &whole)).unwrap();
    // The drive with the write-ahead log of core 1, and so of group 1, dies.
    let (core_1, gone) = (Path::new("/more/thalweg/core-1"), Path::new("/gone"));
    block_on(disk().rename(core_1, gone)).unwrap();
    let missing = block_on(missing_cores(disk(), &both[..1])).unwrap();
    assert_eq!(missing, Some(LostCores { of: 2, lost: vec![1], migrated: [].into() }));
    assert!(block_on(rehome(disk(), &both[..1], 2, &whole)).is_err());
    let lost = Lost { dirs: both[1..].to_vec(), cores: missing };
    block_on(rehome(disk(), &both[..1], 2, &lost)).unwrap();
    assert_eq!(block_on(missing_cores(disk(), &both[..1])).unwrap(), None);
    let mut core_0_store = Running::open(&sim);
    assert_eq!(core_0_store.recovered.iter().map(|found| found.group.0).collect::<Vec<_>>(), [2]);
    let log = core_0_store.store.log(GroupId(2)).unwrap();
    let last = log.borrow().last_index();
    log.borrow_mut().commit(last);
    assert!(core_0_store.run(read_all(&log)) == expected);
    drop((core_0_store, log));

    // The drive returns, and no other core has group 1.
    block_on(disk().rename(gone, core_1)).unwrap();
    block_on(put_aside(disk(), &both[1])).unwrap();
    block_on(rehome(disk(), &both, 2, &whole)).unwrap();
    assert_eq!(block_on(with_returned(disk(), &both)).unwrap(), both[1..]);
    block_on(want_returned(disk(), &both[1..], &[GroupId(1), GroupId(2)])).unwrap();
    block_on(rehome(disk(), &both, 2, &whole)).unwrap();
    assert!(block_on(with_returned(disk(), &both)).unwrap().is_empty());
    let wal = WalConfig { dir: core_1.join("wal"), ..config().wal };
    let core_1_store = Running::try_open(&sim, StoreConfig { core: 1, wal, ..config() }).unwrap();
    assert_eq!(core_1_store.store.log(GroupId(1)).unwrap().borrow().last_index(), old);
}

#[test]
fn a_new_log_discards_the_files_of_a_lost_one() {
    let sim = SimDisk::new(1);
    let mut running = Running::open(&sim);
    fill(&mut running, 1, 10, 100);
    running.close();
    assert!(file_names(&sim).iter().any(|name| name.ends_with(".log")));
    block_on(sim.disk().remove_dir_all(Path::new("/data/thalweg"))).unwrap();
    Running::open(&sim).create(1);
    assert_eq!(file_names(&sim), Vec::<String>::new());
}

#[test]
fn a_full_drive_asks_for_the_previous_number_of_cores() {
    let (sim, dirs) = (SimDisk::new(1), [PathBuf::from("/data")]);
    block_on(rehome(sim.disk(), &dirs, 3, &Lost::default())).unwrap();
    let count = |free_bytes: u64| {
        let (capacity_bytes, others_bytes) = (Some(100 << 20), (100 << 20) - free_bytes);
        sim.set_faults(SimFaults { capacity_bytes, others_bytes, ..SimFaults::default() });
        block_on(cores_on_full_drive(sim.disk(), &dirs))
    };
    assert_eq!([count(0), count(4 << 20), count(6 << 20)], [Some(3), Some(3), None]);
}
