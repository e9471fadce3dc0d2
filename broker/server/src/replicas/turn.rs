//! A turn processes the pending work of all of a core's Raft groups together, so that they share one WAL write.

use std::pin::pin;

use futures::future::{Either, select};
use thalweg_raft_types::GroupId;
use thalweg_replica::partition::Completion;
use thalweg_replica::replication::ready;
use thalweg_storage::types::WalSequence;

use crate::cores::Core;

/// A short turn ends after about this many Readies, which take a few milliseconds.
const SHORT_TURN_READIES: usize = 512;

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

    /// Runs a turn whenever one is requested. The other runnable tasks come first, and can add their batches.
    pub(crate) async fn run_turns(self) {
        let mut seen = 0;
        loop {
            if self.replicas.turn.count() > seen {
                thalweg_reactor::yield_now().await;
            }
            seen = self.replicas.turn.wait(seen).await;
            self.take_short_turn();
        }
    }

    /// Processes the groups' Readies until none is left, then flushes the WAL.
    pub(crate) fn take_turn(&self) {
        self.take_turn_of(usize::MAX);
    }

    /// Like [`Self::take_turn`], and leaves the rest to a further turn.
    pub(crate) fn take_short_turn(&self) {
        self.take_turn_of(SHORT_TURN_READIES);
    }

    fn take_turn_of(&self, readies_max: usize) {
        self.note_unreachable(readies_max);
        let mut taken = 0;
        loop {
            let has_more_persisted = self.note_persisted();
            let count = self.act_on_readies((readies_max - taken).min(SHORT_TURN_READIES));
            if count == 0 && !has_more_persisted {
                break;
            }

            taken += count;
            if taken >= readies_max {
                self.replicas.turn.raise();
                break;
            }
        }
        self.store.wal().flush();
        // Send now, so that the followers write in parallel with the leader.
        self.peers.flush();
    }

    /// Returns their number. Each group's state is still in the CPU's cache when its Ready is processed.
    fn act_on_readies(&self, count_max: usize) -> usize {
        for count in 0..count_max {
            let Some(ready) = self.replicas.raft.borrow_mut().next_ready() else { return count };
            ready::act(self, ready);
        }
        count_max
    }

    /// Reports lost messages to Raft, which then sends those peers one message at a time until they respond.
    fn note_unreachable(&self, count_max: usize) {
        let unreachable = self.peers.take_unreachable(count_max, || self.replicas.raft.borrow().groups().collect());
        if unreachable.len() == count_max {
            self.replicas.turn.raise();
        }
        for (group, peer) in unreachable {
            self.replicas.raft.borrow_mut().unreachable(group, peer);
        }
    }

    /// Reports durable Readies to their groups, in order. A Ready of the current turn may already be durable, because a
    /// batch's write starts when it is proposed. Returns whether more may be left.
    fn note_persisted(&self) -> bool {
        let durable = self.store.wal().durable();
        self.complete_timed_writes(durable);
        ready::note_persisted(self, durable)
    }

    /// Records in `completion` when the WAL's records so far become durable.
    pub(crate) fn time_write(&self, completion: &Completion) {
        let wal = self.store.wal();
        self.replicas.timed_writes.borrow_mut().push_back((wal.last_required(), completion.stamp()));
        // The write may have ended already.
        self.complete_timed_writes(wal.durable());
    }

    fn complete_timed_writes(&self, durable: WalSequence) {
        let mut writes = self.replicas.timed_writes.borrow_mut();
        while writes.front().is_some_and(|(sequence, _)| *sequence <= durable) {
            writes.pop_front();
        }
    }

    /// Runs a turn whenever a write of the WAL, a direct append or a flush has finished.
    pub(crate) async fn run_persisted(self) {
        let mut seen = self.store.wal().durable();
        loop {
            let durable = match select(pin!(self.store.wal().wait_durable(seen)), pin!(self.store.changed())).await {
                Either::Left((durable, _)) => durable,
                Either::Right(_) => Ok(seen),
            };
            seen = match durable {
                Ok(durable) => durable,
                Err(_) if self.shared.is_stopping() => return,
                Err(error) => self.storage_failed(&error),
            };
            self.note_persisted();
            self.replicas.admission.check(&self.store);
            // Raft also drops the entries that are in segments and that no cache needs.
            for (group, up_to) in self.store.take_evictable() {
                self.replicas.raft.borrow_mut().evict(group, up_to);
            }
            self.take_short_turn();
        }
    }

    /// Raft's clock. It takes its own turns, so that heartbeats do not wait behind clients.
    pub(crate) async fn run_ticks(self) {
        loop {
            thalweg_reactor::sleep(thalweg_model::limits::RAFT_TICK_INTERVAL).await;
            let ticking = self.replicas.raft.borrow().ticking();
            for groups in ticking.chunks(SHORT_TURN_READIES) {
                self.replicas.raft.borrow_mut().tick_groups(groups);
                self.take_short_turn();
                thalweg_reactor::yield_if_due().await;
            }
        }
    }
}
