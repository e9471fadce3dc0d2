//! Rest: a group in which nothing is left to say neither ticks nor sends. The reasons are in docs/adr/0013-quiet-groups.md.
//!
//! A leader whose members have its whole log, all of it committed, asks them by its heartbeats to rest: the index of such a heartbeat,
//! which Raft does not use, is the number of a round. A follower that has all of it too rests at once, and its answer has that number.
//! When all have answered in one round, the leader rests.
//!
//! Whoever rests relies on being told of nodes that are down, were started again, or said something that may not have arrived.
//!
//! **Invariant:** whoever is awake is heard of until it rests: a leader by its heartbeats, a voter by standing for election, a learner by
//! [`Group::announce_to`]. So a group rests only when all of it does, and nobody who must know something is left behind.

use std::collections::BTreeSet;

use raft::StateRole;
use thalweg_raft_types::{RaftIndex, Term};

use super::Group;
use crate::message::{PeerMessage, PeerMessageKind};

/// How far a replica is on its way to rest.
pub(crate) struct Quiescence {
    is_quiescent: bool,
    /// Of a leader: for how many ticks there has been nothing to do.
    idle_ticks: usize,
    /// Of a leader: its heartbeats ask for rest.
    is_requested: bool,
    /// Never 0. A leader's own; of a follower, that of the leader under which it rests.
    round: u64,
    /// Members that rest in this round.
    quiescent_members: Vec<u64>,
    /// What [`Group::update_quiescence`] is to look at.
    event: Option<QuiesceEvent>,
}

impl Default for Quiescence {
    fn default() -> Self {
        Self {
            is_quiescent: false,
            idle_ticks: 0,
            is_requested: false,
            round: 1,
            quiescent_members: Vec::new(),
            event: None,
        }
    }
}

impl Quiescence {
    /// Whether there is anything to take back when something happens.
    fn has_started(&self) -> bool {
        self.is_quiescent || self.idle_ticks > 0
    }
}

/// What brings a replica nearer to rest.
#[derive(Clone, Copy)]
enum QuiesceEvent {
    Ticked,
    /// The leader asks: it has committed so much, and has no more.
    Requested {
        from: u64,
        round: u64,
        commit: u64,
    },
    Confirmed {
        from: u64,
        round: u64,
    },
}

/// Whether a message is about rest, and so wakes nobody.
pub(crate) fn is_quiesce_message(message: &PeerMessage) -> bool {
    use PeerMessageKind as K;
    matches!(message.kind, K::Heartbeat | K::HeartbeatResponse) && message.index != RaftIndex::ZERO
}

impl Group {
    pub(crate) fn is_quiescent(&self) -> bool {
        self.quiescence.is_quiescent
    }

    pub(crate) fn has_member(&self, id: u64) -> bool {
        self.node.raft.prs().get(id).is_some()
    }

    /// Whatever was on the way to rest begins anew.
    pub(crate) fn wake(&mut self) {
        if self.quiescence.has_started() {
            // Answers to the last round are of no use any more.
            self.quiescence =
                Quiescence { round: self.quiescence.round.wrapping_add(1).max(1), ..Quiescence::default() };
        }
    }

    /// Something happened that the leader may not know of. It tells the others.
    pub(crate) fn wake_group(&mut self) {
        let was_quiescent = self.quiescence.is_quiescent;
        self.wake();
        let leader = self.node.raft.leader_id;
        if was_quiescent && !self.is_leader() && leader != raft::INVALID_ID {
            self.announce_to(leader);
        }
    }

    /// A message was taken that is not about rest.
    pub(crate) fn woken_by(&mut self, from: u64) {
        self.quiescence.quiescent_members.retain(|id| *id != from);
        match self.quiescence.is_quiescent {
            true if from == self.node.raft.leader_id => self.wake(),
            true => self.wake_group(),
            false => {}
        }
    }

    /// The clock moved. Who hears nothing and must not stand for election, a learner above all, makes itself heard.
    pub(super) fn tick_quiescence(&mut self) {
        self.quiescence.event = Some(QuiesceEvent::Ticked);
        let may_campaign = self.may_campaign();
        let raft = &mut self.node.raft;
        let cannot_campaign = raft.prs().get(raft.id).is_some() && (!raft.promotable() || !may_campaign);
        if cannot_campaign && raft.election_elapsed >= raft.randomized_election_timeout() {
            raft.election_elapsed = 0;
            // With a leader and a fresh clock Raft would renew that leader's lease, and ignore candidates who need this vote.
            raft.leader_id = raft::INVALID_ID;
            let me = raft.id;
            let voters: Vec<u64> = raft.prs().conf().voters().ids().iter().filter(|voter| *voter != me).collect();
            voters.into_iter().for_each(|voter| self.announce_to(voter));
        }
    }

    /// Says "here I am", which has a leader look what is missing here. Only when nothing is promised by it that is not kept yet.
    fn announce_to(&mut self, to: u64) {
        // A replica that has never heard of anybody has no term yet: its leader knows that it has nothing.
        let has_term = self.node.raft.term > 0;
        if has_term && self.unpersisted.is_empty() && !self.node.has_ready() {
            self.released.push(self.new_message(PeerMessageKind::HeartbeatResponse, to));
        }
    }

