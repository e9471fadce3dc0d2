//! An idempotent producer. It sends one batch at a time to any host that claims to lead, until the batch is
//! acknowledged. Some producers write transactions, and retry their markers in the same way.

use std::collections::VecDeque;

use bytes::{Bytes, BytesMut};
use futures::channel::oneshot::Receiver;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::records::{BatchBuilder, Marker};
use thalweg_protocol::transaction::EndRequest;
use thalweg_protocol::{LeaderEpoch, ProducerEpoch, ProducerId};
use thalweg_replica::partition::{Produced, Sent};
use thalweg_storage::io::sim::SimRandom;

use super::clock::BEGIN;
use super::faults::Fault;
use super::links;
use super::model::{History, Model, Verdict, name};
use super::process::SimCore;
use super::seen::Count;

/// The acknowledged batches that a producer may repeat. A partition keeps the last five.
const AGAIN_MAX: usize = 4;

/// Few enough for compaction to remove records.
const KEYS: u64 = 8;

type Outcome = Result<(), ErrorCode>;

pub(super) struct Client {
    pub(super) history: History,
    pub(super) id: ProducerId,
    transactional: bool,
    next_sequence: i32,
    /// The highest leader epoch seen. The producer never returns to an earlier leader.
    leader_epoch: LeaderEpoch,
    /// Batches since its transaction began.
    written: usize,
    waits: Option<Waits>,
    /// Acknowledged: first sequence, records, bytes.
    last: VecDeque<(i32, i32, Bytes)>,
    fault: Fault,
}

/// A request in flight.
struct Waits {
    what: What,
    answer: Option<(i64, Receiver<Outcome>)>,
}

#[derive(Clone)]
enum What {
    Batch { sequence: i32, count: i32, bytes: Bytes },
    End(Marker),
}

impl Client {
    pub(super) fn new(history: History, id: i64, fault: Fault) -> Self {
        Self {
            history,
            id: ProducerId(id),
            transactional: id % 2 == 0,
            next_sequence: 0,
            leader_epoch: LeaderEpoch::default(),
            written: 0,
            waits: None,
            last: VecDeque::new(),
            fault,
        }
    }

    /// Whether it can stop without leaving a transaction open.
    pub(super) fn may_retire(&self) -> bool {
        !self.transactional || self.written == 0 && self.waits.is_none()
    }

    pub(super) fn has_written(&self) -> bool {
        self.next_sequence > 0
    }

    /// Checks the pending response, or sends the next request.
    pub(super) fn step(&mut self, host: Option<&SimCore>, random: &mut SimRandom, model: &mut Model) -> Verdict {
        let mut waits = match self.waits.take() {
            Some(waits) => waits,
            None => Waits { what: self.next(random), answer: None },
        };
        match &mut waits.answer {
            Some((offset, receiver)) => match receiver.try_recv() {
                Ok(Some(Ok(()))) => return self.acknowledged(waits.what, *offset, model),
                // The request times out, with an unknown outcome.
                Ok(None) if !random.one_in(30) => {}
                _ => waits.answer = None,
            },
            None => {
                if let Some(host) = host {
                    waits.answer = self.send(&waits.what, host, model)?;
                }
                if self.fault == Fault::EarlyAnswers
                    && let Some((offset, _)) = waits.answer
                {
                    return self.acknowledged(waits.what, offset, model);
                }
            }
        }
        self.waits = Some(waits);
        Ok(())
    }

