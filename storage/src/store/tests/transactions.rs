//! Transactions, checked against a model. Across appends, truncations, flushes, deletions and crashes, the last stable
//! offset and the records that a `read_committed` consumer sees must follow from the batches alone.

use std::collections::{BTreeMap, HashMap};

use thalweg_protocol::records::{Marker, control, stamp};
use thalweg_raft_types::Rewind;

use super::moving::{move_to, two_dirs};
use super::reader::committed_records;
use super::*;
use crate::log::producers::expire_producers;
use crate::log::{AbortedTransaction, FlushMode, ReadStart, Rewound, aborted_transactions, flush};
use crate::stride::in_one_step;

const GROUP: GroupId = GroupId(1);
/// Producers from 3 on write transactions.
const PRODUCERS: u64 = 6;
const FIRST_TRANSACTIONAL: i64 = 3;

/// The model of one entry.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Written {
    Noop,
    Records { base: i64, count: i64, producer: i64 },
    End { base: i64, producer: i64, marker: Marker },
}

impl Written {
    fn next(self) -> Option<i64> {
        match self {
            Self::Noop => None,
            Self::Records { base, count, .. } => Some(base + count),
            Self::End { base, .. } => Some(base + 1),
        }
    }
}

#[derive(Default)]
struct Model {
    entries: Vec<Written>,
    epochs: HashMap<i64, i16>,
    log_start: i64,
}

/// The state that follows from the committed entries.
struct Expected {
    high_watermark: i64,
    last_stable: i64,
    aborted: Vec<AbortedTransaction>,
    /// Offsets of records that were not aborted.
    committed: Vec<i64>,
}

impl Model {
    /// Producers with a transaction open at the log's end.
    fn open(&self) -> BTreeMap<i64, i64> {
        let mut open = BTreeMap::new();
        for written in &self.entries {
            match *written {
                Written::Records { base, producer, .. } if producer >= FIRST_TRANSACTIONAL => {
                    open.entry(producer).or_insert(base);
                }
                Written::End { producer, .. } => drop(open.remove(&producer)),
                _ => {}
            }
        }
        open
    }

    /// Computes the expected state by replaying all committed entries.
    fn expect(&self, commit: RaftIndex) -> Expected {
        let committed_entries = &self.entries[..commit.0 as usize];
        let mut open: BTreeMap<i64, i64> = BTreeMap::new();
        let mut records: BTreeMap<i64, (i64, bool)> = BTreeMap::new();
        let (mut aborted, mut high_watermark) = (Vec::new(), 0);
        for written in committed_entries {
            high_watermark = written.next().unwrap_or(high_watermark);
            match *written {
                Written::Noop => {}
                Written::Records { base, count, producer } => {
                    if producer >= FIRST_TRANSACTIONAL {
                        open.entry(producer).or_insert(base);
                    }
                    records.extend((base..base + count).map(|offset| (offset, (producer, true))));
                }
                Written::End { base, producer, marker } => {
                    let Some(first) = open.remove(&producer).filter(|_| marker == Marker::Abort) else { continue };
                    let stable = open.values().min().copied().unwrap_or(base + 1);
                    aborted.push(AbortedTransaction {
                        producer: ProducerId(producer),
                        first_offset: KafkaOffset(first),
                        last_offset: KafkaOffset(base),
                        last_stable_offset: KafkaOffset(stable),
                    });
                    for (_, record) in records.range_mut(first..base).filter(|(_, (owner, _))| *owner == producer) {
                        record.1 = false;
                    }
                }
            }
        }
        let first_open = open.values().min().copied().unwrap_or(high_watermark);
        let last_stable = first_open.max(self.log_start);
        let committed =
            records.range(..last_stable).filter(|(_, (_, is_visible))| *is_visible).map(|(offset, _)| *offset);
        Expected { high_watermark, last_stable, aborted, committed: committed.collect() }
    }
}

struct Harness {
    running: Running,
    log: LogRef,
    model: Model,
    term: u64,
}

impl Harness {
    fn open(sim: &SimDisk, model: Model, term: u64) -> Self {
        let mut running = Running::open(sim);
        let log = match running.store.log(GROUP) {
            Some(log) => log,
            None => running.create(GROUP.0),
        };
        log.borrow_mut().set_config(LogConfig { segment_bytes: 2 << 10, ..log_config() });
        Self { running, log, model, term }
    }

    fn append(&mut self, written: Written, data: Bytes, kind: EntryKind) {
        let index = RaftIndex(self.model.entries.len() as u64 + 1);
        self.running.store.persist_entry(GROUP, LogEntry { index, term: Term(self.term), kind, data });
        self.running.store.wal().flush();
        self.model.entries.push(written);
    }

    fn noop(&mut self) {
        self.append(Written::Noop, Bytes::new(), EntryKind::Noop);
    }

