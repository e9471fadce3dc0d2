//! Conversions between the library's protobuf structs and this crate's types. The structs never leave this crate.

use bytes::{BufMut, Bytes, BytesMut};
use raft::{StateRole, eraftpb};
use thalweg_protocol::KafkaOffset;
use thalweg_raft_types::{EntryKind, HardState, Incarnation, LogEntry, RaftIndex, Rewind, Term};

use crate::membership::{Membership, MembershipChange};
use crate::message::{PeerMessage, PeerMessageKind, PeerSnapshot};
use crate::ready::Role;

/// The contexts that distinguish these kinds from a batch among the library's normal entries.
const LOG_START_CONTEXT: Bytes = Bytes::from_static(b"s");
const REWIND_CONTEXT: Bytes = Bytes::from_static(b"r");
const REMOTE_CONTEXT: Bytes = Bytes::from_static(b"o");

pub(crate) fn role(state: StateRole) -> Role {
    match state {
        StateRole::Follower => Role::Follower,
        StateRole::PreCandidate => Role::PreCandidate,
        StateRole::Candidate => Role::Candidate,
        StateRole::Leader => Role::Leader,
    }
}

pub(crate) fn leader(id: u64) -> Option<u64> {
    (id != raft::INVALID_ID).then_some(id)
}

pub(crate) fn hard_state(state: &eraftpb::HardState) -> HardState {
    HardState { term: Term(state.term), vote: state.vote, commit: RaftIndex(state.commit) }
}

/// Converts an entry of the library. A membership change proposed by this node carries this crate's encoding in its
/// context (see [`membership_proposal`]). The library's own entry for leaving a joint configuration is empty.
pub(crate) fn log_entry(entry: eraftpb::Entry) -> LogEntry {
    let (kind, data) = match entry.get_entry_type() {
        eraftpb::EntryType::EntryNormal if entry.data.is_empty() => (EntryKind::Noop, Bytes::new()),
        eraftpb::EntryType::EntryNormal if entry.context.is_empty() => (EntryKind::Batch, entry.data),
        eraftpb::EntryType::EntryNormal if entry.context == REWIND_CONTEXT => (EntryKind::Rewind, entry.data),
        eraftpb::EntryType::EntryNormal if entry.context == REMOTE_CONTEXT => (EntryKind::Remote, entry.data),
        eraftpb::EntryType::EntryNormal => (EntryKind::LogStart, entry.data),
        _ if !entry.context.is_empty() => (EntryKind::Membership, entry.context),
        _ if entry.data.is_empty() => (EntryKind::Membership, MembershipChange::leave_joint().encode()),
        _ => (EntryKind::Membership, entry.data),
    };
    LogEntry { index: RaftIndex(entry.index), term: Term(entry.term), kind, data }
}

pub(crate) fn library_entry(entry: &LogEntry) -> eraftpb::Entry {
    let mut made = eraftpb::Entry::default();
    made.index = entry.index.0;
    made.term = entry.term.0;
    made.data = entry.data.clone();
    match entry.kind {
        EntryKind::Batch | EntryKind::Noop => {}
        EntryKind::Membership => made.set_entry_type(eraftpb::EntryType::EntryConfChangeV2),
        EntryKind::LogStart => made.context = LOG_START_CONTEXT,
        EntryKind::Rewind => made.context = REWIND_CONTEXT,
        EntryKind::Remote => made.context = REMOTE_CONTEXT,
    }
    made
}

pub(crate) fn log_start_proposal(offset: KafkaOffset) -> eraftpb::Entry {
    let mut made = eraftpb::Entry::default();
    made.data = LogEntry::log_start_data(offset);
    made.context = LOG_START_CONTEXT;
    made
}

pub(crate) fn rewind_proposal(rewind: &Rewind) -> eraftpb::Entry {
    let mut made = eraftpb::Entry::default();
    made.data = rewind.encode();
    made.context = REWIND_CONTEXT;
    made
}

pub(crate) fn remote_proposal(data: Bytes) -> eraftpb::Entry {
    let mut made = eraftpb::Entry::default();
    made.data = data;
    made.context = REMOTE_CONTEXT;
    made
}

/// Builds the proposal of a membership change. The library parses the data as protobuf once, when it is proposed. The
/// context carries this crate's encoding until [`log_entry`] converts the entry.
pub(crate) fn membership_proposal(change: &MembershipChange) -> eraftpb::Entry {
    let mut made = eraftpb::Entry::default();
    made.set_entry_type(eraftpb::EntryType::EntryConfChangeV2);
    made.data = protobuf(&change.library());
    made.context = change.encode();
    made
}

/// Encodes `ConfChangeV2` as protobuf: field 1 is the transition, and field 2 the changes. In each change, field 1 is
/// the type and field 2 the node.
fn protobuf(change: &eraftpb::ConfChangeV2) -> Bytes {
    let mut out = BytesMut::new();
    out.put_u8(0x08);
    varint(&mut out, change.get_transition() as u64);
    for single in &change.changes {
        let mut inner = BytesMut::new();
        inner.put_u8(0x08);
        varint(&mut inner, single.get_change_type() as u64);
        inner.put_u8(0x10);
        varint(&mut inner, single.node_id);
        out.put_u8(0x12);
        varint(&mut out, inner.len() as u64);
        out.put_slice(&inner);
    }
    out.freeze()
}

