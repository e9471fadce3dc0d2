//! Processes a Raft group's ready state, in the order that the driving contract in `raft/src/lib.rs` requires.

use std::cell::RefCell;

use thalweg_raft::{
    GroupReady, GroupSnapshot, MembershipChange, MultiRaft, PeerMessage, ProposeError, ReadyNumber, RoleChange,
};
use thalweg_raft_types::{EntryKind, GroupId, LogEntry, RaftIndex};
use thalweg_storage::store::Store;
use thalweg_storage::types::WalSequence;

use super::PartitionRef;

/// The driver of a core's Raft groups: a broker's core or a simulated host. The partition handles each event before the
/// driver is notified.
pub trait Driver {
    fn raft(&self) -> &RefCell<MultiRaft>;
    fn store(&self) -> &Store;
    fn replica(&self, group: GroupId) -> Option<PartitionRef>;
    fn send(&self, group: GroupId, message: PeerMessage);
    fn install_snapshot(&self, group: GroupId, snapshot: &GroupSnapshot);
    fn role_changed(&self, group: GroupId, role: &RoleChange);
    /// This replica stepped down without a successor. Peers keep directing clients here until they are notified.
    fn resigned(&self, _group: GroupId) {}
    /// Arranges for Raft to be notified once the WAL is durable up to `sequence`.
    fn await_persisted(&self, sequence: WalSequence, group: GroupId, number: ReadyNumber);
    fn applied(&self, group: GroupId, committed: &[LogEntry], began_to_serve: bool);
    fn members_changed(&self, group: GroupId);
    fn read_for_follower(&self, group: GroupId, low: RaftIndex, high: RaftIndex);
    fn offer_snapshot(&self, group: GroupId, follower: u64);
}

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

/// Truncates an append message before the first batch that a damaged log could not read back.
fn without_unread(store: &Store, group: GroupId, mut message: PeerMessage) -> PeerMessage {
    if !message.entries.is_empty()
        && let Some(log) = store.log(group)
        && let Some(first) = message.entries.iter().position(|entry| log.borrow().unread(entry.index).is_some())
    {
        message.entries.truncate(first);
    }
    message
}

/// Persists, sends and applies the contents of `ready`.
pub fn act(driver: &impl Driver, ready: GroupReady) {
    let GroupReady {
        group,
        number,
        role,
        entries,
        hard_state,
        commit_only,
        must_persist,
        messages,
        committed,
        membership,
        read_entries,
        snapshot,
        snapshot_wanted,
    } = ready;
    let (store, partition) = (driver.store(), driver.replica(group));
    messages.into_iter().for_each(|message| driver.send(group, without_unread(store, group, message)));
    if let Some(snapshot) = snapshot {
        driver.install_snapshot(group, &snapshot);
    }
    let log = store.log(group);
    for entry in entries {
        // A leader's proposals are already in its log. Entries that Raft generates itself first appear here.
        let held = log.as_ref().is_some_and(|log| log.borrow().term_at(entry.index) == Some(entry.term));
        if !held {
            partition.iter().for_each(|partition| partition.borrow_mut().note_work(entry.data.len()));
            store.persist_entry(group, entry);
        }
    }
    // The role changes after the entries are stored, because a new leader appends at the resulting log end.
    if let Some(role) = role {
        if partition.as_ref().is_some_and(|partition| partition.borrow_mut().role_changed(&role)) {
            driver.resigned(group);
        }
        driver.role_changed(group, &role);
    }
    match hard_state {
        Some(state) if commit_only => store.note_commit(group, state),
        Some(state) => {
            store.persist_hard_state(group, state);
        }
        None => {}
    }
    if must_persist {
        driver.await_persisted(store.wal().last_required(), group, number);
    } else {
        driver.raft().borrow_mut().persisted(group, number);
    }
    if !committed.is_empty() {
        let began_to_serve = partition.as_ref().is_some_and(|partition| {
            let mut partition = partition.borrow_mut();
            let served = partition.serves();
            partition.apply(&committed);
            !served && partition.serves()
        });
        driver.applied(group, &committed, began_to_serve);
    }
    for (from, members) in &membership {
        store.persist_members(group, *from, members.encode());
        if let Some(partition) = &partition {
            partition.borrow_mut().set_members(members);
        }
        driver.members_changed(group);
    }
    if let Some((low, high)) = read_entries {
        driver.read_for_follower(group, low, high);
    }
    if let Some(follower) = snapshot_wanted {
        driver.offer_snapshot(group, follower);
    }
}
