//! The coordinator's part in forks (ADR 0077).
//!
//! Each transactional id stores the last fork that its state has been checked against. Two kinds of later fork matter:
//! - A partition of an ongoing transaction may have lost some of its records. The transaction is aborted.
//! - The shard's own partition may have lost later states of the id, so its epochs may be in use. The id is *outdated*:
//!   it serves no producer until InitProducerId has given it another producer id.

use std::ops::Range;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use thalweg_model::metadata::{ClusterImage, ForkNumber, PartitionInfo};
use thalweg_protocol::{PartitionIndex, ProducerEpoch, ProducerId, StrBytes};

use super::ErrorCode;
use super::append::DecidedBy;
use super::effect::TopicPartition;
use super::metadata::{Metadata, Transaction};
use super::shard::TransactionShard;
use super::state::State;

/// The forks that a shard knows.
#[derive(Default)]
pub(super) struct KnownForks {
    image: Arc<ClusterImage>,
    pub(super) last: ForkNumber,
    /// The last fork of the shard's own partition.
    own: ForkNumber,
}

impl std::fmt::Debug for KnownForks {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("KnownForks").field("last", &self.last).field("own", &self.own).finish_non_exhaustive()
    }
}

impl KnownForks {
    pub(super) fn has_outdated(&self, metadata: &Metadata) -> bool {
        metadata.checked_fork < self.own
    }

    /// Whether an ongoing transaction must be aborted.
    pub(super) fn has_broken(&self, metadata: &Metadata) -> bool {
        if metadata.state != State::Ongoing || metadata.checked_fork >= self.last {
            return false;
        }
        let has_forked = |info: &PartitionInfo| info.forks.last_number() > metadata.checked_fork;
        self.has_outdated(metadata) || self.partitions_of(metadata).any(has_forked)
    }

    /// Whether a recovery has given up replicas of one of the transaction's partitions, and its fork is still to come.
    fn is_about_to_break(&self, metadata: &Metadata) -> bool {
        metadata.state == State::Ongoing && self.partitions_of(metadata).any(|info| info.recovery.awaits_fork)
    }

    fn partitions_of<'a>(&'a self, metadata: &'a Metadata) -> impl Iterator<Item = &'a PartitionInfo> {
        metadata.partitions.iter().filter_map(|at| self.image.topic(&at.topic)?.partition(PartitionIndex(at.index)))
    }
}

/// The epochs of a producer id in which no transaction was aborted, as far as this shard has seen.
#[derive(Clone, Debug)]
pub(super) struct EpochsWithoutAborts {
    /// Those before the last abort. A fork causes one, and must not erase the proof that its partition is about to need.
    earlier: Range<i32>,
    since: i32,
}

impl EpochsWithoutAborts {
    /// What a single record proves. Before transactions V2, it tells nothing about the earlier ones of its epoch.
    pub(super) fn of(metadata: &Metadata) -> Self {
        let epoch = i32::from(metadata.producer.epoch.0);
        let since = match (metadata.client_version.bumps_epochs(), metadata.state) {
            (true, State::PrepareCommit | State::CompleteCommit) => epoch - 1,
            (true, _) => epoch,
            (false, _) => epoch + 1,
        };
        Self { earlier: 0..0, since }
    }

    /// Follows a durable transition.
    pub(super) fn note(&mut self, before: &Metadata, next: &Metadata) {
        if next.producer.id != before.producer.id {
            *self = Self { earlier: 0..0, since: 0 };
        } else if next.state == State::PrepareAbort {
            // The records have the decision's epoch, or the one before it.
            let earlier = self.since..i32::from(next.producer.epoch.0) - 1;
            *self = Self { earlier, ..Self::of(next) };
        }
    }

    fn contains(&self, epoch: ProducerEpoch) -> bool {
        let epoch = i32::from(epoch.0);
        epoch >= self.since || self.earlier.contains(&epoch)
    }
}

/// A transaction that is open in a partition. The partition does not know its transactional id.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct OpenTransaction {
    pub producer_id: i64,
    pub producer_epoch: i16,
    pub topic: String,
    pub partition: i32,
}

/// What the coordinator of an [`OpenTransaction`]'s producer knows.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TransactionStatus {
    /// The producer's current transaction includes the partition, and will send it a marker.
    pub is_awaited: bool,
    /// Every transaction that can have written these records has committed.
    pub has_committed: bool,
}

impl TransactionShard {
    /// Gives the shard the newest image, with the last fork of its own partition. It needs them before it is loaded.
    pub fn follow_forks(&mut self, image: &Arc<ClusterImage>, own: ForkNumber) {
        if Arc::ptr_eq(&self.forks.image, image) {
            return;
        }

        let last = image.last_fork().max(self.forks.last);
        if last > self.forks.last {
            self.abort_at = self.abort_at.map(|at| at.min(self.now.monotonic));
        }
        self.forks = KnownForks { image: Arc::clone(image), last, own };
    }

