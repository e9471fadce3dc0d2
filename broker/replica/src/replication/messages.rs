//! Raft messages from and to peers.

use std::collections::HashMap;

use thalweg_model::limits::{EARLY_MESSAGE_MAX_BYTES, EARLY_MESSAGES_MAX};
use thalweg_raft::{PeerMessage, PeerMessageKind, RaftError};
use thalweg_raft_types::{EntryKind, GroupId, Incarnation, Limit, RaftIndex};

use super::{ReplicaHost, forgetting, in_sync, lifecycle, segment_transfers, snapshots};

/// Messages for Raft groups that this core is about to create. Vote requests can arrive shortly before the image.
#[derive(Default)]
pub struct EarlyMessages {
    by_group: HashMap<GroupId, Vec<PeerMessage>>,
    count: usize,
}

/// Enough for the first votes and appends of each member.
const EARLY_PER_GROUP_MAX: usize = 16;

impl EarlyMessages {
    pub fn keep(&mut self, group: GroupId, message: PeerMessage) {
        if message.entries.iter().map(|entry| entry.data.len()).sum::<usize>() > EARLY_MESSAGE_MAX_BYTES {
            return;
        }
        if Limit::EarlyMessages.is_reached(self.count, EARLY_MESSAGES_MAX) {
            // These messages are for groups that were never created. Raft resends any that matter.
            self.by_group.clear();
            self.count = 0;
        }
        let kept = self.by_group.entry(group).or_default();
        if !Limit::EarlyMessagesPerGroup.is_reached(kept.len(), EARLY_PER_GROUP_MAX) {
            kept.push(message);
            self.count += 1;
        }
    }

    pub fn take(&mut self, group: GroupId) -> Vec<PeerMessage> {
        let taken = self.by_group.remove(&group).unwrap_or_default();
        self.count -= taken.len();
        taken
    }
}

/// Handles a peer's message for a group of this core.
///
/// # Errors
/// [`RaftError::BadMessage`] if a correct peer would never send the message.
pub fn receive(host: &impl ReplicaHost, group: GroupId, message: PeerMessage) -> Result<(), RaftError> {
    admit(host, group, message)?.map_or(Ok(()), |message| step(host, group, message))
}

/// The first half of [`receive`]: returns the message if its Raft group should process it.
///
/// # Errors
/// As [`receive`].
pub fn admit(
    host: &impl ReplicaHost,
    group: GroupId,
    mut message: PeerMessage,
) -> Result<Option<PeerMessage>, RaftError> {
    if !forgetting::admits(host, group, message.from) {
        return Ok(None);
    }
    let Some(own) = host.replicas().with(group, |partition| partition.incarnation()) else {
        if !(group == GroupId::CONTROLLER && asks_for_vote(&message)) {
            host.replicas().early.borrow_mut().keep(group, message);
        }
        return Ok(None);
    };
    if message.incarnation != own {
        meet_other_incarnation(host, group, own, &message);
        return Ok(None);
    }
    if group == GroupId::CONTROLLER && asks_for_vote(&message) && may_have_forgotten_vote(host) {
        return Ok(None);
    }
    if lacks_memory_for(host, group, &message) {
        let Some(last) = needed_up_to(host, group, &message) else { return Ok(None) };
        message.entries.retain(|entry| entry.index <= last);
    }
    if lacks_space_for(host, group, &message) {
        return Ok(None);
    }
    match snapshots::offer_in(group, &message)? {
        Some(snapshots::Offer::SegmentTransfer(offer)) => Ok(segment_transfers::receive(host, group, offer, message)),
        _ => Ok(Some(message)),
    }
}

/// The second half of [`receive`].
///
/// # Errors
/// As [`receive`].
pub fn step(host: &impl ReplicaHost, group: GroupId, message: PeerMessage) -> Result<(), RaftError> {
    let replicas = host.replicas();
    let acknowledges = message.kind == PeerMessageKind::AppendResponse;
    let changes_in_sync =
        is_response(&message) && replicas.with(group, |partition| partition.note_response(&message)) == Some(true);
    replicas.raft.borrow_mut().step(group, message).inspect_err(|error| replicas.gate.note_rejection(error))?;
    replicas.turn.raise();
    if acknowledges {
        in_sync::count_copies(host, group);
    }
    if changes_in_sync {
        in_sync::check(host, group);
    }
    Ok(())
}

