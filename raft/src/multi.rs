//! The driver: all groups of one core.

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;
use raft::eraftpb;
use slog::{Discard, Logger, o};
use thalweg_protocol::KafkaOffset;
use thalweg_raft_types::{GroupId, GroupMap, LogEntry, RaftIndex, Rewind, Term};

use crate::admit::Admission;
use crate::config::{GroupRestore, RaftConfig, raft_id};
use crate::convert;
use crate::error::{ProposeError, RaftError};
use crate::group::Group;
use crate::group::dormant::Dormant;
use crate::group::quiesce::{NodeStates, is_quiesce_message};
use crate::membership::{Member, Membership, MembershipChange};
use crate::message::{PeerMessage, PeerSnapshot};
use crate::ready::{GroupReady, GroupStatus, ProofTicket, ReadyNumber};
use crate::timeout::ElectionTimeouts;

/// Bounds the memory of the readies that are taken together, and the time for handling them.
const READIES_MAX: usize = 256;

/// The Raft groups of one core. The crate's documentation has the driving contract.
pub struct MultiRaft {
    config: RaftConfig,
    timeouts: ElectionTimeouts,
    logger: Logger,
    /// Boxed, because the map moves its values as it grows.
    groups: GroupMap<Box<Group>>,
    /// The open groups that `groups` lacks. Any change wakes one.
    dormant: GroupMap<Box<Dormant>>,
    /// Groups with a pending ready, in the order in which they got it.
    dirty: VecDeque<GroupId>,
    /// Groups that need ticks.
    ticking: BTreeSet<GroupId>,
    nodes: NodeStates,
    /// The last messages of closed replicas.
    closing_readies: VecDeque<GroupReady>,
    last_ticket: ProofTicket,
}

impl MultiRaft {
    pub fn new(config: RaftConfig) -> Self {
        Self {
            timeouts: ElectionTimeouts::new(config.seed, raft_id(config.node), config.election_ticks),
            config,
            logger: Logger::root(Discard, o!()),
            groups: GroupMap::default(),
            dormant: GroupMap::default(),
            dirty: VecDeque::new(),
            ticking: BTreeSet::new(),
            nodes: NodeStates::default(),
            closing_readies: VecDeque::new(),
            last_ticket: ProofTicket::default(),
        }
    }

    /// Starts a group, as a follower.
    pub fn open(&mut self, group: GroupId, restore: GroupRestore) -> Result<(), RaftError> {
        if self.groups.contains_key(&group) || self.dormant.contains_key(&group) {
            return Err(RaftError::AlreadyOpen(group));
        }
        let opened = Group::open(group, restore, &self.config, &self.logger)?;
        self.groups.insert(group, Box::new(opened));
        self.with(group, |_| ())
    }

    /// Closes a group. Later calls of `persisted` for it are ignored. If this node led it, the next readies carry
    /// heartbeats that wake the followers, so that they elect another leader. A quiescent follower wakes its leader.
    pub fn close(&mut self, group: GroupId) {
        if let Some(it) = self.groups.remove(&group) {
            if it.is_dirty {
                self.dirty.retain(|dirty| *dirty != group);
            }
            let messages = it.closing_heartbeats();
            self.closing_readies
                .extend((!messages.is_empty()).then(|| GroupReady { messages, ..GroupReady::empty(group) }));
        }
        self.ticking.remove(&group);
        self.dormant.remove(&group);
    }

    /// Reduces the memory of a group that is likely to stay idle. Without other members, it evicts all its entries.
    pub fn rest(&mut self, group: GroupId) {
        let Some(open) = self.groups.get_mut(&group) else { return };
        match open.to_dormant() {
            Some(dormant) => {
                self.groups.remove(&group);
                self.dormant.insert(group, Box::new(dormant));
            }
            None => open.shrink(),
        }
    }

