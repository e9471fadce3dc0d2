//! Direct appends, concurrent with every operation that truncates, moves or deletes a segment's file, and with crashes
//! between any two disk operations. Recovery must find no damage, every durable entry, and only entries that were
//! written.

use std::collections::BTreeMap;

use futures::FutureExt as _;
use thalweg_protocol::records::BatchHeader;

use super::*;

struct Model {
    random: SimRandom,
    /// Increases with each start and each conflict, so that index and term identify an entry.
    term: u64,
    committed: u64,
    written: BTreeMap<(RaftIndex, Term), LogEntry>,
    /// The log, with each entry's token. Tokens increase.
    entries: Vec<(u64, LogEntry)>,
    /// The last token that was reported durable.
    durable: u64,
}

fn next_offset(entry: &LogEntry) -> KafkaOffset {
    BatchHeader::parse(&entry.data).unwrap().next_offset()
}

impl Model {
    fn durable(&mut self, store: &Store) -> usize {
        while let Some((_, token)) = store.take_durable(store.wal().durable()) {
            self.durable = self.durable.max(token);
        }
        self.entries.partition_point(|(token, _)| *token <= self.durable)
    }

    fn append(&mut self, store: &Store) {
        let base = self.entries.last().map_or(KafkaOffset::ZERO, |(_, entry)| next_offset(entry));
        let len_max = if self.random.one_in(4) { 500 } else { 12_000 };
        let (index, len) = (RaftIndex(self.entries.len() as u64 + 1), self.random.below(len_max) as usize);
        let entry = batch_at(index, base, self.term, 1, len);
        self.written.insert((index, entry.term), entry.clone());
        let urgency = if self.random.one_in(3) { Urgency::Deferred } else { Urgency::Now };
        store.try_persist_entry(GROUP, entry.clone(), urgency).unwrap();
        let token = self.written.len() as u64;
        store.await_durable(&store.log(GROUP).unwrap(), token);
        self.entries.push((token, entry));
        store.wal().flush();
    }

    fn next_term(&mut self, store: &Store, commit: RaftIndex) {
        self.term += 1;
        store.persist_hard_state(GROUP, HardState { term: Term(self.term), vote: 1, commit });
    }

    fn log_config(&mut self) -> LogConfig {
        let retention_bytes = if self.random.one_in(3) { 20_000 } else { -1 };
        LogConfig {
            segment_bytes: 20_000 + self.random.below(100_000),
            write_delay_ms: 100,
            retention_bytes,
            ..log_config()
        }
    }

    fn step(&mut self, running: &mut Running, log: &LogRef) {
        let (store, commit) = (running.store.clone(), log.borrow().commit_index());
        match self.random.below(60) {
            0..25 => self.append(&store),
            25..45 => {
                let reach = (self.durable(&store) as u64).saturating_sub(self.random.below(3));
                log.borrow_mut().commit(RaftIndex(reach));
                let hint = HardState { commit: log.borrow().commit_index(), ..log.borrow().hard_state() };
                if self.random.one_in(2) {
                    store.note_commit(GROUP, hint);
                }
            }
            45..49 => {
                self.next_term(&store, commit);
                self.entries.truncate((commit.0 + self.random.below(3)) as usize);
                self.append(&store);
            }
            49..52 => log.borrow_mut().set_config(self.log_config()),
            52 => {
                let start = log.borrow().high_watermark();
                store.persist_log_start(GROUP, start).unwrap();
            }
            53..56 => running.begin(0, async move { retain_as_leader(&store, NOW).await.unwrap() }),
            56 => running.begin(0, async move { store.checkpoint().await.unwrap() }),
            57 => {
                let dir = if self.random.one_in(2) { "/data" } else { "/more" };
                if let MoveAsked::Begun(token) = store.ask_move(GROUP, Path::new(dir)) {
                    running.begin(0, async move { store.execute_move(GROUP, token).await.map(drop).unwrap() });
                }
            }
            _ => running.begin(0, async move { store.pack_transfer(GROUP).await.map(drop).unwrap() }),
        }
        running.begin(self.random.below(20), async {});
    }