    /// Precedes a request that would continue a transaction. Starts the abort of one that a fork has broken.
    pub(super) fn check_forks(&mut self, id: &str, is_commit: bool) -> Result<(), ErrorCode> {
        let Some(transaction) = self.transaction(id).filter(|_| self.check_serving().is_ok()) else { return Ok(()) };
        let current = &transaction.current;
        if self.forks.has_outdated(current) {
            return Err(ErrorCode::InvalidProducerIdMapping);
        }

        let is_broken = self.forks.has_broken(current) || is_commit && self.forks.is_about_to_break(current);
        if !is_broken {
            return Ok(());
        }
        if transaction.pending.is_none() {
            let id = transaction.id.clone();
            self.fence(&id, DecidedBy::Coordinator)?;
        }
        Err(ErrorCode::ConcurrentTransactions)
    }

    /// The ongoing transactions that a fork has broken.
    pub(super) fn broken_transactions(&self) -> impl Iterator<Item = &StrBytes> {
        let is_broken =
            |id: &&StrBytes| self.transaction(id).is_some_and(|found| self.forks.has_broken(&found.current));
        self.ongoing.iter().map(|(_, id)| id).filter(is_broken)
    }

    /// One answer for each transaction, in order. It is `None` if this shard does not know the producer.
    pub fn statuses(&self, open: &[OpenTransaction]) -> Result<Vec<Option<TransactionStatus>>, ErrorCode> {
        self.check_serving()?;
        let mut wanted: Vec<(ProducerId, usize)> =
            open.iter().enumerate().map(|(slot, asked)| (ProducerId(asked.producer_id), slot)).collect();
        wanted.sort_unstable();

        let mut statuses = vec![None; open.len()];
        for transaction in self.transactions.values() {
            let producer = transaction.current.producer.id;
            let first = wanted.partition_point(|(id, _)| *id < producer);
            for (_, slot) in wanted.iter().skip(first).take_while(|(id, _)| *id == producer) {
                if let Some((status, asked)) = statuses.get_mut(*slot).zip(open.get(*slot)) {
                    *status = Some(self.status(transaction, asked));
                }
            }
        }
        Ok(statuses)
    }

