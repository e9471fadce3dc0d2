//! Transfers of a compacted log to another store, which then has all the state that a leader needs.

use std::rc::Rc;

use super::*;
use crate::log::{Delivery, SegmentTransfer};

const MEMBERS: &[u8] = b"members at the end of what was shipped";

/// Two replicas of group 1, each on a disk of its own.
struct Pair {
    history: History,
    random: SimRandom,
    leader_disk: SimDisk,
    leader: Running,
    follower_disk: SimDisk,
    follower: Running,
}

impl Pair {
    /// The follower has the start of the log. The leader then ran twice `steps` more steps, and compacted its log.
    fn begin(seed: u64, steps: u64) -> Self {
        let leader_disk = SimDisk::new(seed);
        let follower_disk = SimDisk::new(seed ^ 1);
        let mut pair = Self {
            history: History::new(seed),
            random: SimRandom::new(seed ^ 0x5419),
            leader: Running::try_open(&leader_disk, store_config(1 << 20)).unwrap(),
            leader_disk,
            follower: Running::try_open(&follower_disk, store_config(1 << 20)).unwrap(),
            follower_disk,
        };
        for running in [&mut pair.leader, &mut pair.follower] {
            running.create(1).borrow_mut().set_config(compacted());
        }
        pair.write(20 + seed % 60);
        pair.replicate();
        let store = pair.follower.store.clone();
        if seed.is_multiple_of(3) {
            // The follower's files have the same names as some transferred files.
            pair.follower.run(store.compact(pair.history.now)).unwrap();
        }
        for _ in 0..2 {
            pair.write(steps);
            pair.history.compact(&mut pair.leader);
        }
        let more = pair.random.below(40);
        pair.write(more);
        assert!(pair.leader_log().borrow().first_index() > pair.log().borrow().last_index(), "nothing to ship");
        pair
    }

    fn leader_log(&self) -> LogRef {
        self.leader.store.log(GroupId(1)).unwrap()
    }

    fn log(&self) -> LogRef {
        self.follower.store.log(GroupId(1)).unwrap()
    }

    fn write(&mut self, steps: u64) {
        let log = self.leader_log();
        for _ in 0..steps {
            self.history.step(&mut self.leader, &log, &mut self.random);
        }
        self.history.pass_time(&mut self.leader, 1000);
        self.leader.settle();
        self.history.commit(&log);
        self.leader.run(flush(&log, FlushMode::FullBlocks)).unwrap();
    }

    /// Replicates like Raft: entry by entry, from the end of the follower's log.
    fn replicate(&mut self) {
        let (from, to) = (self.leader_log(), self.log());
        let (low, high) = (to.borrow().last_index().next(), from.borrow().last_index().next());
        if low < high {
            let entries = self.leader.run(crate::log::read_entries(&from, low, high, usize::MAX)).unwrap();
            assert_eq!(entries.first().map(|entry| entry.index), Some(low));
            entries.into_iter().for_each(|entry| self.follower.store.persist_entry(GroupId(1), entry));
        }
        self.follower.settle();
        let last = to.borrow().last_index();
        to.borrow_mut().commit(last);
    }

    fn pack_transfer(&mut self) -> SegmentTransfer {
        let store = self.leader.store.clone();
        self.leader.run(store.pack_transfer(GroupId(1))).unwrap().unwrap()
    }

    fn rewrites(&self) -> u64 {
        self.leader_log().borrow().rewrites()
    }

    /// Runs the leader until its pass has replaced another segment.
    fn await_rewrite(&mut self) {
        let before = self.rewrites();
        let is_rewritten = (0..10_000).any(|_| {
            self.leader.run(yield_now());
            self.rewrites() > before
        });
        assert!(is_rewritten, "the pass has replaced nothing");
    }

