//! A transactional producer. It begins a transaction over several partitions, writes to each, and ends it. The outcome
//! that it is told must hold in every partition.

use bytes::Bytes;
use futures::channel::oneshot::Receiver;
use thalweg_coordinator::group::OFFSETS_TOPIC;
use thalweg_coordinator::transaction::{Producer, Response, STATE_TOPIC, TopicPartition, TransactionVersion};
use thalweg_model::metadata::ClusterImage;
use thalweg_protocol::StrBytes;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::records::BatchBuilder;
use thalweg_raft_types::GroupId;
use thalweg_replica::partition::{Produced, Sent};
use thalweg_replica::shards::Answer;
use thalweg_storage::io::sim::SimRandom;

use super::clock::BEGIN;
use super::links::{self, is_unlinked};
use super::model::{Model, Transaction, Verdict};
use super::process::SimCore;
use super::staged::StagedOffsets;

pub(super) const TIMEOUT_MS: i32 = 900_000;
const VERSION: TransactionVersion = TransactionVersion::V2;

pub(super) struct Transactor {
    id: String,
    /// It writes to all of these, and its records hold the offset that it commits. Without any, it writes to some of
    /// the unlinked topics.
    linked: &'static [&'static str],
    /// The producer id and epoch, once the coordinator has assigned them.
    producer: Option<Producer>,
    stage: Stage,
    waits: Option<Answer<Response>>,
    parts: Vec<Part>,
    offsets: StagedOffsets,
    fetches_offsets: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Begin,
    Write,
    End { commit: bool },
}

/// The write to one partition.
struct Part {
    group: GroupId,
    partition: TopicPartition,
    /// The offset that the leader assigned, and the pending acknowledgement.
    waits: Option<(i64, Receiver<Result<(), ErrorCode>>)>,
    written: Option<i64>,
}

