//! The driver: all groups of one core.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use bytes::Bytes;
use raft::eraftpb;
use slog::{Discard, Logger, o};
use thalweg_raft_types::{GroupId, LogEntry, RaftIndex, Term};

use crate::admit::Admission;
use crate::config::{GroupRestore, RaftConfig, raft_id};
use crate::convert;
use crate::error::{ProposeError, RaftError};
use crate::group::Group;
use crate::group::quiesce::is_quiesce_message;
use crate::membership::{Member, Membership, MembershipChange};
use crate::message::{PeerMessage, PeerSnapshot};
use crate::ready::{GroupReady, GroupStatus, ReadyNumber};
use crate::timeout::ElectionTimeouts;

/// Many Raft groups, driven as the crate's documentation says. One per core.
pub struct MultiRaft {
    config: RaftConfig,
    timeouts: ElectionTimeouts,
    logger: Logger,
    /// Boxed: the tree moves its values when it grows. Ordered, so that runs repeat.
    groups: BTreeMap<GroupId, Box<Group>>,
    /// Groups that have something to do, in the order in which that came up.
    dirty: Vec<GroupId>,
    /// Groups whose clock runs.
    ticking: BTreeSet<GroupId>,
    /// Nodes that are known to be there, by their Raft ids. Without them nobody rests.
    up: BTreeSet<u64>,
    /// What replicas said that were closed.
    closing_readies: Vec<GroupReady>,
}

impl MultiRaft {
    pub fn new(config: RaftConfig) -> Self {
        Self {
            timeouts: ElectionTimeouts::new(config.seed, raft_id(config.node), config.election_ticks),
            config,
            logger: Logger::root(Discard, o!()),
            groups: BTreeMap::new(),
            dirty: Vec::new(),
            ticking: BTreeSet::new(),
            up: BTreeSet::new(),
            closing_readies: Vec::new(),
        }
    }

    /// Starts a group, as a follower.
    pub fn open(&mut self, group: GroupId, restore: GroupRestore) -> Result<(), RaftError> {
        if self.groups.contains_key(&group) {
            return Err(RaftError::AlreadyOpen(group));
        }
        let opened = Group::open(group, restore, &self.config, &self.logger)?;
        self.groups.insert(group, Box::new(opened));
        self.with(group, |_| ())
    }

    /// Forgets a group. Persisted numbers that still come for it are ignored. The next readies say to its followers what they need
    /// to know to go on without it.
    pub fn close(&mut self, group: GroupId) {
        if let Some(it) = self.groups.remove(&group) {
            let messages = it.closing_heartbeats();
            self.closing_readies
                .extend((!messages.is_empty()).then(|| GroupReady { messages, ..GroupReady::empty(group) }));
        }
        self.ticking.remove(&group);
        self.dirty.retain(|dirty| *dirty != group);
    }

