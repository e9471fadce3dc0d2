//! Every prefix of the write-ahead log is a state that starts, alone and after any checkpoint.
//!
//! A random history writes its records in the broker's order. A checkpoint may hold a later state than the records that
//! it covers, and even than the end of the prefix.

use std::collections::BTreeMap;

use futures::executor::block_on;

use super::super::checkpoint_file::CheckpointWriter;
use super::super::open::Replay;
use super::*;
use crate::log::{FlushMode, flush};
use crate::types::Incarnation;

const GROUPS: [u64; 2] = [1, 2];
const STEPS: usize = 60;
const SEEDS: u64 = 60;
/// The number of steps by which a checkpoint's state may be later than its sequence.
const CHECKPOINT_STEPS_MAX: usize = 4;

/// The part of a log that recovery must restore exactly.
#[derive(PartialEq, Eq, Debug)]
struct Summary {
    term_and_vote: (Term, u64),
    incarnation: Incarnation,
    log_start: KafkaOffset,
    last: (RaftIndex, Term, KafkaOffset),
    members: Option<(RaftIndex, Bytes)>,
}

impl Summary {
    fn of(log: &PartitionLog) -> Self {
        Self {
            term_and_vote: (log.hard_state.term, log.hard_state.vote),
            incarnation: log.descriptor.incarnation,
            log_start: log.log_start,
            last: (log.last_index(), log.last_term(), log.next_offset()),
            members: log.members_at(RaftIndex(u64::MAX)),
        }
    }
}

/// The store after one step of the history.
struct Moment {
    /// The numbers of appended and of durable records.
    appended: usize,
    durable: usize,
    encoded: Vec<Bytes>,
    /// Each log with its commit index.
    logs: Vec<(GroupId, Summary, RaftIndex)>,
}

struct History {
    running: Running,
    random: SimRandom,
    /// The last term that any group has used.
    term: u64,
}

impl History {
    fn step(&mut self) {
        let id = GROUPS[self.random.below(2) as usize];
        let (group, store) = (GroupId(id), self.running.store.clone());
        let Some(log) = store.log(group) else { return drop(self.running.create(id)) };
        let (state, commit) = (log.borrow().hard_state, log.borrow().commit);
        let uncommitted = log.borrow().last_index().0 - commit.0;
        match self.random.below(40) {
            0..10 if state.term > Term::ZERO => store.persist_entry(group, batch(&log, state.term.0, 3, 10)),
            10..12 if state.term > Term::ZERO => {
                store.persist_entry(group, LogEntry { kind: EntryKind::Membership, ..noop(&log, state.term.0) });
            }
            12..20 => {
                let count = self.random.below(uncommitted + 1);
                Self::commit(&store, &log, RaftIndex(commit.0 + count));
            }
            20..24 => {
                let offset = self.random.below(3) as i64;
                let start = KafkaOffset((log.borrow().high_watermark.0 - offset).max(0));
                store.persist_log_start(group, start).unwrap();
            }
            24..29 => {
                let kept = self.random.below(uncommitted + 1);
                self.follow(&store, &log, RaftIndex(commit.0 + kept + 1));
            }
            29..31 => self.install(&store, &log),
            31 => drop(store.reset_log(group, None)),
            32 => {
                store.remove(group);
                self.running.run(store.finish_removals()).unwrap();
            }
            33..35 => self.running.run(flush(&log, FlushMode::FullBlocks)).unwrap(),
            35 => {
                self.term += 1;
                store.begin_incarnation(group, Incarnation(self.term), Term(self.term), Bytes::from_static(b"sole"));
            }
            _ => {
                // A sole voter wins its election at once, so its first entry precedes its vote.
                self.term += 1;
                store.persist_entry(group, noop(&log, self.term));
                store.persist_hard_state(group, HardState { term: Term(self.term), vote: 1, ..state });
            }
        }
    }

    fn commit(store: &Store, log: &LogRef, index: RaftIndex) {
        let (group, state, before) = (log.borrow().group, log.borrow().hard_state, log.borrow().commit);
        store.note_commit(group, HardState { commit: index, ..state });
        log.borrow_mut().commit(index);
        for index in (before.0 + 1..=index.0).map(RaftIndex) {
            if log.borrow().entry_in_memory(index).unwrap().kind == EntryKind::Membership {
                store.persist_members(group, index, Bytes::from(index.to_string()));
            }
        }
    }

    /// A leader of a later term replaces the entries from `index` on, with one of an earlier leader and one of its own.
    fn follow(&mut self, store: &Store, log: &LogRef, index: RaftIndex) {
        let (group, state) = (log.borrow().group, log.borrow().hard_state);
        self.term += 2;
        store.persist_entry(group, LogEntry { index, ..noop(log, self.term - 1) });
        store.persist_entry(group, batch(log, self.term, 2, 10));
        store.persist_hard_state(group, HardState { term: Term(self.term), vote: 0, ..state });
    }

    /// A leader of a later term sends a snapshot, with or without segments.
    fn install(&mut self, store: &Store, log: &LogRef) {
        self.term += 1;
        let (group, members) = (log.borrow().group, Bytes::from_static(b"snapshot"));
        let index = RaftIndex(log.borrow().commit.0 + 1 + self.random.below(5));
        let start = LogPoint { index, term: Term(self.term), next_offset: log.borrow().next_offset().plus(100) };
        if self.random.one_in(2) {
            store.install_snapshot(group, start, members);
        } else {
            let shipped = log.borrow_mut().restart_at_snapshot(start, members);
            store.wal().append(&WalRecord::Installed { group, state: encode_installed(&shipped) });
            store.inner.replace_log(group, shipped);
        }
        store.persist_hard_state(group, HardState { term: start.term, vote: 0, commit: index });
    }