impl Transactor {
    pub(super) fn new(id: String, linked: &'static [&'static str]) -> Self {
        Self {
            linked,
            fetches_offsets: true,
            offsets: StagedOffsets::new(&id),
            id,
            producer: None,
            stage: Stage::Begin,
            waits: None,
            parts: Vec::new(),
        }
    }

    /// It commits offsets of its first topic, and does not check them.
    pub(super) fn without_fetches(mut self) -> Self {
        self.offsets.topic = StrBytes::from_static_str(self.linked[0]).into();
        Self { fetches_offsets: false, ..self }
    }

    pub(super) const fn linked(&self) -> &[&str] {
        self.linked
    }

    /// The same application after a restart. Its offsets continue.
    pub(super) fn restarted(mut self) -> Self {
        self.waits = None;
        self.begin(None);
        self
    }

    /// Whether it is between two transactions.
    pub(super) fn is_idle(&self) -> bool {
        self.stage == Stage::Begin && self.parts.is_empty()
    }

    pub(super) fn step(
        &mut self,
        cores: &[SimCore],
        image: &ClusterImage,
        random: &mut SimRandom,
        model: &mut Model,
    ) -> Verdict {
        if self.fetches_offsets {
            self.offsets.verify(cores, random, model)?;
        }
        if let Some(mut answer) = self.waits.take() {
            match answer.try_recv() {
                Ok(Some(response)) => self.hear(response, model),
                // The request times out, and is repeated.
                Ok(None) if !random.one_in(30) => self.waits = Some(answer),
                _ => {}
            }
            return Ok(());
        }
        if self.producer.is_some() && self.stage == Stage::Write {
            return self.write(cores, image, random);
        }
        if self.producer.is_some() && self.stage == Stage::Begin && self.parts.is_empty() {
            self.choose(image, random);
        }
        // A verification carries the version of the metadata, and the coordinator waits for it.
        let knows = |core: &&SimCore| core.controller.image().version >= image.version;
        self.waits = cores.iter().filter(knows).find_map(|core| self.ask(core));
        Ok(())
    }

    fn choose(&mut self, image: &ClusterImage, random: &mut SimRandom) {
        let is_linked = !self.linked.is_empty();
        let all = image
            .topics
            .values()
            .filter(|topic| if is_linked { self.linked.contains(&&*topic.name) } else { is_unlinked(topic) });
        let all = all.flat_map(|topic| topic.partitions.iter().zip(0..).map(move |(info, index)| (topic, info, index)));
        for (topic, info, index) in all.filter(|_| is_linked || random.one_in(2)) {
            let topic = StrBytes::from_string(topic.name.to_string());
            let partition = TopicPartition { topic, index };
            self.parts.push(Part { group: info.group, partition, waits: None, written: None });
        }
    }

    fn ask(&self, core: &SimCore) -> Option<Answer<Response>> {
        let group = core.internal(STATE_TOPIC)?;
        let offsets = TopicPartition { topic: StrBytes::from_static_str(OFFSETS_TOPIC), index: 0 };
        let partitions: Vec<TopicPartition> =
            self.parts.iter().map(|part| part.partition.clone()).chain([offsets]).collect();
        let (id, producer, stage) = (self.id.clone(), self.producer, self.stage);
        core.ask(&core.shards.transactions, group, move |shard, token, now| match (producer, stage) {
            (None, _) => shard.init_producer_id(&id, TIMEOUT_MS, None, token.narrow(), now),
            (Some(producer), Stage::End { commit }) => shard.end(&id, producer, commit, VERSION, token.narrow(), now),
            (Some(producer), _) => shard.add_partitions(&id, producer, &partitions, VERSION, token.narrow(), now),
        })
    }

    fn hear(&mut self, response: Response, model: &mut Model) {
        let refused = match response {
            Response::Init(Ok(producer)) => return self.begin(Some(producer)),
            Response::Added(ErrorCode::None) => {
                self.stage = Stage::Write;
                return;
            }
            Response::Ended(Ok(next)) => {
                if let (Some(producer), Stage::End { commit }) = (self.producer, self.stage) {
                    let written = self.parts.iter().filter_map(|part| Some((part.group, part.written?)));
                    model.ended(Transaction {
                        producer: producer.id,
                        epoch: producer.epoch,
                        commit,
                        written: written.collect(),
                    });
                    if commit {
                        self.offsets.note_committed();
                    }
                }
                return self.begin(Some(next));
            }
            Response::Init(Err(code)) | Response::Added(code) | Response::Ended(Err(code)) => code,
            Response::Verified(_) => return,
        };
        let later = [
            ErrorCode::ConcurrentTransactions,
            ErrorCode::NotCoordinator,
            ErrorCode::CoordinatorNotAvailable,
            ErrorCode::CoordinatorLoadInProgress,
        ];
        if !later.contains(&refused) {
            // The transaction timed out and fenced the producer, which does not learn the outcome.
            self.begin(None);
        }
    }

    fn begin(&mut self, producer: Option<Producer>) {
        (self.producer, self.stage) = (producer, Stage::Begin);
        self.parts.clear();
        self.offsets.begin();
    }

    /// One batch into each partition; then it ends the transaction.
    fn write(&mut self, cores: &[SimCore], image: &ClusterImage, random: &mut SimRandom) -> Verdict {
        let Some(producer) = self.producer else { return Ok(()) };
        let mut commit = true;
        let text =
            if self.linked.is_empty() { "part".to_owned() } else { format!("{} {}", self.id, self.offsets.offset) };
        for part in self.parts.iter_mut().filter(|part| part.written.is_none()) {
            if image.partition_of_group(part.group).is_none() {
                // Its topic was deleted.
                commit = false;
                continue;
            }
            match &mut part.waits {
                Some((offset, answer)) => match answer.try_recv() {
                    Ok(Some(Ok(()))) => part.written = Some(*offset),
                    Ok(None) if !random.one_in(30) => {}
                    _ => part.waits = None,
                },
                None => {
                    let Some(core) = cores.iter().find(|core| core.serves(part.group)) else { continue };
                    let Some(partition) = core.partition(part.group) else { continue };
                    let (records, now) = (batch(producer, &text), core.now_dated(core.clock.get().wall));
                    let sent = Sent::new(&records);
                    match partition.borrow_mut().produce(core, sent, now) {
                        Produced::Pending(appended, answer) | Produced::Retried(appended, answer, None) => {
                            part.waits = Some((appended.base_offset.0, answer));
                        }
                        Produced::Retried(.., Some(_)) => unreachable!("the batch has no connection"),
                        // It was fenced meanwhile.
                        Produced::Rejected(refused) if refused.code == ErrorCode::InvalidProducerEpoch => {
                            self.begin(None);
                            return Ok(());
                        }
                        Produced::Rejected(refused) => commit &= !links::REFUSALS.contains(&refused.code),
                    }
                }
            }
        }
        let is_staged = self.offsets.stage(cores, producer, random);
        if !commit || is_staged && self.parts.iter().all(|part| part.written.is_some()) {
            commit &= !random.one_in(3);
            if commit {
                self.offsets.note_committing();
            }
            self.stage = Stage::End { commit };
        }
        Ok(())
    }
}

fn batch(producer: Producer, text: &str) -> Bytes {
    let mut builder = BatchBuilder::new().with_producer(producer.id, producer.epoch, 0).transactional();
    builder.push(BEGIN, Some(text.as_bytes()), Some(text.as_bytes()), &[]).unwrap();
    builder.build().unwrap().freeze()
}
