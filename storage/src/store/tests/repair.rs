//! Replicas on disks of their own, which detect damage and repair it from each other.

use futures::executor::block_on;
use thalweg_protocol::records::{BatchHeader, batches};

use super::compaction::history::History;
use super::moving::two_dirs;
use super::*;
use crate::log::{FileKind, RepairAnswer, RepairRequest, Repaired, file_path, read, read_entries, scrub};

mod compacted;
mod drives;
mod ranges;
mod sweep;
mod transfers;

const GROUP: GroupId = GroupId(1);
const PIECE_BYTES: usize = 3000;

struct Replica {
    sim: SimDisk,
    running: Running,
    config: StoreConfig,
    writes_checksums: bool,
}

impl Replica {
    fn new(seed: u64, log_config: &LogConfig) -> Self {
        Self::with(seed, StoreConfig { log_config: log_config.clone(), ..two_dirs() }, true)
    }

    fn with(seed: u64, config: StoreConfig, writes_checksums: bool) -> Self {
        let sim = SimDisk::new(seed);
        let mut running = Running::try_open(&sim, config.clone()).unwrap();
        running.create(1).borrow_mut().set_config(config.log_config.clone());
        if writes_checksums {
            running.store.inner.shared.writes_checksums.set(true);
        }
        Self { sim, running, config, writes_checksums }
    }

    /// A replica with so many batches of about 1 100 bytes and two records, none of which is in memory.
    fn filled(seed: u64, batches: u64, segment_bytes: u64) -> Self {
        let mut replica = Self::new(seed, &LogConfig { segment_bytes, ..log_config() });
        replica.running.filled(1, batches);
        replica.restart();
        replica
    }

    fn store(&self) -> Store {
        self.running.store.clone()
    }

    fn log(&self) -> LogRef {
        self.running.store.log(GROUP).unwrap()
    }

    fn is_damaged(&self) -> bool {
        !self.running.store.damaged().is_empty()
    }

    fn write(&mut self, history: &mut History, random: &mut SimRandom, steps: u64) {
        let log = self.log();
        (0..steps).for_each(|_| history.step(&mut self.running, &log, random));
        self.commit_all();
    }

    fn commit_all(&mut self) {
        self.running.settle();
        let last = self.log().borrow().last_index();
        self.log().borrow_mut().commit(last);
    }

    /// Appends the leader's entries that this replica lacks.
    fn follow(&mut self, leader: &mut Self) {
        let (from, low) = (leader.log(), self.log().borrow().last_index().next());
        let high = from.borrow().last_index().next();
        for entry in leader.running.run(read_entries(&from, low, high, usize::MAX)).unwrap() {
            self.store().persist_entry(GROUP, entry);
        }
        self.commit_all();
    }

    /// Stops cleanly and starts again.
    fn restart(&mut self) {
        self.running.run(self.store().close()).unwrap();
        self.cut_power();
    }

    fn cut_power(&mut self) {
        self.sim.power_cut();
        self.running = Running::try_open(&self.sim, self.config.clone()).unwrap();
        if self.writes_checksums {
            self.store().inner.shared.writes_checksums.set(true);
        }
        self.running.begin(50, async {});
    }

    fn drop_caches(&self) {
        let shared = Rc::clone(&self.running.store.inner.shared);
        shared.windows.forget(GROUP, |_| true);
        shared.indexes.forget(GROUP, |_| true);
        shared.files.close_all();
        self.log().borrow_mut().evict_all();
    }

    fn bases(&self) -> Vec<KafkaOffset> {
        self.log().borrow().segment_sizes().map(|(base, _)| base).collect()
    }

    fn file(&self, segment: usize, kind: FileKind) -> PathBuf {
        file_path(&self.log().borrow().descriptor().dir, self.bases()[segment], kind)
    }

    /// The header and position of each batch in a segment's file.
    fn layout(&self, segment: usize) -> Vec<(BatchHeader, u64)> {
        let (content, mut end) = (self.sim.content(&self.file(segment, FileKind::Log)).unwrap_or_default(), 0);
        let headers = batches(&content).map_while(Result::ok).map(|batch| batch.header);
        let place = |header: BatchHeader| {
            end += header.size_bytes() as u64;
            (header, end - header.size_bytes() as u64)
        };
        headers.map(place).collect()
    }

