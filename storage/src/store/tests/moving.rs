//! Moves of a replica to another data directory, with concurrent appends and power cuts.

use std::cell::Cell;
use std::rc::Rc;

use super::*;

pub(super) fn two_dirs() -> StoreConfig {
    StoreConfig { log_dirs: vec![PathBuf::from("/data"), PathBuf::from("/more")], ..config() }
}

/// The names in a data directory that belong to the replica.
fn names(sim: &SimDisk, dir: &str) -> Vec<String> {
    let names = futures::executor::block_on(sim.disk().read_dir(Path::new(dir))).unwrap_or_default();
    let names = names.into_iter().map(|name| name.to_string_lossy().into_owned());
    names.filter(|name| name.starts_with("t-")).collect()
}

fn dir_of(log: &LogRef) -> PathBuf {
    log.borrow().descriptor().dir.clone()
}

/// A log of several segments and its bytes; the last batches are in no segment yet.
fn begin(sim: &SimDisk) -> (Running, LogRef, Vec<u8>) {
    let mut running = Running::try_open(sim, two_dirs()).unwrap();
    let log = running.filled(1, 200);
    let store = running.store.clone();
    running.run(store.checkpoint()).unwrap();
    let bytes = running.run(read_all(&log));
    assert!(log.borrow().segments.len() > 2, "{:?}", log.borrow().segments.len());
    (running, log, bytes)
}

fn append_some(running: &mut Running, log: &LogRef, count: usize) {
    for _ in 0..count {
        let entry = batch(log, 1, 2, 500);
        running.store.persist_entry(GroupId(1), entry);
    }
    running.settle();
    let last = log.borrow().last_index();
    log.borrow_mut().commit(last);
}

pub(super) fn move_to(running: &mut Running, dir: &str) -> bool {
    let store = running.store.clone();
    match store.ask_move(GroupId(1), Path::new(dir)) {
        MoveAsked::Begun(token) => running.run(store.execute_move(GroupId(1), token)).unwrap(),
        MoveAsked::Nothing => false,
        MoveAsked::UnknownGroup => panic!("no such group"),
    }
}

#[test]
fn a_moved_log_can_be_read_and_appended_to_before_and_after_a_restart() {
    let sim = SimDisk::new(1);
    let (mut running, log, bytes) = begin(&sim);
    assert!(!move_to(&mut running, "/data"), "the log is already there");
    assert!(move_to(&mut running, "/more"));
    assert_eq!(dir_of(&log), Path::new("/more/t-1"));
    assert_eq!(running.run(read_all(&log)), bytes);
    append_some(&mut running, &log, 50);
    let more = running.run(read_all(&log));
    assert!(more.starts_with(&bytes) && more.len() > bytes.len());
    let store = running.store.clone();
    running.run(store.tick(TimestampMs(i64::MAX / 2))).unwrap();
    assert_eq!((names(&sim, "/data").len(), names(&sim, "/more")), (0, vec!["t-1".to_owned()]));
    running.close();
    let mut again = Running::try_open(&sim, two_dirs()).unwrap();
    let log = again.store.log(GroupId(1)).unwrap();
    let last = log.borrow().last_index();
    log.borrow_mut().commit(last);
    assert_eq!(dir_of(&log), Path::new("/more/t-1"));
    assert_eq!(again.run(read_all(&log)), more);
    // Repeated moves must not collide with the directories of earlier ones.
    for dir in ["/data", "/more", "/data"] {
        assert!(move_to(&mut again, dir));
        append_some(&mut again, &log, 3);
    }
    let moved = again.run(read_all(&log));
    assert!(moved.starts_with(&more) && moved.len() > more.len());
    again.close();
}

/// Runs the background work until the moves' leftovers are deleted. Returns the replica's directory.
fn await_cleanup(running: &mut Running, sim: &SimDisk) -> PathBuf {
    let (store, sim) = (running.store.clone(), sim.clone());
    for _ in 0..20 {
        running.begin(500, async {});
        running.run(store.tick(TimestampMs(i64::MAX / 2))).unwrap();
        let dir = dir_of(&store.log(GroupId(1)).unwrap());
        let found = [names(&sim, "/data"), names(&sim, "/more")].concat();
        if found == ["t-1"] {
            return dir;
        }
    }
    panic!("{:?} {:?}", names(&sim, "/data"), names(&sim, "/more"));
}

