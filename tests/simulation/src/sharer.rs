//! The leaders of one share-partition, as clients of the share coordinator. The start offset falls only at a fork, and a former
//! leader's writes are fenced.

use thalweg_coordinator::share::partition::StateChange;
use thalweg_coordinator::share::{Ask, Response, STATE_TOPIC, StateKey};
use thalweg_model::metadata::ForkNumber;
use thalweg_protocol::StrBytes;
use thalweg_replica::shards::Answer;
use thalweg_storage::io::sim::SimRandom;
use uuid::Uuid;

use super::links::READ_TOPIC_ID;
use super::model::Verdict;
use super::process::SimCore;

#[derive(Default)]
pub(super) struct Sharer {
    /// Each site has its own group.
    pub(super) site: usize,
    has_begun: bool,
    /// It rises with each fork of the topic.
    state_epoch: i32,
    /// The current leader's epoch. Its read fences all earlier leaders.
    leader_epoch: i32,
    has_read: bool,
    /// The highest offset that was sent, and the highest that was acknowledged.
    sent: i64,
    pub(super) kept: i64,
    waits: Option<(Waits, Answer<Response>)>,
    /// Reads that were answered.
    pub(super) reads: usize,
}

#[derive(Clone, Copy, Debug)]
enum Waits {
    Begin,
    /// With the acknowledged offset at the time of the request.
    Read(i64),
    Write(i64),
    /// A write of a former leader.
    Late,
}

pub(super) fn group_of(site: usize) -> String {
    format!("sharer-{site}")
}

pub(super) fn key(site: usize, topic: Uuid) -> StateKey {
    StateKey { group: StrBytes::from_string(group_of(site)), topic, partition: 0 }
}

impl Sharer {
    /// Checks the pending response, or sends the next request.
    pub(super) fn step(&mut self, core: Option<&SimCore>, random: &mut SimRandom) -> Verdict {
        let Some((waits, mut answer)) = self.waits.take() else {
            self.waits = core.and_then(|core| self.ask(core, random));
            return Ok(());
        };
        match answer.try_recv() {
            Ok(Some(response)) => self.hear(waits, &response),
            Ok(None) if !random.one_in(30) => {
                self.waits = Some((waits, answer));
                Ok(())
            }
            // The request times out, with an unknown outcome.
            _ => Ok(()),
        }
    }

    fn hear(&mut self, waits: Waits, response: &Response) -> Verdict {
        tracing::debug!(site = self.site, ?waits, ?response, "the share coordinator answers");
        match (waits, response) {
            (Waits::Begin, Response::Written(Ok(())) | Response::Read(Ok(Some(_)))) => self.has_begun = true,
            (Waits::Read(kept), Response::Read(Ok(state))) => {
                (self.has_read, self.reads) = (true, self.reads + 1);
                let found = state.as_ref().map(|state| state.kept.start_offset.max(0));
                if let Some(state) = state.as_ref().filter(|state| state.fork != ForkNumber::NONE)
                    && state.kept.state_epoch > self.state_epoch
                {
                    self.state_epoch = state.kept.state_epoch;
                    self.kept = self.kept.min(state.kept.start_offset.max(0));
                }
                let kept = kept.min(self.kept);
                if found.is_none_or(|found| found < kept || found > self.sent) {
                    return Err(format!(
                        "a share group is at {found:?}, after it was at {kept}; {} was the last",
                        self.sent
                    ));
                }
            }
            (Waits::Write(offset), Response::Written(Ok(()))) => self.kept = self.kept.max(offset),
            (Waits::Late, Response::Written(Ok(()))) => {
                return Err(format!(
                    "a leader wrote of a share group after that of epoch {} had read",
                    self.leader_epoch
                ));
            }
            _ => {}
        }
        Ok(())
    }

    fn ask(&mut self, core: &SimCore, random: &mut SimRandom) -> Option<(Waits, Answer<Response>)> {
        let group = core.internal(STATE_TOPIC)?;
        let state_epoch = self.state_epoch;
        let write = |leader_epoch, start_offset| {
            let change = StateChange { start_offset, ..StateChange::default() };
            Ask::Write { state_epoch, leader_epoch, change }
        };
        let (waits, ask) = if !self.has_begun {
            (Waits::Begin, Ask::Begin)
        } else if !self.has_read || random.one_in(6) {
            (self.leader_epoch, self.has_read) = (self.leader_epoch + 1, false);
            (Waits::Read(self.kept), Ask::Read { leader_epoch: self.leader_epoch })
        } else if random.one_in(6) {
            (Waits::Late, write(self.leader_epoch - 1, i64::MAX))
        } else {
            (Waits::Write(self.sent + 1), write(self.leader_epoch, self.sent + 1))
        };
        let key = key(self.site, READ_TOPIC_ID);
        let node = core.birth.node;
        let asked = core.ask(&core.shards.shares, group, move |shard, token, now| {
            tracing::debug!(%node, group = %key.group, ?ask, "the share coordinator is asked");
            shard.handle(&key, &ask, token, now)
        })?;
        if let Waits::Write(offset) = waits {
            self.sent = offset;
        }
        Some((waits, asked))
    }
}
