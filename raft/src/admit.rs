//! Validation of a peer's message before the library steps it. The library panics on some invalid messages.

use raft::StateRole;
use thalweg_raft_types::remote::RemoteChange;
use thalweg_raft_types::{EntryKind, LogEntry, Rewind, Term};

use crate::error::LOST_ENTRIES;
use crate::group::Group;
use crate::group::replacement::is_progress_reset_request;
use crate::membership::{MembershipChange, SoleVoter};
use crate::message::{PeerMessage, PeerMessageKind};

/// How to handle a valid message.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Admission {
    Step,
    /// Ignore it: it is stale, or must not be acted on yet.
    Drop,
    /// The leader's progress describes a log that this node no longer has. Ask the leader to reset it.
    RequestProgressReset,
    /// The follower asks for a reset of its progress, because it lacks entries that its node acknowledged.
    ResetProgress,
    /// A receipt for this leader's entries.
    Receipt,
    /// A leader asks whether it has a successor, and this replica knows of none.
    ProofRequest,
    /// A voter's response to this leader's request.
    ProofResponse,
}

impl Group {
    /// Returns an error for a message that no correct peer sends.
    pub(crate) fn admit(&self, message: &PeerMessage) -> Result<Admission, &'static str> {
        use PeerMessageKind as K;
        let raft = &self.node.raft;
        if message.to != raft.id || message.from == raft.id || message.from == raft::INVALID_ID {
            return Err("its sender or recipient is invalid");
        }
        if message.incarnation != self.incarnation {
            // Terms and indexes of different incarnations cannot be compared.
            return Ok(Admission::Drop);
        }
        if message.term == Term::ZERO {
            return Err("it has no term");
        }
        if (message.kind == K::Append || message.entries.is_empty())
            && (message.kind == K::Snapshot) == message.snapshot.is_some()
        {
            check_entries(message)?;
        } else {
            return Err("its payload does not match its kind");
        }
        let is_refused = match message.kind {
            K::Vote | K::PreVote => !self.may_vote_for(message.index, message.log_term),
            K::TimeoutNow => !self.may_campaign(),
            // A replica that has lost its log may also have forgotten a later term.
            K::ProofRequest => self.may_lack_entries(),
            _ => false,
        };
        if is_refused {
            return Ok(Admission::Drop);
        }
        let current = message.term.0 >= raft.term;
        match message.kind {
            K::Heartbeat if current && message.commit.0 > raft.raft_log.last_index() => {
                match self.may_lack_entries() || message.commit <= self.torn_up_to {
                    true => Ok(Admission::RequestProgressReset),
                    false => Err(LOST_ENTRIES),
                }
            }
            K::AppendResponse => self.admit_append_response(message),
            K::Receipt if !self.is_leader() || message.term.0 != raft.term => Ok(Admission::Drop),
            K::Receipt if message.index.0 > raft.raft_log.last_index() => Err("it has entries that were never sent"),
            K::Receipt => Ok(Admission::Receipt),
            K::ProofRequest if current => Ok(Admission::ProofRequest),
            K::ProofResponse if !self.is_leader() || message.term.0 != raft.term => Ok(Admission::Drop),
            K::ProofResponse => Ok(Admission::ProofResponse),
            // This node requests votes only once its log is durable. Campaigning earlier is unsafe.
            K::VoteResponse | K::PreVoteResponse | K::TimeoutNow if !self.log_is_persisted() => Ok(Admission::Drop),
            K::Snapshot => match &message.snapshot {
                Some(it) if it.index.0 == 0 || it.term > message.term || it.membership.check().is_err() => {
                    Err("its snapshot is invalid")
                }
                _ => Ok(Admission::Step),
            },
            _ => Ok(Admission::Step),
        }
    }

    /// Drops stale rejections, which would make the library probe below the matched index (tikv/raft-rs#555, not fixed
    /// in 0.7.0).
    fn admit_append_response(&self, message: &PeerMessage) -> Result<Admission, &'static str> {
        let raft = &self.node.raft;
        if raft.state != StateRole::Leader || message.term.0 != raft.term {
            return Ok(Admission::Step);
        }
        if is_progress_reset_request(message) {
            return Ok(Admission::ResetProgress);
        }
        if !message.reject && message.index.0 > raft.raft_log.last_index() {
            return Err("it acknowledges entries that were never sent");
        }
        let matched = raft.prs().get(message.from).map_or(0, |progress| progress.matched);
        if message.reject && message.index.0 <= matched && matched > 0 {
            Ok(Admission::Drop)
        } else {
            Ok(Admission::Step)
        }
    }
}

fn check_entries(message: &PeerMessage) -> Result<(), &'static str> {
    if message.index.0 > u64::MAX / 2 || message.log_term > message.term && message.kind == PeerMessageKind::Append {
        return Err("its log position is invalid");
    }
    let mut before = (message.index, message.log_term);
    for entry in &message.entries {
        if entry.index != before.0.next()
            || entry.term < before.1
            || entry.term > message.term
            || entry.term == Term::ZERO
        {
            return Err("its entries are out of order");
        }
        check_data(entry)?;
        before = (entry.index, entry.term);
    }
    Ok(())
}

fn check_data(entry: &LogEntry) -> Result<(), &'static str> {
    let fits = match entry.kind {
        EntryKind::Batch => !entry.data.is_empty(),
        EntryKind::Noop => entry.data.is_empty(),
        EntryKind::Membership => {
            MembershipChange::decode(&entry.data).is_ok() || SoleVoter::decode(&entry.data).is_some()
        }
        EntryKind::LogStart => entry.log_start().is_some(),
        EntryKind::Rewind => Rewind::decode(&entry.data).is_some(),
        EntryKind::Remote => RemoteChange::decode(&entry.data).is_some(),
    };
    if fits { Ok(()) } else { Err("an entry's data does not match its kind") }
}
