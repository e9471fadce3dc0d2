//! Data directories that are swapped, copied or left out, and write-ahead logs that move.

use std::path::Path;

use futures::FutureExt as _;
use futures::executor::block_on;

use super::*;
use crate::dirs::{LOCK_FILE, WalDirError, WalDirs, WalPlaces};
use crate::io::Links as _;

fn places(log_dirs: &[&str], wal_dir: Option<&str>, random_id: u128) -> WalPlaces {
    WalPlaces {
        log_dirs: log_dirs.iter().map(PathBuf::from).collect(),
        wal_dir: wal_dir.map(PathBuf::from),
        former_log_dirs: vec!["/data".into(), "/more".into()],
        random_id,
    }
}

async fn prepare(sim: &SimDisk, places: WalPlaces) -> Result<WalDirs, WalDirError> {
    let mut dirs = WalDirs::claim(sim, sim, places).await?;
    dirs.prepare(sim.disk(), sim, 1, &Lost::default()).await?;
    Ok(dirs)
}

fn start(sim: &SimDisk, places: WalPlaces) -> Running {
    block_on(prepare(sim, places.clone())).unwrap();
    let wal = WalConfig { dir: places.log_dirs[0].join("thalweg/core-0/wal"), ..config().wal };
    Running::try_open(sim, StoreConfig { log_dirs: places.log_dirs, wal, ..config() }).unwrap()
}

/// A killed node with group 1 in `/data`, group 2 in `/more`, and its log in `/fast`. Returns the records.
fn fill(sim: &SimDisk) -> [Vec<u8>; 2] {
    let mut running = start(sim, places(&["/data", "/more"], Some("/fast"), 0));
    let store = running.store.clone();
    let in_more = LogDescriptor { dir: "/more/t-2".into(), ..descriptor(2) };
    running.run(store.create(GroupId(2), in_more, log_config())).unwrap();
    running.filled(1, 20);
    running.filled(2, 30);
    running.run(store.checkpoint()).unwrap();

    // Only the write-ahead log has this one.
    running.filled(3, 1);
    records(&mut running)
}

fn records(running: &mut Running) -> [Vec<u8>; 2] {
    assert_eq!(running.store.log(GroupId(3)).unwrap().borrow().last_index(), RaftIndex(1));
    [1, 2].map(|group| {
        let log = running.store.log(GroupId(group)).unwrap();
        running.run(read_all(&log))
    })
}

fn swap(sim: &SimDisk) {
    for (from, to) in [("/data", "/between"), ("/more", "/data"), ("/between", "/more")] {
        block_on(sim.disk().rename(Path::new(from), Path::new(to))).unwrap();
    }
}

#[test]
fn swapped_drives_and_a_moving_log_survive_a_power_cut_at_any_turn() {
    for turns in 0..1000 {
        let sim = SimDisk::new(turns);
        let expected = fill(&sim);
        sim.power_cut();
        // An interrupted move leaves such a twin, so the names alone do not tell the drives apart.
        block_on(sim.disk().create_dir_all(Path::new("/data/t-2"))).unwrap();
        swap(&sim);

        sim.change_faults(|faults| faults.one_at_a_time = true);
        let mut interrupted = Box::pin(prepare(&sim, places(&["/more", "/data"], Some("/faster"), 100)));
        let ended = (0..turns).find_map(|_| (&mut interrupted).now_or_never()).map(|dirs| drop(dirs.unwrap()));
        drop(interrupted);
        sim.power_cut();
        sim.change_faults(|faults| faults.one_at_a_time = false);

        if turns % 2 == 0 {
            swap(&sim);
        }
        let mut running = start(&sim, places(&["/more", "/data"], None, 200));
        assert!(records(&mut running) == expected, "after {turns} turns");
        if ended.is_some() {
            return;
        }
    }
    panic!("the start does not end");
}

#[test]
fn a_directory_outside_the_settings_is_left_alone_and_serves_again_under_any_path() {
    let sim = SimDisk::new(1);
    let expected = fill(&sim);
    sim.power_cut();
    let before = sim.read_tree(Path::new("/more"));

    let running = start(&sim, places(&["/data"], Some("/fast"), 100));
    assert!(running.store.log(GroupId(2)).unwrap().borrow().is_on_dead_drive());
    running.close();
    assert!(sim.read_tree(Path::new("/more")) == before);

    block_on(sim.disk().rename(Path::new("/more"), Path::new("/back"))).unwrap();
    assert!(records(&mut start(&sim, places(&["/data", "/back"], Some("/fast"), 200))) == expected);
}

#[test]
fn a_copy_of_a_release_without_recorded_paths_leaves_its_original_alone() {
    let older = SimDisk::new(1);
    let expected = fill(&older);
    let sim = SimDisk::new(2);
    let mut tree = older.read_tree(Path::new("/"));
    tree.retain(|name, _| !name.ends_with("path") && !name.ends_with("owner") && !name.ends_with("owner-alias"));
    for root in ["/", "/copy"] {
        sim.write_tree(Path::new(root), &tree).unwrap();
    }
    let lock_file = Path::new("/data").join(LOCK_FILE);
    block_on(sim.disk().replace_file(&lock_file, Bytes::new())).unwrap();
    let original = || ["/data", "/more", "/data/thalweg/core-0/wal"].map(|dir| sim.read_tree(Path::new(dir)));
    let before = original();

    let copy = places(&["/copy/data", "/copy/more"], Some("/fast"), 100);
    let original_runs = sim.try_lock(&lock_file).unwrap();
    assert!(matches!(block_on(prepare(&sim, copy.clone())), Err(WalDirError::InUse { .. })));
    drop(original_runs);

    let mut running = start(&sim, copy);
    assert!(records(&mut running) == expected);
    running.store.remove(GroupId(2));
    running.close();
    assert!(original() == before);
}
