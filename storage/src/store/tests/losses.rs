//! Missing, foreign and older files of a core are found, crashes are not mistaken for them, and the rest is kept.

use futures::FutureExt as _;
use futures::executor::block_on;

use super::*;
use crate::io::Disk as _;
use crate::store::losses::{Examination, Finding, Gaps, ReachWriter, Salvage, Scrutiny, WalId, examine, salvage};
use crate::wal::extent::Extent;

const CORE: &str = "/data/thalweg/core-0";
const OFFERED: &str = "/data/quarantine/offered/t-1";
const WAL: &str = "/data/thalweg/core-0/wal";
const CHECKPOINT: &str = "/data/thalweg/core-0/checkpoint";

fn examined(sim: &SimDisk) -> Examination {
    block_on(examine(sim, &config().log_dirs, Scrutiny::default())).unwrap()
}

fn finding(sim: &SimDisk) -> Option<Finding> {
    examined(sim).cores.pop()?.finding
}

fn append(running: &mut Running, batches: u64) {
    let log = running.store.log(GroupId(1)).unwrap_or_else(|| running.create(1));
    for _ in 0..batches {
        running.store.persist_entry(GroupId(1), batch(&log, 1, 2, 5000));
    }
    running.settle();
    let last = log.borrow().last_index();
    log.borrow_mut().commit(last);
    running.settle();
}

/// One process, which takes a checkpoint after 5 batches and is killed after 60 more. Those fill three files. Without
/// an identity it leaves the files of release 0.3.0.
fn run_once(sim: &SimDisk, id: Option<u64>) {
    let mut running = Running::open(sim);
    let store = running.store.clone();
    let reach = id.map(|random| running.run(ReachWriter::begin(&store, WalId { run: 1, random })).unwrap());

    append(&mut running, 5);
    running.run(store.checkpoint()).unwrap();
    append(&mut running, 60);
    if let Some(mut reach) = reach {
        running.run(reach.update(None)).unwrap();
    }
    drop(running);
    sim.kill();
}

struct Disks {
    now: SimDisk,
    older: SimDisk,
}

fn two_runs(id: Option<u64>) -> Disks {
    let now = SimDisk::new(1);
    run_once(&now, id);
    let older = now.snapshot();
    run_once(&now, id);
    assert_eq!(finding(&now), None);
    Disks { now, older }
}

fn wal_file(sim: &SimDisk, place: usize) -> PathBuf {
    Path::new(WAL).join(&block_on(sim.read_dir(Path::new(WAL))).unwrap()[place])
}

fn remove(sim: &SimDisk, path: impl AsRef<Path>) {
    sim.restore(&SimDisk::new(0), path.as_ref());
}

fn truncate(sim: &SimDisk, path: &Path, kept_bytes: usize) {
    block_on(sim.replace_file(path, sim.content(path).unwrap()[..kept_bytes].to_vec().into())).unwrap();
}

async fn salvage_all(sim: &SimDisk, examination: Examination) {
    salvage_in(sim, examination, config().log_dirs).await;
}

async fn salvage_in(sim: &SimDisk, examination: Examination, log_dirs: Vec<PathBuf>) {
    let how = Salvage {
        log_dirs,
        lost_dirs: Vec::new(),
        controller: descriptor(0),
        read_on_max_bytes: usize::MAX,
        sets_orphans_aside: true,
    };
    salvage(&sim.disk(), &examination.cores, &how).await.unwrap();
}

/// The batches that the salvaged store serves.
fn kept(sim: &SimDisk) -> Option<u64> {
    assert_eq!(finding(sim), None);
    let mut running = Running::open(sim);
    assert!(running.store.log(GroupId::CONTROLLER).is_some());
    assert!(running.recovered.iter().all(|group| group.descriptor.has_forgotten()));

    let log = running.store.log(GroupId(1))?;
    running.settle();
    running.run(read_all(&log));
    Some(log.borrow().high_watermark().0 as u64 / 2)
}

