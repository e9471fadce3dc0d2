//! Checks of quiescence: an idle group quiesces, its members are then up to date, and failures wake them.

use std::collections::BTreeSet;

use thalweg_raft::{PeerMessage, PeerMessageKind, Role};
use thalweg_raft_types::RaftIndex;

use crate::fault::Fault;
use crate::harness::{Cluster, GROUP, assert_holds};
use crate::pulses::PeerEvent;
use crate::simulation::Run;

/// The limit on rounds of ticks for an undisturbed cluster to quiesce, or to elect a leader.
const ROUNDS_MAX: usize = 200;

impl Cluster {
    /// Ticks a node: it reports silent peers as down, sends its pulses and ticks Raft.
    pub(crate) fn tick(&mut self, id: u64) {
        let Some(node) = self.nodes.get_mut(&id).filter(|node| node.raft.is_some()) else { return };
        let (incarnation, silent, is_quiescent_unchecked) =
            (node.incarnation, node.detector.tick(), node.is_quiescent_unchecked);
        for down in silent {
            self.report_down(id, down);
        }
        let others: Vec<u64> = self.nodes.keys().copied().filter(|other| *other != id).collect();
        for other in others {
            if !self.cut.contains(&(id, other)) {
                self.pulse(id, incarnation, other);
            }
        }
        if !is_quiescent_unchecked {
            self.with(id, |raft| raft.tick());
        }
    }

    pub(crate) fn report_down(&mut self, id: u64, down: u64) {
        if let Some(node) = self.nodes.get_mut(&id) {
            node.detector.mark_down(down);
            node.is_quiescent_unchecked = false;
        }
        if self.fault != Fault::UnreportedFailure {
            self.with(id, |raft| raft.node_down(down));
        }
    }

    fn pulse(&mut self, from: u64, incarnation: u64, to: u64) {
        let Some(node) = self.nodes.get_mut(&to).filter(|node| node.raft.is_some()) else { return };
        let Some(event) = node.detector.record_pulse(from, incarnation) else { return };
        node.is_quiescent_unchecked = false;
        let is_reported = self.fault != Fault::UnreportedRestart;
        self.with(to, |raft| {
            if event == PeerEvent::Restarted && is_reported {
                raft.node_down(from);
            }
            raft.node_up(from);
        });
    }

    /// [`Fault::UncheckedQuiesce`]: a follower confirms a request for quiescence without checking its commit index.
    /// Returns whether it did.
    pub(crate) fn quiesce_unchecked(&mut self, message: &PeerMessage) -> bool {
        let is_request = message.kind == PeerMessageKind::Heartbeat && message.index != RaftIndex::ZERO;
        let is_follower = |it: &thalweg_raft::GroupStatus| {
            it.term == message.term && it.leader == Some(message.from) && it.last >= message.commit
        };
        if !is_request || !self.status(message.to).as_ref().is_some_and(is_follower) {
            return false;
        }
        if let Some(node) = self.nodes.get_mut(&message.to) {
            node.is_quiescent_unchecked = true;
        }
        let response = PeerMessage {
            kind: PeerMessageKind::HeartbeatResponse,
            from: message.to,
            to: message.from,
            ..message.clone()
        };
        self.send(message.to, &response);
        true
    }

    fn is_quiescent(&self, id: u64) -> bool {
        let node = &self.nodes[&id];
        node.is_quiescent_unchecked || node.raft.as_ref().is_some_and(|raft| raft.is_quiescent(GROUP))
    }

    /// Checks that each quiescent member under a quiescent leader knows the whole log to be committed, unless the leader
    /// takes its node for down.
    pub(crate) fn check_quiescence(&mut self) {
        let Some(leader) = self.leader().filter(|leader| self.is_quiescent(*leader)) else { return };
        let Some(leader_status) = self.status(leader) else { return };
        let members = self.nodes[&leader].raft.as_ref().and_then(|raft| raft.membership(GROUP)).unwrap_or_default();
        let live = self.nodes.keys().copied().filter(|id| *id == leader || self.nodes[&leader].detector.is_up(*id));
        let quiescent: Vec<u64> = live.filter(|id| self.is_quiescent(*id)).collect();
        for id in quiescent.into_iter().filter(|id| members.voters.contains(id) || members.learners.contains(id)) {
            let Some(status) = self.status(id).filter(|it| it.term == leader_status.term) else { continue };
            assert_holds(self.checker.check_quiescent(id, status.commit, leader_status.last));
        }
        self.coverage.quiescent_steps += 1;
    }
}