    /// The open groups, in order.
    pub fn groups(&self) -> impl Iterator<Item = GroupId> + use<> {
        let mut groups: Vec<GroupId> = self.groups.keys().chain(self.dormant.keys()).copied().collect();
        groups.sort_unstable();
        groups.into_iter()
    }

    /// The groups that this node leads and that have a member on `node`, in order.
    pub fn groups_led_with(&self, node: u64) -> Vec<GroupId> {
        self.groups_where(|it| it.is_leader() && it.has_member(node))
    }

    /// Without the dormant groups. Sorted, so that runs are deterministic.
    fn groups_where(&self, wanted: impl Fn(&Group) -> bool) -> Vec<GroupId> {
        let mut groups: Vec<GroupId> = self.groups.iter().filter(|(_, it)| wanted(it)).map(|(id, _)| *id).collect();
        groups.sort_unstable();
        groups
    }

    /// Starts an election. A single voter is leader when this returns.
    pub fn campaign(&mut self, group: GroupId) -> Result<(), RaftError> {
        let campaigned = self.with(group, |it| {
            if !it.log_is_persisted() {
                return Err(RaftError::Unpersisted { group });
            }
            if !it.may_campaign() {
                return Err(RaftError::CannotVote { group });
            }
            it.node.campaign().map_err(|error| library(group, &error))
        })?;
        campaigned.and_then(|()| self.with(group, |_| ()))
    }

    /// Lets a leader resign and campaign in a term above `term`. Does nothing while it has entries in flight.
    pub fn campaign_above(&mut self, group: GroupId, term: Term) {
        let _closed_meanwhile = self.with(group, |it| it.campaign_above(term));
    }

    /// Makes this replica the only voter, because the other members are permanently lost. Returns those members, or
    /// `None` if the call must be retried. Remove them with [`Self::propose_membership`] as soon as this node leads, or
    /// they are members again after a restart.
    pub fn force_sole_voter(&mut self, group: GroupId, beyond: Term) -> Result<Option<Vec<u64>>, RaftError> {
        self.with(group, |it| it.force_sole_voter(beyond))
    }

    /// Appends a batch to the leader's log without copying it. Returns the entry's index and term.
    pub fn propose(&mut self, group: GroupId, batch: Bytes) -> Result<(RaftIndex, Term), ProposeError> {
        if batch.is_empty() {
            return Err(ProposeError::Empty);
        }
        let mut entry = eraftpb::Entry::default();
        entry.data = batch;
        self.propose_entry(group, entry)
    }

    /// Marks the batch that was just proposed at `index` as cached: the followers send receipts for it, and
    /// [`GroupReady::received`] reports them. Returns whether this leader may defer its write.
    pub fn cache(&mut self, group: GroupId, index: RaftIndex) -> bool {
        // The proposal has made the group dirty.
        self.groups.get_mut(&group).is_some_and(|it| it.note_cached(index))
    }

    /// Lets the commit of batches reach the followers with the next append or heartbeat. A message of its own, and its
    /// response, would double the messages for a lone batch.
    pub fn delay_commit_notices(&mut self, group: GroupId, delays: bool) {
        let _closed_meanwhile = self.with(group, |it| it.delays_commit_notices = delays);
    }

    /// Proposes to move the partition's log start to `offset`. Returns the entry's index and term.
    pub fn propose_log_start(
        &mut self,
        group: GroupId,
        offset: KafkaOffset,
    ) -> Result<(RaftIndex, Term), ProposeError> {
        self.propose_entry(group, convert::log_start_proposal(offset))
    }

    /// Returns the entry's index and term.
    pub fn propose_rewind(&mut self, group: GroupId, rewind: &Rewind) -> Result<(RaftIndex, Term), ProposeError> {
        self.propose_entry(group, convert::rewind_proposal(rewind))
    }

    /// `data` is an encoded [`thalweg_raft_types::remote::RemoteChange`]. Returns the entry's index and term.
    pub fn propose_remote(&mut self, group: GroupId, data: Bytes) -> Result<(RaftIndex, Term), ProposeError> {
        self.propose_entry(group, convert::remote_proposal(data))
    }

