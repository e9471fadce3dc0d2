//! Processes a Raft group's ready state, in the order that the driving contract in `raft/src/lib.rs` requires.

use std::ops::Range;

use thalweg_model::limits::FOLLOWER_READ_BYTES;
use thalweg_protocol::{Few, NodeId};
use thalweg_raft::{
    GroupReady, Membership, MembershipChange, MultiRaft, ProposeError, ReadyNumber, RoleChange, node_id,
};
use thalweg_raft_types::{EntryKind, GroupId, HardState, LogEntry, RaftIndex};
use thalweg_reactor::Permit;
use thalweg_storage::log::{AppendError, LogRef, read_entries};
use thalweg_storage::store::{Store, Urgency};
use thalweg_storage::types::WalSequence;

use super::peer_reads::{self, Receiver};
use super::{Event, ReplicaHost, Transfer, in_sync, lifecycle, members, messages, rewind, snapshots};
use crate::partition::PartitionRef;

const PERSISTED_AT_ONCE_MAX: usize = 256;

/// Proposes a membership change. Like a batch, it goes into the log at once. Otherwise a batch that is appended before
/// Raft returns the entry would leave a gap.
pub fn propose_members(
    raft: &mut MultiRaft,
    store: &Store,
    group: GroupId,
    change: &MembershipChange,
) -> Result<RaftIndex, ProposeError> {
    let (index, term) = raft.propose_membership(group, change)?;
    store.persist_entry(group, LogEntry { index, term, kind: EntryKind::Membership, data: change.encode() });
    Ok(index)
}

/// Reports to Raft, in order, the Readies that are durable now that the WAL is up to `durable`. Returns whether more may
/// be left.
pub fn note_persisted(host: &impl ReplicaHost, durable: WalSequence) -> bool {
    let replicas = host.replicas();
    for _ in 0..PERSISTED_AT_ONCE_MAX {
        let Some((group, number)) = host.store().take_durable(durable) else { return false };
        replicas.raft.borrow_mut().persisted(group, ReadyNumber(number));
        // The leader's own copy may be the last one that acks=all waits for.
        in_sync::count_copies(host, group);
        let persisted = || replicas.raft.borrow().status(group).map(|status| status.persisted).unwrap_or_default();
        replicas.with(group, |partition| partition.note_written(persisted));
    }
    true
}

/// Persists, sends and applies the contents of `ready`.
pub fn act(host: &impl ReplicaHost, ready: GroupReady) {
    let GroupReady { group, number, hard_state, .. } = ready;
    let (replicas, store) = (host.replicas(), host.store());
    ready.messages.into_iter().for_each(|message| messages::send(host, group, message));
    // A closed group has only its final messages.
    let Some(partition) = replicas.get(group) else { return };
    partition.borrow_mut().activate();
    if let Some(snapshot) = &ready.snapshot {
        snapshots::install(host, group, snapshot);
    }
    let urgency = if ready.may_defer { Urgency::Deferred } else { Urgency::Now };
    if let Err(error) = persist_entries(store, &partition, ready.entries, urgency) {
        return reject_entries(host, group, hard_state, &error);
    }
    // The role changes after the entries are stored, because a new leader appends at the resulting log end.
    if let Some(role) = &ready.role {
        change_role(host, &partition, role);
    }
    match hard_state {
        Some(state) if ready.commit_only => store.note_commit(group, state),
        Some(state) => drop(store.persist_hard_state(group, state)),
        None => {}
    }
    if ready.must_persist {
        store.await_durable(&partition.borrow().log, number.0);
    }
    if !ready.committed.is_empty() {
        apply(host, &partition, &ready.committed);
    }
    if hard_state.is_some_and(|state| partition.borrow_mut().apply_early(state.commit)) {
        replicas.progress.raise();
        host.notify(group, Event::CommittedEarly);
    }
    if let Some(index) = ready.received {
        partition.borrow_mut().note_received(index);
    }
    if let Some(outcome) = ready.proof {
        replicas.proofs.borrow_mut().resolve(group, outcome);
    }
    if !ready.membership.is_empty() {
        change_members(host, &partition, &ready.membership);
    }
    if let Some((low, high)) = ready.read_entries {
        read_for_follower(host, group, low, high);
    }
    if let Some(follower) = ready.snapshot_wanted {
        snapshots::offer_to(host, group, follower);
    }
    if partition.borrow().log.borrow().must_rewind() {
        rewind::begin(host, group);
    }
}

