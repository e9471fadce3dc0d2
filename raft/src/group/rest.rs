//! Rest: a group in which nothing is left to say neither ticks nor sends. The reasons are in docs/adr/0013-quiet-groups.md.
//!
//! A leader whose members have its whole log, all of it committed, asks them by its heartbeats to rest: the index of such a heartbeat,
//! which Raft does not use, is the number of a round. A follower that has all of it too rests at once, and its answer has that number.
//! When all have answered in one round, the leader rests.
//!
//! Whoever rests relies on being told of nodes that are down, were started again, or said something that may not have arrived.
//!
//! **Invariant:** whoever is awake is heard of until it rests: a leader by its heartbeats, a voter by standing for election, a learner by
//! [`Group::nudge`]. So a group rests only when all of it does, and nobody who must know something is left behind.

use std::collections::BTreeSet;

use raft::StateRole;
use thalweg_raft_types::{RaftIndex, Term};

use super::Group;
use crate::message::{PeerMessage, PeerMessageKind};

/// How far a replica is on its way to rest.
pub(crate) struct Rest {
    asleep: bool,
    /// Of a leader: for how many ticks there has been nothing to do.
    quiet_ticks: usize,
    /// Of a leader: its heartbeats ask for rest.
    asks: bool,
    /// Never 0. A leader's own; of a follower, that of the leader under which it rests.
    round: u64,
    /// Members that rest in this round.
    resting: Vec<u64>,
    /// What [`Group::settle_rest`] is to look at.
    news: Option<News>,
}

impl Default for Rest {
    fn default() -> Self {
        Self { asleep: false, quiet_ticks: 0, asks: false, round: 1, resting: Vec::new(), news: None }
    }
}

impl Rest {
    /// Whether there is anything to take back when something happens.
    fn is_begun(&self) -> bool {
        self.asleep || self.quiet_ticks > 0
    }
}

/// What brings a replica nearer to rest.
#[derive(Clone, Copy)]
enum News {
    Ticked,
    /// The leader asks: it has committed so much, and has no more.
    Asked {
        from: u64,
        round: u64,
        commit: u64,
    },
    Answered {
        from: u64,
        round: u64,
    },
}

/// Whether a message is about rest, and so wakes nobody.
pub(crate) fn is_about_rest(message: &PeerMessage) -> bool {
    use PeerMessageKind as K;
    matches!(message.kind, K::Heartbeat | K::HeartbeatResponse) && message.index != RaftIndex::ZERO
}

impl Group {
    pub(crate) fn is_asleep(&self) -> bool {
        self.rest.asleep
    }

    pub(crate) fn has_member(&self, id: u64) -> bool {
        self.node.raft.prs().get(id).is_some()
    }

    /// Whatever was on the way to rest begins anew.
    pub(crate) fn wake(&mut self) {
        if self.rest.is_begun() {
            // Answers to the last round are of no use any more.
            self.rest = Rest { round: self.rest.round.wrapping_add(1).max(1), ..Rest::default() };
        }
    }

    /// Something happened that the leader may not know of. It tells the others.
    pub(crate) fn wake_all(&mut self) {
        let slept = self.rest.asleep;
        self.wake();
        let leader = self.node.raft.leader_id;
        if slept && !self.is_leader() && leader != raft::INVALID_ID {
            self.nudge(leader);
        }
    }

    /// A message was taken that is not about rest.
    pub(crate) fn woken_by(&mut self, from: u64) {
        self.rest.resting.retain(|id| *id != from);
        match self.rest.asleep {
            true if from == self.node.raft.leader_id => self.wake(),
            true => self.wake_all(),
            false => {}
        }
    }

    /// The clock moved. Who hears nothing and must not stand for election, a learner above all, makes itself heard.
    pub(super) fn tick_rest(&mut self) {
        self.rest.news = Some(News::Ticked);
        let may_stand = self.may_stand();
        let raft = &mut self.node.raft;
        let is_silent = raft.prs().get(raft.id).is_some() && (!raft.promotable() || !may_stand);
        if is_silent && raft.election_elapsed >= raft.randomized_election_timeout() {
            raft.election_elapsed = 0;
            // With a leader and a fresh clock Raft would renew that leader's lease, and ignore candidates who need this vote.
            raft.leader_id = raft::INVALID_ID;
            let me = raft.id;
            let voters: Vec<u64> = raft.prs().conf().voters().ids().iter().filter(|voter| *voter != me).collect();
            voters.into_iter().for_each(|voter| self.nudge(voter));
        }
    }

    /// Says "here I am", which has a leader look what is missing here. Only when nothing is promised by it that is not kept yet.
    fn nudge(&mut self, to: u64) {
        // A replica that has never heard of anybody has no term yet: its leader knows that it has nothing.
        let has_term = self.node.raft.term > 0;
        if has_term && self.unpersisted.is_empty() && !self.node.has_ready() {
            self.released.push(self.said(PeerMessageKind::HeartbeatResponse, to));
        }
    }