#[test]
fn an_interrupted_move_resumes_after_a_restart() {
    for kill in [false, true] {
        let sim = SimDisk::new(4);
        let (mut running, log, bytes) = begin(&sim);
        let store = running.store.clone();
        let MoveAsked::Begun(token) = store.ask_move(GroupId(1), Path::new("/more")) else { panic!("not begun") };
        sim.set_faults(SimFaults { one_at_a_time: true, ..SimFaults::default() });
        running.begin(60, async move { drop(store.execute_move(GroupId(1), token).await) });
        assert!(log.borrow().moving().is_some(), "the move is in progress");
        sim.set_faults(SimFaults::default());
        if kill {
            drop(running);
            sim.power_cut();
        } else {
            running.close();
        }
        let mut again = Running::try_open(&sim, two_dirs()).unwrap();
        let log = again.store.log(GroupId(1)).unwrap();
        assert_eq!(dir_of(&log), Path::new("/data/t-1"), "killed: {kill}");
        let last = log.borrow().last_index();
        log.borrow_mut().commit(last);
        assert_eq!(await_cleanup(&mut again, &sim), Path::new("/more/t-1"), "killed: {kill}");
        assert_eq!(again.run(read_all(&log)), bytes, "killed: {kill}");
        again.close();
    }
}

/// The topic is deleted and created again at any step of the move, in either directory.
#[test]
fn a_move_leaves_a_later_topic_of_the_same_name_alone() {
    for (turns, dir) in (0..400).step_by(3).flat_map(|turns| ["/data/t-1", "/more/t-1"].map(|dir| (turns, dir))) {
        let sim = SimDisk::new(turns);
        let mut running = Running::try_open(&sim, two_dirs()).unwrap();
        running.filled(1, 20);
        let store = running.store.clone();
        running.run(store.checkpoint()).unwrap();
        let MoveAsked::Begun(token) = store.ask_move(GroupId(1), Path::new("/more")) else { panic!("not begun") };
        sim.set_faults(SimFaults { one_at_a_time: true, ..SimFaults::default() });
        let mut moving = Box::pin(store.execute_move(GroupId(1), token));
        let steps = futures::future::select(moving.as_mut(), Box::pin(crate::io::sim::polls(turns)));
        let is_done = matches!(running.run(steps), futures::future::Either::Left(_));

        store.remove(GroupId(1));
        let later = LogDescriptor { topic_id: [0xee; 16], dir: dir.into(), ..descriptor(1) };
        let mut creation = Box::pin(store.create(GroupId(2), later, log_config()));
        // The creation goes first, unless it waits for the move.
        let steps = futures::future::select(creation.as_mut(), Box::pin(crate::io::sim::polls(200)));
        let is_created = matches!(running.run(steps), futures::future::Either::Left(_));
        running.run(futures::future::join(async { is_done || moving.await.is_ok() }, async {
            is_created || creation.await.is_ok()
        }));

        let found = ["/data", "/more"]
            .map(|parent| names(&sim, parent).into_iter().map(move |name| format!("{parent}/{name}")));
        let found: Vec<_> = found.into_iter().flatten().filter(|path| !path.ends_with("-delete")).collect();
        assert_eq!(found, [dir], "{turns} turns");
    }
}

#[test]
fn another_request_or_a_removal_cancels_a_move() {
    let sim = SimDisk::new(2);
    let (mut running, log, bytes) = begin(&sim);
    let store = running.store.clone();
    let MoveAsked::Begun(token) = store.ask_move(GroupId(1), Path::new("/more")) else { panic!("not begun") };
    assert_eq!(store.ask_move(GroupId(1), Path::new("/more")), MoveAsked::Nothing);
    assert_eq!(store.ask_move(GroupId(1), Path::new("/data")), MoveAsked::Nothing);
    assert!(!running.run(store.execute_move(GroupId(1), token)).unwrap());
    assert_eq!((dir_of(&log), running.run(read_all(&log))), (PathBuf::from("/data/t-1"), bytes));
    assert_eq!(names(&sim, "/more"), Vec::<String>::new());

    let MoveAsked::Begun(token) = store.ask_move(GroupId(1), Path::new("/more")) else { panic!("not begun") };
    sim.set_faults(SimFaults { one_at_a_time: true, ..SimFaults::default() });
    let (mover, done) = (store.clone(), Rc::new(Cell::new(None)));
    let ended = Rc::clone(&done);
    running.begin(30, async move { ended.set(Some(mover.execute_move(GroupId(1), token).await.unwrap())) });
    assert!(done.get().is_none() && log.borrow().moving().is_some(), "the move is in progress");
    store.remove(GroupId(1));
    running.begin(5000, async {});
    assert_eq!(done.get(), Some(false));
    running.run(store.tick(TimestampMs(i64::MAX / 2))).unwrap();
    assert_eq!((names(&sim, "/data"), names(&sim, "/more")), (Vec::<String>::new(), Vec::<String>::new()));
    assert_eq!(store.ask_move(GroupId(1), Path::new("/more")), MoveAsked::UnknownGroup);
}