    /// Proposes a membership change. Several changes at once go through a joint configuration, which the group leaves
    /// automatically.
    pub fn propose_membership(
        &mut self,
        group: GroupId,
        change: &MembershipChange,
    ) -> Result<(RaftIndex, Term), ProposeError> {
        let _woken = self.with(group, |_| ());
        let it = self.groups.get(&group).ok_or(ProposeError::UnknownGroup(group))?;
        let raft = &it.node.raft;
        if raft.has_pending_conf() {
            return Err(ProposeError::ChangePending(RaftIndex(raft.pending_conf_index)));
        }
        check_change(change, &Membership::from_library(&raft.prs().conf().to_conf_state()))?;
        let (index, term) = self.propose_entry(group, convert::membership_proposal(change))?;
        let pending = self.groups.get(&group).map(|it| it.node.raft.pending_conf_index);
        assert_eq!(
            pending,
            Some(index.0),
            "group {group}: the Raft library did not append the proposal as a membership change"
        );
        Ok((index, term))
    }

    fn propose_entry(&mut self, group: GroupId, entry: eraftpb::Entry) -> Result<(RaftIndex, Term), ProposeError> {
        let proposed = self.with(group, |it| {
            if !it.is_leader() {
                // The library would forward the proposal, but Kafka clients find the leader themselves.
                let status = it.status();
                return Err(ProposeError::NotLeader { leader: status.leader, term: status.term });
            }
            if let Some(to) = it.node.raft.lead_transferee {
                return Err(ProposeError::Transferring { to });
            }
            // The only remaining cause of a dropped proposal is the limit on uncommitted bytes.
            if !it.propose(entry) {
                return Err(ProposeError::TooMuchUncommitted);
            }
            Ok((RaftIndex(it.node.raft.raft_log.last_index()), Term(it.node.raft.term)))
        });
        proposed.unwrap_or(Err(ProposeError::UnknownGroup(group)))
    }

    /// Asks the voters whether this leader has a successor. A later [`GroupReady::proof`] has the outcome, unless the
    /// group is closed first. Returns `None` unless this node leads and has committed an entry of its term.
    pub fn prove_leadership(&mut self, group: GroupId) -> Option<ProofTicket> {
        self.last_ticket.0 += 1;
        let ticket = self.last_ticket;
        let is_waiting = self.with(group, |it| it.request_proof(ticket)).ok()?;
        is_waiting.then_some(ticket)
    }

    /// Handles a message from a peer.
    pub fn step(&mut self, group: GroupId, message: PeerMessage) -> Result<(), RaftError> {
        self.with(group, |it| match it.admit(&message) {
            Ok(Admission::Drop) => Ok(()),
            Ok(Admission::RequestProgressReset) => {
                it.request_progress_reset(&message);
                Ok(())
            }
            Ok(Admission::ResetProgress) => {
                it.reset_progress(message.from);
                it.woken_by(message.from);
                Ok(())
            }
            Ok(Admission::Receipt) => {
                it.note_receipt(message.from, message.index);
                Ok(())
            }
            Ok(Admission::ProofRequest) => {
                it.answer_proof_request(&message);
                Ok(())
            }
            Ok(Admission::ProofResponse) => {
                it.note_proof_response(&message);
                Ok(())
            }
            Err(reason) => Err(RaftError::BadMessage { group, from: message.from, reason }),
            Ok(Admission::Step) => {
                let PeerMessage { kind, from, term, index, commit, .. } = message;
                let is_quiesce = is_quiesce_message(&message);
                it.note_message(&message);
                match it.node.step(convert::library_message(message)) {
                    // The errors mean a response from a removed node, or a stale message.
                    Ok(()) | Err(raft::Error::StepPeerNotFound | raft::Error::ProposalDropped) => {}
                    Err(error) => return Err(library(group, &error)),
                }
                if is_quiesce {
                    it.record_quiesce_message(kind, from, term, index.0, commit.0);
                } else {
                    it.woken_by(from);
                }
                Ok(())
            }
        })?
    }