#[test]
fn every_loss_of_a_cores_files_is_found_and_the_flushed_batches_are_kept() {
    type Accident = fn(&Disks);
    let accidents: [(Accident, &str); 9] = [
        (|disks| remove(&disks.now, WAL), "NoLog"),
        (|disks| remove(&disks.now, wal_file(&disks.now, 0)), "NoFile"),
        (|disks| remove(&disks.now, wal_file(&disks.now, 1)), "NoFile"),
        (|disks| remove(&disks.now, wal_file(&disks.now, 2)), "NoFile"),
        (|disks| truncate(&disks.now, &wal_file(&disks.now, 2), 8192), "ShortFile"),
        (|disks| disks.now.restore(&disks.older, Path::new(WAL)), "NoFile"),
        (|disks| disks.now.restore(&two_runs(Some(2)).now, Path::new(WAL)), "ForeignLog"),
        (|disks| disks.now.restore(&disks.older, Path::new(CHECKPOINT)), "OlderCheckpoint"),
        (|disks| disks.now.restore(&disks.older, Path::new(CORE)), "OlderCheckpoint"),
    ];
    for (accident, expected) in accidents {
        let disks = two_runs(Some(1));
        accident(&disks);
        let found = format!("{:?}", finding(&disks.now));
        assert!(found.contains(expected), "{found} instead of {expected}");

        block_on(salvage_all(&disks.now, examined(&disks.now)));
        // The last batch ends in a fragment, which only memory held.
        assert_eq!(kept(&disks.now), Some(129), "{expected}");
    }
}

/// A process that goes on to the next file of its log after its last record of the reach. Returns the file that it left.
fn change_files_unrecorded(sim: &SimDisk, takes_checkpoint: bool) -> u64 {
    let mut running = Running::open(sim);
    let store = running.store.clone();
    let current_file = |running: &mut Running| {
        let extent = running.run(store.wal().extent(&Extent::default())).unwrap();
        extent.files.last().unwrap().number
    };

    append(&mut running, 60);
    let mut reach = running.run(ReachWriter::begin(&store, WalId { run: 1, random: 1 })).unwrap();
    running.run(store.checkpoint()).unwrap();
    running.run(reach.update(None)).unwrap();

    let left = current_file(&mut running);
    append(&mut running, 25);
    assert_eq!(current_file(&mut running), left + 1);
    if takes_checkpoint {
        running.run(store.checkpoint()).unwrap();
    }
    append(&mut running, 1);

    drop(running);
    sim.kill();
    assert_eq!(finding(sim), None);
    left
}

#[test]
fn the_loss_of_a_file_that_was_a_spare_at_the_last_record_is_found() {
    for takes_checkpoint in [false, true] {
        let sim = SimDisk::new(1);
        let newest = change_files_unrecorded(&sim, takes_checkpoint) + 1;
        remove(&sim, format!("{WAL}/{newest:020}.wal"));
        assert_eq!(finding(&sim), Some(Finding::NoFile(newest)));
    }
}

#[test]
fn the_truncation_of_a_file_that_was_a_spare_at_the_last_record_is_found() {
    for kept_bytes in [0, 4096] {
        let sim = SimDisk::new(1);
        let newest = change_files_unrecorded(&sim, false) + 1;
        truncate(&sim, Path::new(&format!("{WAL}/{newest:020}.wal")), kept_bytes);
        assert!(matches!(finding(&sim), Some(Finding::ShortFile { number, .. }) if number == newest));
    }
}

#[test]
fn the_truncation_of_a_file_that_was_filled_after_the_last_record_is_found() {
    let sim = SimDisk::new(1);
    let left = change_files_unrecorded(&sim, false);
    truncate(&sim, Path::new(&format!("{WAL}/{left:020}.wal")), 8192);
    assert!(matches!(finding(&sim), Some(Finding::ShortFile { number, .. }) if number == left));
}

#[test]
fn a_missing_producer_snapshot_costs_only_its_idle_producers() {
    let sim = SimDisk::new(1);
    let mut running = life::producer_snapshots::open(&sim);
    let log = running.create(1);
    running.store.persist_entry(GroupId(1), golden::transaction_entry(&log, 5000, None));
    for producers in [0..1000, 7..8] {
        life::producer_snapshots::write(&mut running, &log, producers);
        life::producer_snapshots::commit(&log);
        life::producer_snapshots::checkpoint(&mut running);
    }
    drop(running);
    sim.kill();
    assert_eq!(finding(&sim), None);

    remove(&sim, life::producer_snapshots::producer_snapshots(&sim).remove(0));
    assert!(matches!(finding(&sim), Some(Finding::NoProducerSnapshot(_))));

    block_on(salvage_all(&sim, examined(&sim)));
    assert_eq!(kept(&sim), Some(501));
    let producers = Running::open(&sim).store.log(GroupId(1)).unwrap().borrow().producers().clone();
    assert_eq!(producers.iter().map(|(id, _)| id.0).collect::<Vec<_>>(), [7, 5000]);
}

