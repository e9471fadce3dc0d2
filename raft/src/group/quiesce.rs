//! Quiescence: an idle group neither ticks nor sends messages. ADR 0013 gives the reasons.
//!
//! A leader asks its followers to quiesce once its whole log is committed and replicated to all members. The request is
//! a heartbeat with a round number in its index field, which Raft does not use. A follower with the same committed log
//! quiesces at once, and repeats the round number in its response. The leader quiesces after all members have confirmed
//! the same round.
//!
//! A member whose node is reported down is left out, if the others are a quorum. The leader wakes when that node returns.
//!
//! A quiescent replica relies on the caller to report failed nodes, restarted nodes and messages that may have been
//! lost.
//!
//! **Invariant:** an awake replica keeps sending messages until it quiesces: a leader sends heartbeats, a voter
//! campaigns, and a learner calls [`Group::announce_to`]. These wake the other members, so a group stays quiescent only
//! if all members are, and no member on a live node is left out of date.

use std::collections::BTreeSet;

use raft::StateRole;
use thalweg_raft_types::{RaftIndex, Term};

use super::Group;
use crate::message::{PeerMessage, PeerMessageKind};

/// The Raft ids of the other nodes, by their last reported state. A node that was never reported is in neither set.
#[derive(Default)]
pub(crate) struct NodeStates {
    pub(crate) up: BTreeSet<u64>,
    pub(crate) down: BTreeSet<u64>,
}

/// A replica's progress towards quiescence.
pub(crate) struct Quiescence {
    is_quiescent: bool,
    /// Leader only: the number of consecutive idle ticks.
    idle_ticks: usize,
    /// Leader only: its heartbeats ask the followers to quiesce.
    is_requested: bool,
    /// The leader's current round, or on a follower the round that it confirmed. Never 0.
    round: u64,
    /// Leader only: the members that confirmed this round.
    quiescent_members: Vec<u64>,
    /// The event that [`Group::update_quiescence`] handles next.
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
    /// Whether activity has any state to reset.
    fn has_started(&self) -> bool {
        self.is_quiescent || self.idle_ticks > 0
    }
}

/// An event that advances a replica towards quiescence.
#[derive(Clone, Copy)]
enum QuiesceEvent {
    Ticked,
    /// The leader asks this follower to quiesce. Its log ends at `commit`.
    Requested {
        from: u64,
        round: u64,
        commit: u64,
    },
    /// A follower has quiesced.
    Confirmed {
        from: u64,
        round: u64,
    },
}