fn persist_entries(
    store: &Store,
    partition: &PartitionRef,
    entries: Few<LogEntry>,
    urgency: Urgency,
) -> Result<(), AppendError> {
    let mut partition = partition.borrow_mut();
    for entry in entries {
        // A leader's proposals are already in its log. Entries that Raft generates itself first appear here.
        if partition.log.borrow().term_at(entry.index) != Some(entry.term) {
            if entry.kind == EntryKind::Batch {
                partition.note_work(entry.data.len());
            }
            store.try_persist_entry(partition.group, entry, urgency)?;
        }
    }
    if urgency == Urgency::Now {
        store.hurry(&partition.log);
    }
    Ok(())
}

/// Restarts a replica whose leader sent an entry that the log refuses. Raft has accepted the entry in memory, but its
/// acknowledgement waits for the write and is discarded with the group.
fn reject_entries(host: &impl ReplicaHost, group: GroupId, hard_state: Option<HardState>, error: &AppendError) {
    match (error, host.store().log(group)) {
        // The replica rewinds before it opens again.
        (AppendError::AwaitsRewind { rewind, .. }, Some(log)) => drop(log.borrow_mut().commit(*rewind)),
        _ => tracing::error!(%group, %error, "the leader sent an invalid entry; its replica may be damaged"),
    }
    if let (Some(state), Some(log)) = (hard_state, host.store().log(group)) {
        // The entries before the invalid one may be of the new term.
        let commit = log.borrow().commit_index();
        host.store().persist_hard_state(group, HardState { commit, ..state });
    }
    lifecycle::close(host, group);
    host.replicas().restarts.borrow_mut().insert(group);
}

fn change_role(host: &impl ReplicaHost, partition: &PartitionRef, role: &RoleChange) {
    let group = partition.borrow().group;
    let has_resigned = partition.borrow_mut().role_changed(role);
    if group != GroupId::CONTROLLER && (has_resigned || role.is_leader()) {
        in_sync::check(host, group);
        members::note(host, group);
        host.notify(group, Event::NoticeChanged);
    }
    host.notify(group, Event::RoleChanged(role));
    host.replicas().progress.raise();
}

fn apply(host: &impl ReplicaHost, partition: &PartitionRef, committed: &[LogEntry]) {
    let (group, began_to_serve) = {
        let mut partition = partition.borrow_mut();
        let served = partition.serves();
        partition.apply(committed);
        (partition.group, !served && partition.serves())
    };
    host.replicas().progress.raise();
    evict_if_throttled(host, group);
    if began_to_serve {
        super::forks::note(host, group);
    }
    host.notify(group, Event::Applied { committed, began_to_serve });
}

/// Raft sends the entries in its memory without asking. A throttled leader therefore keeps no committed entries there,
/// so that a lagging follower gets them through [`read_for_follower`].
pub(super) fn evict_if_throttled(host: &impl ReplicaHost, group: GroupId) {
    let replicas = host.replicas();
    let throttled = |partition: &mut crate::partition::Partition| {
        partition.is_leader_throttled().then(|| partition.log.borrow().commit_index())
    };
    if let Some(commit) = replicas.with(group, throttled).flatten() {
        replicas.raft.borrow_mut().evict(group, commit);
    }
}