    /// What the replica of a leader says to the others as it goes: they would wait for it in vain.
    pub(crate) fn parting(&self) -> Vec<PeerMessage> {
        if !self.is_leader() {
            return Vec::new();
        }
        let others = self.node.raft.prs().iter().filter(|(id, _)| **id != self.node.raft.id);
        others
            .map(|(id, progress)| {
                let commit = progress.matched.min(self.node.raft.raft_log.committed);
                PeerMessage { commit: RaftIndex(commit), ..self.said(PeerMessageKind::Heartbeat, *id) }
            })
            .collect()
    }

    pub(super) fn said(&self, kind: PeerMessageKind, to: u64) -> PeerMessage {
        let raft = &self.node.raft;
        PeerMessage {
            kind,
            from: raft.id,
            to,
            term: Term(raft.term),
            log_term: Term::ZERO,
            index: RaftIndex::ZERO,
            commit: RaftIndex(raft.raft_log.committed),
            commit_term: Term::ZERO,
            reject: false,
            reject_hint: RaftIndex::ZERO,
            transfer: false,
            entries: Vec::new(),
            snapshot: None,
        }
    }

    /// A message about rest was taken.
    pub(crate) fn heard_of_rest(&mut self, kind: PeerMessageKind, from: u64, term: Term, round: u64, commit: u64) {
        let raft = &self.node.raft;
        if term.0 != raft.term {
            return;
        }
        self.rest.news = match kind {
            PeerMessageKind::Heartbeat if raft.leader_id == from => Some(News::Asked { from, round, commit }),
            PeerMessageKind::HeartbeatResponse if self.is_leader() => Some(News::Answered { from, round }),
            _ => return,
        };
    }

    /// Puts the number of the round on heartbeats of a leader that asks for rest, and on answers of a follower that rests.
    pub(super) fn number_heartbeats(&self, messages: &mut [PeerMessage]) {
        let kind = match (self.is_leader(), self.rest.asks, self.rest.asleep) {
            (true, true, _) => PeerMessageKind::Heartbeat,
            (false, _, true) => PeerMessageKind::HeartbeatResponse,
            _ => return,
        };
        let term = Term(self.node.raft.term);
        for message in messages.iter_mut().filter(|message| message.kind == kind && message.term == term) {
            message.index = RaftIndex(self.rest.round);
        }
    }

    /// After anything happened to this group: whether it still may rest, and whether it may now. `up` are the nodes that are known
    /// to be there, `ticks` how long a leader waits before it asks.
    pub(crate) fn settle_rest(&mut self, up: &BTreeSet<u64>, ticks: usize) {
        let news = self.rest.news.take();
        if news.is_none() && !self.rest.is_begun() {
            return;
        }
        if self.is_leader() { self.settle_leader(news, up, ticks) } else { self.settle_follower(news, up) }
    }

    fn settle_leader(&mut self, news: Option<News>, up: &BTreeSet<u64>, ticks: usize) {
        if !self.leads_in_quiet(up) {
            return self.wake();
        }
        match news {
            Some(News::Ticked) => {
                self.rest.quiet_ticks += 1;
                self.rest.asks |= self.rest.quiet_ticks >= ticks;
            }
            Some(News::Answered { from, round }) if self.rest.asks && round == self.rest.round => {
                if !self.rest.resting.contains(&from) {
                    self.rest.resting.push(from);
                }
                let raft = &self.node.raft;
                let all = raft.prs().iter().all(|(id, _)| *id == raft.id || self.rest.resting.contains(id));
                self.rest.asleep |= all;
            }
            _ => {}
        }
    }

    fn settle_follower(&mut self, news: Option<News>, up: &BTreeSet<u64>) {
        let quiet = self.has_nothing_left() && self.node.raft.state == StateRole::Follower;
        match news {
            Some(News::Asked { from, round, commit })
                if quiet && commit == self.node.raft.raft_log.committed && up.contains(&from) =>
            {
                self.rest = Rest { asleep: true, round, ..Rest::default() };
            }
            Some(News::Asked { .. }) => self.wake(),
            _ if !quiet || self.node.raft.leader_id == raft::INVALID_ID => self.wake(),
            _ => {}
        }
    }

    /// Everybody has everything, and is there.
    fn leads_in_quiet(&self, up: &BTreeSet<u64>) -> bool {
        let raft = &self.node.raft;
        let last = raft.raft_log.last_index();
        self.has_nothing_left()
            && raft.lead_transferee.is_none()
            && !raft.has_pending_conf()
            && raft.prs().iter().all(|(id, progress)| *id == raft.id || progress.matched == last && up.contains(id))
    }

    /// All of the log is on the device, committed and applied.
    fn has_nothing_left(&self) -> bool {
        let log = &self.node.raft.raft_log;
        let last = log.last_index();
        let done = log.committed == last && log.persisted == last && log.applied == last;
        done && self.unpersisted.is_empty() && self.applying.is_empty()
    }
}
