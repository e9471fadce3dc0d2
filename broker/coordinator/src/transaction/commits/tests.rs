#![expect(clippy::unwrap_used, reason = "tests")]

use bytes::Bytes;
use thalweg_protocol::StrBytes;

use super::*;
use crate::transaction::query::Filter;
use crate::transaction::{ReplyToken, Response, TopicPartition, TransactionConfig};

use TransactionVersion::{V0, V2};

const UNKNOWN: Result<Producer, ErrorCode> = Err(ErrorCode::InvalidProducerIdMapping);

/// A coordinator whose appends and markers succeed at once.
struct Site {
    shard: TransactionShard,
    log: Vec<Bytes>,
    next_producer: i64,
}

fn now() -> Now {
    Now::at(1_000_000)
}

impl Site {
    fn new(first_producer: i64) -> Self {
        let shard = TransactionShard::new(TransactionConfig::default(), 1);
        let mut site = Self { shard, log: Vec::new(), next_producer: first_producer };
        site.restart();
        site
    }

    fn restart(&mut self) {
        self.shard = TransactionShard::new(TransactionConfig::default(), self.shard.coordinator_epoch + 1);
        self.log.iter().for_each(|batch| self.shard.load(batch).unwrap());
        let effects = self.shard.loaded(now());
        self.act(effects);
    }

    fn act(&mut self, mut effects: Vec<Effect>) -> Option<Response> {
        let mut reply = None;
        while !effects.is_empty() {
            match effects.remove(0) {
                Effect::Append { token, batch } => {
                    self.log.push(batch);
                    effects.extend(self.shard.appended(token, Ok(()), now()));
                }
                Effect::Errand(marking) => {
                    let results = marking.partitions.iter().map(|partition| (partition.clone(), Ok(()))).collect();
                    effects.extend(self.shard.marked(&marking, results, now()));
                }
                Effect::Reply { response, .. } => reply = Some(*response),
            }
        }
        reply
    }

    fn init(&mut self, id: &str) -> Producer {
        self.shard.supply(ProducerId(self.next_producer));
        self.next_producer += 1;
        let effects = self.shard.init_producer_id(id, 1000, None, ReplyToken(0).into(), now());
        let Some(Response::Init(producer)) = self.act(effects) else { panic!("no reply") };
        producer.unwrap()
    }

    fn write(&mut self, id: &str, producer: Producer, version: TransactionVersion) -> ErrorCode {
        let partitions = [TopicPartition { topic: StrBytes::from_static_str("orders"), index: 0 }];
        let effects = self.shard.add_partitions(id, producer, &partitions, version, ReplyToken(0).into(), now());
        let Some(Response::Added(code)) = self.act(effects) else { panic!("no reply") };
        code
    }

    fn commit(&mut self, id: &str, producer: Producer, version: TransactionVersion) -> Result<Producer, ErrorCode> {
        let effects = self.shard.end(id, producer, true, version, ReplyToken(0).into(), now());
        let Some(Response::Ended(answer)) = self.act(effects) else { panic!("no reply") };
        answer
    }

    /// Returns the producer that has committed.
    fn transact(&mut self, id: &str, version: TransactionVersion) -> Producer {
        let producer = self.init(id);
        assert_eq!(self.write(id, producer, version), ErrorCode::None);
        self.commit(id, producer, version).unwrap();
        producer
    }

    fn commits(&self) -> Vec<Commit> {
        self.shard.report_commits(0, None, now()).commits
    }

    fn withdraw(&mut self, topics: &[&str]) {
        let topics = topics.iter().map(ToString::to_string).collect();
        while let Some(effects) = self.shard.withdraw_commits(&topics, now()) {
            self.act(effects);
        }
    }

    /// Of the last transaction's records, only the completion stays.
    fn compact_and_restart(&mut self) {
        let completion = self.log.pop().unwrap();
        self.log.truncate(self.log.len() - 3);
        self.log.push(completion);
        self.restart();
    }

    fn copy(&mut self, mut commits: Vec<Commit>) {
        while let Some(effects) = self.shard.copy_commits(&mut commits, now()) {
            self.act(effects);
        }
    }
}

#[test]
fn a_copied_commit_answers_its_repetition_and_nothing_else() {
    for version in [V0, V2] {
        let mut east = Site::new(10);
        let mut west = Site::new(20);
        let producer = east.transact("sink", version);
        west.copy(east.commits());
        west.restart();

        assert_eq!(west.commit("sink", producer, version), east.commit("sink", producer, version));
        assert_eq!(west.commit("sink", Producer { epoch: ProducerEpoch(1), ..producer }, version), UNKNOWN);
        assert_eq!(west.commit("other", producer, version), UNKNOWN);
        assert_eq!(west.write("sink", producer, version), ErrorCode::InvalidProducerIdMapping);
    }
}

#[test]
fn a_copied_commit_leaves_this_sites_producer_alone() {
    let mut east = Site::new(10);
    let mut west = Site::new(20);
    let theirs = east.transact("sink", V0);
    let own = west.init("sink");
    west.write("sink", own, V0);

    west.copy(east.commits());

    assert!(west.commit("sink", theirs, V0).is_ok());
    assert_eq!(west.shard.describe("sink").unwrap().state, State::Ongoing);
    assert!(west.commit("sink", own, V0).is_ok());
}

