//! Decides what a core does with its replicas when the image changes. Sans-IO.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use imbl::ordmap::DiffItem;
use thalweg_model::metadata::{ClusterImage, Command, PartitionInfo, Seat, Topic};
use thalweg_protocol::NodeId;
use thalweg_raft_types::{GroupId, Incarnation};
use thalweg_storage::log::LogDescriptor;
use uuid::Uuid;

use super::reclaim::Reclaims;
use crate::replication::screening::{Foreign, judge};
use crate::replication::walk;

/// A directory id that no node has.
const NO_DIRECTORY: Uuid = Uuid::max();

/// What a core has, and who it is.
pub(super) trait Local {
    fn node(&self) -> NodeId;
    fn directory(&self) -> Uuid;
    fn has_forgotten(&self, group: GroupId) -> bool;
    fn owns(&self, group: GroupId) -> bool;
    /// The descriptor of the group's log, open or not.
    fn descriptor(&self, group: GroupId) -> Option<Rc<LogDescriptor>>;
    /// Whether the log was closed because of its incarnation.
    fn is_fenced(&self, group: GroupId) -> bool;
    /// The groups that have logs.
    fn groups(&self) -> Vec<GroupId>;
}

/// A step that needs no other core. These come first, because a recreated topic reuses its directory names.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Change {
    /// Remove the replica, and move its records into the quarantine.
    SetAside,
    Remove,
    /// Close a replica of another incarnation, and keep its log in case the current replicas fail.
    Fence,
    /// Open a replica that only a lost line of the metadata had fenced, or whose recovery has kept it closed.
    Reopen,
    /// Start the image's incarnation from this replica.
    Recover,
    /// Apply the topic's settings and replicas.
    Configure,
}

/// Why a listed replica cannot be created.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Obstacle {
    /// The Raft group may rely on votes and acknowledgements of the replica in the node's earlier directory.
    Lost,
    NotAdmitted,
    /// The node must register again first.
    Absent,
}

/// The steps from one image to the next.
pub struct Plan {
    pub before: Arc<ClusterImage>,
    pub image: Arc<ClusterImage>,
    pub deleted_topics: Vec<Arc<Topic>>,
    pub(super) changes: Vec<(GroupId, Change)>,
    pub(super) creations: Vec<GroupId>,
    /// Replicas that were lost with this node's earlier directory.
    pub(super) lost: Vec<GroupId>,
}

impl Plan {
    /// Whether the logs may stem from a lost line of the metadata. This also holds after each start.
    fn crosses_recovery(&self) -> bool {
        self.before.generation < self.image.generation
    }

    pub fn creates_replicas(&self) -> bool {
        !self.creations.is_empty()
    }
}

/// A core's progress through the images.
#[derive(Default)]
pub(in crate::replication) struct Reconciler {
    planned: Arc<ClusterImage>,
    /// Replicas to create even if their topics do not change.
    postponed: BTreeSet<GroupId>,
    lacks_space: bool,
    /// Logs that a full drive has kept out of the quarantine. A later plan may no longer see the reason for it.
    unquarantined: BTreeSet<GroupId>,
    /// Missing replicas that may have existed before a recovery of the metadata. Each waits for another seat.
    distrusted: BTreeMap<GroupId, (Seat, Incarnation)>,
    pub(super) reclaims: Reclaims,
}

impl Reconciler {
    /// The reconciler is not borrowed while the plan yields.
    pub(super) async fn plan(this: &RefCell<Self>, image: Arc<ClusterImage>, local: &impl Local) -> Plan {
        let (mut plan, groups) = this.borrow_mut().begin(image, local);
        walk(groups, &mut |group| this.borrow_mut().plan_group(&mut plan, group, local)).await;
        plan
    }

