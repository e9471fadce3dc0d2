//! Lost drives, lost hosts and lost majorities.

use std::time::Duration;

use thalweg_cluster::controller::{self, GROUP};
use thalweg_model::metadata::{ClusterImage, Command, PartitionInfo};
use thalweg_protocol::NodeId;
use thalweg_raft::raft_id;
use thalweg_raft_types::GroupId;
use thalweg_replica::replication::ReplicaHost as _;
use thalweg_replica::replication::recovery::{self, Refusal};

use crate::links::READ_TOPIC_ID;
use crate::machine::Machine;
use crate::model::Verdict;
use crate::operator::{INTERNAL, is_founded};
use crate::process::Process;
use crate::run::{FOUNDERS, HOSTS, Run, user_groups};
use crate::seen::Count;

/// The longest absence of a lost host, in steps.
const ABSENCE_STEPS_MAX: usize = 2500;
const RECOVERY_TIME_MAX: Duration = Duration::from_secs(1);

impl Run {
    /// The drive without the write-ahead log dies.
    pub(crate) fn lose_drive(&mut self, at: usize) -> Verdict {
        // With two dead drives, a record could lose both of its copies.
        if self.hazards.loses_drives && self.random.one_in(3) && !self.machines.iter().any(Machine::has_lost_drive) {
            self.model.seen.note(Count::DeadDrives);
            self.machines[at].lose_drive();
        }
        Ok(())
    }

    /// A host loses its disk, if the others have everything that it acknowledged.
    pub(crate) fn wipe(&mut self, at: usize) -> Verdict {
        if self.hazards.loses_disks && self.can_spare(self.machines[at].node) {
            self.end_process(at, true)?;
            self.replace_disk(at);
        }
        Ok(())
    }

    pub(super) fn replace_disk(&mut self, at: usize) {
        self.model.seen.note(Count::Wipes);
        self.machines[at].wipe(&mut self.random);
        self.machines[at].down_until = self.steps + self.below(ABSENCE_STEPS_MAX / 2);
    }

    /// Replaces the disk of the host that has a partition's only replica, and lets the partition begin anew there.
    pub(crate) fn recover_without_replica(&mut self, group: GroupId, at: usize) -> Verdict {
        self.calm_rounds(10)?;
        self.end_process(at, true)?;
        self.replace_disk(at);
        self.model.forget_replicas(HOSTS[at]);
        self.end_faults();

        let (node, directory) = (self.machines[at].node.0, self.machines[at].directory);
        self.recover_from(group, node, |image| image.brokers.get(&node).is_some_and(|it| it.directory_id == directory))
    }

    /// Runs `cluster recover --keep` once the metadata is ready for it, and waits for the fork.
    pub(crate) fn recover_from(
        &mut self,
        group: GroupId,
        node: i32,
        is_ready: impl Fn(&ClusterImage) -> bool,
    ) -> Verdict {
        self.until("the partition is not recovered", |run| {
            let image = run.model.image();
            let has_forked = image.partition_of_group(group).is_some_and(|info| !info.forks.is_empty());
            let has_begun = image.partition_of_group(group).is_some_and(|info| info.recovery.incarnation.0 > 0);
            if let Some(core) = run.leader(GROUP).filter(|_| is_ready(&image) && !has_begun) {
                let host = core.clone();
                core.spawn(async move { _ = recovery::recover(&host, group, Some(node), RECOVERY_TIME_MAX).await });
            }
            Ok(has_forked)
        })
    }

    /// Creates a partition whose only replica is on a host that is down, and will return with another disk.
    pub(crate) fn create_topic_on_wiped_host(&mut self) -> Verdict {
        let Some(leader) = self.leader(GROUP) else { return Ok(()) };
        let image = leader.controller.image();
        let is_wiped = |machine: &&Machine| machine.lineage.is_none() && image.brokers.contains_key(&machine.node.0);
        let wiped =
            self.machines.iter().find(is_wiped).map(|machine| machine.node).filter(|node| leader.is_node_down(*node));
        // A dead drive would destroy the only copy.
        if let Some(node) = wiped.filter(|_| !self.hazards.loses_drives && is_founded(&image)) {
            self.model.seen.note(Count::TopicsOnWipedHosts);
            drop(leader.propose_commands(&[self.operator.create(vec![node.0], self.hazards, &mut self.random)]));
        }
        Ok(())
    }

    /// Takes two hosts away for a long time, or runs `cluster recover` on a host. That may also be premature.
    pub(crate) fn lose_majority(&mut self, at: usize) -> Verdict {
        // A cluster that loses its controller before it has records would show nothing.
        let is_early = self.hazards.loses_controller && user_groups(&self.model.image()).len() < 2;
        if !self.hazards.loses_majorities || is_early {
            return Ok(());
        }
        if self.is_controller_lost() {
            self.change_lost_metadata();
        }
        if self.is_any_absent() || self.random.one_in(2) {
            self.recover_metadata(at);
            self.recover(at);
        } else if at < FOUNDERS.len() && self.random.one_in(2) {
            // The last host has no vote in the controller's group.
            let other = if self.hazards.loses_controller { (at + 1) % FOUNDERS.len() } else { FOUNDERS.len() };
            let (lost, until) = ([at, other], self.steps + self.below(ABSENCE_STEPS_MAX));
            lost.iter().for_each(|at| self.machines[*at].down_until = until);
            match self.random.one_in(2) {
                true => self.network.isolate(&HOSTS, &lost.map(|at| HOSTS[at])),
                false => lost.into_iter().try_for_each(|at| self.crash(at))?,
            }
        }
        Ok(())
    }

