//! A producer that behaves like librdkafka, on a network that delays its batches. It keeps its epoch after an abort, and
//! gives the sequences of unacknowledged batches to the next transaction. Meanwhile leaders change and replicas migrate.
//!
//! A transaction that commits must hold exactly its acknowledged batches, and no error may end the producer.

use std::collections::VecDeque;
use std::time::Instant;

use bytes::Bytes;
use futures::channel::oneshot::{self, Receiver};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::records::{BatchBuilder, Marker};
use thalweg_protocol::transaction::EndRequest;
use thalweg_protocol::{ProducerEpoch, ProducerId};
use thalweg_raft::raft_id;
use thalweg_raft_types::GroupId;
use thalweg_replica::partition::{Produced, SUPERSEDED, Sent};
use thalweg_replica::replication::ReplicaHost as _;

use super::Draw;
use super::openings::{self, REPLICAS, Subject};
use crate::clock::BEGIN;
use crate::faults::Fault;
use crate::model::Verdict;
use crate::operator::Cleanup;
use crate::process::SimCore;
use crate::run::{HOSTS, Run};

const SEEDS: u64 = 4;
const TRANSACTIONS: usize = 40;
const ATTEMPTS_MAX: usize = 200;
const EPOCH: ProducerEpoch = ProducerEpoch(0);
const WRONG_COMMIT: &str = "commits other batches than those acknowledged";

#[derive(Clone, Copy)]
struct Connection {
    host: usize,
    opened: Instant,
}

/// A connection that the producer has given up, with the batches that are still on their way.
struct Abandoned {
    connection: Connection,
    batches: VecDeque<Bytes>,
}

struct Producer<'a> {
    run: &'a mut Run,
    group: GroupId,
    /// Without it, the broker treats the batches as Kafka does.
    reports_connections: bool,
    /// A new id stands for a new epoch, because the model follows sequences by id.
    id: ProducerId,
    next_sequence: i32,
    values: usize,
    connections: [Option<Connection>; HOSTS.len()],
    abandoned: Vec<Abandoned>,
    /// The batches that the partition has appended to the current transaction.
    appended: Vec<Bytes>,
}

