//! What goes wrong with hosts and their drives, and what hosts do about it.

use thalweg_broker::cluster::repair::{Remedy, remedy};
use thalweg_broker::controller::GROUP;
use thalweg_model::metadata::{Leader, Leadership};
use thalweg_protocol::NodeId;
use thalweg_raft_types::GroupId;
use thalweg_storage::StorageError;

use super::faults::Fault;
use super::machine::{Machine, RESERVE_BYTES, Room};
use super::model::Verdict;
use super::run::Run;

/// Calm rounds within which a host without room starts, and those within which it gives its leaders away.
const START_ROUNDS_MAX: usize = 40;
const RELIEF_ROUNDS_MAX: usize = 150;

impl Run {
    pub(super) fn crash(&mut self, at: usize) -> Verdict {
        self.seen.crashes += usize::from(self.machines[at].live.is_some());
        // Mostly something is under way to the disk.
        let (power_cut, polls) = (self.random.one_in(2), self.random.below(6));
        if let Some(process) = &mut self.machines[at].live {
            process.go_on(Some(polls));
            self.seen.direct_crashes += usize::from(process.core.store.direct_bytes() > 0);
        }
        self.seen.late_writes += self.machines[at].crash(power_cut);
        Ok(())
    }

    /// All hosts at once.
    pub(super) fn lose_power(&mut self) -> Verdict {
        if self.random.one_in(4) {
            for machine in &mut self.machines {
                machine.crash(true);
            }
            self.seen.crashes += 1;
        }
        Ok(())
    }

    /// One of the next syncs fails.
    pub(super) fn fail_sync(&mut self, at: usize) -> Verdict {
        let syncs = self.random.below(4);
        self.machines[at].disk.change_faults(|faults| faults.syncs_until_loss = Some(syncs));
        Ok(())
    }

    /// What `fatal` does, and whoever has processes started: one that cannot go on has ended.
    pub(super) fn end_failed(&mut self, at: usize) {
        let failure = self.machines[at].live.as_ref().and_then(|process| process.core.failure.take());
        if let Some(failure) = failure {
            tracing::warn!(node = %self.machines[at].node, error = %failure, "a process ends");
            self.seen.failed_syncs += usize::from(matches!(failure, StorageError::SyncFailed { .. }));
            self.seen.late_writes += self.machines[at].crash(false);
        }
    }

    /// Somebody else fills a drive, then leaves nearly enough room, so that the rest is for retention, and then goes.
    pub(super) fn fill(&mut self, at: usize) -> Verdict {
        // One at a time: two would hold up every partition that has both.
        let at = self.machines.iter().position(|machine| machine.room != Room::Plenty).unwrap_or(at);
        let room = match self.machines[at].room {
            Room::Plenty => Room::None,
            Room::None => Room::Nearly,
            Room::Nearly => Room::Plenty,
        };
        self.machines[at].leave_room(room, &mut self.random);
        self.look_for_room(at);
        self.turn(at)
    }

    /// What storage does by itself: it looks how much room there is, and applies retention.
    fn look_for_room(&mut self, at: usize) {
        let Some(process) = &self.machines[at].live else { return };
        let (core, now) = (process.core.clone(), process.core.clock.get().wall);
        process.core.spawn(async move {
            core.survive(core.store.tick(now).await);
            core.survive(core.store.check_retention(now).await);
            core.survive(core.store.tick(now).await);
            core.survive(core.store.tick(now).await);
        });
    }

    pub(super) fn note_room(&mut self, at: usize) {
        let machine = &mut self.machines[at];
        let is_full = machine.live.as_ref().is_some_and(|process| process.core.store.is_disk_full());
        let was_full_in = std::mem::replace(&mut machine.was_full_in, is_full.then_some(machine.starts));
        let has_room_again = !is_full && was_full_in == Some(machine.starts);
        self.seen.rooms_made += usize::from(has_room_again && machine.room == Room::Nearly);
    }

    /// After healing a host may still be without room: it is to lead nothing that others could, and then gets some.
    pub(super) fn relieve(&mut self, round: usize) -> Verdict {
        let Some(at) = self.machines.iter().position(|machine| machine.room == Room::None) else { return Ok(()) };
        let Some(core) = self.machines[at].live.as_ref().map(|process| process.core.clone()) else {
            // A start needs another file of the write-ahead log.
            if round > START_ROUNDS_MAX {
                self.machines[at].leave_room(Room::Plenty, &mut self.random);
            }
            return Ok(());
        };
        let is_known = core.store.is_disk_full() && !core.image.borrow().may_lead(core.birth.node);
        let leads: Vec<GroupId> = core.led_for_now().into_iter().map(|(group, _)| group).collect();
        if is_known && leads.is_empty() {
            self.seen.reliefs += 1;
            self.machines[at].leave_room(Room::Plenty, &mut self.random);
        } else if round > RELIEF_ROUNDS_MAX {
            let (is_full, free_bytes) = (core.store.is_disk_full(), self.machines[at].free_bytes());
            if is_full || free_bytes < RESERVE_BYTES {
                let why = format!("its storage is full: {is_full}, {free_bytes} bytes are free{}", self.standing());
                return Err(format!("host {} has no room, and still leads {leads:?}; {why}", core.birth.node));
            }
            // It gave up files of its own before it looked, and that was enough.
            self.machines[at].leave_room(Room::Plenty, &mut self.random);
        }
        Ok(())
    }