fn varint(out: &mut BytesMut, mut value: u64) {
    while value >= 0x80 {
        out.put_u8(u8::try_from(value & 0x7f).unwrap_or(0) | 0x80);
        value >>= 7;
    }
    out.put_u8(u8::try_from(value).unwrap_or(0));
}

#[inline]
pub(crate) fn peer_messages(messages: Vec<eraftpb::Message>) -> Vec<PeerMessage> {
    // A collection in place would reallocate the list, and most are empty.
    let mut converted = Vec::with_capacity(messages.len());
    if !messages.is_empty() {
        converted.extend(messages.into_iter().filter_map(peer_message));
    }
    converted
}

/// Converts a message of the library. Returns `None` for a kind that is never sent to peers.
pub(crate) fn peer_message(mut message: eraftpb::Message) -> Option<PeerMessage> {
    use eraftpb::MessageType as M;
    let kind = match message.get_msg_type() {
        M::MsgAppend => PeerMessageKind::Append,
        M::MsgAppendResponse => PeerMessageKind::AppendResponse,
        M::MsgRequestPreVote => PeerMessageKind::PreVote,
        M::MsgRequestPreVoteResponse => PeerMessageKind::PreVoteResponse,
        M::MsgRequestVote => PeerMessageKind::Vote,
        M::MsgRequestVoteResponse => PeerMessageKind::VoteResponse,
        M::MsgHeartbeat => PeerMessageKind::Heartbeat,
        M::MsgHeartbeatResponse => PeerMessageKind::HeartbeatResponse,
        M::MsgSnapshot => PeerMessageKind::Snapshot,
        M::MsgTransferLeader => PeerMessageKind::TransferLeader,
        M::MsgTimeoutNow => PeerMessageKind::TimeoutNow,
        M::MsgHup
        | M::MsgBeat
        | M::MsgPropose
        | M::MsgUnreachable
        | M::MsgSnapStatus
        | M::MsgCheckQuorum
        | M::MsgReadIndex
        | M::MsgReadIndexResp => return None,
    };
    let snapshot = (kind == PeerMessageKind::Snapshot).then(|| {
        let mut snapshot = message.take_snapshot();
        let meta = snapshot.take_metadata();
        PeerSnapshot {
            index: RaftIndex(meta.index),
            term: Term(meta.term),
            membership: Membership::from_library(meta.get_conf_state()),
            data: snapshot.data,
        }
    });
    Some(PeerMessage {
        kind,
        from: message.from,
        to: message.to,
        term: Term(message.term),
        log_term: Term(message.log_term),
        index: RaftIndex(message.index),
        commit: RaftIndex(message.commit),
        commit_term: Term(message.commit_term),
        reject: message.reject,
        reject_hint: RaftIndex(message.reject_hint),
        incarnation: Incarnation::ZERO,
        damaged: false,
        wants_receipt: false,
        may_defer: false,
        transfer: message.context == raft::CAMPAIGN_TRANSFER,
        entries: message.take_entries().into_iter().map(log_entry).collect(),
        snapshot,
    })
}

/// Converts a peer's message, which `admit.rs` must have validated.
pub(crate) fn library_message(message: PeerMessage) -> eraftpb::Message {
    use eraftpb::MessageType as M;
    let mut made = eraftpb::Message::default();
    made.set_msg_type(match message.kind {
        // Only a deposed leader's request comes here. The library answers it with the later term.
        PeerMessageKind::Append | PeerMessageKind::ProofRequest => M::MsgAppend,
        PeerMessageKind::AppendResponse => M::MsgAppendResponse,
        PeerMessageKind::PreVote => M::MsgRequestPreVote,
        PeerMessageKind::PreVoteResponse => M::MsgRequestPreVoteResponse,
        PeerMessageKind::Vote => M::MsgRequestVote,
        PeerMessageKind::VoteResponse => M::MsgRequestVoteResponse,
        PeerMessageKind::Heartbeat => M::MsgHeartbeat,
        PeerMessageKind::HeartbeatResponse => M::MsgHeartbeatResponse,
        PeerMessageKind::Snapshot => M::MsgSnapshot,
        PeerMessageKind::TransferLeader => M::MsgTransferLeader,
        PeerMessageKind::TimeoutNow => M::MsgTimeoutNow,
        PeerMessageKind::Receipt | PeerMessageKind::ProofResponse => unreachable!("the library lacks this kind"),
    });
    made.from = message.from;
    made.to = message.to;
    made.term = message.term.0;
    made.log_term = message.log_term.0;
    made.index = message.index.0;
    made.commit = message.commit.0;
    made.commit_term = message.commit_term.0;
    made.reject = message.reject;
    made.reject_hint = message.reject_hint.0;
    if message.transfer {
        made.context = Bytes::from_static(raft::CAMPAIGN_TRANSFER);
    }
    made.set_entries(message.entries.iter().map(library_entry).collect::<Vec<_>>().into());
    if let Some(snapshot) = message.snapshot {
        made.set_snapshot(library_snapshot(&snapshot));
    }
    made
}

pub(crate) fn library_snapshot(snapshot: &PeerSnapshot) -> eraftpb::Snapshot {
    let mut made = eraftpb::Snapshot::default();
    made.data = snapshot.data.clone();
    let meta = made.mut_metadata();
    meta.index = snapshot.index.0;
    meta.term = snapshot.term.0;
    meta.set_conf_state(snapshot.membership.library());
    made
}