    /// Checks that the follower has the leader's whole state, not only its readable records.
    fn verify(&mut self) {
        let (log, leader) = (self.log(), self.leader_log());
        self.history.verify(&mut self.follower, &log, &mut self.random);
        let (log, leader) = (log.borrow(), leader.borrow());
        assert_eq!(log.committed_producers(), leader.committed_producers());
        assert_eq!(log.epochs(), leader.epochs());
        assert_eq!(log.last_index(), leader.last_index());
        assert_eq!(log.last_term(), leader.last_term());
    }

    fn restart(&mut self) {
        self.follower_disk.power_cut();
        self.follower = Running::try_open(&self.follower_disk, store_config(1 << 20)).unwrap();
        self.log().borrow_mut().set_config(compacted());
        self.history.pass_time(&mut self.follower, 0);
    }
}

async fn receive(store: &Store, transfer: &SegmentTransfer) -> Result<Delivery, StorageError> {
    let delivery = store.receive(GroupId(1), transfer.contents.clone()).await?;
    for file in delivery.files() {
        let mut receiver = delivery.receive_file(file).await?;
        let mut position = 0;
        while position < file.size_bytes {
            let len = (file.size_bytes - position).min(1000);
            let piece = transfer.read(&file.name(), position, len as usize).await?.unwrap();
            receiver.write(piece).await?;
            position += len;
        }
        receiver.finish().await?;
    }
    delivery.finish().await?;
    Ok(delivery)
}

#[test]
fn a_transfer_gives_a_lagging_replica_the_leaders_whole_state() {
    for seed in 0..12 {
        let mut pair = Pair::begin(seed, 100);
        let transfer = pair.pack_transfer();
        // The leader continues, and drops its segments during the transfer.
        pair.write(30);
        let store = pair.follower.store.clone();
        if seed % 2 == 0 {
            let segments = pair.leader_log().borrow().segments.len();
            pair.history.compact(&mut pair.leader);
            assert!(pair.leader_log().borrow().segments.len() >= segments, "compacted while it is shipped");
        }
        let delivery = pair.follower.run(receive(&store, &transfer)).unwrap();
        assert_eq!(delivery.end(), transfer.end);
        let log = store.install(GroupId(1), delivery, Bytes::from_static(MEMBERS));
        assert_eq!(log.borrow().last_index(), transfer.end.index);
        assert_eq!(log.borrow().members_at(transfer.end.index), Some((transfer.end.index, MEMBERS.into())));
        drop((log, store));
        pair.replicate();
        pair.verify();
        pair.restart();
        let last = pair.log().borrow().last_index();
        pair.log().borrow_mut().commit(last);
        pair.verify();
        // The installed log supports appends, compaction, checkpoints and recovery.
        drop(transfer);
        pair.write(60);
        pair.replicate();
        pair.history.note_pass(&pair.leader);
        let (store, now) = (pair.follower.store.clone(), pair.history.now);
        pair.follower.run(store.compact(now)).unwrap();
        let log = pair.log();
        pair.history.verify(&mut pair.follower, &log, &mut pair.random);
        drop((log, store));
        pair.restart();
        let log = pair.log();
        let last = log.borrow().last_index();
        log.borrow_mut().commit(last);
        pair.history.verify(&mut pair.follower, &log, &mut pair.random);
    }
}

/// The stage of a delivery at which the countdown to the power cut starts.
#[derive(Clone, Copy, PartialEq, Eq)]
enum From {
    ItsBeginning,
    /// All files have arrived. The installation and its checkpoint follow.
    ItsArrival,
}