/// Delivers the messages that arrived before the group was created.
pub(super) fn deliver_early(host: &impl ReplicaHost, group: GroupId) {
    let early = host.replicas().early.borrow_mut().take(group);
    for message in early {
        if let Err(error) = receive(host, group, message) {
            tracing::warn!(%group, %error, "rejected a Raft message that arrived before its group was created");
        }
    }
}

pub(super) fn send(host: &impl ReplicaHost, group: GroupId, mut message: PeerMessage) {
    if host.store().is_damaged(group) {
        message.damaged = is_response(&message);
    }
    if !message.entries.is_empty()
        && let Some(log) = host.store().log(group)
    {
        // Raft's copy of a batch that was unreadable at startup holds zeros.
        let log = log.borrow();
        message.entries = message.entries.into_iter().map_while(|entry| log.sendable(&entry)).collect();
    }
    if message.snapshot.is_some() {
        snapshots::await_response(host, group, message.to);
    }
    host.send(group, message);
}

/// Fences the replica of the older incarnation: this one, or else the sender.
fn meet_other_incarnation(host: &impl ReplicaHost, group: GroupId, own: Incarnation, message: &PeerMessage) {
    if message.incarnation > own {
        return lifecycle::fence(host, group, message.incarnation);
    }
    let Some(status) = host.replicas().raft.borrow().status(group) else { return };
    let term = status.term.max(thalweg_raft_types::Term(1));
    let reply = PeerMessage::new(PeerMessageKind::HeartbeatResponse, message.to, message.from, term);
    host.send(group, PeerMessage { incarnation: own, ..reply });
    host.replicas().turn.raise();
}

fn is_response(message: &PeerMessage) -> bool {
    matches!(message.kind, PeerMessageKind::AppendResponse | PeerMessageKind::HeartbeatResponse)
}

fn asks_for_vote(message: &PeerMessage) -> bool {
    matches!(message.kind, PeerMessageKind::Vote | PeerMessageKind::PreVote)
}

/// Whether this node has yet to apply its admission to the controller's group.
fn may_have_forgotten_vote(host: &impl ReplicaHost) -> bool {
    let group = GroupId::CONTROLLER;
    let (Some(log), Some(status)) = (host.store().log(group), host.replicas().raft.borrow().status(group)) else {
        return true;
    };
    status.applied < host.first_members(group, log.borrow().descriptor()).1
}

/// Whether a message counts against the budgets. If it is dropped, the leader sends it again.
fn has_records(group: GroupId, message: &PeerMessage) -> bool {
    group != GroupId::CONTROLLER && message.entries.iter().any(|entry| entry.kind == EntryKind::Batch)
}

/// Appends to a slow drive would pile up in memory.
fn lacks_memory_for(host: &impl ReplicaHost, group: GroupId, message: &PeerMessage) -> bool {
    has_records(group, message) && !host.store().has_room_for_leaders()
}

/// The part of an append without which a stalled log could never free its memory. Only appends tell a follower what a
/// later leader has committed or replaced. That leader may also need this log for its first commit, which follows all
/// its uncommitted entries of earlier terms.
fn needed_up_to(host: &impl ReplicaHost, group: GroupId, append: &PeerMessage) -> Option<RaftIndex> {
    let log = host.store().log(group).filter(|log| host.store().is_stalled(&log.borrow()))?;
    let log = log.borrow();
    let awaits_first_commit = log.last_term() < append.term && append.commit <= log.commit_index();
    if awaits_first_commit { append.entries.last().map(|entry| entry.index) } else { Some(log.last_index()) }
}

/// A full drive's remaining space is reserved for metadata and deletions, and appends to an unwritable log would pile
/// up in memory.
fn lacks_space_for(host: &impl ReplicaHost, group: GroupId, message: &PeerMessage) -> bool {
    let store = host.store();
    has_records(group, message)
        && (store.log(group).is_some_and(|log| log.borrow().is_unwritable())
            || store.is_disk_full() && !claim_room_to_leave(host, group, message))
}

/// This replica must acknowledge a change of members, and so the batches before it. The leader adds no more of them.
fn claim_room_to_leave(host: &impl ReplicaHost, group: GroupId, message: &PeerMessage) -> bool {
    let is_needed = host.metadata().needs_full_replica_to_move(group, &|node| host.is_node_up(node));
    is_needed && host.store().claim_reserve(message.entries.iter().map(|entry| entry.data.len() as u64).sum())
}
