//! Applies Raft's role changes and commits to a partition.

use thalweg_model::metadata::Leader;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::{KafkaOffset, LeaderEpoch};
use thalweg_raft::{RoleChange, node_id};
use thalweg_raft_types::{GroupId, LogEntry, RaftIndex, Term};

use super::in_sync::Replication;
use super::{Ack, Partition, Role};

impl Partition {
    /// Applies a change of this replica's role or of the group's leader.
    ///
    /// Returns true if this replica stepped down and no successor is known.
    pub fn role_changed(&mut self, change: &RoleChange) -> bool {
        if change.is_leader() {
            self.replication = Replication::of(self.replicas.len());
            self.elected_at = Some(self.log.borrow().exact_instant());
        }
        self.verifications.forget();
        self.forget_cached();
        self.log.borrow_mut().is_led_here = change.is_leader();
        let led_in = self.leads().then(|| self.leader_epoch());
        self.role = if change.is_leader() { Role::Elected(change.term) } else { Role::Follower };
        if self.role == Role::Follower {
            self.fail_acks(ErrorCode::NotLeaderOrFollower);
        }
        let epoch = change.term.leader_epoch();
        let node = change.leader.and_then(node_id);
        self.leader = Leader { node: node.filter(|_| change.term > Term::ZERO), epoch };
        self.resigned = led_in.or(self.resigned).filter(|_| self.leader.node.is_none());
        self.publish_leader();
        self.wake_watchers();
        led_in.is_some() && self.resigned.is_some()
    }

    /// The epoch in which this replica last led, until a successor is known.
    pub fn resigned(&self) -> Option<LeaderEpoch> {
        self.resigned
    }

    /// Publishes this replica's view of the leader to all cores.
    pub(super) fn publish_leader(&self) {
        match self.leader.node {
            Some(_) => drop(self.leadership.learn(self.leader)),
            // The previous leader stopped responding, and an election is running.
            None => {
                if let Some(lost) = self.leadership.leader().node {
                    self.leadership.lose(lost);
                }
            }
        }
        if self.leader.node == Some(self.node) && self.replicas.len() == 1 {
            self.leadership.set_in_sync(&self.replicas);
        }
    }

    /// Resolves the acks of committed entries, in append order.
    pub(super) fn answer_acks(&mut self) {
        while let Some(fate) = self.acks.front().and_then(|ack| self.fate(ack)) {
            if let Some(ack) = self.acks.pop_front() {
                // The connection may be gone.
                let _ = ack.sender.send(fate);
            }
        }
    }

    /// Resolves the writes that wait for this replica's drive. `persisted` gives the last entry that is durable here.
    pub fn note_written(&mut self, persisted: impl FnOnce() -> RaftIndex) {
        let persisted = if self.written_acks.is_empty() { return } else { persisted() };
        let written = self.written_acks.drain(..self.written_acks.partition_point(|ack| ack.index <= persisted));
        // The connection may be gone.
        written.filter_map(|ack| ack.sender).for_each(|sender| _ = sender.send(Ok(())));
    }

    /// The result of an ack, or `None` while it is pending. `min.insync.replicas` may require more than a majority.
    pub(super) fn fate(&self, ack: &Ack) -> Option<Result<(), ErrorCode>> {
        if ack.end > if ack.index.is_some() { self.high_watermark() } else { self.committed_offset() } {
            return None;
        }
        match ack.index {
            Some(index) if self.asks_for_more_than_majority() && index > self.replication.replicated => {
                let too_few = self.replication.available < self.config.min_insync_replicas;
                too_few.then_some(Err(ErrorCode::NotEnoughReplicasAfterAppend))
            }
            _ => Some(Ok(())),
        }
    }

    /// Advances the high watermark over committed entries, resolves their acks and wakes waiting fetches.
    pub fn apply(&mut self, committed: &[LogEntry]) {
        let Some(last) = committed.last() else { return };
        self.commit_with(|partition| {
            partition.log.borrow_mut().commit(last.index);
            if partition.role == Role::Elected(last.term) {
                partition.role = Role::Leader(last.term);
            }
        });
    }

    /// Acknowledges and serves the batches that a majority has without this leader, whose own write is still in flight
    /// (docs/internals/adr/0085). Returns false if `commit` is no news.
    pub fn apply_early(&mut self, commit: RaftIndex) -> bool {
        // A mirror has no producer that waits for a batch. The controller applies its entries from Raft.
        let has_clients = self.serves() && !self.is_mirror() && self.group != GroupId::CONTROLLER;
        if !has_clients || commit <= self.log.borrow().last_committed() {
            return false;
        }
        self.commit_with(|partition| partition.log.borrow_mut().commit_early(commit));

        // acks=1 must not wait longer than acks=all.
        let committed = self.log.borrow().last_committed();
        let answered = self.written_acks.iter_mut().take_while(|ack| ack.index <= committed);
        answered.filter_map(|ack| ack.sender.take()).for_each(|sender| _ = sender.send(Ok(())));
        true
    }

    fn commit_with(&mut self, commit: impl FnOnce(&mut Self)) {
        let (before, committed_before) = (self.high_watermark(), self.committed_offset());
        commit(self);
        self.expose();
        self.follow_high_watermark(before);
        if committed_before < before && committed_before < self.committed_offset() {
            // Share fetches and links wait for the commit of exposed batches.
            self.wake_watchers();
        }
    }

    pub(super) fn follow_high_watermark(&mut self, before: KafkaOffset) {
        let high_watermark = self.high_watermark();
        assert!(before <= high_watermark, "the high watermark of group {} went back", self.group);
        self.answer_acks();
        if high_watermark > before {
            self.wake_watchers();
        }
    }
}