/// Cuts the follower's power after the given number of turns. Returns whether the work had finished, and whether
/// recovery found the new log.
fn cut_after(turns: u64, from: From) -> (bool, bool) {
    let mut pair = Pair::begin(6, 30);
    let log = pair.log();
    let before = pair.follower.run(read_all(&log));
    let commit = log.borrow().commit_index();
    drop(log);
    // Persist the commit index, so that it survives the crash.
    let term = pair.log().borrow().last_term();
    pair.follower.store.persist_hard_state(GroupId(1), HardState { term, vote: 1, commit });
    pair.follower.settle();
    let transfer = Rc::new(pair.pack_transfer());
    let (store, coming) = (pair.follower.store.clone(), Rc::clone(&transfer));
    let arrived = (from == From::ItsArrival).then(|| pair.follower.run(receive(&store, &coming)).unwrap());
    let done = Rc::new(Cell::new(false));
    let ended = Rc::clone(&done);
    pair.follower.begin(turns, async move {
        let delivery = match arrived {
            Some(delivery) => delivery,
            None => receive(&store, &coming).await.unwrap(),
        };
        store.install(GroupId(1), delivery, Bytes::from_static(MEMBERS));
        store.wal().flush();
        yield_now().await;
        store.checkpoint().await.unwrap();
        ended.set(true);
    });
    pair.restart();
    let is_new = pair.log().borrow().last_index() == transfer.end.index;
    if !is_new {
        let log = pair.log();
        assert_eq!(log.borrow().commit_index(), commit, "neither the old log nor the new one");
        assert!(pair.follower.run(read_all(&log)) == before, "the old log is whole");
        let store = pair.follower.store.clone();
        let delivery = pair.follower.run(receive(&store, &transfer)).unwrap();
        store.install(GroupId(1), delivery, Bytes::from_static(MEMBERS));
    }
    pair.replicate();
    pair.verify();
    let store = pair.follower.store.clone();
    pair.follower.run(store.checkpoint()).unwrap();
    let names = pair.follower.run(pair.follower_disk.disk().read_dir(Path::new("/data/t-1"))).unwrap();
    assert!(names.iter().all(|name| name.extension().is_none_or(|suffix| suffix != "cleaned")), "{names:?}");
    pair.verify();
    (done.get(), is_new)
}

#[test]
fn a_delivery_survives_a_power_cut_at_every_step() {
    for (from, stride) in [(From::ItsBeginning, 12), (From::ItsArrival, 30)] {
        let (mut turns, mut outcomes) = (0, [0; 2]);
        loop {
            let (is_over, is_new) = cut_after(turns, from);
            outcomes[usize::from(is_new)] += 1;
            if is_over {
                break;
            }
            turns += 1 + turns / stride;
            assert!(turns < 50_000, "a delivery does not end");
        }
        let [old, new] = outcomes;
        assert!(old > 0 && new > 0, "{old} times the old log, {new} times the new one");
    }
}

#[test]
fn compaction_gives_way_after_it_has_ended_a_transfer() {
    let mut pair = Pair::begin(1, 60);
    let receiver = pair.follower.store.clone();
    let shared = Rc::clone(&pair.leader.store.inner.shared);
    let _files_of_other_transfers = vec![Rc::clone(&shared.transfer_files); shared.limits.transfer_files_max];

    pair.write(400);
    pair.leader_disk.change_faults(|faults| faults.one_at_a_time = true);
    let pass = Pass::begin(&mut pair.leader, pair.history.now, 0);
    pair.await_rewrite();
    let transfer = pair.pack_transfer();
    pair.await_rewrite();
    let received = pair.follower.run(receive(&receiver, &transfer));
    assert!(matches!(received, Err(StorageError::LogReplaced { .. })));
    drop(transfer);

    let rewrites = pair.rewrites();
    pass.finish(&mut pair.leader);
    assert_eq!(pair.rewrites(), rewrites, "the running pass goes on");
    pair.history.pass_time(&mut pair.leader, 10_000);
    pair.history.compact(&mut pair.leader);
    assert_eq!(pair.rewrites(), rewrites, "a pass begins before the next shipment");

    let transfer = pair.pack_transfer();
    let delivery = pair.follower.run(receive(&receiver, &transfer)).unwrap();
    assert_eq!(delivery.end(), transfer.end);
    drop(transfer);

    pair.history.pass_time(&mut pair.leader, 20_000);
    pair.history.compact(&mut pair.leader);
    assert!(pair.rewrites() > rewrites, "compaction does not resume");
    let log = pair.leader_log();
    pair.history.verify(&mut pair.leader, &log, &mut pair.random);
}