impl Run {
    /// Lets the group quiesce, injects one failure, and requires it to recover and quiesce again. Runs after
    /// [`Run::heal`].
    pub(crate) fn test_quiescence(&mut self) {
        let members = self.stop_former_members();
        self.await_quiescence(&members);
        let leader = self.cluster.leader().unwrap();
        let followers: Vec<u64> = members.iter().copied().filter(|id| *id != leader).collect();
        let voters = self.cluster.with(leader, |raft| raft.membership(GROUP)).flatten().unwrap().voters;
        if followers.is_empty() {
            return;
        }
        let follower = followers[self.random.below(followers.len())];
        let others: Vec<(u64, u64)> = followers.iter().map(|other| (leader, *other)).collect();
        let one_way: BTreeSet<(u64, u64)> = match self.random.chance(50) {
            true => others.into_iter().collect(),
            false => others.into_iter().map(|(a, b)| (b, a)).collect(),
        };
        match self.random.below(5) {
            // The leader's node crashes, restarts without its replica, or loses its links in one direction. The other
            // voters must elect a leader.
            0 if voters.len() > 2 => {
                self.cluster.crash(leader, 0);
                self.await_other_leader(leader);
            }
            1 if voters.len() > 2 => {
                self.cluster.crash(leader, 0);
                self.cluster.restart(leader);
                self.cluster.with(leader, |raft| raft.close(GROUP));
                self.await_other_leader(leader);
            }
            2 if voters.len() > 2 => {
                self.cluster.cut = one_way;
                self.await_other_leader(leader);
                self.cluster.cut.clear();
            }
            // The leader's replica is closed, and its node stays up.
            3 if voters.len() > 2 => {
                self.cluster.with(leader, |raft| raft.close(GROUP));
                self.await_other_leader(leader);
            }
            // A follower restarts and loses its pending writes. The others may quiesce without it first.
            _ => {
                self.cluster.crash(follower, 0);
                if voters.len() > 2 && self.random.chance(50) {
                    (0..30).for_each(|_| self.round());
                    let others: Vec<u64> = members.iter().copied().filter(|id| *id != follower).collect();
                    self.await_quiescence(&others);
                }
                self.cluster.restart(follower);
            }
        }
        for id in &members {
            let is_open = self.cluster.status(*id).is_some();
            if !is_open {
                self.cluster.crash(*id, 0);
                self.cluster.restart(*id);
            }
        }
        self.await_quiescence(&members);
    }

    /// Waits for any membership change to finish, and stops the nodes that are no longer members. Returns the members.
    fn stop_former_members(&mut self) -> Vec<u64> {
        // A split vote may leave the group without a leader at the end of a batch of rounds.
        for _ in 0..5 {
            (0..30).for_each(|_| self.round());
            if self.cluster.leader().is_some() {
                break;
            }
        }
        let leader = self.cluster.leader().unwrap();
        let members = self.cluster.with(leader, |raft| raft.membership(GROUP)).flatten().unwrap();
        assert!(members.voters_outgoing.is_empty(), "the group does not leave its joint configuration: {members:?}");
        let members: Vec<u64> = members.voters.iter().chain(&members.learners).copied().collect();
        let all: Vec<u64> = self.cluster.nodes.keys().copied().collect();
        for id in all.into_iter().filter(|id| !members.contains(id)) {
            self.cluster.crash(id, 0);
        }
        members
    }

    fn round(&mut self) {
        let ids: Vec<u64> = self.cluster.nodes.keys().copied().collect();
        ids.iter().for_each(|id| self.cluster.tick(*id));
        self.cluster.stabilize();
        self.cluster.check_quiescence();
    }

    fn await_quiescence(&mut self, members: &[u64]) {
        let all_quiescent = |run: &Self| {
            members.iter().all(|id| {
                let node = &run.cluster.nodes[id];
                node.is_quiescent_unchecked || node.raft.as_ref().is_some_and(|raft| raft.ticking_count() == 0)
            })
        };
        for _ in 0..ROUNDS_MAX {
            self.round();
            if all_quiescent(self) && self.cluster.leader().is_some() {
                return self.assert_stays_quiescent(members);
            }
        }
        members.iter().for_each(|id| println!("{id}: {:?}", self.cluster.status(*id)));
        assert_holds(Err("an idle group does not quiesce".to_owned()));
    }

    /// Asserts that all members are up to date, and that no further message is sent.
    fn assert_stays_quiescent(&mut self, members: &[u64]) {
        let leader = self.cluster.leader().unwrap();
        let leader_status = self.cluster.status(leader).unwrap();
        for id in members {
            let status = self.cluster.status(*id).unwrap();
            assert!(
                status.role == Role::Leader || status.leader == Some(leader),
                "{id} is quiescent without following the leader"
            );
            assert_holds(self.cluster.checker.check_quiescent(*id, status.commit, leader_status.last));
        }
        let sent = self.cluster.sent;
        (0..30).for_each(|_| self.round());
        assert_eq!(self.cluster.sent, sent, "a quiescent group sent a message");
    }

    fn await_other_leader(&mut self, before: u64) {
        for _ in 0..ROUNDS_MAX {
            self.round();
            let leads =
                |id: &&u64| **id != before && self.cluster.status(**id).is_some_and(|it| it.role == Role::Leader);
            if self.cluster.nodes.keys().any(|id| leads(&id)) {
                return;
            }
        }
        assert_holds(Err(format!("quiescent followers do not replace their lost leader {before}")));
    }
}