#[test]
fn segments_without_a_checkpoint_are_set_aside() {
    let sim = two_runs(Some(1)).now;
    remove(&sim, CHECKPOINT);
    assert_eq!(finding(&sim), Some(Finding::NoCheckpoint));

    block_on(salvage_all(&sim, examined(&sim)));
    assert_eq!(kept(&sim), None);
    assert!(sim.content(Path::new(&format!("{OFFERED}/{:020}.log", 0))).is_some());
}

#[test]
fn a_log_that_has_forgotten_its_move_takes_the_batches_on_the_other_drive() {
    for keeps_old_directory in [true, false] {
        let Disks { now, older } = two_runs(Some(1));
        let (old_dir, new_dir) = (Path::new("/data/t-1"), Path::new("/more/t-1"));
        block_on(now.create_dir_all(Path::new("/more"))).unwrap();
        block_on(now.rename(old_dir, new_dir)).unwrap();
        now.restore(&older, Path::new(CORE));
        if keeps_old_directory {
            now.restore(&older, old_dir);
        }

        let config = StoreConfig { log_dirs: vec!["/data".into(), "/more".into()], ..config() };
        block_on(salvage_in(&now, examined(&now), config.log_dirs.clone()));
        let mut running = Running::try_open(&now, config).unwrap();
        let log = running.store.log(GroupId(1)).unwrap();
        running.settle();
        running.run(read_all(&log));

        assert_eq!(log.borrow().high_watermark(), KafkaOffset(258));
        let entry = block_on(now.read_dir(Path::new("/more/quarantine/1/t-1")));
        assert_eq!(entry.is_ok(), keeps_old_directory);
    }
}

/// A disk whose only partition has lost its log, and is an offered entry with 129 whole batches.
fn orphaned() -> SimDisk {
    let sim = two_runs(Some(1)).now;
    remove(&sim, CHECKPOINT);
    block_on(salvage_all(&sim, examined(&sim)));
    sim
}

fn reclaim(running: &mut Running, descriptor: &LogDescriptor) -> bool {
    let store = running.store.clone();
    running.run(store.reclaim_orphan(GroupId(1), descriptor, Gaps::Lost)).unwrap()
}

#[test]
fn an_orphan_is_reclaimed_once_and_only_by_its_own_topic() {
    let sim = orphaned();
    let mut running = Running::open(&sim);
    assert!(!reclaim(&mut running, &LogDescriptor { topic_id: [9; 16], ..descriptor(1) }));
    assert!(reclaim(&mut running, &descriptor(1)));
    assert_eq!(running.store.unflushed_bytes(), 0);
    drop(running);
    sim.power_cut();
    assert_eq!(kept(&sim), Some(129));

    let mut running = Running::open(&sim);
    running.store.remove(GroupId(1));
    assert!(!reclaim(&mut running, &descriptor(1)));
}

#[test]
fn a_reclaimed_orphan_starts_at_its_first_segment() {
    let sim = orphaned();
    remove(&sim, format!("{OFFERED}/{:020}.log", 0));
    let mut running = Running::open(&sim);
    assert!(reclaim(&mut running, &descriptor(1)));

    // A segment has four batches of two records.
    assert_eq!(running.store.log(GroupId(1)).unwrap().borrow().log_start_offset(), KafkaOffset(8));
    drop(running);
    sim.kill();
    assert_eq!(kept(&sim), Some(129));
}

#[test]
fn an_interrupted_copy_of_an_orphan_is_repeated() {
    let harmed = orphaned();
    for turns in [1, 10, 30, 100, 300] {
        let sim = harmed.snapshot();
        let running = Running::open(&sim);
        interrupt(&sim, turns, running.store.reclaim_orphan(GroupId(1), &descriptor(1), Gaps::Lost));
        drop(running);
        sim.kill();

        let mut running = Running::open(&sim);
        assert!(running.store.log(GroupId(1)).is_some() || reclaim(&mut running, &descriptor(1)));
        drop(running);
        sim.kill();
        assert_eq!(kept(&sim), Some(129), "after {turns} turns");
    }
}

#[test]
fn only_a_compacted_orphan_is_copied_beyond_a_gap() {
    for (gaps, end) in [(Gaps::Lost, 8), (Gaps::Compacted, 258)] {
        let sim = orphaned();
        remove(&sim, format!("{OFFERED}/{:020}.log", 8));
        let mut running = Running::open(&sim);
        let store = running.store.clone();
        assert!(running.run(store.reclaim_orphan(GroupId(1), &descriptor(1), gaps)).unwrap());

        let log = store.log(GroupId(1)).unwrap();
        assert_eq!(log.borrow().next_offset(), KafkaOffset(end));
        running.run(read_all(&log));
    }
}