    pub fn groups(&self) -> impl Iterator<Item = GroupId> + '_ {
        self.groups.keys().copied()
    }

    /// Stands for election now. A single voter is leader when this returns.
    pub fn campaign(&mut self, group: GroupId) -> Result<(), RaftError> {
        let campaigned = self.with(group, |it| {
            if !it.log_is_persisted() {
                return Err(RaftError::Unpersisted { group });
            }
            if !it.may_campaign() {
                return Err(RaftError::Mute { group });
            }
            it.node.campaign().map_err(|error| library(group, &error))
        })?;
        campaigned.and_then(|()| self.with(group, |_| ()))
    }

    /// Has this replica decide without the others from now on: they are gone for good. They are given back, and must be removed by a
    /// [`Self::propose_membership`] as soon as this node leads, or they are members again at the next start. `None` if it must be tried again.
    pub fn go_on_alone(&mut self, group: GroupId, beyond: Term) -> Result<Option<Vec<u64>>, RaftError> {
        self.with(group, |it| it.force_sole_voter(beyond))
    }

    /// Appends a batch at the end of the log that this node leads, without copying it, and says where.
    pub fn propose(&mut self, group: GroupId, batch: Bytes) -> Result<(RaftIndex, Term), ProposeError> {
        if batch.is_empty() {
            return Err(ProposeError::Empty);
        }
        let mut entry = eraftpb::Entry::default();
        entry.data = batch;
        self.propose_entry(group, entry)
    }

    /// Changes the members. Several changes at once pass through a joint configuration, which ends by itself.
    pub fn propose_membership(
        &mut self,
        group: GroupId,
        change: &MembershipChange,
    ) -> Result<(RaftIndex, Term), ProposeError> {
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
        let id = raft_id(self.config.node);
        let proposed = self.with(group, |it| {
            if !it.is_leader() {
                // The library would send it on to the leader; a client of ours finds the leader itself.
                let status = it.status();
                return Err(ProposeError::NotLeader { leader: status.leader, term: status.term });
            }
            if let Some(to) = it.node.raft.lead_transferee {
                return Err(ProposeError::Transferring { to });
            }
            let mut message = eraftpb::Message::default();
            message.set_msg_type(eraftpb::MessageType::MsgPropose);
            message.from = id;
            message.set_entries(vec![entry].into());
            // What is left of the reasons to refuse: the limit on what waits for commit.
            it.node.raft.step(message).map_err(|_| ProposeError::TooMuchUncommitted)?;
            Ok((RaftIndex(it.node.raft.raft_log.last_index()), Term(it.node.raft.term)))
        });
        proposed.unwrap_or(Err(ProposeError::UnknownGroup(group)))
    }

    /// A message from a peer.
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
            Err(reason) => Err(RaftError::BadMessage { group, from: message.from, reason }),
            Ok(Admission::Step) => {
                let PeerMessage { kind, from, term, index, commit, .. } = message;
                let is_quiesce = is_quiesce_message(&message);
                match it.node.step(convert::library_message(message)) {
                    // A response from a node that was removed; a message that was overtaken.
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

    /// Moves every running clock by one tick, and says whether there was any. Groups with nobody to talk to have none, nor have those
    /// that rest.
    pub fn tick(&mut self) -> bool {
        let ticking: Vec<_> = self.ticking.iter().copied().collect();
        // Not those that are left: one that just became a leader with nobody to lead has something to do, and ticks no more.
        let any_ticked = !ticking.is_empty();
        for group in ticking {
            // A group in `ticking` is open: `close` removes it from both.
            let _ = self.with(group, Group::tick);
        }
        any_ticked
    }

    /// Groups whose clock runs.
    pub fn awake(&self) -> usize {
        self.ticking.len()
    }

    /// Whether this replica rests: it neither ticks nor sends until something happens.
    pub fn rests(&self, group: GroupId) -> bool {
        self.groups.get(&group).is_some_and(|it| it.is_quiescent())
    }

    pub fn status(&self, group: GroupId) -> Option<GroupStatus> {
        self.groups.get(&group).map(|it| it.status())
    }

    /// The members as they are applied.
    pub fn membership(&self, group: GroupId) -> Option<Membership> {
        let it = self.groups.get(&group)?;
        Some(Membership::from_library(&it.node.raft.prs().conf().to_conf_state()))
    }

    /// How far each member's log is known to match this leader's. Empty on others.
    pub fn matched(&self, group: GroupId) -> Vec<(u64, RaftIndex)> {
        let Some(it) = self.groups.get(&group).filter(|it| it.is_leader()) else { return Vec::new() };
        let mut matched: Vec<_> =
            it.node.raft.prs().iter().map(|(id, progress)| (*id, RaftIndex(progress.matched))).collect();
        matched.sort_unstable();
        matched
    }

    /// Whether `take_ready` would give something.
    pub fn has_ready(&self) -> bool {
        !self.dirty.is_empty() || !self.closing_readies.is_empty()
    }

    /// Every dirty group's effects, one for each. Acting on them can make more: call again until there are none.
    pub fn take_ready(&mut self) -> Vec<GroupReady> {
        let dirty = mem::take(&mut self.dirty);
        let mut readies = mem::take(&mut self.closing_readies);
        // Exactly: they are large, and mostly one.
        readies.reserve_exact(dirty.len());
        for group in dirty {
            if let Some(it) = self.groups.get_mut(&group) {
                it.is_dirty = false;
            }
            readies.extend(self.with(group, Group::take));
        }
        readies
    }

    /// That ready's entries and hard state are on the device, and so are all before it. For a ready that did not ask to
    /// be persisted this does nothing.
    pub fn persisted(&mut self, group: GroupId, number: ReadyNumber) {
        let _closed_meanwhile = self.with(group, |it| it.persisted(number));
    }

    /// Entries up to here can be read from the disk: drop them from memory.
    pub fn evict(&mut self, group: GroupId, up_to: RaftIndex) {
        let _closed_meanwhile = self.with(group, |it| it.evict(up_to));
    }

    /// Entries up to here are gone for good.
    pub fn compact(&mut self, group: GroupId, up_to: RaftIndex) {
        let _closed_meanwhile = self.with(group, |it| it.compact(up_to));
    }

    /// The answer to [`GroupReady::read_entries`]: what was read from `low` on; nothing if that failed or is gone, in
    /// which case it is asked for again when the follower next makes itself heard.
    pub fn entries_read(&mut self, group: GroupId, low: RaftIndex, entries: Vec<LogEntry>) {
        let _closed_meanwhile = self.with(group, |it| it.entries_read(low, entries));
    }

    /// The answer to [`GroupReady::snapshot_wanted`]: a snapshot that stands for all entries up to `index`, which must
    /// be applied, not compacted away, and not older than the last change of members. It is offered until the log is
    /// compacted beyond it.
    pub fn snapshot_made(&mut self, group: GroupId, index: RaftIndex, data: Bytes) -> Result<(), RaftError> {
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

    /// The same for an older place, where the log begins: `membership` is as of `index`. A follower that was no member then is
    /// offered it as a learner, and comes to what it is now by reading on.
    pub fn snapshot_of_beginning(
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

    /// What was offered is not to be had any more: the next follower that needs a snapshot has the application asked for another.
    pub fn forget_snapshot(&mut self, group: GroupId) {
        let _closed_meanwhile = self.with(group, |it| it.node.mut_store().drop_snapshot());
    }

    /// A follower installed the snapshot that was offered, or failed to: Raft waits for this.
    pub fn snapshot_sent(&mut self, group: GroupId, peer: u64, installed: bool) {
        let status = if installed { raft::SnapshotStatus::Finish } else { raft::SnapshotStatus::Failure };
        let _closed_meanwhile = self.with(group, |it| it.node.report_snapshot(peer, status));
    }

    /// A message to this peer was lost: send to it one at a time until it answers.
    pub fn unreachable(&mut self, group: GroupId, peer: u64) {
        let _closed_meanwhile = self.with(group, |it| {
            it.node.report_unreachable(peer);
            it.wake_group();
        });
    }

    /// A node is there: groups with members on it may rest. One that was started again is said to be down first.
    pub fn node_up(&mut self, node: u64) {
        self.up.insert(node);
    }

    /// Something that this node said may not have arrived: nobody relies on its silence.
    pub fn missed(&mut self, node: u64) {
        let involves_node = |it: &Group| it.status().leader == Some(node) || it.is_leader() && it.has_member(node);
        let affected = self.groups.iter().filter(|(_, it)| it.is_quiescent() && involves_node(it));
        let affected: Vec<GroupId> = affected.map(|(group, _)| *group).collect();
        for group in affected {
            let _open = self.with(group, Group::wake_group);
        }
    }

    /// A node is known to be down, from outside: what it led does not wait for its silence to be long enough, and nobody who leads
    /// a replica there rests.
    pub fn node_down(&mut self, node: u64) {
        self.up.remove(&node);
        let led_here = self.groups.iter().filter(|(_, it)| it.is_leader() && it.has_member(node));
        let led_here: Vec<GroupId> = led_here.map(|(group, _)| *group).collect();
        for group in led_here {
            let _open = self.with(group, Group::wake);
        }
        let led_there = self.groups.iter().filter(|(_, it)| !it.is_leader() && it.status().leader == Some(node));
        let led_there: Vec<GroupId> = led_there.map(|(group, _)| *group).collect();
        for group in led_there {
            let _open = self.with(group, Group::leader_down);
        }
    }

    /// Hands leadership to a voter, when it has caught up. Gives up after an election timeout.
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

    /// Does something to a group and brings this driver's books up to date.
    fn with<R>(&mut self, group: GroupId, act: impl FnOnce(&mut Group) -> R) -> Result<R, RaftError> {
        let it = self.groups.get_mut(&group).ok_or(RaftError::UnknownGroup(group))?;
        let result = act(it);
        it.restore_invariants(self.timeouts);
        it.update_quiescence(&self.up, self.config.rest_ticks);
        if it.needs_ticks() {
            self.ticking.insert(group);
        } else {
            self.ticking.remove(&group);
        }
        if !it.is_dirty && it.has_work() {
            it.is_dirty = true;
            self.dirty.push(group);
        }
        Ok(result)
    }
}

fn library(group: GroupId, error: &raft::Error) -> RaftError {
    RaftError::Library { group, reason: error.to_string() }
}

/// Finds out here what the library would refuse silently, by turning the proposal into an empty entry.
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