    /// An empty plan, and this core's groups that may need a step, in order.
    fn begin(&mut self, image: Arc<ClusterImage>, local: &impl Local) -> (Plan, Vec<GroupId>) {
        let before = std::mem::replace(&mut self.planned, Arc::clone(&image));
        let (mut groups, deleted_topics) = differences(&before, &image);
        self.lacks_space &= self.has_postponed();
        groups.extend(std::mem::take(&mut self.postponed));
        let is_other_history = before.generation < image.generation;
        if is_other_history {
            groups.extend(image.groups.keys());
        }
        if before.version == 0 && image.version > 0 || is_other_history {
            // Replicas may have been deleted or reassigned while this node was down.
            groups.extend(local.groups().into_iter().filter(|group| *group != GroupId::CONTROLLER));
        }

        groups.retain(|group| local.owns(*group));
        groups.sort_unstable();
        groups.dedup();
        (Plan { before, image, deleted_topics, changes: Vec::new(), creations: Vec::new(), lost: Vec::new() }, groups)
    }

    fn plan_group(&mut self, plan: &mut Plan, group: GroupId, local: &impl Local) {
        let image = Arc::clone(&plan.image);
        let info = image.partition_of_group(group);
        let me = local.node().0;

        let distrusted = self.distrusted.remove(&group);
        let is_still_distrusted = distrusted.is_some() && distrusted == info.and_then(|info| place_of(info, me));
        let may_have_voted = plan.crosses_recovery() && info.is_some_and(|info| image.may_have_been_removed(info, me));
        let is_suspect = is_still_distrusted || may_have_voted;

        let Some(log) = local.descriptor(group) else {
            self.unquarantined.remove(&group);
            self.plan_creation(plan, group, is_suspect, local);
            return;
        };

        let change = match (info, judge(&image, group, &log)) {
            (Some(_), Some(Foreign::Partition)) => {
                // This log has occupied the group id, so the node has never voted in the image's group.
                self.plan_creation(plan, group, false, local);
                Change::SetAside
            }
            (Some(info), Some(Foreign::Incarnation)) => {
                // A recovery can keep this log until a current leader has admitted its replacement.
                let is_suspect = is_suspect || plan.crosses_recovery();
                let is_replaced = self.plan_creation(plan, group, is_suspect, local);
                let may_be_kept = !is_replaced && info.holders().contains(&me);
                if may_be_kept { Change::Fence } else { Change::SetAside }
            }
            (None, _) | (_, None) => {
                let change = match change_after_recoveries(plan, group, log.incarnation, local) {
                    Change::Remove | Change::Configure if self.unquarantined.contains(&group) => Change::SetAside,
                    change => change,
                };
                if matches!(change, Change::Remove | Change::SetAside) {
                    self.plan_creation(plan, group, is_suspect, local);
                }
                change
            }
        };
        if change != Change::Fence {
            self.unquarantined.remove(&group);
        }
        plan.changes.push((group, change));
    }

    /// Plans a replica if the image assigns one. Returns whether it is created now. A suspect node may have used its
    /// seat before, and waits for another.
    fn plan_creation(&mut self, plan: &mut Plan, group: GroupId, is_suspect: bool, local: &impl Local) -> bool {
        let me = local.node().0;
        let Some(info) = plan.image.partition_of_group(group) else { return false };
        let Some(place) = place_of(info, me) else { return false };
        if is_suspect && info.may_open(me, local.directory()).is_some() {
            self.distrusted.insert(group, place);
            return false;
        }

        let obstacle = obstacle(&plan.image, info, local);
        match obstacle {
            None => plan.creations.push(group),
            Some(Obstacle::Lost) => plan.lost.push(group),
            Some(Obstacle::Absent) => drop(self.postponed.insert(group)),
            Some(Obstacle::NotAdmitted) => {}
        }
        obstacle.is_none()
    }

    /// Commands that mark the distrusted replicas as lost. Their leaders then rebuild them, as after a wipe.
    pub(super) fn report_distrusted(&self, node: NodeId) -> Vec<Command> {
        let report = |group: &GroupId| {
            let (name, index) = self.planned.groups.get(group)?;
            let id = self.planned.topic(name)?.id;
            Some(Command::ReseatReplica { id, partition: index.0, node_id: node.0, directory_id: NO_DIRECTORY })
        };
        self.distrusted.keys().filter_map(report).collect()
    }

    /// Includes the group in the next plan.
    pub(super) fn postpone(&mut self, group: GroupId) {
        self.postponed.insert(group);
    }

    /// Postpones the group. Returns whether the shortage is new.
    pub(super) fn postpone_for_space(&mut self, group: GroupId) -> bool {
        self.postpone(group);
        !std::mem::replace(&mut self.lacks_space, true)
    }