#[test]
fn an_orphan_without_its_topics_id_is_reclaimed_by_its_name() {
    let sim = orphaned();
    remove(&sim, format!("{OFFERED}/partition.metadata"));
    assert!(reclaim(&mut Running::open(&sim), &descriptor(1)));
}

#[test]
fn the_batches_beyond_a_salvages_budget_move_into_the_quarantine() {
    let Disks { now, older } = two_runs(Some(1));
    now.restore(&older, Path::new(CORE));
    let how = Salvage {
        log_dirs: config().log_dirs,
        lost_dirs: Vec::new(),
        controller: descriptor(0),
        read_on_max_bytes: 0,
        sets_orphans_aside: false,
    };
    block_on(salvage(&now.disk(), &examined(&now).cores, &how)).unwrap();

    let end = Running::open(&now).store.log(GroupId(1)).unwrap().borrow().next_offset();
    let rest = block_on(crate::quarantine::span_of(&now, Path::new("/data/quarantine/1/t-1"))).unwrap().unwrap();
    assert_eq!((rest.start, rest.end), (end, KafkaOffset(258)));
}

#[test]
fn the_batches_after_a_damaged_one_move_into_the_quarantine() {
    let Disks { now, older } = two_runs(Some(1));
    now.restore(&older, Path::new(CORE));
    let dir = Path::new("/data/t-1");
    let bases = block_on(crate::quarantine::segments::bases_in(&now, dir)).unwrap();
    let segment = &crate::log::file_path(dir, bases[bases.len() - 2], crate::log::FileKind::Log);
    let mut content = now.content(segment).unwrap().to_vec();
    content[12_000] ^= 1;
    block_on(now.replace_file(segment, content.into())).unwrap();
    block_on(salvage_all(&now, examined(&now)));

    let end = Running::open(&now).store.log(GroupId(1)).unwrap().borrow().next_offset();
    let rest = block_on(crate::quarantine::span_of(&now, Path::new("/data/quarantine/1/t-1"))).unwrap().unwrap();
    assert_eq!((rest.start, rest.end), (end.plus(2), KafkaOffset(258)));
}

#[test]
fn a_partition_that_has_continued_without_its_orphan_never_returns_to_it() {
    let sim = orphaned();
    let mut running = Running::open(&sim);
    append(&mut running, 9);
    let store = running.store.clone();
    running.run(store.checkpoint()).unwrap();
    drop((running, store));
    sim.kill();

    remove(&sim, CORE);
    let mut running = Running::open(&sim);
    assert!(reclaim(&mut running, &descriptor(1)));
    let end = running.store.log(GroupId(1)).unwrap().borrow().next_offset();
    assert!((16..=18).contains(&end.0), "{end}");
}

#[test]
fn a_second_loss_during_a_copy_continues_from_the_longer_segments() {
    let sim = orphaned();
    let copy = descriptor(1).dir;
    block_on(sim.create_dir_all(&copy)).unwrap();
    for name in [&format!("{:020}.log", 0), "partition.metadata"] {
        let content = sim.content(&Path::new(OFFERED).join(name)).unwrap();
        block_on(sim.replace_file(&copy.join(name), content.into())).unwrap();
    }

    let mut running = Running::open(&sim);
    assert!(reclaim(&mut running, &descriptor(1)));
    assert_eq!(running.store.log(GroupId(1)).unwrap().borrow().next_offset(), KafkaOffset(258));
    assert!(block_on(sim.read_dir(Path::new(OFFERED))).is_err());
}

#[test]
fn the_copy_of_an_orphan_stays_on_its_drive() {
    let sim = orphaned();
    block_on(sim.create_dir_all(Path::new("/more"))).unwrap();
    let config = StoreConfig { log_dirs: vec!["/data".into(), "/more".into()], ..config() };
    let mut running = Running::try_open(&sim, config).unwrap();

    assert!(reclaim(&mut running, &LogDescriptor { dir: "/more/t-1".into(), ..descriptor(1) }));
    assert_eq!(running.store.log(GroupId(1)).unwrap().borrow().descriptor().dir, Path::new("/data/t-1"));
}

