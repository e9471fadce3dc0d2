//! The proof that a leader has no successor, for reads that must be current (ADR 0073).
//!
//! This is the round of Raft's ReadIndex (thesis, 6.4). Each read draws a ticket. The leader then sends the newest
//! ticket to the voters, and a voter returns it unless it knows a later term. A quorum of such responses shows that no
//! successor had been elected when that ticket, or any earlier one, was drawn.
//!
//! One round is in flight at a time, and the reads that arrive meanwhile share the next. A round writes nothing, waits
//! for no write, and wakes no quiescent replica unless it has to be repeated.

use thalweg_raft_types::{RaftIndex, Term};

use super::Group;
use crate::message::{PeerMessage, PeerMessageKind};
use crate::ready::{GroupReady, ProofOutcome, ProofTicket};

/// A round is repeated after each so many ticks without a quorum.
const REPEAT_TICKS: usize = 2;

/// The reads fail after so many election timeouts without a quorum. A cut-off leader steps down in that time anyway.
const TIMEOUT_ELECTIONS: usize = 2;

/// The state of a leader whose reads wait.
pub(super) struct Proofs {
    term: u64,
    /// The ticket of the newest read.
    newest: ProofTicket,
    /// The round in flight.
    round: Option<Round>,
    /// The highest ticket that each voter has returned.
    responses: Vec<Response>,
    /// The next ready must look at this state.
    pub(super) has_news: bool,
}

struct Round {
    ticket: ProofTicket,
    ticks: usize,
    must_send: bool,
}

struct Response {
    from: u64,
    ticket: ProofTicket,
}

impl Group {
    /// Lets a read wait for the proof. Returns false unless this replica leads and has committed an entry of its term,
    /// because until then it may not know all that is committed.
    pub(crate) fn request_proof(&mut self, ticket: ProofTicket) -> bool {
        let raft = &self.node.raft;
        if !self.is_leader() || !raft.commit_to_current_term() {
            return false;
        }

        let term = raft.term;
        let first = || Box::new(Proofs { term, newest: ticket, round: None, responses: Vec::new(), has_news: true });
        self.proofs.get_or_insert_with(first).newest = ticket;
        true
    }

    /// Responds to a leader of this replica's term, or of a later one. The response says only that this replica has not
    /// voted for a successor, so it depends on no write.
    pub(crate) fn answer_proof_request(&mut self, request: &PeerMessage) {
        assert!(request.term.0 >= self.node.raft.term, "group {} would vouch for a deposed leader", self.id);
        let response = PeerMessage::new(PeerMessageKind::ProofResponse, request.to, request.from, request.term);
        self.released.push(PeerMessage { index: request.index, ..response });
    }

    /// Records a voter's response in this leader's term.
    pub(crate) fn note_proof_response(&mut self, response: &PeerMessage) {
        if response.reject {
            // A follower of 0.4.0 has taken the request for an append. It is awake now, and expects heartbeats.
            self.woken_by(response.from);
        }

        let Some(proofs) = &mut self.proofs else { return };
        let ticket = ProofTicket(response.index.0);
        match proofs.responses.iter_mut().find(|known| known.from == response.from) {
            Some(known) => known.ticket = known.ticket.max(ticket),
            None => proofs.responses.push(Response { from: response.from, ticket }),
        }
        proofs.has_news = true;
    }

    /// Repeats a round that takes long. The leader then also wakes, so that it steps down if it is cut off.
    pub(super) fn tick_proofs(&mut self) {
        let Some(proofs) = &mut self.proofs else { return };
        let Some(round) = &mut proofs.round else { return };
        round.ticks += 1;
        if round.ticks.is_multiple_of(REPEAT_TICKS) {
            round.must_send = true;
            proofs.has_news = true;
            self.wake();
        }
    }

    /// Completes a ready with the outcome of the round in flight, and with the requests of the next.
    pub(super) fn report_proofs(&mut self, out: &mut GroupReady) {
        let Some(mut proofs) = self.proofs.take() else { return };
        proofs.has_news = false;

        let raft = &self.node.raft;
        let ticks_max = TIMEOUT_ELECTIONS * raft.election_timeout();
        let is_late = proofs.round.as_ref().is_some_and(|round| round.ticks >= ticks_max);
        if !self.is_leader() || raft.term != proofs.term || is_late {
            out.proof = Some(ProofOutcome::Failed);
            return;
        }

        if self.has_quorum_for(&proofs.responses, proofs.newest) {
            out.proof = Some(ProofOutcome::Proven { up_to: proofs.newest });
            return;
        }
        if let Some(round) = proofs.round.take_if(|round| self.has_quorum_for(&proofs.responses, round.ticket)) {
            out.proof = Some(ProofOutcome::Proven { up_to: round.ticket });
        }

        let round = proofs.round.get_or_insert(Round { ticket: proofs.newest, ticks: 0, must_send: true });
        if std::mem::take(&mut round.must_send) {
            self.send_proof_requests(round.ticket, out);
        }
        self.proofs = Some(proofs);
    }

    /// Whether this leader and the voters that have returned `ticket` are a quorum.
    fn has_quorum_for(&self, responses: &[Response], ticket: ProofTicket) -> bool {
        let raft = &self.node.raft;
        let followers = responses.iter().filter(|response| response.ticket >= ticket).map(|response| response.from);
        raft.prs().has_quorum(&followers.chain([raft.id]).collect())
    }

    fn send_proof_requests(&self, ticket: ProofTicket, out: &mut GroupReady) {
        let raft = &self.node.raft;
        let term = Term(raft.term);
        for (id, _) in raft.prs().iter() {
            if *id != raft.id && raft.prs().conf().voters().contains(*id) {
                let request = PeerMessage::new(PeerMessageKind::ProofRequest, raft.id, *id, term);
                // A follower of 0.4.0 would take the term 0 for that of an index beyond its log, and accept the append.
                out.messages.push(PeerMessage { index: RaftIndex(ticket.0), log_term: term, ..request });
            }
        }
    }
}