    fn moment(&self) -> Moment {
        let store = &self.running.store;
        let (mut encoded, mut logs) = (Vec::new(), Vec::new());
        for log in store.logs() {
            let (log, mut state) = (log.borrow(), crate::rope::Rope::new());
            log.encode_state(&mut state);
            encoded.push(state.into_bytes());
            logs.push((log.group, Summary::of(&log), log.commit));
        }
        let (appended, durable) = (store.wal().last_appended().0 as usize, store.wal().durable().0 as usize);
        Moment { appended, durable, encoded, logs }
    }
}

fn write_history(seed: u64) -> (Vec<Moment>, Vec<WalRecord>) {
    let sim = SimDisk::new(seed);
    let mut history = History { running: Running::open(&sim), random: SimRandom::new(seed), term: 0 };
    let mut moments = vec![history.moment()];
    for _ in 0..STEPS {
        history.step();
        moments.push(history.moment());
    }
    history.running.settle();
    drop(history);
    sim.kill();
    let mut records = Vec::new();
    block_on(Wal::open(sim.disk(), config().wal, WalSequence::ZERO, &mut |_, record| records.push(record))).unwrap();
    assert_eq!(records.len(), moments[STEPS].appended);
    (moments, records)
}

/// Recovers from a checkpoint with the logs of `moment`, and the records after it.
fn recover(moment: &Moment, records: &[WalRecord]) -> Result<BTreeMap<GroupId, LogRef>, StorageError> {
    let (sim, config) = (SimDisk::new(1), config());
    let mut checkpoint = CheckpointWriter::new(WalSequence::ZERO, 0);
    moment.encoded.iter().for_each(|state| checkpoint.add_encoded(state));
    block_on(sim.disk().create_dir_all(&config.wal.dir)).unwrap();
    block_on(sim.disk().replace_file_with_parts(&config.checkpoint_path(), checkpoint.finish())).unwrap();
    let mut replay =
        Replay::new(Rc::new(log_config()), CoreShared::new(sim.disk(), CoreLimits::default(), CacheShare::default()));
    block_on(replay.load_checkpoint(&config))?;
    records.iter().for_each(|record| replay.apply(record.clone()));
    Ok(block_on(replay.finish())?.logs)
}

/// The conditions of Raft's `Group::open` for the state that the broker's `restore_of` takes from a log.
fn check_raft_opens(log: &PartitionLog, case: &str) {
    let (first, last) = (log.first_index(), log.last_index());
    let on_disk = log.first_index_in_memory().previous();
    assert!(first.previous() <= on_disk && on_disk <= log.commit && log.commit <= last, "{case}: {log:?}");
    let in_memory = log.entries_in_memory().map(|entry| (entry.index.0, Some(entry.term)));
    assert!(in_memory.eq((on_disk.0 + 1..=last.0).map(|index| (index, log.term_at(RaftIndex(index))))), "{case}");
    let terms: Vec<Term> = (first.0 - 1..=last.0).map(|index| log.term_at(RaftIndex(index)).unwrap()).collect();
    assert!(terms.is_sorted(), "{case}: {terms:?}");
    assert!(terms.last() <= Some(&log.hard_state.term), "{case}: {terms:?} with {:?}", log.hard_state);
    let noted = log.members_at(RaftIndex(u64::MAX)).map_or(RaftIndex::ZERO, |(from, _)| from);
    assert!(noted <= last, "{case}: the members of entry {noted} in {log:?}");
}

/// The prefix ends with the step of `moment`, so the logs must be those of that moment.
fn check_equal(logs: &BTreeMap<GroupId, LogRef>, moment: &Moment, case: &str) {
    assert_eq!(logs.len(), moment.logs.len(), "{case}");
    for (group, summary, commit) in &moment.logs {
        let log = logs[group].borrow();
        assert_eq!(Summary::of(&log), *summary, "{case}");
        assert!(log.commit <= *commit, "{case}: entry {} was not committed", log.commit);
    }
}

fn check_prefix(moments: &[Moment], records: &[WalRecord], (covered, taken): (usize, usize), end: usize, seed: u64) {
    let case = format!("seed {seed}, the state of step {taken} with records {covered}..{end}");
    let logs = recover(&moments[taken], &records[covered..end]).unwrap_or_else(|error| panic!("{case}: {error}"));
    logs.values().for_each(|log| check_raft_opens(&log.borrow(), &case));
    if let Some(moment) = moments[taken..].iter().find(|moment| moment.appended == end) {
        check_equal(&logs, moment, &case);
    }
}

#[test]
fn every_prefix_starts() {
    for seed in 0..SEEDS {
        let (moments, records) = write_history(seed);
        (0..=records.len()).for_each(|end| check_prefix(&moments, &records, (0, 0), end, seed));
    }
}

#[test]
fn every_prefix_starts_after_any_checkpoint() {
    for seed in 0..SEEDS {
        let (moments, records) = write_history(seed);
        for taken in 1..=STEPS {
            let earliest = moments[taken.saturating_sub(CHECKPOINT_STEPS_MAX)].appended;
            let latest = moments[(taken + 2).min(STEPS)].appended;
            for covered in earliest..=moments[taken].appended {
                for end in covered.max(moments[taken].durable)..=latest {
                    check_prefix(&moments, &records, (covered, taken), end, seed);
                }
            }
        }
    }
}