#[test]
fn a_second_transaction_of_an_epoch_withdraws_the_first() {
    let mut east = Site::new(10);
    let mut west = Site::new(20);
    let producer = east.transact("app", V0);
    west.copy(east.commits());

    east.write("app", producer, V0);
    west.copy(east.commits());
    assert_eq!(west.commit("app", producer, V0), UNKNOWN);

    let cursor = east.shard.report_commits(0, None, now()).cursors.pop().map(|(_, cursor)| cursor);
    east.commit("app", producer, V0).unwrap();
    assert!(east.shard.report_commits(0, cursor, now()).commits.is_empty());
    assert_eq!(east.commits().pop().unwrap().outcome, CommitOutcome::LatestOfEpoch);
}

#[test]
fn a_rewind_withdraws_an_own_commit_until_it_is_copied_back() {
    let mut site = Site::new(10);
    let producer = site.transact("sink", V0);
    let commits = site.commits();

    site.withdraw(&["orders"]);
    site.restart();
    assert_eq!(site.commit("sink", producer, V0), UNKNOWN);

    site.copy(commits);
    assert!(site.commit("sink", producer, V0).is_ok());
    let next = site.transact("sink", V0);
    assert!(site.commit("sink", next, V0).is_ok());
}

#[test]
fn a_withdrawn_commit_is_not_shown_as_complete() {
    let shown = |site: &Site| {
        let described = site.shard.describe("sink").unwrap();
        let filter = Filter { states: Some([described.state].into()), ..Filter::default() };
        let listed = Listed { id: own("sink"), producer_id: described.producer.id, state: described.state };
        assert_eq!(site.shard.list(&filter, 0..10, now()).unwrap(), [listed]);
        (described.producer.id, described.state)
    };

    for version in [V0, V2] {
        let mut east = Site::new(10);
        let mut west = Site::new(20);
        let rehearsed = west.transact("sink", version);
        let commits = west.commits();

        west.withdraw(&["orders"]);
        assert_eq!(shown(&west), (rehearsed.id, State::Empty));
        west.restart();
        assert_eq!(shown(&west), (rehearsed.id, State::Empty));

        // Production reaches the same checkpoint.
        let real = east.transact("sink", version);
        west.copy(east.commits());
        assert_eq!(shown(&west), (real.id, State::CompleteCommit));

        west.copy(commits);
        assert_eq!(shown(&west), (rehearsed.id, State::CompleteCommit));

        west.withdraw(&["orders"]);
        let later = west.transact("sink", version);
        assert_eq!(shown(&west), (later.id, State::CompleteCommit));
    }
}

#[test]
fn a_withdrawal_hides_no_later_commit() {
    let mut site = Site::new(10);
    site.transact("sink", V0);
    site.withdraw(&["orders"]);
    let later = site.transact("sink", V0);

    site.compact_and_restart();
    assert!(site.commit("sink", later, V0).is_ok());
}

#[test]
fn a_rewind_withdraws_a_commit_whose_topics_are_unknown() {
    let mut site = Site::new(10);
    let producer = site.transact("sink", V0);
    site.compact_and_restart();

    site.withdraw(&[]);
    assert!(site.commit("sink", producer, V0).is_ok());
    site.withdraw(&["orders"]);
    assert_eq!(site.commit("sink", producer, V0), UNKNOWN);
}

#[test]
fn the_oldest_copies_give_way() {
    let commit = |producer: i64| Commit {
        id: format!("sink-0-{producer}"),
        producer,
        epoch: 0,
        outcome: CommitOutcome::Committed,
        topics: None,
    };
    let mut site = Site::new(0);
    site.copy((0..5000).map(commit).collect());
    site.restart();

    let kept = site.commits();
    assert!(kept.iter().map(Commit::size_bytes).sum::<usize>() <= TABLE_BYTES_MAX);
    assert_eq!(kept, (5000 - kept.len() as i64..5000).map(commit).collect::<Vec<_>>());
}

#[test]
fn a_foreign_log_gives_a_commit_only_after_its_markers() {
    let mut east = Site::new(10);
    east.transact("sink", V2);
    let (completion, earlier) = east.log.split_last().unwrap();

    let mut log = ForeignLog::default();
    earlier.iter().for_each(|batch| log.read(batch).unwrap());
    assert!(log.take_news().is_empty() && log.is_committing(&["orders".to_owned()].into()));
    log.read(completion).unwrap();
    assert_eq!(log.take_news(), east.commits());

    let mut compacted = ForeignLog::default();
    compacted.read(completion).unwrap();
    assert_eq!(compacted.take_news(), [Commit { topics: None, ..east.commits().pop().unwrap() }]);
}

#[test]
fn the_record_keeps_its_bytes() {
    let topics = Some(["t".to_owned()].into());
    let commit = Commit { id: "a".to_owned(), producer: 7, epoch: 2, outcome: CommitOutcome::Committed, topics };
    let (key, value) = CommitRecord::Put(commit).encode().unwrap();

    assert_eq!(*key, *b"\x03\xe8\0\x01a\0\0\0\0\0\0\0\x07");
    assert_eq!(*value.unwrap(), *b"\0\0\0\x02\x01\0\0\0\x01\0\x01t");
    assert!(CommitRecord::decode(key.get(2..).unwrap(), Some(b"\0\0\0\x02\x01\0\0\0\x01")).is_err());
}