    fn status(&self, transaction: &Transaction, asked: &OpenTransaction) -> TransactionStatus {
        let current = &transaction.current;
        let partition = TopicPartition { topic: StrBytes::from_string(asked.topic.clone()), index: asked.partition };
        let includes_partition = current.partitions.contains(&partition);
        let is_outdated = self.forks.has_outdated(current);

        let epoch = ProducerEpoch(asked.producer_epoch);
        let may_be_ongoing = current.state == State::Ongoing && includes_partition;
        let has_ended = if may_be_ongoing {
            // A fence raises the epoch before its abort is durable.
            let is_fencing = transaction.failed_fence || transaction.pending == Some(State::PrepareAbort);
            epoch.0.saturating_add(i16::from(is_fencing)) < current.producer.epoch.0
        } else {
            let shares_epochs = !current.client_version.bumps_epochs() && current.state != State::Empty;
            epoch < current.producer.epoch || epoch == current.producer.epoch && shares_epochs
        };

        TransactionStatus {
            is_awaited: includes_partition && !is_outdated,
            has_committed: has_ended && transaction.without_aborts.contains(epoch),
        }
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::collections::BTreeMap;

    use thalweg_model::metadata::{ClusterLevel, Command, ForkStep};
    use uuid::Uuid;

    use super::super::{Effect, Producer, Response, TransactionConfig, TransactionVersion};
    use super::*;
    use crate::{Now, ReplyToken};

    const DATA: &str = "data";
    const OWN: &str = "own";

    /// One transactional id, whose appends and markers succeed at once.
    struct Fixture {
        image: ClusterImage,
        shard: TransactionShard,
        log: Vec<bytes::Bytes>,
        version: TransactionVersion,
        producer: Producer,
        /// Whether each marker was a commit.
        markers: Vec<bool>,
    }

    impl Fixture {
        fn new(version: TransactionVersion) -> Self {
            let mut image = ClusterImage::default();
            image.apply(Command::RaiseLevel { level: ClusterLevel::SAFEGUARDS }).unwrap();
            let (endpoints, directory_id) = (Vec::new(), Uuid::nil());
            image
                .apply(Command::RegisterBroker { node_id: 1, endpoints, rack: None, rpc: None, directory_id })
                .unwrap();
            for (name, id) in [(DATA, 1), (OWN, 2)] {
                let (name, id, configs) = (name.to_owned(), Uuid::from_u128(id), BTreeMap::new());
                let assignments = vec![vec![1]];
                image.apply(Command::CreateTopic { name, id, internal: false, assignments, configs }).unwrap();
            }

            let shard = TransactionShard::new(TransactionConfig::default(), 0);
            let mut fixture =
                Self { image, shard, log: Vec::new(), version, producer: Producer::NONE, markers: Vec::new() };
            fixture.reload();
            fixture.init();
            fixture
        }

        fn info(&self, topic: &str) -> &PartitionInfo {
            self.image.topic(topic).unwrap().partitions.first().unwrap()
        }

        fn follow(&mut self) {
            let own = self.info(OWN).forks.last_number();
            self.shard.follow_forks(&Arc::new(self.image.clone()), own);
        }

        fn reload(&mut self) {
            self.shard = TransactionShard::new(TransactionConfig { version: self.version, ..Default::default() }, 0);
            self.follow();
            self.log.iter().for_each(|batch| self.shard.load(batch).unwrap());
            self.shard.supply(ProducerId(i64::try_from(self.image.version).unwrap()));
            let effects = self.shard.loaded(Now::default());
            self.run(effects);
        }

        fn fork(&mut self, topic: &str) {
            let id = self.image.topic(topic).unwrap().id;
            let recover = Command::RecoverPartition {
                id,
                partition: 0,
                node_id: 1,
                directory_id: Uuid::nil(),
                assigned: self.info(topic).assigned,
                term: 1,
                from_store: false,
            };
            self.image.apply(recover).unwrap();

            let incarnation = self.info(topic).recovery.incarnation.0;
            let step = ForkStep::Recovery { id, partition: 0, incarnation, offset: 0, shared: None, stable: None };
            self.image.apply(Command::Fork { step, known_epoch: 0, date_ms: 0 }).unwrap();
            self.follow();
        }

        fn run(&mut self, effects: Vec<Effect>) -> Option<Response> {
            let mut answer = None;
            for effect in effects {
                let next = match effect {
                    Effect::Reply { response, .. } => {
                        answer = Some(*response);
                        continue;
                    }
                    Effect::Append { token, batch } => {
                        self.log.push(batch);
                        self.shard.appended(token, Ok(()), Now::default())
                    }
                    Effect::Errand(marking) => {
                        self.markers.push(marking.commit);
                        let results = marking.partitions.iter().map(|at| (at.clone(), Ok(()))).collect();
                        self.shard.marked(&marking, results, Now::default())
                    }
                };
                answer = self.run(next).or(answer);
            }
            answer
        }

        fn init(&mut self) {
            let effects = self.shard.init_producer_id("id", 60_000, None, ReplyToken(0).into(), Now::default());
            let Some(Response::Init(Ok(producer))) = self.run(effects) else { panic!("no producer") };
            self.producer = producer;
        }

        fn add(&mut self) -> bool {
            let partitions = [TopicPartition { topic: StrBytes::from_static_str(DATA), index: 0 }];
            let token = ReplyToken(0).into();
            let effects =
                self.shard.add_partitions("id", self.producer, &partitions, self.version, token, Now::default());
            self.run(effects) == Some(Response::Added(ErrorCode::None))
        }

        fn end(&mut self, commit: bool) -> bool {
            let token = ReplyToken(0).into();
            let effects = self.shard.end("id", self.producer, commit, self.version, token, Now::default());
            let Some(Response::Ended(Ok(next))) = self.run(effects) else { return false };
            if self.version.bumps_epochs() {
                self.producer = next;
            }
            true
        }

        /// Runs a whole transaction, and returns the producer of its records.
        fn transact(&mut self, commit: bool) -> Producer {
            let producer = self.producer;
            assert!(self.add() && self.end(commit));
            producer
        }

        fn has_committed(&self, producer: Producer) -> bool {
            let open = OpenTransaction {
                producer_id: producer.id.0,
                producer_epoch: producer.epoch.0,
                topic: DATA.to_owned(),
                partition: 0,
            };
            self.shard.statuses(&[open]).unwrap().into_iter().flatten().any(|status| status.has_committed)
        }
    }

    const VERSIONS: [TransactionVersion; 2] = [TransactionVersion::V0, TransactionVersion::V2];

    #[test]
    fn a_transaction_that_spans_a_fork_is_aborted_and_a_later_one_is_not() {
        for version in VERSIONS {
            let mut fixture = Fixture::new(version);
            assert!(fixture.add());
            fixture.fork(DATA);
            fixture.reload();
            assert!(!fixture.end(true));
            assert_eq!(fixture.markers, [false]);

            fixture.init();
            assert!(fixture.add());
            fixture.reload();
            assert!(fixture.end(true));
        }
    }

    #[test]
    fn only_a_commit_is_proven() {
        for version in VERSIONS {
            let mut fixture = Fixture::new(version);
            let first = fixture.transact(true);
            assert!(fixture.has_committed(first));

            let aborted = fixture.transact(false);
            fixture.transact(true);
            assert!(!fixture.has_committed(aborted));
            assert_eq!(fixture.has_committed(first), version.bumps_epochs(), "both may have one epoch");

            assert!(fixture.add());
            assert!(!fixture.has_committed(fixture.producer));
            fixture.reload();
            assert!(!fixture.has_committed(aborted));
        }
    }

    #[test]
    fn a_fork_of_the_coordinator_gives_no_epoch_out_twice() {
        for version in VERSIONS {
            let mut fixture = Fixture::new(version);
            let old = fixture.transact(true);
            // The completion is lost. Only transactions V2 can tell which transaction a commit marker ends.
            fixture.log.pop();
            fixture.markers.clear();
            fixture.fork(OWN);
            fixture.reload();
            assert_eq!(fixture.markers.len(), usize::from(version.bumps_epochs()));

            assert!(!fixture.add());
            fixture.init();
            assert_ne!(fixture.transact(true).id, old.id);
        }
    }
}
