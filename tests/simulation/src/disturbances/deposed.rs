//! Reads from leaders that have a successor, and do not know it. No read may lack what was acknowledged before it.

use futures::FutureExt as _;
use futures::future::LocalBoxFuture;
use thalweg_coordinator::group::OFFSETS_TOPIC;
use thalweg_coordinator::share::{self, Ask, Response, StateKey};
use thalweg_protocol::{KafkaOffset, NodeId, StrBytes};
use thalweg_raft_types::GroupId;
use thalweg_replica::partition::{Host as _, Proof};
use uuid::Uuid;

use crate::committer::{commit, fetch, fetched_offset, is_accepted};
use crate::model::Verdict;
use crate::network::Envelope;
use crate::process::SimCore;
use crate::run::{HOSTS, Run, unlinked_groups};
use crate::seen::Count;

const GROUP_ID: StrBytes = StrBytes::from_static_str("deposed");
const EARLIER: i64 = 1;
const LATER: i64 = 2;

/// The followers answer the leader's last messages in this time, and begin no election.
const LATE_ROUNDS: usize = 3;
const ELECTION_ROUNDS_MAX: usize = 400;
/// A proof fails after four election timeouts at the latest.
const ANSWER_ROUNDS_MAX: usize = 45;

/// A read of a log's end, as ListOffsets makes it.
pub(crate) struct EndRead {
    node: NodeId,
    group: GroupId,
    end: KafkaOffset,
    /// The highest end that any leader had committed when the read began.
    committed: KafkaOffset,
    proof: Proof,
}

/// A number that a coordinator stores. Both functions return `None` unless the core has the shard.
#[derive(Clone, Copy)]
struct Register {
    topic: &'static str,
    /// Resolves to whether the write was acknowledged.
    write: fn(&SimCore, i64) -> Option<LocalBoxFuture<'static, bool>>,
    /// Resolves to `None` after an error.
    read: fn(&SimCore) -> Option<LocalBoxFuture<'static, Option<i64>>>,
}

const REGISTERS: [Register; 2] = [
    Register { topic: OFFSETS_TOPIC, write: write_offset, read: read_offset },
    Register { topic: share::STATE_TOPIC, write: write_share_start, read: read_share_start },
];

impl Run {
    /// Asks the leaders of one partition for its end, and those of each partition that has several.
    pub(crate) fn read_ends(&mut self, chosen: GroupId) -> Verdict {
        for group in unlinked_groups(&self.model.image()) {
            if group == chosen || self.cores().filter(|core| core.serves(group)).count() > 1 {
                self.read_end(group);
            }
        }
        self.check_end_reads()
    }

    fn read_end(&mut self, group: GroupId) {
        let leaders: Vec<SimCore> = self.cores().filter(|core| core.serves(group)).cloned().collect();
        for core in &leaders {
            // A recovery begins another history, which promises nothing about the earlier one.
            let peers = leaders.iter().filter(|other| other.history(group) == core.history(group));
            let commits = peers.filter_map(|peer| peer.replicas.with(group, |partition| partition.committed_offset()));
            let committed = commits.max().unwrap();
            let end = core.partition(group).unwrap().borrow().high_watermark();
            self.end_reads.push(EndRead {
                node: core.birth.node,
                group,
                end,
                committed,
                proof: core.prove_leadership(group),
            });
        }
    }

    fn check_end_reads(&mut self) -> Verdict {
        for mut read in std::mem::take(&mut self.end_reads) {
            match (&mut read.proof).now_or_never() {
                None => self.end_reads.push(read),
                Some(Ok(())) if read.end < read.committed => {
                    let EndRead { node, group, end, committed, .. } = read;
                    return Err(format!("host {node} is out of date: {group} ends at {end}, after {committed} did"));
                }
                Some(Ok(())) => self.model.seen.note(Count::EndReads),
                Some(Err(_)) => self.model.seen.add(Count::DeposedReads, read.end < read.committed),
            }
        }
        Ok(())
    }