#[test]
fn an_orphan_with_the_longest_name_is_reclaimed_only_by_its_own_partition() {
    let sim = two_runs(Some(1)).now;
    let topic = "t".repeat(249);
    let of_partition = |index| LogDescriptor { dir: format!("/data/{topic}-{index}").into(), ..descriptor(1) };
    block_on(sim.rename(&descriptor(1).dir, &of_partition(1).dir)).unwrap();
    remove(&sim, CHECKPOINT);
    block_on(salvage_all(&sim, examined(&sim)));

    let mut running = Running::open(&sim);
    assert!(!reclaim(&mut running, &of_partition(2)));
    assert!(reclaim(&mut running, &of_partition(1)));
}

#[test]
fn the_checkpoint_of_an_older_release_vouches_for_its_log() {
    let Disks { now, older } = two_runs(None);
    let newer = now.snapshot();
    now.restore(&older, Path::new(WAL));
    assert!(matches!(finding(&now), Some(Finding::OlderLog { .. })));
    remove(&now, WAL);
    assert_eq!(finding(&now), Some(Finding::NoLog));
    remove(&newer, CHECKPOINT);
    assert!(matches!(finding(&newer), Some(Finding::Gap { .. })));
}

#[test]
fn an_older_release_and_another_number_of_cores_lead_to_no_finding() {
    let sim = two_runs(Some(1)).now;
    run_once(&sim, None);
    assert_eq!(finding(&sim), None);

    for cores in [2, 1] {
        block_on(rehome(sim.disk(), &config().log_dirs, cores, &Lost::default())).unwrap();
        assert!(examined(&sim).cores.iter().all(|core| core.finding.is_none()));
        assert_eq!(examined(&sim).progress(), None);
    }
    run_once(&sim, Some(2));
    assert_eq!(finding(&sim), None);
}

/// Polls `work` at most `turns` times. Returns whether it has finished.
fn interrupt(sim: &SimDisk, turns: u64, work: impl Future) -> bool {
    sim.change_faults(|faults| faults.one_at_a_time = true);
    let mut work = Box::pin(work);
    let has_finished = (0..turns).any(|_| (&mut work).now_or_never().is_some());
    sim.change_faults(|faults| faults.one_at_a_time = false);
    has_finished
}

#[test]
fn a_power_cut_at_any_turn_of_a_salvage_leaves_no_log_that_votes() {
    let harmed = two_runs(Some(1)).now;
    remove(&harmed, wal_file(&harmed, 2));

    for turns in 0..1000 {
        let sim = harmed.snapshot();
        let has_finished = interrupt(&sim, turns, salvage_all(&sim, examined(&sim)));
        sim.power_cut();

        block_on(salvage_all(&sim, examined(&sim)));
        assert_eq!(kept(&sim), Some(129), "after {turns} turns");
        if has_finished {
            return;
        }
    }
    panic!("the salvage does not end");
}

#[test]
fn no_kill_or_power_cut_looks_like_a_loss() {
    for seed in 0..20 {
        let sim = SimDisk::new(seed);
        let mut random = SimRandom::new(seed);
        sim.change_faults(|faults| faults.write_delay_polls_max = 4);
        let durable = Cell::new(0);

        for run in 1..30 {
            let turns_max = if random.one_in(2) { 50 } else { 400 };
            interrupt(&sim, random.below(turns_max), write_for_ever(&sim, run, &durable));
            if random.one_in(2) {
                sim.kill()
            } else {
                sim.power_cut()
            }

            assert_eq!(finding(&sim), None, "seed {seed}, run {run}");
            assert!(examined(&sim).progress().unwrap_or(0) >= durable.get(), "seed {seed}, run {run}");
        }
    }
}

async fn write_for_ever(sim: &SimDisk, run: u64, durable: &Cell<u64>) {
    let wal = WalConfig { file_size_bytes: 16 << 10, block_size_max_bytes: 8 << 10, files_max: 4, ..config().wal };
    let (store, _) = Store::open(sim.disk(), StoreConfig { wal, ..config() }).await.unwrap();
    let mut reach = ReachWriter::begin(&store, WalId { run, random: 7 }).await.unwrap();

    let mut random = SimRandom::new(run);
    let work = async {
        loop {
            match random.below(4) {
                0 => store.checkpoint().await.unwrap(),
                1 => reach.update(None).await.unwrap(),
                _ => {
                    let entry = batch_at(RaftIndex(1), KafkaOffset::ZERO, 1, 1, random.below(9000) as usize);
                    store.wal().append(&WalRecord::Entry { group: GroupId(9), entry });
                    store.wal().flush();
                }
            }
            durable.set(store.wal().durable().0);
            crate::io::sim::polls(1 + random.below(12)).await;
        }
    };
    futures::future::select(Box::pin(store.wal().run()), Box::pin(work)).await;
}