    fn next_offset(&self) -> i64 {
        self.model.entries.iter().rev().find_map(|written| written.next()).unwrap_or(0)
    }

    fn write(&mut self, random: &mut SimRandom, producer: i64) {
        let base = KafkaOffset(self.next_offset());
        let mut builder = BatchBuilder::new().with_base_offset(base).with_leader_epoch(Term(self.term).leader_epoch());
        if producer > 0 {
            let epoch = ProducerEpoch(self.model.epochs.get(&producer).copied().unwrap_or(0));
            builder = builder.with_producer(ProducerId(producer), epoch, 0);
        }
        if producer >= FIRST_TRANSACTIONAL {
            builder = builder.transactional();
        }
        let count = 1 + random.below(3) as i64;
        for _ in 0..count {
            let value = vec![7_u8; random.below(80) as usize];
            builder.push(NOW, Some(b"key"), Some(&value), &[]).unwrap();
        }
        let data = builder.build().unwrap().freeze();
        self.append(Written::Records { base: base.0, count, producer }, data, EntryKind::Batch);
    }

    /// Appends a marker, even if no transaction is open. It sometimes bumps the epoch, as transactions V2 does.
    fn end(&mut self, random: &mut SimRandom, producer: i64) {
        let marker = if random.one_in(2) { Marker::Abort } else { Marker::Commit };
        let base = KafkaOffset(self.next_offset());
        let epoch = self.model.epochs.entry(producer).or_default();
        *epoch += i16::from(random.one_in(2));
        let batch = control::marker_batch(marker, 3, ProducerId(producer), ProducerEpoch(*epoch), NOW).unwrap();
        let mut batch = bytes::BytesMut::from(batch);
        stamp(&mut batch, base, Term(self.term).leader_epoch());
        self.append(Written::End { base: base.0, producer, marker }, batch.freeze(), EntryKind::Batch);
    }

    /// Another leader replaces what is not committed.
    fn conflict(&mut self, random: &mut SimRandom) {
        let (commit, last) = (self.log.borrow().commit_index().0, self.model.entries.len() as u64);
        if commit < last {
            self.model.entries.truncate((commit + random.below(last - commit)) as usize);
            self.term += 1;
            self.noop();
            // Make the truncation durable, because the model assumes that a crash loses only a suffix of its entries.
            self.running.settle();
        }
    }

    fn commit(&mut self, random: &mut SimRandom) {
        self.running.settle();
        let (commit, last) = (self.log.borrow().commit_index().0, self.model.entries.len() as u64);
        if commit < last {
            self.log.borrow_mut().commit(RaftIndex(commit + 1 + random.below(last - commit)));
        }
    }

    fn step(&mut self, random: &mut SimRandom) {
        let producer = random.below(PRODUCERS) as i64;
        match random.below(24) {
            0 => self.noop(),
            1 => self.conflict(random),
            2..=6 => self.commit(random),
            7 => self.running.run(flush(&self.log, FlushMode::FullBlocks)).unwrap(),
            8 => {
                self.running.settle();
                let store = self.running.store.clone();
                self.running.run(store.checkpoint()).unwrap();
            }
            9 => in_one_step(expire_producers(&self.log, TimestampMs(NOW.0 + 1_000_000), 1)),
            10 => self.log.borrow_mut().evict_all(),
            11..=13 if producer >= FIRST_TRANSACTIONAL => self.end(random, producer),
            _ => self.write(random, producer),
        }
    }

    /// Deletes the records before a random committed offset.
    fn delete_records(&mut self, random: &mut SimRandom) {
        let high_watermark = self.log.borrow().high_watermark();
        let to = KafkaOffset(random.below(high_watermark.0 as u64 + 1) as i64);
        if self.running.store.persist_log_start(GROUP, to).unwrap().is_some() {
            self.model.log_start = to.0;
        }
        self.running.settle();
        let store = self.running.store.clone();
        self.running.run(retain_as_leader(&store, NOW)).unwrap();
        self.model.log_start = self.log.borrow().log_start_offset().0;
    }

    fn verify(&mut self, random: &mut SimRandom) {
        let expected = self.model.expect(self.log.borrow().commit_index());
        assert_eq!(self.log.borrow().high_watermark().0, expected.high_watermark);
        assert_eq!(self.log.borrow().last_stable_offset().0, expected.last_stable);
        let known = self.log.borrow().producers().open_transactions();
        let open: Vec<_> =
            self.model.open().into_iter().map(|(id, first)| (ProducerId(id), KafkaOffset(first))).collect();
        assert_eq!(known, open, "open transactions at the log's end");
        for _ in 0..4 {
            self.verify_reader(random, &expected);
        }
    }