    /// Ticks every group that needs it, and returns whether there was any. Quiescent groups and leaders without other
    /// members are skipped.
    pub fn tick(&mut self) -> bool {
        let ticking = self.ticking();
        self.tick_groups(&ticking);
        !ticking.is_empty()
    }

    /// The groups that need ticks, in order.
    pub fn ticking(&self) -> Vec<GroupId> {
        self.ticking.iter().copied().collect()
    }

    /// A part of [`Self::tick`]. Skips the groups that have come to rest or closed.
    pub fn tick_groups(&mut self, groups: &[GroupId]) {
        for group in groups {
            if self.ticking.contains(group) {
                let _open = self.with(*group, Group::tick);
            }
        }
    }

    /// The number of groups that need ticks.
    pub fn ticking_count(&self) -> usize {
        self.ticking.len()
    }

    /// Whether this replica is quiescent: it neither ticks nor sends until an event wakes it.
    pub fn is_quiescent(&self, group: GroupId) -> bool {
        self.groups.get(&group).is_some_and(|it| it.is_quiescent())
    }

    pub fn status(&self, group: GroupId) -> Option<GroupStatus> {
        self.groups.get(&group).map(|it| it.status()).or_else(|| Some(self.dormant.get(&group)?.status))
    }

    /// The applied membership.
    pub fn membership(&self, group: GroupId) -> Option<Membership> {
        let Some(it) = self.groups.get(&group) else {
            let alone = || Membership { voters: vec![raft_id(self.config.node)], ..Membership::default() };
            return self.dormant.contains_key(&group).then(alone);
        };
        Some(Membership::from_library(&it.node.raft.prs().conf().to_conf_state()))
    }

    /// Whether this replica is the only voter of the applied membership.
    pub fn is_sole_voter(&self, group: GroupId) -> bool {
        let Some(open) = self.groups.get(&group) else { return self.dormant.contains_key(&group) };
        let raft = &open.node.raft;
        raft.prs().is_singleton() && raft.prs().conf().voters().contains(raft.id)
    }

    /// Each member's matched index. Empty unless this node leads.
    pub fn matched(&self, group: GroupId) -> Vec<(u64, RaftIndex)> {
        let Some(it) = self.groups.get(&group).filter(|it| it.is_leader()) else {
            let own = self.dormant.get(&group).map(|dormant| (raft_id(self.config.node), dormant.status.last));
            return own.into_iter().collect();
        };
        let mut matched: Vec<_> =
            it.node.raft.prs().iter().map(|(id, progress)| (*id, RaftIndex(progress.matched))).collect();
        matched.sort_unstable();
        matched
    }

    /// Whether `take_ready` would return a ready.
    pub fn has_ready(&self) -> bool {
        !self.dirty.is_empty() || !self.closing_readies.is_empty()
    }

    /// Takes one ready from each of the groups that have waited longest. Handling them can produce more, so call this
    /// until it returns none.
    pub fn take_ready(&mut self) -> Vec<GroupReady> {
        let count = self.closing_readies.len() + self.dirty.len().min(READIES_MAX);
        std::iter::from_fn(|| self.next_ready()).take(count).collect()
    }

    /// Like [`Self::take_ready`], for one group at a time.
    pub fn next_ready(&mut self) -> Option<GroupReady> {
        if let Some(closing) = self.closing_readies.pop_front() {
            return Some(closing);
        }
        loop {
            let group = self.dirty.pop_front()?;
            let take = |open: &mut Group| {
                open.is_dirty = false;
                open.take()
            };
            if let Ok(ready) = self.with(group, take) {
                return Some(ready);
            }
        }
    }

    /// Reports that the entries and hard state of this ready and all earlier ones are durable. Does nothing for a ready
    /// without `must_persist`.
    pub fn persisted(&mut self, group: GroupId, number: ReadyNumber) {
        let _closed_meanwhile = self.with(group, |it| it.persisted(number));
    }

