//! The consumer offsets that a transactor commits in its transactions. A stable fetch returns an offset only once its
//! transaction has committed, and never an older one afterwards.

use std::collections::BTreeSet;

use thalweg_coordinator::group::{OFFSETS_TOPIC, replies};
use thalweg_coordinator::transaction::Producer;
use thalweg_protocol::StrBytes;
use thalweg_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use thalweg_protocol::messages::{TopicName, TxnOffsetCommitRequest};
use thalweg_replica::shards::Answer;
use thalweg_storage::io::sim::SimRandom;

use super::committer::{caller, fetch, fetched_offset, topic_name};
use super::model::{Model, Verdict};
use super::process::SimCore;
use super::seen::Count;

pub(super) struct StagedOffsets {
    group_id: StrBytes,
    pub(super) topic: TopicName,
    /// The offset of the current transaction.
    pub(super) offset: i64,
    is_staged: bool,
    staging: Option<Answer<replies::TxnOffsetCommit>>,
    /// The offsets of the transactions for which a commit was requested.
    committing: BTreeSet<i64>,
    committed: i64,
    /// A fetch in flight, with the committed offset at its start.
    fetch: Option<(i64, Answer<replies::OffsetFetch>)>,
}

impl StagedOffsets {
    pub(super) fn new(group_id: &str) -> Self {
        let (group_id, committing) = (StrBytes::from_string(group_id.to_owned()), BTreeSet::from([-1]));
        Self {
            group_id,
            topic: topic_name(),
            offset: 0,
            is_staged: false,
            staging: None,
            committing,
            committed: -1,
            fetch: None,
        }
    }

    pub(super) fn begin(&mut self) {
        (self.offset, self.is_staged, self.staging) = (self.offset + 1, false, None);
    }

    /// Returns whether the coordinator has acknowledged this transaction's offset.
    pub(super) fn stage(&mut self, cores: &[SimCore], producer: Producer, random: &mut SimRandom) -> bool {
        match self.staging.as_mut().map(Answer::try_recv) {
            _ if self.is_staged => {}
            Some(Ok(Some(response))) => {
                self.is_staged =
                    response.topics.iter().flat_map(|topic| &topic.partitions).all(|it| it.error_code == 0);
                self.staging = None;
            }
            Some(Ok(None)) if !random.one_in(30) => {}
            _ => self.staging = coordinator(cores).and_then(|core| self.send(core, producer)),
        }
        self.is_staged
    }

    fn send(&self, core: &SimCore, producer: Producer) -> Option<Answer<replies::TxnOffsetCommit>> {
        let partition = TxnOffsetCommitRequestPartition::default().with_committed_offset(self.offset);
        let topic =
            TxnOffsetCommitRequestTopic::default().with_name(self.topic.clone()).with_partitions(vec![partition]);
        let request = TxnOffsetCommitRequest::default()
            .with_group_id(self.group_id.clone().into())
            .with_producer_id(producer.id.0.into())
            .with_producer_epoch(producer.epoch.0)
            .with_topics(vec![topic]);
        core.ask(&core.shards.groups, core.internal(OFFSETS_TOPIC)?, move |shard, token, now| {
            shard.commit_in_transaction(&request, None, &caller(token, 5), now)
        })
    }

    pub(super) fn note_committing(&mut self) {
        self.committing.insert(self.offset);
    }

    pub(super) fn note_committed(&mut self) {
        self.committed = self.offset;
    }

    /// Whether the coordinator may have lowered an offset to this one.
    fn is_fork(&self, offset: i64, model: &Model) -> bool {
        let image = model.image();
        let mut forks = image.topic(&self.topic).into_iter().flat_map(|topic| topic.partitions[0].forks.iter());
        forks.any(|fork| fork.offset.0 == offset)
    }

    /// Starts a fetch, or checks the response to the last one.
    pub(super) fn verify(&mut self, cores: &[SimCore], random: &mut SimRandom, model: &mut Model) -> Verdict {
        let Some((committed, mut answer)) = self.fetch.take() else {
            let asked = coordinator(cores)
                .filter(|_| random.one_in(4))
                .and_then(|core| fetch(core, self.group_id.clone(), true));
            self.fetch = asked.map(|asked| (self.committed, asked));
            return Ok(());
        };
        match answer.try_recv().map(|response| response.as_ref().map(fetched_offset)) {
            Ok(Some(Some(found))) if self.is_fork(found, model) => {}
            Ok(Some(Some(found))) if found < committed || !self.committing.contains(&found) => {
                return Err(format!(
                    "a transaction's offset {found} is committed, after {committed} was: {:?}",
                    self.committing
                ));
            }
            Ok(Some(Some(found))) => model.seen.add(Count::StagedOffsetFetches, found >= 0),
            Ok(None) if !random.one_in(30) => self.fetch = Some((committed, answer)),
            _ => {}
        }
        Ok(())
    }
}

fn coordinator(cores: &[SimCore]) -> Option<&SimCore> {
    cores.iter().find(|core| core.internal(OFFSETS_TOPIC).is_some_and(|group| core.serves(group)))
}