    /// Checks a consumer that starts at a random offset and fetches with a random size limit.
    fn verify_reader(&mut self, random: &mut SimRandom, expected: &Expected) {
        let span = (expected.last_stable - self.model.log_start) as u64;
        let mut from = KafkaOffset(self.model.log_start + random.below(span + 1) as i64);
        let (begin, end) = (from, KafkaOffset(expected.last_stable));
        let size_max_bytes = 1 + random.below(3000) as usize;
        let mut seen = Vec::new();
        while from < end {
            let read = self.running.run(crate::log::read(&self.log, from, end, size_max_bytes)).unwrap();
            let bytes = read.batches.concat();
            let headers = thalweg_protocol::records::batches(&bytes).map(|view| view.unwrap().header);
            let next = headers.last().unwrap_or_else(|| panic!("nothing at {from}, before {end}")).next_offset();
            let found = self.running.run(aborted_transactions(&self.log, from, next)).unwrap();
            let overlaps = |aborted: &&AbortedTransaction| aborted.last_offset >= from && aborted.first_offset < next;
            let wanted: Vec<_> = expected.aborted.iter().filter(overlaps).copied().collect();
            assert_eq!(found, wanted, "aborted between {from} and {next}");
            seen.extend(committed_records(&bytes, from, &found));
            from = next;
        }
        let wanted = expected.committed.iter().filter(|offset| **offset >= begin.0);
        assert_eq!(seen, wanted.map(|offset| KafkaOffset(*offset)).collect::<Vec<_>>(), "from {begin}");
    }

    /// Cuts the power, reopens the store, and removes the lost entries from the model.
    fn crash(self, sim: &SimDisk, random: &mut SimRandom) -> Self {
        let Self { running, mut model, term, .. } = self;
        let store = running.store.clone();
        match random.below(3) {
            0 => running.close(),
            1 => {
                let mut running = running;
                running.begin(random.below(80), async move { store.checkpoint().await.unwrap_or_default() });
            }
            _ => drop(running),
        }
        sim.power_cut();
        let recovered = Self::open(sim, Model::default(), term + 1);
        let last = recovered.log.borrow().last_index().0 as usize;
        assert!(last <= model.entries.len(), "recovery found entries that were never appended");
        model.entries.truncate(last);
        recovered.log.borrow_mut().commit(RaftIndex(last as u64));
        model.log_start = recovered.log.borrow().log_start_offset().0;
        Self { model, ..recovered }
    }
}

fn simulate(seed: u64, rounds: u64, mut after_round: impl FnMut(&mut Harness, &mut SimRandom)) {
    let sim = SimDisk::new(seed);
    let mut random = SimRandom::new(seed ^ 0x7a25);
    let mut harness = Harness::open(&sim, Model::default(), 1);
    for _ in 0..rounds {
        for _ in 0..30 + random.below(60) {
            harness.step(&mut random);
        }
        harness.verify(&mut random);
        after_round(&mut harness, &mut random);
        harness.verify(&mut random);
        if random.one_in(2) {
            harness = harness.crash(&sim, &mut random);
            harness.verify(&mut random);
        }
    }
}

#[test]
fn read_committed_matches_the_model() {
    for seed in 0..60 {
        simulate(seed, 6, |_, _| {});
    }
}

#[test]
fn read_committed_matches_the_model_after_delete_records() {
    for seed in 100..130 {
        simulate(seed, 6, Harness::delete_records);
    }
}

/// Missing, truncated and corrupt indexes are rebuilt from the segments.
#[test]
fn a_damaged_transaction_index_is_rebuilt() {
    let mut damaged = 0;
    for seed in 200..220 {
        let sim = SimDisk::new(seed);
        let mut random = SimRandom::new(seed);
        let mut harness = Harness::open(&sim, Model::default(), 1);
        for _ in 0..300 {
            harness.step(&mut random);
        }
        harness.commit(&mut random);
        harness.running.run(flush(&harness.log, FlushMode::FullBlocks)).unwrap();
        let disk = sim.disk();
        let dir = Path::new("/data/t-1");
        let names = harness.running.run(disk.read_dir(dir)).unwrap();
        for name in names.into_iter().filter(|name| name.extension().is_some_and(|suffix| suffix == "txnindex")) {
            let path = dir.join(name);
            let content = sim.content(&path).unwrap();
            harness.running.run(async {
                match random.below(3) {
                    0 => disk.remove_file(&path).await.unwrap(),
                    1 => disk.replace_file(&path, Bytes::from(content[..content.len() / 2].to_vec())).await.unwrap(),
                    _ => assert!(sim.rot(&path, 1, 1), "the version byte exists"),
                }
            });
            damaged += 1;
        }
        // Drop the cached indexes and file handles, so that the damaged files are read.
        harness.log.borrow().shared.indexes.forget(GROUP, |_| true);
        harness.log.borrow().shared.files.close_all();
        harness.verify(&mut random);
    }
    assert!(damaged > 20, "only {damaged} indexes were there to damage");
}