    /// Drops entries up to `up_to` from memory. They must be readable from disk.
    pub fn evict(&mut self, group: GroupId, up_to: RaftIndex) {
        if self.groups.contains_key(&group) {
            let _open = self.with(group, |it| it.evict(up_to));
        }
    }

    /// Reports that entries up to `up_to` are deleted. A follower that needs them gets a snapshot.
    pub fn compact(&mut self, group: GroupId, up_to: RaftIndex) {
        let _closed_meanwhile = self.with(group, |it| it.compact(up_to));
    }

    /// Completes [`GroupReady::read_entries`] with the entries from `low` on. Pass none if the read failed or they are
    /// deleted: the follower's next response repeats the request.
    pub fn entries_read(&mut self, group: GroupId, low: RaftIndex, entries: Vec<LogEntry>) {
        let _closed_meanwhile = self.with(group, |it| it.entries_read(low, entries));
    }

    /// Completes [`GroupReady::snapshot_wanted`] with a snapshot of all entries up to `index`. That index must be
    /// applied, not compacted, and not before the last membership change. The snapshot is offered until the log is
    /// compacted past it.
    pub fn set_snapshot(&mut self, group: GroupId, index: RaftIndex, data: Bytes) -> Result<(), RaftError> {
        self.with(group, |it| {
            let (low, high) = it.snapshot_range();
            let term = it.node.store().term_at(index.0);
            match term {
                Some(term) if index >= low && index <= high => {
                    let membership = Membership::from_library(&it.node.raft.prs().conf().to_conf_state());
                    it.node.mut_store().set_snapshot(PeerSnapshot { index, term: Term(term), membership, data });
                    Ok(())
                }
                _ => Err(RaftError::SnapshotOutOfRange { group, index, low, high }),
            }
        })?
    }

    /// Like [`Self::set_snapshot`], for a snapshot at the log's start, which may precede membership changes.
    /// `membership` is as of `index`. A follower that joined later is added to it as a learner, and reaches its current
    /// role by applying the log.
    pub fn snapshot_at_log_start(
        &mut self,
        group: GroupId,
        index: RaftIndex,
        membership: Membership,
        data: Bytes,
    ) -> Result<(), RaftError> {
        self.with(group, |it| {
            let (low, high) = (RaftIndex(it.node.store().compacted()), it.snapshot_range().1);
            match it.node.store().term_at(index.0) {
                Some(term) if index >= low && index <= high => {
                    it.node.mut_store().set_snapshot(PeerSnapshot { index, term: Term(term), membership, data });
                    Ok(())
                }
                _ => Err(RaftError::SnapshotOutOfRange { group, index, low, high }),
            }
        })?
    }

    /// Discards a snapshot that is no longer available. The next follower that needs one causes another request.
    pub fn discard_snapshot(&mut self, group: GroupId) {
        let _closed_meanwhile = self.with(group, |it| it.node.mut_store().drop_snapshot());
    }

    /// Reports whether a follower installed the offered snapshot. Replication to it is paused until this call.
    pub fn snapshot_sent(&mut self, group: GroupId, peer: u64, installed: bool) {
        let status = if installed { raft::SnapshotStatus::Finish } else { raft::SnapshotStatus::Failure };
        let _closed_meanwhile = self.with(group, |it| it.node.report_snapshot(peer, status));
    }

    /// Reports a lost message to `peer`. The leader probes it, one append at a time, until it responds.
    pub fn unreachable(&mut self, group: GroupId, peer: u64) {
        if self.dormant.contains_key(&group) {
            return;
        }
        let is_down = self.nodes.down.contains(&peer);
        let _closed_meanwhile = self.with(group, |it| {
            it.node.report_unreachable(peer);
            // The node's return wakes the leader.
            if !is_down {
                it.wake_group();
            }
        });
    }