    /// Pauses a coordinator until its successor has acknowledged a change, and then reads from it. It wakes up to the
    /// responses to an earlier write and an earlier proof, which must not count for that read.
    pub(crate) fn read_from_deposed_coordinator(&mut self) -> Verdict {
        self.until_healthy("the cluster does not become healthy")?;
        self.calm_rounds(LATE_ROUNDS)?;
        let register = self.any(&REGISTERS).unwrap();
        let image = self.model.image();
        let Some(info) = image.topic(register.topic).map(|topic| &topic.partitions[0]) else { return Ok(()) };
        let Some(old) = self.leader(info.group).filter(|_| info.replicas.len() >= 3) else { return Ok(()) };
        let at = HOSTS.iter().position(|node| *node == old.birth.node).unwrap();

        drop((register.write)(&old, EARLIER));
        drop(old.prove_leadership(info.group));
        self.write(at, None)?;
        let mut late = Vec::new();
        for _ in 0..LATE_ROUNDS {
            late.extend(self.round_without(at)?);
        }
        self.network.isolate(&HOSTS, &[HOSTS[at]]);
        self.write_at_successor(register, info.group, at)?;

        self.end_reads.clear();
        self.read_end(info.group);
        let Some(read) = (register.read)(&old) else { return Err(format!("host {at} has lost its shard in a pause")) };
        for envelope in late {
            self.deliver(envelope)?;
            self.write(at, None)?;
        }
        if self.random.one_in(2) {
            self.network.heal();
        }
        self.check_deposed_read(read)?;

        self.network.heal();
        self.until_healthy("the cluster does not become healthy")
    }

    /// A calm round while one host is paused. Returns the messages for that host.
    fn round_without(&mut self, paused: usize) -> Result<Vec<Envelope>, String> {
        for at in (0..HOSTS.len()).filter(|at| *at != paused) {
            self.tick(at)?;
            self.write(at, None)?;
        }

        let mut held = Vec::new();
        for _ in 0..self.network.len() {
            match self.network.take_first() {
                Some(envelope) if envelope.to == HOSTS[paused] => held.push(envelope),
                Some(envelope) => self.deliver(envelope)?,
                None => {}
            }
        }
        Ok(held)
    }

    fn write_at_successor(&mut self, register: Register, group: GroupId, paused: usize) -> Verdict {
        let mut write: Option<LocalBoxFuture<'static, bool>> = None;
        for _ in 0..ELECTION_ROUNDS_MAX {
            self.round_without(paused)?;
            match write.as_mut().map(|write| write.now_or_never()) {
                Some(Some(true)) => return Ok(()),
                Some(None) => {}
                Some(Some(false)) | None => {
                    let successor = self.leader(group).filter(|core| core.birth.node != HOSTS[paused]);
                    write = successor.and_then(|core| (register.write)(&core, LATER));
                }
            }
        }
        Err(format!("a paused coordinator gets no successor: {}", self.standing()))
    }

    fn check_deposed_read(&mut self, read: LocalBoxFuture<'static, Option<i64>>) -> Verdict {
        let read = read.shared();
        for _ in 0..ANSWER_ROUNDS_MAX {
            let answer = read.clone().now_or_never();
            if let Some(Some(found)) = answer.filter(|found| *found < Some(LATER)) {
                return Err(format!(
                    "a coordinator is out of date: it returns {found}, after {LATER} was acknowledged"
                ));
            }
            self.check_end_reads()?;
            if answer.is_some() && self.end_reads.is_empty() {
                self.model.seen.note(Count::DeposedReads);
                return Ok(());
            }
            self.calm_round()?;
        }
        Err("a deposed leader does not answer a read".to_owned())
    }
}

fn write_offset(core: &SimCore, offset: i64) -> Option<LocalBoxFuture<'static, bool>> {
    let answer = commit(core, GROUP_ID, offset)?;
    Some(answer.map(|response| response.is_ok_and(|response| is_accepted(&response))).boxed_local())
}

/// A stable fetch waits for the commit in flight.
fn read_offset(core: &SimCore) -> Option<LocalBoxFuture<'static, Option<i64>>> {
    let answer = fetch(core, GROUP_ID, true)?;
    Some(answer.map(|response| fetched_offset(&response.ok()?)).boxed_local())
}

fn write_share_start(core: &SimCore, start_offset: i64) -> Option<LocalBoxFuture<'static, bool>> {
    let answer = ask_share_state(core, Ask::Initialize { state_epoch: None, start_offset, leader_epoch: 0 })?;
    Some(answer.map(|response| response == Some(Response::Written(Ok(())))).boxed_local())
}

fn read_share_start(core: &SimCore) -> Option<LocalBoxFuture<'static, Option<i64>>> {
    let answer = ask_share_state(core, Ask::Read { leader_epoch: 0 })?;
    let start = answer.map(|response| match response? {
        Response::Read(Ok(state)) => Some(state.map_or(-1, |state| state.kept.start_offset)),
        _ => None,
    });
    Some(start.boxed_local())
}

fn ask_share_state(core: &SimCore, ask: Ask) -> Option<LocalBoxFuture<'static, Option<Response>>> {
    let key = StateKey { group: GROUP_ID, topic: Uuid::max(), partition: 0 };
    let group = core.internal(share::STATE_TOPIC)?;
    let answer = core.ask(&core.shards.shares, group, move |shard, token, now| shard.handle(&key, &ask, token, now))?;
    Some(answer.map(Result::ok).boxed_local())
}
