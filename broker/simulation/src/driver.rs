//! What the broker's own code asks of a core: here over a simulated disk and network.

use std::cell::RefCell;

use bytes::Bytes;
use thalweg_broker::controller::GROUP;
use thalweg_broker::partition::{Driver, Host, PartitionRef};
use thalweg_broker::replicas::Offer;
use thalweg_raft::{GroupSnapshot, Membership, MultiRaft, PeerMessage, ProposeError, ReadyNumber, RoleChange};
use thalweg_raft_types::{GroupId, LogEntry, RaftIndex, Term};
use thalweg_storage::log::{LogPoint, read_entries};
use thalweg_storage::store::Store;
use thalweg_storage::types::WalSequence;

use super::faults::Fault;
use super::network::Said;
use super::process::SimCore;

impl Host for SimCore {
    fn propose(&self, group: GroupId, batch: Bytes) -> Result<(RaftIndex, Term), ProposeError> {
        self.raft.borrow_mut().propose(group, batch)
    }

    fn store(&self) -> &Store {
        &self.store
    }

    fn verifies_transactions(&self) -> bool {
        false
    }

    fn note_produced(&self, _group: GroupId, _bytes: u64, _records: u64) {}

    fn has_room_for_producer(&self) -> bool {
        true
    }
}

impl Driver for SimCore {
    fn raft(&self) -> &RefCell<MultiRaft> {
        &self.raft
    }

    fn store(&self) -> &Store {
        &self.store
    }

    fn replica(&self, group: GroupId) -> Option<PartitionRef> {
        self.partition(group)
    }

    fn send(&self, group: GroupId, message: PeerMessage) {
        if message.snapshot.is_some() {
            self.offers.borrow_mut().push((self.clock.get().ticks + 30, group, message.to));
        }
        if let Some(to) = thalweg_raft::node_id(message.to) {
            self.say(to, Said::Raft(group, Box::new(message)));
        }
    }

    fn install_snapshot(&self, group: GroupId, snapshot: &GroupSnapshot) {
        let Some(Offer::Beginning(next_offset)) = Offer::decode(snapshot.data.clone()) else {
            unreachable!("no other offer")
        };
        let start = LogPoint { index: snapshot.index, term: snapshot.term, next_offset };
        let log = self.store.install_snapshot(group, start, snapshot.membership.encode());
        if let Some(partition) = self.partition(group) {
            partition.borrow_mut().set_members(&snapshot.membership);
            partition.borrow_mut().begin_again(log);
        }
    }

    fn role_changed(&self, group: GroupId, role: &RoleChange) {
        if role.is_leader() {
            return self.look_at_followers(group);
        }
        self.drop_shards(group);
        if group == GROUP {
            self.controller.leadership_lost();
        }
    }

    fn await_persisted(&self, sequence: WalSequence, group: GroupId, number: ReadyNumber) {
        if self.birth.fault == Fault::SkippedFsync {
            return self.raft.borrow_mut().persisted(group, number);
        }
        self.unpersisted.borrow_mut().push_back((sequence, group, number));
    }

    fn applied(&self, group: GroupId, committed: &[LogEntry], _began_to_serve: bool) {
        // A placeholder is no batch here. Sent to another replica, it would be found there.
        let log = self.store.log(group);
        let is_read = |entry: &&LogEntry| log.as_ref().is_none_or(|log| log.borrow().unread(entry.index).is_none());
        self.committed.borrow_mut().extend(committed.iter().filter(is_read).map(|entry| (group, entry.clone())));
        self.advance_log_start(group);
        if group == GROUP {
            self.controller.apply(committed);
        }
    }

    fn members_changed(&self, group: GroupId) {
        self.look_at_followers(group);
    }

    fn read_for_follower(&self, group: GroupId, low: RaftIndex, high: RaftIndex) {
        let Some(log) = self.store.log(group) else { return };
        let core = self.clone();
        self.spawn(async move {
            let read = read_entries(&log, low, high, 1 << 14).await;
            tracing::debug!(%group, %low, %high, read = ?read.as_ref().map(Vec::len), "entries for a follower");
            let entries = read.unwrap_or_default();
            let (first, mut raft) = (log.borrow().first_index(), core.raft.borrow_mut());
            if low < first {
                raft.compact(group, first.previous());
            }
            raft.entries_read(group, low, entries);
        });
    }

    fn offer_snapshot(&self, group: GroupId, follower: u64) {
        let Some(log) = self.store.log(group).filter(|_| group != GROUP) else { return };
        let Some((start, members)) = log.borrow().beginning() else { return };
        let members = match members {
            Some((_, members)) => Membership::decode(&members).unwrap(),
            None => Membership { voters: log.borrow().descriptor().voters.clone(), ..Membership::default() },
        };
        let (mut raft, offer) = (self.raft.borrow_mut(), Offer::Beginning(start.next_offset));
        raft.compact(group, start.index);
        let offered = raft.snapshot_of_beginning(group, start.index, members, offer.encode());
        tracing::debug!(%group, follower, ?offered, "a follower is behind what there still is");
    }
}