#[test]
fn rot_on_the_leaders_disk_does_not_spread() {
    let mut pair = Pair::begin(1, 60);
    let transfer = pair.pack_transfer();
    let store = pair.follower.store.clone();
    let delivery = pair.follower.run(async {
        let delivery = store.receive(GroupId(1), transfer.contents.clone()).await.unwrap();
        for (at, file) in delivery.files().iter().enumerate() {
            let mut bytes = transfer.read(&file.name(), 0, file.size_bytes as usize).await.unwrap().unwrap().to_vec();
            if at == 0 {
                *bytes.last_mut().unwrap() ^= 1;
            }
            let mut receiver = delivery.receive_file(file).await.unwrap();
            receiver.write(bytes.into()).await.unwrap();
            receiver.finish().await.unwrap();
        }
        delivery
    });
    assert!(matches!(pair.follower.run(delivery.finish()), Err(StorageError::SegmentDamaged { .. })));
    pair.follower.run(delivery.abandon()).unwrap();
    let names = pair.follower.run(pair.follower_disk.disk().read_dir(Path::new("/data/t-1"))).unwrap();
    assert!(names.iter().all(|name| name.extension().is_none_or(|suffix| suffix != "cleaned")), "{names:?}");
}

#[test]
fn invalid_transfers_are_refused() {
    let mut pair = Pair::begin(2, 60);
    let transfer = pair.pack_transfer();
    let store = pair.follower.store.clone();
    let mut refused = 0;
    for at in 0..transfer.contents.len() {
        let mut bytes = transfer.contents.to_vec();
        bytes[at] ^= 0x55;
        // The input is either refused or harmless. It must not cause a panic.
        refused += u32::from(pair.follower.run(store.receive(GroupId(1), bytes.into())).is_err());
        assert!(pair.follower.run(store.receive(GroupId(1), transfer.contents.slice(..at))).is_err(), "cut at {at}");
    }
    assert!(refused > 100, "{refused} refused");
}

#[test]
fn a_read_of_a_replaced_log_is_not_cached_for_its_successor() {
    let mut replaced = 0;
    for turns in 0..8 {
        let mut pair = Pair::begin(3, 100);
        // A restart after a checkpoint leaves no entries in memory.
        let store = pair.follower.store.clone();
        pair.follower.run(store.checkpoint()).unwrap();
        drop(store);
        pair.restart();
        let log = pair.log();
        let store = pair.follower.store.clone();
        let transfer = pair.pack_transfer();
        let last = log.borrow().last_index();
        log.borrow_mut().commit(last);
        let delivery = pair.follower.run(receive(&store, &transfer)).unwrap();
        let read = Rc::new(RefCell::new(None));
        let (result, reader) = (Rc::clone(&read), Rc::clone(&log));
        pair.follower.begin(turns, async move {
            let (from, end) = (reader.borrow().log_start_offset(), reader.borrow().high_watermark());
            let found = crate::log::read(&reader, from, end, 1000).await;
            result.replace(Some(found));
        });
        store.install(GroupId(1), delivery, Bytes::from_static(MEMBERS));
        pair.follower.run(async {
            while read.borrow().is_none() {
                yield_now().await;
            }
        });
        assert_eq!(log.borrow().shared.windows.total_bytes(), 0, "after {turns} turns");
        match read.take().unwrap() {
            Ok(found) => assert!(!found.out_of_range),
            Err(StorageError::LogReplaced { .. }) => replaced += 1,
            Err(error) => panic!("{error}"),
        }
    }
    assert!(replaced > 0, "no read was under way");
}