/// Whether a message requests or confirms quiescence. Such a message wakes no replica.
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

    /// Wakes this replica and restarts its count of idle ticks.
    pub(crate) fn wake(&mut self) {
        if self.quiescence.has_started() {
            // Another round invalidates late responses to this one.
            self.quiescence =
                Quiescence { round: self.quiescence.round.wrapping_add(1).max(1), ..Quiescence::default() };
        }
    }

    /// Wakes this replica. A quiescent follower also notifies its leader, which may not know of the cause and wakes the
    /// other members.
    pub(crate) fn wake_group(&mut self) {
        let was_quiescent = self.quiescence.is_quiescent;
        self.wake();
        let leader = self.node.raft.leader_id;
        if was_quiescent && !self.is_leader() && leader != raft::INVALID_ID {
            self.announce_to(leader);
        }
    }

    /// Handles the arrival of a message that is unrelated to quiescence.
    pub(crate) fn woken_by(&mut self, from: u64) {
        self.quiescence.quiescent_members.retain(|id| *id != from);
        match self.quiescence.is_quiescent {
            true if from == self.node.raft.leader_id => self.wake(),
            true => self.wake_group(),
            false => {}
        }
    }

    /// Records a tick. A member that cannot campaign, such as a learner, announces itself to the voters when its
    /// election timeout expires.
    pub(super) fn tick_quiescence(&mut self) {
        self.quiescence.event = Some(QuiesceEvent::Ticked);
        let may_campaign = self.may_campaign();
        let raft = &mut self.node.raft;
        let cannot_campaign = raft.prs().get(raft.id).is_some() && (!raft.promotable() || !may_campaign);
        if cannot_campaign && raft.election_elapsed >= raft.randomized_election_timeout() {
            raft.election_elapsed = 0;
            // With a known leader, resetting the timer would renew its lease. Raft would then ignore candidates that
            // need this vote.
            raft.leader_id = raft::INVALID_ID;
            let me = raft.id;
            let voters: Vec<u64> = raft.prs().conf().voters().ids().iter().filter(|voter| *voter != me).collect();
            voters.into_iter().for_each(|voter| self.announce_to(voter));
        }
    }

    /// Sends an unsolicited heartbeat response, which makes a leader check this replica's progress. It is skipped while
    /// a ready is pending, because it could report state that is not durable.
    fn announce_to(&mut self, to: u64) {
        // A replica that has received no message has no term yet. Its leader knows that its log is empty.
        let has_term = self.node.raft.term > 0;
        if has_term && self.unpersisted.is_empty() && !self.node.has_ready() {
            self.released.push(self.new_message(PeerMessageKind::HeartbeatResponse, to));
        }
    }

    /// The last heartbeats of a leader whose replica is closing. They wake the followers, which would otherwise never
    /// notice that it is gone. A quiescent follower wakes its leader instead: an empty replica may replace it, which has
    /// no term to announce itself with.
    pub(crate) fn closing_heartbeats(&self) -> Vec<PeerMessage> {
        if !self.is_leader() {
            let leader = self.node.raft.leader_id;
            if self.is_quiescent() && leader != raft::INVALID_ID {
                return vec![self.new_message(PeerMessageKind::HeartbeatResponse, leader)];
            }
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
            incarnation: self.incarnation,
            commit: RaftIndex(raft.raft_log.committed),
            ..PeerMessage::new(kind, raft.id, to, Term(raft.term))
        }
    }

    /// Records a request for quiescence, or a confirmation, after the library has stepped it.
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

    /// Puts the round number on the heartbeats of a leader that requests quiescence, and on the heartbeat responses of
    /// a quiescent follower.
    pub(super) fn tag_heartbeats_with_round(&self, messages: &mut [PeerMessage]) {
        let kind = match (self.is_leader(), self.quiescence.is_requested, self.quiescence.is_quiescent) {
            (true, true, _) => PeerMessageKind::Heartbeat,
            (false, _, true) => PeerMessageKind::HeartbeatResponse,
            _ => return,
        };
        let term = Term(self.node.raft.term);
        for message in messages.iter_mut().filter(|message| message.kind == kind && message.term == term) {
            // A member that is wrongly reported down would take the end of its shorter log for the leader's.
            if !self.is_leader() || message.commit.0 == self.node.raft.raft_log.committed {
                message.index = RaftIndex(self.quiescence.round);
            }
        }
    }

    /// Quiesces or wakes this replica after any event. `ticks` is the number of idle ticks after which a leader
    /// requests quiescence.
    pub(crate) fn update_quiescence(&mut self, nodes: &NodeStates, ticks: usize) {
        let event = self.quiescence.event.take();
        if event.is_none() && !self.quiescence.has_started() {
            return;
        }
        if self.is_leader() {
            self.update_leader_quiescence(event, nodes, ticks)
        } else {
            self.update_follower_quiescence(event, &nodes.up)
        }
    }

    fn update_leader_quiescence(&mut self, event: Option<QuiesceEvent>, nodes: &NodeStates, ticks: usize) {
        if !self.is_idle_leader(nodes) {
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
                let mut awaited = raft.prs().iter().filter(|(id, _)| **id != raft.id && !nodes.down.contains(id));
                let all = awaited.all(|(id, _)| self.quiescence.quiescent_members.contains(id));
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

    /// Whether every member is down, or is up and has the whole log, with no leadership transfer or membership change
    /// pending.
    fn is_idle_leader(&self, nodes: &NodeStates) -> bool {
        let raft = &self.node.raft;
        let last = raft.raft_log.last_index();
        let mut others = raft.prs().iter().filter(|(id, _)| **id != raft.id && !nodes.down.contains(id));
        self.is_log_settled()
            && raft.lead_transferee.is_none()
            && !raft.has_pending_conf()
            && others.all(|(id, progress)| progress.matched == last && nodes.up.contains(id))
            && self.has_quorum_without(&nodes.down)
    }

    /// A leader without one must stay awake, so that it steps down.
    fn has_quorum_without(&self, down: &BTreeSet<u64>) -> bool {
        let members = self.node.raft.prs();
        let is_up = |id: &u64| *id == self.node.raft.id || !down.contains(id);
        down.is_empty() || members.has_quorum(&members.iter().map(|(id, _)| *id).filter(is_up).collect())
    }

    /// Whether the whole log is durable, committed and applied.
    fn is_log_settled(&self) -> bool {
        let log = &self.node.raft.raft_log;
        let last = log.last_index();
        let done = log.committed == last && log.persisted == last && log.applied == last;
        done && self.unpersisted.is_empty() && self.applying.is_empty()
    }
}