fn change_members(host: &impl ReplicaHost, partition: &PartitionRef, changes: &[(RaftIndex, Membership)]) {
    let group = partition.borrow().group;
    for (from, members) in changes {
        host.store().persist_members(group, *from, members.encode());
        partition.borrow_mut().set_members(members);
    }
    members::note(host, group);
    if group != GroupId::CONTROLLER {
        in_sync::check(host, group);
    }
    let is_leaderless = host.replicas().raft.borrow().status(group).is_some_and(|status| status.leader.is_none());
    if is_leaderless && lifecycle::is_sole_voter(host, group) {
        lifecycle::campaign(host, group);
    }
    host.replicas().progress.raise();
}

/// Reads entries that a follower needs and that have left Raft's memory.
fn read_for_follower(host: &impl ReplicaHost, group: GroupId, low: RaftIndex, high: RaftIndex) {
    let (Some(log), Some(partition)) = (host.store().log(group), host.replicas().get(group)) else { return };
    let task_host = host.clone();
    host.spawn(async move {
        let (host, replicas) = (&task_host, task_host.replicas());
        let (entries, _permit) = if is_needed_only_on_full_nodes(host, group, low) {
            // They would drop the batches after those had taken the recovery rate of all other followers.
            (log.borrow().entries_before_batch(low, high), None)
        } else {
            read_at_rate(host, &partition, &log, low..high).await
        };
        // The replica may have been replaced by one of another incarnation, whose indexes mean other entries.
        if replicas.get(group).is_none_or(|open| !std::rc::Rc::ptr_eq(&open, &partition)) {
            return;
        }
        let (first, mut raft) = (log.borrow().first_index(), replicas.raft.borrow_mut());
        if low < first {
            // Retention or compaction removed the entries, so the follower needs a snapshot.
            raft.compact(group, first.previous());
        }
        raft.entries_read(group, low, entries);
        replicas.turn.raise();
    });
}

async fn read_at_rate(
    host: &impl ReplicaHost,
    partition: &PartitionRef,
    log: &LogRef,
    wanted: Range<RaftIndex>,
) -> (Vec<LogEntry>, Option<Permit>) {
    let group = partition.borrow().group;
    let in_sync = partition.borrow().in_sync();
    let are_in_sync = followers_without(host, group, wanted.start).iter().all(|node| in_sync.contains(&node.0));
    let receiver = if are_in_sync { Receiver::InSync } else { Receiver::Lagging };

    // A read returns at least one batch.
    let size_bytes = FOLLOWER_READ_BYTES.max(partition.borrow().config.max_message_bytes);
    let read = read_entries(log, wanted.start, wanted.end, FOLLOWER_READ_BYTES);
    let (entries, permit) = peer_reads::reserved(host, group, receiver, size_bytes, read).await;
    let entries = entries.unwrap_or_else(|error| {
        tracing::error!(%group, %error, "entries for a follower cannot be read");
        Vec::new()
    });

    if receiver == Receiver::Lagging {
        host.throttle(Transfer::Sending, group, entries.iter().map(|entry| entry.data.len()).sum()).await;
    }
    (entries, permit)
}

/// False if the partition cannot do without those nodes, because the metadata may be out of date.
fn is_needed_only_on_full_nodes(host: &impl ReplicaHost, group: GroupId, index: RaftIndex) -> bool {
    let image = host.metadata();
    let followers = followers_without(host, group, index);
    let are_full = !followers.is_empty() && followers.iter().all(|node| image.is_full(*node));

    are_full
        && group != GroupId::CONTROLLER
        && host.replicas().with(group, |partition| partition.has_enough_in_sync()) == Some(true)
        && !image.needs_full_replica_to_move(group, &|node| host.is_node_up(node))
}

/// The live followers that lack an entry.
fn followers_without(host: &impl ReplicaHost, group: GroupId, index: RaftIndex) -> Vec<NodeId> {
    let matched = host.replicas().raft.borrow().matched(group);
    let behind = matched.into_iter().filter(|(_, matched)| *matched < index).filter_map(|(id, _)| node_id(id));
    behind.filter(|node| *node != host.replicas().node && host.is_node_up(*node)).collect()
}