    fn next(&self, random: &mut SimRandom) -> What {
        if self.transactional && self.written > 0 && random.one_in(3) {
            return What::End(if random.one_in(3) { Marker::Abort } else { Marker::Commit });
        }
        if !self.last.is_empty() && !self.transactional && random.one_in(5) {
            let at = usize::try_from(random.below(self.last.len() as u64)).unwrap();
            let (sequence, count, bytes) = self.last[at].clone();
            return What::Batch { sequence, count, bytes };
        }
        let (sequence, count) = (self.next_sequence, 1 + i32::try_from(random.below(3)).unwrap());
        let mut builder = BatchBuilder::new().with_producer(self.id, ProducerEpoch(0), sequence);
        if self.transactional {
            builder = builder.transactional();
        }
        for record in 0..count {
            // Some are large enough for a direct append.
            let times = if random.one_in(6) { 1000 } else { 1 };
            let value = format!("{}-{}", self.id.0, sequence + record).repeat(times);
            builder
                .push(BEGIN, Some(&[b'a' + u8::try_from(random.below(KEYS)).unwrap()]), Some(value.as_bytes()), &[])
                .unwrap();
        }
        What::Batch { sequence, count, bytes: builder.build().unwrap().freeze() }
    }

    fn send(
        &mut self,
        what: &What,
        host: &SimCore,
        model: &mut Model,
    ) -> Result<Option<(i64, Receiver<Outcome>)>, String> {
        let partition =
            host.partition(self.history.group).filter(|open| History::of(&open.borrow().log.borrow()) == self.history);
        let Some(partition) = partition else { return Ok(None) };
        let (mut partition, now) = (partition.borrow_mut(), host.clock.get().wall);
        if partition.leads() {
            if partition.leader_epoch() < self.leader_epoch {
                return Ok(None);
            }
            self.leader_epoch = partition.leader_epoch();
        }
        let refused = match what {
            What::Batch { bytes, .. } if self.fault == Fault::UncheckedSequences && partition.serves() => {
                let offset = partition.log.borrow().next_offset().0;
                let appended = partition.lead_append(host, BytesMut::from(bytes.as_ref()));
                return Ok(appended.is_ok().then(|| (offset, partition.await_all())));
            }
            What::Batch { bytes, .. } => match partition.produce(host, Sent::new(bytes), host.now_dated(now)) {
                Produced::Pending(appended, receiver) | Produced::Retried(appended, receiver, None) => {
                    host.store.wal().flush();
                    return Ok(Some((appended.base_offset.0, receiver)));
                }
                Produced::Retried(.., Some(_)) => unreachable!("the batch has no connection"),
                Produced::Rejected(rejection) => rejection.code,
            },
            What::End(marker) => {
                let end = EndRequest {
                    producer: self.id,
                    epoch: ProducerEpoch(0),
                    coordinator_epoch: 0,
                    transaction_version: 0,
                };
                match partition.end_transaction(host, &end, *marker, now) {
                    Ok(receiver) => return Ok(Some((0, receiver))),
                    Err(code) => code,
                }
            }
        };
        match refused {
            // Its drive is full, or it is damaged.
            ErrorCode::KafkaStorageError => {
                model.seen.note(Count::Refusals);
                Ok(None)
            }
            ErrorCode::NotLeaderOrFollower | ErrorCode::NotEnoughReplicas => Ok(None),
            code if links::REFUSALS.contains(&code) => Ok(None),
            code => {
                let log = partition.log.borrow();
                let (id, sequence, known) = (self.id.0, self.next_sequence, log.producers().get(self.id));
                Err(format!("producer {id} is refused at sequence {sequence}: {code:?}; {log:?} knows {known:?}"))
            }
        }
    }

    fn acknowledged(&mut self, what: What, offset: i64, model: &mut Model) -> Verdict {
        let What::Batch { sequence, count, bytes } = what else {
            self.written = 0;
            return Ok(());
        };
        model.acknowledges(
            self.history,
            name(self.id, ProducerEpoch(0), sequence),
            offset,
            offset + i64::from(count),
        )?;
        if sequence == self.next_sequence {
            self.next_sequence += count;
            self.written += 1;
            self.last.push_back((sequence, count, bytes));
            if self.last.len() > AGAIN_MAX {
                self.last.pop_front();
            }
        }
        Ok(())
    }
}