/// After a clean stop the files hold every abort in Kafka's format, so that Kafka's tools can read them.
#[test]
fn the_files_hold_every_abort_after_a_clean_stop() {
    let sim = SimDisk::new(5);
    let mut random = SimRandom::new(5);
    let mut harness = Harness::open(&sim, Model::default(), 1);
    for _ in 0..1200 {
        harness.step(&mut random);
    }
    harness.running.settle();
    let last = harness.log.borrow().last_index();
    harness.log.borrow_mut().commit(last);
    let expected = harness.model.expect(last);
    let bases: Vec<_> = harness.log.borrow().segments.iter().map(|segment| segment.base_offset).collect();
    harness.running.close();
    let mut bytes = Vec::new();
    for base in bases {
        let path = crate::log::file_path(Path::new("/data/t-1"), base, crate::log::FileKind::TransactionIndex);
        bytes.extend(sim.content(&path).unwrap_or_default());
    }
    let wanted: Vec<u8> = expected.aborted.iter().flat_map(AbortedTransaction::encode).collect();
    assert!(wanted.len() > 10 * 34);
    assert!(bytes == wanted, "{} bytes instead of {}", bytes.len(), wanted.len());
}

#[test]
fn aborts_move_with_their_log() {
    let sim = SimDisk::new(6);
    let mut random = SimRandom::new(6);
    let mut harness = Harness::open(&sim, Model::default(), 1);
    for _ in 0..900 {
        harness.step(&mut random);
    }
    harness.running.settle();
    let last = harness.log.borrow().last_index();
    harness.log.borrow_mut().commit(last);
    let expected = harness.model.expect(last);
    harness.running.close();
    let mut running = Running::try_open(&sim, two_dirs()).unwrap();
    assert!(move_to(&mut running, "/more"));
    let log = running.store.log(GROUP).unwrap();
    log.borrow_mut().commit(last);
    let bases: Vec<_> = log.borrow().segments.iter().map(|segment| segment.base_offset).collect();
    let index = |base| crate::log::file_path(Path::new("/more/t-1"), base, crate::log::FileKind::TransactionIndex);
    assert!(bases.into_iter().any(|base| sim.content(&index(base)).is_some_and(|bytes| !bytes.is_empty())));
    let up_to = KafkaOffset(expected.last_stable);
    let found = running.run(aborted_transactions(&log, KafkaOffset(0), up_to)).unwrap();
    let wanted: Vec<_> = expected.aborted.into_iter().filter(|aborted| aborted.first_offset < up_to).collect();
    assert!(wanted.len() > 10 && found == wanted, "{found:?} instead of {wanted:?}");
    running.close();
}

/// A read from the start of a log with aborted transactions. It has its records, and has yet to look up their aborts.
struct BegunRead {
    harness: Harness,
    start: ReadStart,
    up_to: KafkaOffset,
}

impl BegunRead {
    fn new() -> Self {
        let mut random = SimRandom::new(6);
        let mut harness = Harness::open(&SimDisk::new(6), Model::default(), 1);
        for _ in 0..300 {
            harness.step(&mut random);
        }

        let start = ReadStart::new(&harness.log.borrow(), KafkaOffset::ZERO);
        let up_to = harness.log.borrow().last_stable_offset();
        let mut read = Self { harness, start, up_to };
        assert!(read.aborted().is_some_and(|aborted| !aborted.is_empty()));
        read
    }

    fn aborted(&mut self) -> Option<Vec<AbortedTransaction>> {
        self.harness.running.run(self.start.aborted(&self.harness.log, self.up_to)).unwrap()
    }
}

#[test]
fn a_read_is_dropped_if_a_deletion_overtakes_it() {
    let mut read = BegunRead::new();

    read.harness.running.store.persist_log_start(GROUP, read.up_to).unwrap();

    assert_eq!(read.aborted(), None);
}

#[test]
fn a_read_is_dropped_if_a_rewind_overtakes_it() {
    let mut read = BegunRead::new();
    let (store, log) = (read.harness.running.store.clone(), LogRef::clone(&read.harness.log));

    let rewind = Rewind { offset: KafkaOffset::ZERO, may_be_compacted: false, open: Vec::new() };
    read.harness.append(Written::Noop, rewind.encode(), EntryKind::Rewind);
    read.harness.running.settle();
    let last = log.borrow().last_index();
    log.borrow_mut().commit(last);
    assert_eq!(read.aborted(), None);

    let outcomes = read.harness.running.run(store.rewind(&[log])).unwrap();
    assert!(matches!(outcomes[..], [Ok(Rewound::Done)]), "{outcomes:?}");
    assert_eq!(read.aborted(), None);
}