    /// What the replica of a leader says to the others as it goes: they would wait for it in vain.
    pub(crate) fn closing_heartbeats(&self) -> Vec<PeerMessage> {
        if !self.is_leader() {
            return Vec::new();
        }
        let others = self.node.raft.prs().iter().filter(|(id, _)| **id != self.node.raft.id);
        others
            .map(|(id, progress)| {
                let commit = progress.matched.min(self.node.raft.raft_log.committed);
                PeerMessage { commit: RaftIndex(commit), ..self.new_message(PeerMessageKind::Heartbeat, *id) }
            })
            .collect()
    }

    pub(super) fn new_message(&self, kind: PeerMessageKind, to: u64) -> PeerMessage {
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
    pub(crate) fn record_quiesce_message(
        &mut self,
        kind: PeerMessageKind,
        from: u64,
        term: Term,
        round: u64,
        commit: u64,
    ) {
        let raft = &self.node.raft;
        if term.0 != raft.term {
            return;
        }
        self.quiescence.event = match kind {
            PeerMessageKind::Heartbeat if raft.leader_id == from => {
                Some(QuiesceEvent::Requested { from, round, commit })
            }
            PeerMessageKind::HeartbeatResponse if self.is_leader() => Some(QuiesceEvent::Confirmed { from, round }),
            _ => return,
        };
    }

    /// Puts the number of the round on heartbeats of a leader that asks for rest, and on answers of a follower that rests.
    pub(super) fn tag_heartbeats_with_round(&self, messages: &mut [PeerMessage]) {
        let kind = match (self.is_leader(), self.quiescence.is_requested, self.quiescence.is_quiescent) {
            (true, true, _) => PeerMessageKind::Heartbeat,
            (false, _, true) => PeerMessageKind::HeartbeatResponse,
            _ => return,
        };
        let term = Term(self.node.raft.term);
        for message in messages.iter_mut().filter(|message| message.kind == kind && message.term == term) {
            message.index = RaftIndex(self.quiescence.round);
        }
    }

    /// After anything happened to this group: whether it still may rest, and whether it may now. `up` are the nodes that are known
    /// to be there, `ticks` how long a leader waits before it asks.
    pub(crate) fn update_quiescence(&mut self, up: &BTreeSet<u64>, ticks: usize) {
        let event = self.quiescence.event.take();
        if event.is_none() && !self.quiescence.has_started() {
            return;
        }
        if self.is_leader() {
            self.update_leader_quiescence(event, up, ticks)
        } else {
            self.update_follower_quiescence(event, up)
        }
    }

    fn update_leader_quiescence(&mut self, event: Option<QuiesceEvent>, up: &BTreeSet<u64>, ticks: usize) {
        if !self.is_idle_leader(up) {
            return self.wake();
        }
        match event {
            Some(QuiesceEvent::Ticked) => {
                self.quiescence.idle_ticks += 1;
                self.quiescence.is_requested |= self.quiescence.idle_ticks >= ticks;
            }
            Some(QuiesceEvent::Confirmed { from, round })
                if self.quiescence.is_requested && round == self.quiescence.round =>
            {
                if !self.quiescence.quiescent_members.contains(&from) {
                    self.quiescence.quiescent_members.push(from);
                }
                let raft = &self.node.raft;
                let all =
                    raft.prs().iter().all(|(id, _)| *id == raft.id || self.quiescence.quiescent_members.contains(id));
                self.quiescence.is_quiescent |= all;
            }
            _ => {}
        }
    }

    fn update_follower_quiescence(&mut self, event: Option<QuiesceEvent>, up: &BTreeSet<u64>) {
        let is_idle = self.is_log_settled() && self.node.raft.state == StateRole::Follower;
        match event {
            Some(QuiesceEvent::Requested { from, round, commit })
                if is_idle && commit == self.node.raft.raft_log.committed && up.contains(&from) =>
            {
                self.quiescence = Quiescence { is_quiescent: true, round, ..Quiescence::default() };
            }
            Some(QuiesceEvent::Requested { .. }) => self.wake(),
            _ if !is_idle || self.node.raft.leader_id == raft::INVALID_ID => self.wake(),
            _ => {}
        }
    }

    /// Everybody has everything, and is there.
    fn is_idle_leader(&self, up: &BTreeSet<u64>) -> bool {
        let raft = &self.node.raft;
        let last = raft.raft_log.last_index();
        self.is_log_settled()
            && raft.lead_transferee.is_none()
            && !raft.has_pending_conf()
            && raft.prs().iter().all(|(id, progress)| *id == raft.id || progress.matched == last && up.contains(id))
    }

    /// All of the log is on the device, committed and applied.
    fn is_log_settled(&self) -> bool {
        let log = &self.node.raft.raft_log;
        let last = log.last_index();
        let done = log.committed == last && log.persisted == last && log.applied == last;
        done && self.unpersisted.is_empty() && self.applying.is_empty()
    }
}