    /// Wakes a quiescent group on all its members, so that the followers respond to the leader again.
    pub fn wake(&mut self, group: GroupId) {
        let _closed_meanwhile = self.with(group, Group::wake_group);
    }

    /// Reports that a node is up, so that groups with a member on it may quiesce. Report a restarted node as down
    /// first.
    pub fn node_up(&mut self, node: u64) {
        self.nodes.up.insert(node);
        if self.nodes.down.remove(&node) {
            for group in self.groups_led_with(node) {
                let _open = self.with(group, Group::wake);
            }
        }
    }

    /// Reports that messages from `node` may have been lost. Wakes the quiescent groups that it leads, or in which it
    /// follows this node.
    pub fn messages_lost(&mut self, node: u64) {
        let involves_node = |it: &Group| it.status().leader == Some(node) || it.is_leader() && it.has_member(node);
        for group in self.groups_where(|it| it.is_quiescent() && involves_node(it)) {
            let _open = self.with(group, Group::wake_group);
        }
    }

    /// Reports that a node is down. Groups that it led start an election without waiting for the election timeout.
    /// Leaders with a member on it wake, and quiesce again without that member.
    pub fn node_down(&mut self, node: u64) {
        self.nodes.up.remove(&node);
        self.nodes.down.insert(node);
        for group in self.groups_led_with(node) {
            let _open = self.with(group, |it| {
                it.forget_receipt(node);
                it.wake();
            });
        }
        for group in self.groups_where(|it| !it.is_leader() && it.status().leader == Some(node)) {
            let _open = self.with(group, Group::leader_down);
        }
    }

    /// Transfers leadership to a voter once it has caught up. The transfer is aborted after an election timeout.
    pub fn transfer_leader(&mut self, group: GroupId, to: u64) -> Result<(), RaftError> {
        self.with(group, |it| {
            if it.is_leader() {
                it.node.transfer_leader(to);
                Ok(())
            } else {
                Err(RaftError::NotLeader { group })
            }
        })?
    }

    /// Runs `act` on a group, then restores its invariants and updates `ticking` and `dirty`.
    fn with<R>(&mut self, group: GroupId, act: impl FnOnce(&mut Group) -> R) -> Result<R, RaftError> {
        let it = match self.groups.get_mut(&group) {
            Some(open) => open,
            None => {
                let dormant = self.dormant.remove(&group).ok_or(RaftError::UnknownGroup(group))?;
                self.groups.entry(group).or_insert(dormant.wake(group, &self.config, &self.logger))
            }
        };
        let result = act(it);
        it.restore_invariants(self.timeouts);
        it.update_quiescence(&self.nodes, self.config.quiesce_ticks);
        if it.needs_ticks() {
            self.ticking.insert(group);
        } else {
            self.ticking.remove(&group);
        }
        if !it.is_dirty && it.has_work() {
            it.is_dirty = true;
            self.dirty.push_back(group);
        }
        Ok(result)
    }
}

fn library(group: GroupId, error: &raft::Error) -> RaftError {
    RaftError::Library { group, reason: error.to_string() }
}

/// Rejects changes that the library would silently turn into an empty entry.
fn check_change(change: &MembershipChange, now: &Membership) -> Result<(), ProposeError> {
    let joint = !now.voters_outgoing.is_empty();
    if joint != change.changes.is_empty() {
        return Err(ProposeError::BadChange(if joint {
            "a joint change is not finished"
        } else {
            "it changes nothing"
        }));
    }
    if change.changes.iter().any(|one| one.id == 0) {
        return Err(ProposeError::BadChange("0 is not a valid member id"));
    }
    let stays = |id: &u64| change.changes.iter().all(|one| one.id != *id || one.to == Member::Voter);
    let joins = change.changes.iter().any(|one| one.to == Member::Voter);
    if !joint && !joins && !now.voters.iter().any(stays) {
        return Err(ProposeError::BadChange("it would leave no voter"));
    }
    Ok(())
}
