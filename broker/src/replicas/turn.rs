//! A turn processes the pending work of all of a core's Raft groups together, so that they share one WAL write.

use std::cell::RefCell;
use std::rc::Rc;

use thalweg_raft::{GroupSnapshot, MultiRaft, PeerMessage, ReadyNumber, RoleChange};
use thalweg_raft_types::{GroupId, LogEntry, RaftIndex};
use thalweg_storage::store::Store;
use thalweg_storage::types::WalSequence;

use crate::cores::Core;
use crate::partition::{Completion, Driver, PartitionRef, act};

impl Core {
    /// Proposes a stamped batch to a group, and requests a turn.
    pub fn propose(
        &self,
        group: GroupId,
        batch: bytes::Bytes,
    ) -> Result<(thalweg_raft_types::RaftIndex, thalweg_raft_types::Term), thalweg_raft::ProposeError> {
        let proposed = self.replicas.raft.borrow_mut().propose(group, batch)?;
        self.replicas.turn.raise();
        Ok(proposed)
    }

    /// Runs a turn whenever one is requested. Yields first, so that other runnable tasks can add their batches.
    pub(crate) async fn run_turns(self: Rc<Self>) {
        let mut seen = 0;
        loop {
            seen = self.replicas.turn.wait(seen).await;
            thalweg_reactor::yield_now().await;
            self.take_turn();
        }
    }

    /// Processes the groups' Readies until none is left, then flushes the WAL.
    pub(crate) fn take_turn(self: &Rc<Self>) {
        self.note_unreachable();
        loop {
            self.note_persisted();
            let readies = self.replicas.raft.borrow_mut().take_ready();
            if readies.is_empty() {
                break;
            }
            for ready in readies {
                act(self, ready);
            }
        }
        self.store.wal().flush();
        // Send now, so that the followers write in parallel with the leader.
        self.peers.flush();
    }

    /// Reports lost messages to Raft, which then sends those peers one message at a time until they respond.
    fn note_unreachable(&self) {
        let unreachable = self.peers.take_unreachable(|| self.replicas.raft.borrow().groups().collect());
        for (group, peer) in unreachable {
            self.replicas.raft.borrow_mut().unreachable(group, peer);
        }
    }

    /// Reports durable Readies to their groups, in order. A Ready of the current turn may already be durable, because a
    /// batch's write starts when it is proposed.
    fn note_persisted(&self) {
        let durable = self.store.wal().durable();
        self.complete_timed_writes(durable);
        loop {
            let next = match self.replicas.unpersisted.borrow().front() {
                Some((sequence, group, number)) if *sequence <= durable => (*group, *number),
                _ => break,
            };
            self.replicas.unpersisted.borrow_mut().pop_front();
            self.replicas.raft.borrow_mut().persisted(next.0, next.1);
            // The leader's own copy may be the last one that acks=all waits for.
            self.note_matched(next.0);
            self.with_partition(next.0, |partition| partition.note_written(durable));
        }
    }

    /// Records when the entries appended so far become durable.
    pub(crate) fn time_write(&self) -> Completion {
        let (completion, wal) = (Completion::default(), self.store.wal());
        self.replicas.timed_writes.borrow_mut().push_back((wal.last_required(), completion.stamp()));
        // A duplicate batch needs no write.
        self.complete_timed_writes(wal.durable());
        completion
    }

    fn complete_timed_writes(&self, durable: WalSequence) {
        let mut writes = self.replicas.timed_writes.borrow_mut();
        while writes.front().is_some_and(|(sequence, _)| *sequence <= durable) {
            writes.pop_front();
        }
    }

    /// Runs a turn whenever a WAL write becomes durable.
    pub(crate) async fn run_persisted(self: Rc<Self>) {
        let mut seen = self.store.wal().durable();
        loop {
            seen = match self.store.wal().wait_durable(seen).await {
                Ok(durable) => durable,
                Err(_) if self.shared.is_stopping() => return,
                Err(error) => self.storage_failed(&error),
            };
            self.note_persisted();
            if self.has_room() {
                self.replicas.written.raise();
            }
            // Raft also drops the entries that are in segments and that no cache needs.
            for (group, up_to) in self.store.take_evictable() {
                self.replicas.raft.borrow_mut().evict(group, up_to);
            }
            self.take_turn();
        }
    }

    /// Raft's clock.
    pub(crate) async fn run_ticks(self: Rc<Self>) {
        loop {
            thalweg_reactor::sleep(thalweg_model::limits::RAFT_TICK_INTERVAL).await;
            if self.replicas.raft.borrow_mut().tick() {
                self.replicas.turn.raise();
            }
        }
    }
}

impl Driver for Rc<Core> {
    fn raft(&self) -> &RefCell<MultiRaft> {
        &self.replicas.raft
    }

    fn store(&self) -> &Store {
        &self.store
    }

    fn replica(&self, group: GroupId) -> Option<PartitionRef> {
        self.partition(group)
    }

    fn send(&self, group: GroupId, message: PeerMessage) {
        if message.snapshot.is_some() {
            self.await_snapshot(group, message.to);
        }
        self.peers.send(group, message);
    }

    fn install_snapshot(&self, group: GroupId, snapshot: &GroupSnapshot) {
        Core::install_snapshot(self, group, snapshot);
    }

    fn resigned(&self, group: GroupId) {
        if group != crate::controller::GROUP {
            self.leader_changed(group);
        }
    }

    fn role_changed(&self, group: GroupId, role: &RoleChange) {
        self.recorder.note_role(role);
        self.follow_role(group, role);
        self.replicas.progress.raise();
    }

    fn await_persisted(&self, sequence: WalSequence, group: GroupId, number: ReadyNumber) {
        self.replicas.unpersisted.borrow_mut().push_back((sequence, group, number));
    }

    fn applied(&self, group: GroupId, committed: &[LogEntry], began_to_serve: bool) {
        self.replicas.progress.raise();
        self.advance_log_start(group);
        if began_to_serve {
            self.host_transactions_of(group);
        }
        if self.partition(group).is_some()
            && let Some(controller) = self.controller.as_ref().filter(|_| group == crate::controller::GROUP)
        {
            controller.apply(committed);
        }
    }

    fn members_changed(&self, group: GroupId) {
        self.note_members(group);
        self.refresh_in_sync(group);
        self.replicas.progress.raise();
    }

    fn read_for_follower(&self, group: GroupId, low: RaftIndex, high: RaftIndex) {
        Core::read_for_follower(self, group, low, high);
    }

    fn offer_snapshot(&self, group: GroupId, follower: u64) {
        Core::offer_snapshot(self, group, follower);
    }
}