    /// The drive without the write-ahead log dies.
    pub(super) fn lose_drive(&mut self, at: usize) -> Verdict {
        // Where two hosts lost replicas, the third one of a partition may be the last.
        if self.loses_disks && self.random.one_in(4) && !self.machines.iter().any(Machine::has_lost_drive) {
            self.seen.dead_drives += 1;
            self.machines[at].lose_drive();
        }
        Ok(())
    }

    /// What `Core::run_repairs` does.
    pub(super) fn repair(&mut self, at: usize) {
        let Some(core) = self.machines[at].live.as_ref().map(|process| process.core.clone()) else { return };
        if core.birth.fault == Fault::LeftDamaged {
            return;
        }
        for (group, damage) in core.store.damaged() {
            if damage.is_of_drive() {
                // It is started again without that drive.
                return core.fail(damage);
            }
            let image = core.image.borrow().clone();
            let Some(info) = image.partition_of_group(group) else { continue };
            self.tell_leader_of(group, &info.leadership);
            let members = core.raft.borrow().membership(group).unwrap_or_default();
            let stuck_at = core.store.log(group).and_then(|log| {
                let log = log.borrow();
                log.is_unwritable().then(|| log.commit_index())
            });
            match remedy(info, &members, core.birth.node.0, stuck_at, |node| image.is_lost(info, node)) {
                Remedy::Wait => {}
                Remedy::HandOver => core.give_away(group),
                Remedy::BeginAnew if !core.may_forget(group) => {}
                Remedy::BeginAnew => {
                    self.seen.remade += 1;
                    core.begin_anew(group);
                }
            }
        }
    }

    /// Leaders tell all nodes that they lead, and who is in sync.
    fn tell_leader_of(&self, group: GroupId, known: &Leadership) {
        let leading = self.cores().filter_map(|core| Some((core.partition(group)?, core.birth.node)));
        let leading = leading.filter(|(partition, _)| partition.borrow().leads());
        let newest = leading.max_by_key(|(partition, _)| partition.borrow().leader_epoch());
        if let Some((partition, node)) = newest {
            known.learn(Leader { node: Some(node), epoch: partition.borrow().leader_epoch() });
            known.set_in_sync(&partition.borrow().in_sync());
        }
    }

    /// Files of a replica are damaged, and all others have what is committed.
    pub(super) fn damage(&mut self, at: usize) -> Verdict {
        let (node, which) = (self.machines[at].node, self.below(8));
        let Some(core) = self.machines[at].live.as_ref().map(|process| process.core.clone()) else { return Ok(()) };
        let group = core.raft.borrow().groups().nth(which).filter(|group| *group != GROUP);
        if let Some(group) = group
            && core.partition(group).unwrap().borrow().leader().node.is_some_and(|leader| leader != node)
            && self.others_have_all(group, node) == Some(true)
            && core.may_forget(group)
        {
            self.seen.damages += 1;
            core.begin_anew(group);
        }
        self.turn(at)
    }

    /// A host loses its disk, where the others have all that it promised.
    pub(super) fn wipe(&mut self, at: usize) -> Verdict {
        if self.loses_disks && self.can_spare(self.machines[at].node) {
            self.seen.wipes += 1;
            self.machines[at].wipe(&mut self.random);
        }
        Ok(())
    }

    /// Whether all voters but this host have what is committed: not as their leader believes, but on their disks.
    fn others_have_all(&self, group: GroupId, node: NodeId) -> Option<bool> {
        let leader = self.cores().find(|core| core.serves(group))?;
        let raft = leader.raft.borrow();
        let (members, commit) = (raft.membership(group)?, raft.status(group)?.commit);
        let has_all = |machine: &&Machine| machine.log(group).is_some_and(|log| log.borrow().last_index() >= commit);
        let whole: Vec<u64> =
            self.machines.iter().filter(has_all).map(|machine| thalweg_raft::raft_id(machine.node)).collect();
        let others = members.voters.iter().filter(|voter| **voter != thalweg_raft::raft_id(node));
        Some(members.voters_outgoing.is_empty() && others.into_iter().all(|voter| whole.contains(voter)))
    }

    /// Whether every group has enough voters without this host, none of which is still to catch up with what a lost one promised.
    fn can_spare(&self, node: NodeId) -> bool {
        let id = thalweg_raft::raft_id(node);
        let is_whole = |group: GroupId| {
            let members = self.cores().find(|core| core.serves(group))?.raft.borrow().membership(group)?;
            let enough = members.voters.iter().filter(|voter| **voter != id).count() >= 2;
            let spared = enough && self.others_have_all(group, node)?;
            Some(members.voters_outgoing.is_empty() && (spared || !members.contains(id)))
        };
        let image = self.model.image();
        let partitions: Vec<_> = image.topics.values().flat_map(|topic| &topic.partitions).collect();
        let settled = partitions.iter().all(|info| {
            let home = |node: &i32| self.machines.iter().find(|it| it.node.0 == *node).map(|it| it.directory);
            let is_home = |node: &i32| info.seat(*node).is_some_and(|seat| Some(seat.home) == home(node));
            !info.is_reassigning() && info.replicas.iter().all(is_home)
        });
        // Topics that are made now must not count on disks that are gone.
        let is_known = |machine: &Machine| {
            image.brokers.get(&machine.node.0).is_some_and(|broker| broker.directory_id == machine.directory)
        };
        let all_in = self.machines.iter().all(|machine| machine.joined_at.is_some() && is_known(machine));
        all_in
            && settled
            && [GROUP].into_iter().chain(partitions.iter().map(|info| info.group)).all(|it| is_whole(it) == Some(true))
    }
}