    /// Flips a bit of the records of some batches of a segment.
    fn rot(&self, segment: usize, numbers: impl IntoIterator<Item = usize>) {
        let layout = self.layout(segment);
        for (header, position) in numbers.into_iter().map(|number| layout[number]) {
            assert!(self.sim.rot(&self.file(segment, FileKind::Log), position + header.size_bytes() as u64 - 1, 1));
        }
        self.drop_caches();
    }

    /// Changes a file durably.
    fn edit(&self, path: &Path, change: impl FnOnce(&mut Vec<u8>)) {
        let mut content = self.sim.content(path).unwrap();
        change(&mut content);
        block_on(self.sim.disk().replace_file(path, content.into())).unwrap();
        self.drop_caches();
    }

    fn remove(&self, path: &Path) {
        block_on(self.sim.disk().remove_file(path)).unwrap();
        block_on(self.sim.disk().sync_dir(path.parent().unwrap())).unwrap();
        self.drop_caches();
    }

    fn scrub(&mut self) {
        let log = self.log();
        for base in self.bases() {
            self.running.run(scrub(&log, base, None)).unwrap_or_else(|error| log.borrow().note_damage(&error));
        }
    }

    fn ranges(&mut self) -> Vec<RepairRequest> {
        self.running.run(self.store().damaged_ranges(GROUP)).unwrap()
    }

    fn missing(&mut self) -> Vec<(i64, i64)> {
        self.ranges().iter().map(|range| (range.from.0, range.up_to.0)).collect()
    }

    fn answer(&mut self, request: &RepairRequest) -> RepairAnswer {
        let request = RepairRequest::decode(request.encode()).unwrap();
        let answer = self.running.run(self.store().read_for_repair(GROUP, &request, PIECE_BYTES)).unwrap();
        RepairAnswer::decode(answer.encode()).unwrap()
    }

    /// Asks the peers until one answer is useful.
    fn repair_step(&mut self, peers: &mut [&mut Self]) -> bool {
        self.ranges().iter().any(|request| {
            peers.iter_mut().any(|peer| {
                let answer = peer.answer(request);
                self.running.run(self.store().repair(GROUP, &answer)).unwrap() == Repaired::Progress
            })
        })
    }

    /// Repairs as much as the peers allow. Returns whether the log is intact.
    fn heal(&mut self, peers: &mut [&mut Self]) -> bool {
        let steps = (0..1000).take_while(|_| self.repair_step(peers)).count();
        assert!(steps < 1000, "the repair does not end");
        !self.is_damaged()
    }

    fn content(&mut self) -> Vec<u8> {
        self.drop_caches();
        self.running.run(read_all(&self.log()))
    }

    /// The batch that a read of `offset` starts with.
    fn batch_at(&mut self, offset: i64) -> Result<Vec<u8>, StorageError> {
        let (log, end) = (self.log(), self.log().borrow().high_watermark());
        self.running.run(read(&log, KafkaOffset(offset), end, 1)).map(|found| found.batches.concat())
    }

    fn unreadable_offsets(&mut self) -> Vec<i64> {
        let (start, end) = (self.log().borrow().log_start_offset().0, self.log().borrow().high_watermark().0);
        (start..end).filter(|offset| self.batch_at(*offset).is_err()).collect()
    }

    /// Runs repair steps with answers of `peer`, and cuts the power after so many operations of the disk. Returns
    /// whether the repair had ended by then.
    fn heal_until_power_cut(&mut self, peer: &mut Self, mut turns: u64) -> bool {
        self.sim.change_faults(|faults| faults.one_at_a_time = true);
        let mut is_over = false;
        while let Some(request) = self.ranges().first() {
            let (store, answer, done) = (self.store(), peer.answer(request), Rc::new(Cell::new(false)));
            let ended = Rc::clone(&done);
            self.running.begin(0, async move {
                assert_eq!(store.repair(GROUP, &answer).await.unwrap(), Repaired::Progress);
                store.damaged_ranges(GROUP).await.unwrap();
                ended.set(true);
            });
            while !done.get() && turns > 0 {
                self.running.run(yield_now());
                turns -= 1;
            }
            is_over = done.get();
            if !is_over {
                break;
            }
        }
        self.sim.set_faults(SimFaults::default());
        self.cut_power();
        is_over
    }
}