impl Producer<'_> {
    fn transact(&mut self) -> Verdict {
        let mut acknowledged = Vec::new();
        for _ in 0..1 + self.run.below(3) {
            self.disturb()?;
            if self.run.random.one_in(4) {
                self.abandon_batches()?;
                return self.end(Marker::Abort);
            }

            let batch = self.batch(self.next_sequence);
            match self.send_until_answered(&batch)? {
                ErrorCode::None => acknowledged.push(batch),
                ErrorCode::UnknownProducerId => return self.abort_and_start_over(),
                // Kafka's refusal of reused sequences. It loses nothing, so the run continues.
                _ if !self.reports_connections => return self.abort_and_start_over(),
                code => return Err(format!("{code:?} ends the producer")),
            }
            self.next_sequence += 1;
        }

        self.disturb()?;
        if self.run.random.one_in(6) {
            return self.end(Marker::Abort);
        }
        if self.appended != acknowledged {
            return Err(format!("producer {} {WRONG_COMMIT}", self.id));
        }
        self.end(Marker::Commit)
    }

    /// The partition is in a transaction meanwhile. At other times the coordinator's verification refuses all batches.
    fn disturb(&mut self) -> Verdict {
        if self.run.random.one_in(3) {
            let leader = self.leader()?;
            let to = raft_id(HOSTS[self.run.below(REPLICAS.len())]);
            let _ = leader.replicas.raft.borrow_mut().transfer_leader(self.group, to);
            self.run.calm_rounds(6)?;
        }
        if self.run.random.one_in(8) {
            let process = self.run.below(REPLICAS.len());
            let process = self.run.machines[process].live.as_ref().unwrap();
            if process.migratable().contains(&self.group) {
                process.migrate(self.group);
            }
            self.run.calm_rounds(6)?;
        }
        while !self.abandoned.is_empty() && self.run.random.one_in(2) {
            self.deliver_delayed()?;
        }
        Ok(())
    }

    fn deliver_delayed(&mut self) -> Verdict {
        let at = self.run.below(self.abandoned.len());
        let connection = self.abandoned[at].connection;
        let batch = self.abandoned[at].batches.pop_front().unwrap();
        if self.send(connection, &batch)? == SUPERSEDED || self.abandoned[at].batches.is_empty() {
            self.abandoned.remove(at);
        }
        Ok(())
    }

    /// Sends batches that the network holds back. The first of them sometimes arrives before the abort.
    fn abandon_batches(&mut self) -> Verdict {
        let connection = self.connect()?;
        self.connections[connection.host] = None;
        let count = 1 + self.run.below(3) as i32;
        let batches = (self.next_sequence..self.next_sequence + count).map(|sequence| self.batch(sequence)).collect();
        self.abandoned.push(Abandoned { connection, batches });
        if self.run.random.one_in(8) { self.deliver_delayed() } else { Ok(()) }
    }

    fn send_until_answered(&mut self, batch: &Bytes) -> Result<ErrorCode, String> {
        for _ in 0..ATTEMPTS_MAX {
            let connection = self.connect()?;
            let code = self.send(connection, batch)?;
            let is_response_lost = self.run.random.one_in(8);
            if code == SUPERSEDED || is_response_lost {
                self.connections[connection.host] = None;
            } else if matches!(code, ErrorCode::NotLeaderOrFollower | ErrorCode::NotEnoughReplicas) {
                self.run.calm_round()?;
            } else {
                return Ok(code);
            }
        }
        Err("the producer's retries do not end".to_owned())
    }

    fn send(&mut self, connection: Connection, batch: &Bytes) -> Result<ErrorCode, String> {
        let core = self.run.machines[connection.host].live.as_ref().unwrap().owner(self.group).clone();
        let Some(partition) = core.partition(self.group) else { return Ok(ErrorCode::NotLeaderOrFollower) };
        let end = partition.borrow().log.borrow().next_offset();
        let sent = Sent { connected_at: self.reports_connections.then_some(connection.opened), ..Sent::new(batch) };
        let produced = partition.borrow_mut().produce(&core, sent, core.now_dated(BEGIN));
        core.touch(self.group);

        match produced {
            Produced::Rejected(rejection) => Ok(rejection.code),
            Produced::Pending(appended, answer) | Produced::Retried(appended, answer, None) => {
                if appended.base_offset == end {
                    self.appended.push(batch.clone());
                }
                Ok(self.wait_for(answer)?.err().unwrap_or(ErrorCode::None))
            }
            Produced::Retried(_, answer, Some(retry)) => {
                if let Err(code) = self.wait_for(answer)? {
                    return Ok(code);
                }
                let (sender, compared) = oneshot::channel();
                core.spawn(async move { _ = sender.send(retry.compare().await.map_err(|rejection| rejection.code)) });
                Ok(self.wait_for(compared)?.err().unwrap_or(ErrorCode::None))
            }
        }
    }

    fn abort_and_start_over(&mut self) -> Verdict {
        self.end(Marker::Abort)?;
        self.id.0 += 1;
        self.next_sequence = 0;
        // The coordinator's verification refuses the old epoch.
        self.abandoned.clear();
        Ok(())
    }

    fn end(&mut self, marker: Marker) -> Verdict {
        let end = EndRequest { producer: self.id, epoch: EPOCH, coordinator_epoch: 0, transaction_version: 0 };
        self.appended.clear();
        for _ in 0..ATTEMPTS_MAX {
            // The marker is later than any connection so far.
            self.pass_time()?;
            let core = self.leader()?;
            let answer = core.partition(self.group).unwrap().borrow_mut().end_transaction(&core, &end, marker, BEGIN);
            core.touch(self.group);
            if let Ok(answer) = answer
                && self.wait_for(answer)?.is_ok()
            {
                return Ok(());
            }
        }
        Err("the transaction does not end".to_owned())
    }

    /// The producer's connection to the leader.
    fn connect(&mut self) -> Result<Connection, String> {
        let host = self.leader()?.birth.node.0 as usize;
        if self.connections[host].is_none() {
            self.pass_time()?;
            let opened = self.run.machines[host].live.as_ref().unwrap().first().instant();
            self.connections[host] = Some(Connection { host, opened });
            self.pass_time()?;
        }
        Ok(self.connections[host].unwrap())
    }

    fn pass_time(&mut self) -> Verdict {
        self.run.calm_round()
    }

    fn leader(&mut self) -> Result<SimCore, String> {
        let group = self.group;
        if self.run.leader(group).is_none() {
            self.run.until("the partition has no leader", |run| Ok(run.leader(group).is_some()))?;
        }
        Ok(self.run.leader(group).unwrap())
    }

    fn wait_for(&mut self, mut answer: Receiver<Result<(), ErrorCode>>) -> Result<Result<(), ErrorCode>, String> {
        let mut result = None;
        self.run.until("a write is not answered", |_| {
            result = answer.try_recv().unwrap_or(Some(Err(ErrorCode::NotLeaderOrFollower)));
            Ok(result.is_some())
        })?;
        Ok(result.unwrap())
    }

    /// All batches have one timestamp and one size, so only their values differ.
    fn batch(&mut self, sequence: i32) -> Bytes {
        self.values += 1;
        let mut builder = BatchBuilder::new().with_producer(self.id, EPOCH, sequence).transactional();
        builder.push(BEGIN, Some(b"key"), Some(format!("{:06}", self.values).as_bytes()), &[]).unwrap();
        builder.build().unwrap().freeze()
    }
}

fn produce(run: &mut Run, reports_connections: bool) -> Verdict {
    let group = Subject::create(run, &REPLICAS, Cleanup::Never.configs(30_000))?.group;
    let mut producer = Producer {
        run,
        group,
        reports_connections,
        id: ProducerId(1_000_000),
        next_sequence: 0,
        values: 0,
        connections: [None; HOSTS.len()],
        abandoned: Vec::new(),
        appended: Vec::new(),
    };
    (0..TRANSACTIONS).try_for_each(|_| producer.transact())
}

/// `SIMULATION_SEEDS` chooses others.
fn draws() -> impl Iterator<Item = Draw> {
    crate::seeds::asked_for().unwrap_or(0..SEEDS).map(|seed| Draw::new(seed, Fault::None))
}

#[test]
fn no_delayed_batch_commits_with_a_later_transaction() {
    for draw in draws() {
        assert_eq!(openings::run(&draw, |run| produce(run, true)), Ok(()), "seed {}", draw.seed);
    }
}

#[test]
fn a_delayed_batch_commits_if_the_leader_ignores_connections() {
    let mut failures = draws().filter_map(|draw| openings::run(&draw, |run| produce(run, false)).err());
    let failure = failures.next().unwrap();
    assert!(failure.contains(WRONG_COMMIT), "{failure}");
}