#[test]
fn a_write_error_leaves_the_log_in_its_directory() {
    let sim = SimDisk::new(3);
    let (mut running, log, bytes) = begin(&sim);
    sim.set_faults(SimFaults { writes_until_error: Some(1), ..SimFaults::default() });
    assert!(!move_to(&mut running, "/more"));
    sim.set_faults(SimFaults::default());
    assert_eq!((dir_of(&log), running.run(read_all(&log))), (PathBuf::from("/data/t-1"), bytes));
    assert!(log.borrow().moving().is_none());
    assert!(move_to(&mut running, "/more"), "the move can be retried");
}

#[test]
fn a_move_that_would_fill_its_drive_is_cancelled() {
    let sim = SimDisk::new(3);
    let (mut running, log, _) = begin(&sim);
    let (capacity_bytes, needed_bytes) = (100 << 20, (10 << 20) + log.borrow().size_bytes());
    for (free_bytes, moves) in [(needed_bytes - 1, false), (needed_bytes + (1 << 20), true)] {
        let others_bytes = capacity_bytes - sim.used_bytes() - free_bytes;
        sim.set_faults(SimFaults { capacity_bytes: Some(capacity_bytes), others_bytes, ..SimFaults::default() });
        assert_eq!(move_to(&mut running, "/more"), moves);
    }
}

/// Cuts the power about `turns` turns into a move with concurrent appends. Returns whether the move had finished.
fn cut_after(turns: u64, seed: u64) -> bool {
    let sim = SimDisk::new(seed);
    let (mut running, log, bytes) = begin(&sim);
    let store = running.store.clone();
    let MoveAsked::Begun(token) = store.ask_move(GroupId(1), Path::new("/more")) else { panic!("not begun") };
    sim.set_faults(SimFaults { write_delay_polls_max: 2, one_at_a_time: true, ..SimFaults::default() });
    let (mover, done) = (store.clone(), Rc::new(Cell::new(false)));
    let ended = Rc::clone(&done);
    running.begin(turns / 2, async move {
        mover.execute_move(GroupId(1), token).await.unwrap_or_default();
        ended.set(true);
    });
    let mut appended = bytes.clone();
    for _ in 0..4 {
        let entry = batch(&log, 1, 2, 3000);
        appended.extend_from_slice(&entry.data);
        store.persist_entry(GroupId(1), entry);
        store.wal().flush();
        running.begin(turns / 8, async {});
        let (durable, last) = (store.wal().durable(), store.wal().last_appended());
        if durable >= last {
            let index = log.borrow().last_index();
            log.borrow_mut().commit(index);
        }
    }
    let committed = log.borrow().commit_index();
    drop(running);
    sim.power_cut();
    sim.set_faults(SimFaults::default());
    for round in 0..2 {
        let mut running = Running::try_open(&sim, two_dirs()).unwrap();
        let log = running.store.log(GroupId(1)).unwrap();
        let last = log.borrow().last_index();
        assert!(last >= committed, "{turns} turns: entry {committed} was committed, {last} is the last");
        log.borrow_mut().commit(last);
        let found = running.run(read_all(&log));
        assert!(found.len() >= bytes.len() && appended.starts_with(&found), "{turns} turns, round {round}");
        await_cleanup(&mut running, &sim);
        append_some(&mut running, &log, 2);
        appended = running.run(read_all(&log));
        assert!(appended.starts_with(&found));
        sim.power_cut();
    }
    done.get()
}

#[test]
fn a_move_survives_a_power_cut_at_every_step() {
    let mut turns = 0;
    while !cut_after(turns, turns) {
        turns += 2;
        assert!(turns < 20_000, "a move does not end");
    }
    assert!(turns > 60, "a move has many steps, these were {turns}");
}