    /// Hosts that are only cut off can keep their controller. A recovery loses their changes.
    fn change_lost_metadata(&mut self) {
        let lost = self.machines.iter().filter(|machine| machine.down_until > self.steps);
        let mut cores = lost.filter_map(|machine| machine.live.as_ref().map(Process::first));
        let Some(leader) = cores.find(|core| core.serves(GROUP)).cloned() else { return };
        let image = leader.controller.image();
        let topics: Vec<_> = image.topics.values().filter(|topic| !topic.internal).map(|topic| topic.id).collect();
        let command = match self.any(&topics).filter(|_| self.random.one_in(3)) {
            // The deletion may outlast the loss, and a link needs a topic.
            Some(READ_TOPIC_ID) => None,
            Some(id) => Some(Command::DeleteTopic { id }),
            None => self.operator.next(&image, self.hazards, &mut self.random),
        };
        drop(leader.propose_commands(command.as_slice()));
    }

    fn is_any_absent(&self) -> bool {
        self.machines.iter().any(|machine| machine.down_until > self.steps)
    }

    pub(crate) fn is_controller_lost(&self) -> bool {
        self.hazards.loses_controller && self.is_any_absent()
    }

    /// Runs `cluster recover --metadata`, perhaps prematurely, repeatedly, and on both sides of a cut. The kept log may
    /// lack any commands, and have others in their place. It has the internal topics, or the coordinators' promises end.
    pub(super) fn recover_metadata(&mut self, at: usize) {
        let Some(core) = self.machines[at].live.as_ref().map(|process| process.first().clone()) else { return };
        if !self.hazards.loses_controller || core.is_keeping.get() {
            return;
        }
        let image = core.controller.image();
        let internal = image.topics.values().filter(|topic| topic.internal).flat_map(|topic| &topic.partitions);
        let exists =
            |info: &&PartitionInfo| info.replicas.iter().all(|node| self.model.has_replica(NodeId(*node), info.group));
        let is_needed = core.controller_leader.get().is_none_or(|leader| core.is_node_down(leader));
        if is_needed && internal.filter(exists).count() == INTERNAL.len() {
            core.is_keeping.set(true);
            let host = core.clone();
            core.spawn(async move {
                _ = controller::recovery::keep_here(&host).await;
                host.is_keeping.set(false);
            });
        }
    }

    /// Recovers the leaderless partitions, also without any replica. A recovery of the metadata can leave them, if it
    /// loses deletions or reassignments.
    pub(crate) fn recover_after_lost_metadata(&self) {
        let Some(core) = self.leader(GROUP).filter(|core| !core.metadata().generation.is_first()) else { return };
        let image = core.metadata();
        for info in user_groups(&image).into_iter().filter_map(|group| image.partition_of_group(group)) {
            let (host, group, first) = (core.clone(), info.group, info.replicas[0]);
            if self.leader(group).is_none() {
                core.spawn(async move {
                    if recovery::recover(&host, group, None, RECOVERY_TIME_MAX).await == Err(Refusal::NoReplica) {
                        _ = recovery::recover(&host, group, Some(first), RECOVERY_TIME_MAX).await;
                    }
                });
            }
        }
    }

    pub(super) fn recover(&mut self, at: usize) {
        let Some(core) = self.machines[at].live.as_ref().map(|process| process.first().clone()) else { return };
        let image = core.metadata();
        for info in user_groups(&image).into_iter().filter_map(|group| image.partition_of_group(group)) {
            if !recovery::has_leader(&core, info) {
                let (host, group) = (core.clone(), info.group);
                // A named node must have its replica, or the recovery may continue without any.
                let has_log = |node: &i32| self.machines[usize::try_from(*node).unwrap()].intact_log(group).is_some();
                let holders: Vec<i32> = info.holders().into_iter().filter(has_log).collect();
                let node = self.any(&holders).filter(|_| self.random.one_in(3));
                core.spawn(async move { _ = recovery::recover(&host, group, node, RECOVERY_TIME_MAX).await });
            }
        }
    }

    /// Whether the disks of all other voters have the committed entries, whatever their leader believes.
    fn others_have_all(&self, group: GroupId, node: NodeId) -> Option<bool> {
        let leader = self.leader(group)?;
        let raft = leader.replicas.raft.borrow();
        let (members, commit) = (raft.membership(group)?, raft.status(group)?.commit);
        let has_all =
            |machine: &&Machine| machine.intact_log(group).is_some_and(|log| log.borrow().last_index() >= commit);
        let whole: Vec<u64> = self.machines.iter().filter(has_all).map(|machine| raft_id(machine.node)).collect();
        let others = members.voters.iter().filter(|voter| **voter != raft_id(node));
        Some(members.voters_outgoing.is_empty() && others.into_iter().all(|voter| whole.contains(voter)))
    }

    /// Whether every group keeps two complete voters without this host.
    pub(super) fn can_spare(&self, node: NodeId) -> bool {
        let id = raft_id(node);
        let is_whole = |group: GroupId| {
            let members = self.leader(group)?.replicas.raft.borrow().membership(group)?;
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
        // New topics must not be placed on disks that are gone.
        let is_known = |machine: &Machine| {
            image.brokers.get(&machine.node.0).is_some_and(|broker| broker.directory_id == machine.directory)
        };
        let all_in = self.machines.iter().all(|machine| machine.lineage.is_some() && is_known(machine));
        all_in
            && settled
            && [GROUP].into_iter().chain(partitions.iter().map(|info| info.group)).all(|it| is_whole(it) == Some(true))
    }
}