    /// No later plan deletes this log.
    pub(super) fn note_unquarantined(&mut self, group: GroupId) {
        self.unquarantined.insert(group);
    }

    pub(super) fn has_postponed(&self) -> bool {
        !self.postponed.is_empty()
    }
}

/// The groups of all topics that differ, and the topics that were deleted.
fn differences(before: &ClusterImage, image: &ClusterImage) -> (Vec<GroupId>, Vec<Arc<Topic>>) {
    let (mut groups, mut deleted) = (Vec::new(), Vec::new());
    for item in before.topics.diff(&image.topics) {
        let (old, new) = match item {
            DiffItem::Add(_, new) => (None, Some(new)),
            DiffItem::Remove(_, old) => (Some(old), None),
            DiffItem::Update { old: (_, old), new: (_, new) } => (Some(old), Some(new)),
        };
        groups.extend(old.into_iter().chain(new).flat_map(|topic| &topic.partitions).map(|info| info.group));
        // Comparing ids is not enough: a creation retried after a deletion has the same topic id but other groups.
        let first_group = |topic: &Arc<Topic>| topic.partitions.first().map(|info| info.group);
        deleted.extend(
            old.filter(|old| new.is_none_or(|new| new.id != old.id || first_group(new) != first_group(old))).cloned(),
        );
    }
    (groups, deleted)
}

/// The step for an existing log of incarnation `own`.
fn change_for(info: Option<&PartitionInfo>, own: Incarnation, local: &impl Local) -> Change {
    let (Some(info), me) = (info, local.node().0) else { return Change::Remove };
    let has_forgotten = local.has_forgotten(info.group);
    match (info.replicas.contains(&me), own < info.recovery.incarnation) {
        // Such a log may be the last copy, until a majority without it has admitted its replacement.
        (true, _) if has_forgotten && info.may_open(me, local.directory()).is_none() => Change::Fence,
        (true, false) if has_forgotten => Change::Remove,
        (true, false) => Change::Configure,
        (true, true) if info.is_recovered_from(me, local.directory()) => Change::Recover,
        (false, true) if !is_complete(info) => Change::Fence,
        // The recovery gave up whatever only this log has.
        (_, true) => Change::SetAside,
        (false, false) => Change::Remove,
    }
}

/// Whether the partition has all its replicas.
pub(super) fn is_complete(info: &PartitionInfo) -> bool {
    info.kept_of.is_empty() && !info.is_reassigning()
}

/// Like [`change_for`], but deletes no records that a recovery has given up, or that only a lost line of the metadata
/// may account for.
fn change_after_recoveries(plan: &Plan, group: GroupId, own: Incarnation, local: &impl Local) -> Change {
    let image = &plan.image;
    let info = image.partition_of_group(group);
    let is_lost_incarnation =
        image.may_be_lost_incarnation(own) && info.is_some_and(|info| info.recovery.incarnation != own);
    let is_lost_replica = plan.crosses_recovery() && image.may_be_lost_history(group, local.node().0);
    let is_closed =
        |image: &ClusterImage| image.partition_of_group(group).is_some_and(|info| info.recovery.is_closed());

    match change_for(info, own, local) {
        Change::Remove if is_lost_incarnation || is_lost_replica || image.was_given_up(group, own) => Change::SetAside,
        Change::Configure if plan.crosses_recovery() && local.is_fenced(group) => Change::Reopen,
        Change::Configure if is_closed(&plan.before) && !is_closed(image) => Change::Reopen,
        change => change,
    }
}

fn place_of(info: &PartitionInfo, node: i32) -> Option<(Seat, Incarnation)> {
    Some((*info.seat(node)?, info.recovery.incarnation))
}

fn obstacle(image: &ClusterImage, info: &PartitionInfo, local: &impl Local) -> Option<Obstacle> {
    let (me, directory) = (local.node(), local.directory());
    if image.was_absent_for(me, info.group) {
        Some(Obstacle::Absent)
    } else if info.seat(me.0).is_some_and(|seat| !seat.is_home(directory)) {
        Some(Obstacle::Lost)
    } else {
        info.may_open(me.0, directory).is_none().then_some(Obstacle::NotAdmitted)
    }
}

#[cfg(test)]
mod tests;