    /// Checks the recovered log against `entries`, which holds the durable entries, and adds the other recovered ones.
    fn check_recovered(&mut self, running: &mut Running, log: &LogRef) {
        assert!(running.store.damaged().is_empty(), "{:?}", running.store.damaged());
        let (first, last) = (log.borrow().first_index(), log.borrow().last_index());
        assert!(last.0 >= self.entries.len() as u64, "the log ends at {last}");
        for index in (self.entries.len() as u64 + 1..=last.0).map(RaftIndex) {
            let term = log.borrow().term_at(index).unwrap();
            self.entries.push((0, self.written[&(index, term)].clone()));
        }
        self.entries.iter_mut().for_each(|(token, _)| *token = 0);
        let found = running.run(crate::log::read_entries(log, first, last.next(), usize::MAX)).unwrap();
        let expected = self.entries.iter().skip(first.previous().0 as usize).map(|(_, entry)| entry);
        assert!(found.iter().eq(expected), "entries {first} to {last}");
    }
}

/// Cuts the power during a start, which may be flushing.
fn interrupt_start(sim: &SimDisk, config: StoreConfig, polls: u64) {
    let mut start = Box::pin(Store::open(sim.disk(), config));
    if let Some(opened) = (0..polls).find_map(|_| (&mut start).now_or_never()) {
        opened.unwrap();
    }
    drop(start);
    sim.power_cut();
}

/// Returns the bytes of direct appends that recoveries read back.
fn simulate(seed: u64, sector_sizes: &[usize]) -> u64 {
    let sim = SimDisk::new(seed);
    let mut model = Model {
        random: SimRandom::new(!seed),
        term: 0,
        committed: 0,
        written: BTreeMap::new(),
        entries: Vec::new(),
        durable: 0,
    };
    let mut recovered_bytes = 0;
    for sector_bytes in sector_sizes.iter().cycle().take(8) {
        sim.set_sector_bytes(*sector_bytes);
        let write_delay_polls_max = model.random.below(12);
        sim.set_faults(SimFaults { write_delay_polls_max, one_at_a_time: true, ..SimFaults::default() });
        let replay_bytes = [1, 20_000, 60_000, usize::MAX][model.random.below(4) as usize];
        let limits = Some(CoreLimits { replay_bytes, ..CoreLimits::test_min() });
        let config = StoreConfig { log_config: model.log_config(), limits, ..direct_config() };
        if model.random.one_in(3) {
            interrupt_start(&sim, config.clone(), model.random.below(400));
        }
        let mut running = Running::try_open(&sim, config).unwrap();
        let log = running.store.log(GROUP).unwrap_or_else(|| running.create(1));
        log.borrow_mut().allow_direct_appends(DirectAppends::OnAnyDrive);
        recovered_bytes += running.store.direct_bytes();
        let commit = RaftIndex(model.committed);
        model.check_recovered(&mut running, &log);
        log.borrow_mut().commit(commit);
        model.next_term(&running.store, commit);
        for _ in 0..model.random.below(80) {
            model.step(&mut running, &log);
        }
        assert!(running.store.damaged().is_empty(), "{:?}", running.store.damaged());
        model.committed = log.borrow().commit_index().0;
        let durable = model.durable(&running.store);
        model.entries.truncate(durable);
        drop(running);
        if model.random.one_in(2) { sim.power_cut() } else { sim.kill() }
    }
    recovered_bytes
}

#[test]
fn recovery_finds_what_was_durable() {
    simulate_seeds(300, &[BLOCK_SIZE_BYTES]);
}

#[test]
fn recovery_finds_what_was_durable_on_large_sectors() {
    simulate_seeds(60, &CHANGING_SECTORS);
}

fn simulate_seeds(usual_seeds: u64, sector_sizes: &[usize]) {
    let seeds = std::env::var("DIRECT_SEEDS").map_or(usual_seeds, |count| count.parse().unwrap());
    let recovered_bytes: u64 =
        (0..seeds).inspect(|seed| println!("seed {seed}")).map(|seed| simulate(seed, sector_sizes)).sum();
    assert!(recovered_bytes > seeds * 50_000, "only {recovered_bytes} bytes were read back from segments");
}
