//! Replication between nodes: Raft messages, and the tracking of in-sync replicas.

use std::collections::HashMap;
use std::rc::Rc;
use std::time::Instant;

use thalweg_model::limits::{EARLY_MESSAGE_MAX_BYTES, EARLY_MESSAGES_MAX, FOLLOWER_READ_BYTES};
use thalweg_model::metadata::{ClusterImage, PartitionInfo};
use thalweg_protocol::admin::RefusingPartition;
use thalweg_protocol::{KafkaOffset, NodeId};
use thalweg_raft::{MultiRaft, PeerMessage, PeerMessageKind, RaftError, RoleChange, raft_id};
use thalweg_raft_types::{GroupId, RaftIndex};

use crate::cluster::lacks_room_for;
use crate::controller::GROUP;
use crate::cores::Core;
use crate::partition::{Moment, Partition};
use crate::peer::PeerState;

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
        if self.count >= EARLY_MESSAGES_MAX {
            // These messages are for groups that were never created. Raft resends any that matter.
            self.by_group.clear();
            self.count = 0;
        }
        let kept = self.by_group.entry(group).or_default();
        if kept.len() < EARLY_PER_GROUP_MAX {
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

/// Returns a peer's message if its Raft group should process it now. Buffers messages for unknown groups.
///
/// Drops the controller's vote requests until this node has applied `votes_from`, because it may have forgotten a vote.
pub fn admit(
    raft: &MultiRaft,
    early: &mut EarlyMessages,
    votes_from: RaftIndex,
    group: GroupId,
    message: PeerMessage,
) -> Result<Option<PeerMessage>, RaftError> {
    let status = raft.status(group);
    let asks_for_vote = matches!(message.kind, PeerMessageKind::Vote | PeerMessageKind::PreVote);
    if group == GROUP && asks_for_vote && status.is_none_or(|status| status.applied < votes_from) {
        return Ok(None);
    }
    if status.is_none() {
        early.keep(group, message);
        return Ok(None);
    }
    if super::snapshots::is_foreign(group, &message) {
        let from = message.from;
        return Err(RaftError::BadMessage { group, from, reason: "this version cannot install its snapshot" });
    }
    Ok(Some(message))
}

/// The match index of each voter.
pub fn copies(raft: &MultiRaft, group: GroupId) -> Vec<(u64, RaftIndex)> {
    let members = raft.membership(group).unwrap_or_default();
    let mut matched = raft.matched(group);
    matched.retain(|(id, _)| members.voters.contains(id) || members.voters_outgoing.contains(id));
    matched
}

/// Updates a partition's in-sync followers. Returns whether they changed.
pub fn look_at_followers(
    partition: &mut Partition,
    raft: &MultiRaft,
    image: &ClusterImage,
    moment: Moment<impl Fn(NodeId) -> bool>,
) -> bool {
    let info = image.partition_of_group(partition.group);
    let matched = copies(raft, partition.group);
    let Moment { now, lag_max, is_up } = moment;
    // A replica lost with its data directory is out of sync, whatever its match index.
    let is_up = |node| is_up(node) && info.is_none_or(|info| !image.is_lost(info, node));
    partition.look_at_followers(&matched, Moment { now, lag_max, is_up })
}

/// Reports a peer's new state to the Raft groups of a core.
pub fn tell_groups(raft: &mut MultiRaft, node: NodeId, state: PeerState) {
    let id = raft_id(node);
    // A restarted process leads no groups, and may have lost state.
    if !matches!(state, PeerState::Up(_)) {
        raft.node_down(id);
    }
    if state != PeerState::Down {
        raft.node_up(id);
    }
}

impl Core {
    /// Handles a peer's Raft message for a group of this core.
    ///
    /// # Errors
    /// If a correct peer would never send the message.
    pub fn receive_message(self: &Rc<Self>, group: GroupId, message: PeerMessage) -> Result<(), RaftError> {
        let votes_from = self.shared.generations.votes_from(self.shared.config.node_id);
        let admitted =
            admit(&self.replicas.raft.borrow(), &mut self.replicas.early.borrow_mut(), votes_from, group, message)?;
        let admitted = admitted.filter(|message| !lacks_room_for(&self.store, group, message));
        let held = admitted.and_then(|message| self.hold_offer(group, message));
        let Some(message) = held.and_then(|message| self.hold_append(group, message)) else { return Ok(()) };
        let acknowledges = message.kind == PeerMessageKind::AppendResponse;
        self.replicas.raft.borrow_mut().step(group, message)?;
        self.replicas.turn.raise();
        if acknowledges {
            self.note_matched(group);
        }
        Ok(())
    }

    /// Passes the match indexes to the partition if acks=all needs more replicas than a majority.
    pub(super) fn note_matched(&self, group: GroupId) {
        let asks = self.with_partition(group, |partition| partition.leads() && partition.asks_for_more_than_majority());
        if asks == Some(true) {
            let matched = copies(&self.replicas.raft.borrow(), group);
            self.with_partition(group, |partition| partition.note_matched(&matched));
        }
    }

    /// Reads entries that a follower needs and that have left memory.
    pub(super) fn read_for_follower(self: &Rc<Self>, group: GroupId, low: RaftIndex, high: RaftIndex) {
        let Some(log) = self.store.log(group) else { return };
        let core = Rc::clone(self);
        thalweg_reactor::spawn(async move {
            let read = thalweg_storage::log::read_entries(&log, low, high, FOLLOWER_READ_BYTES).await;
            let entries = read.unwrap_or_else(|error| {
                tracing::error!(%group, %error, "entries for a follower cannot be read");
                Vec::new()
            });
            if core.is_recovering(group, low) {
                core.pace_giving(group, entries.iter().map(|entry| entry.data.len()).sum()).await;
            }
            let first = log.borrow().first_index();
            let mut raft = core.replicas.raft.borrow_mut();
            if low < first {
                // Retention or compaction removed the entries, so the follower needs a snapshot.
                raft.compact(group, first.previous());
            }
            raft.entries_read(group, low, entries);
            drop(raft);
            core.replicas.turn.raise();
        })
        .detach();
    }

    /// Delivers the messages that arrived before the group was created.
    pub(super) fn deliver_early(self: &Rc<Self>, group: GroupId) {
        let early = self.replicas.early.borrow_mut().take(group);
        for message in early {
            if let Err(error) = self.receive_message(group, message) {
                tracing::warn!(%group, %error, "rejected a Raft message that arrived before its group was created");
            }
        }
    }

    /// Adopts the leader's log start offset, as soon as this replica knows the records before it to be committed.
    pub fn follow_log_start(&self, group: GroupId, log_start: KafkaOffset) {
        self.with_partition(group, |partition| partition.want_log_start(log_start));
        self.advance_log_start(group);
    }

    pub(super) fn advance_log_start(&self, group: GroupId) {
        if let Some(log_start) = self.with_partition(group, |partition| partition.log_start_to_follow()).flatten() {
            // The offset is at or below the high watermark, so it is in range.
            let _ = self.store.persist_log_start(group, log_start);
        }
    }

    /// Handles the effects of a role change outside the partition itself.
    pub(super) fn follow_role(self: &Rc<Self>, group: GroupId, role: &RoleChange) {
        if role.is_leader() {
            self.leadership.relief.raise();
        }
        if group == GROUP {
            self.leadership.balancer.wake.raise();
            if !role.is_leader()
                && let Some(controller) = &self.controller
            {
                controller.leadership_lost();
            }
            return;
        }
        if role.is_leader() {
            self.refresh_in_sync(group);
            self.leader_changed(group);
            self.note_members(group);
        } else {
            self.drop_shards(group);
        }
    }

    /// Updates the in-sync followers of a partition that this core leads.
    pub fn refresh_in_sync(&self, group: GroupId) {
        let Some(partition) = self.partition(group).filter(|partition| partition.borrow().leads()) else { return };
        let moment = Moment {
            now: Instant::now(),
            lag_max: self.shared.config.replica_lag_time_max,
            is_up: |node| self.is_up(node),
        };
        let news = look_at_followers(&mut partition.borrow_mut(), &self.replicas.raft.borrow(), &self.image(), moment);
        if news {
            self.leader_changed(group);
        }
    }

    /// Updates the in-sync followers of all partitions that this core leads.
    pub(crate) fn refresh_all_in_sync(&self) {
        let led: Vec<GroupId> = {
            let partitions = self.replicas.partitions.borrow();
            let shared = partitions.iter().filter(|(_, partition)| {
                let partition = partition.borrow();
                partition.leads() && partition.replicas().len() > 1
            });
            shared.map(|(group, _)| *group).collect()
        };
        led.into_iter().for_each(|group| self.refresh_in_sync(group));
    }

    /// Partitions that this core leads, and that refuse records with acks=all.
    pub(crate) fn refusing_partitions(&self) -> Vec<RefusingPartition> {
        let (image, partitions) = (self.image(), self.replicas.partitions.borrow());
        let refusing = partitions.iter().filter_map(|(group, partition)| {
            let reason = partition.borrow().refusal(self)?;
            let (topic, index) = image.groups.get(group)?;
            Some(RefusingPartition { topic: topic.to_string(), partition: index.0, reason })
        });
        refusing.collect()
    }

    /// Whether a partition that maps to this core has no known leader. An isolated node may still be recorded as the
    /// leader, so its replica's actual role decides.
    pub(crate) fn is_leaderless(&self, info: &PartitionInfo) -> bool {
        match self.leader_of(info).node {
            Some(node) if node == self.shared.config.node_id => {
                self.with_partition(info.group, |partition| partition.leads()) != Some(true)
            }
            leader => leader.is_none(),
        }
    }

    /// Whether a node was last reported as up. Always true for this node.
    pub fn is_up(&self, node: NodeId) -> bool {
        self.peers.is_up(node)
    }

    /// Handles the end of a peer's Raft connection. Messages may have been lost, and resting groups depend on receiving
    /// all of them.
    pub fn peer_missed(&self, node: NodeId) {
        self.replicas.raft.borrow_mut().missed(raft_id(node));
        self.replicas.turn.raise();
    }

    /// Handles a peer that came up, went down or restarted.
    pub fn peer_changed(self: &Rc<Self>, node: NodeId, state: PeerState) {
        match state {
            PeerState::Up(_) | PeerState::Restarted(_) => self.tell_all_leaders(node),
            PeerState::Down => {}
        }
        if !matches!(state, PeerState::Up(_)) {
            self.replicas.shipments.node_is_gone(node);
        }
        tell_groups(&mut self.replicas.raft.borrow_mut(), node, state);
        self.replicas.turn.raise();
        self.refresh_all_in_sync();
    }
}
