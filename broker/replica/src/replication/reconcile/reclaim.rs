//! Gives a replica without a log a copy of the segments that its lost log has left.
//!
//! Two kinds of replicas get one: a replica that a recovery has kept, and a lost sole copy that is being reassigned.
//! An added replica may have more records than the latter, so its copy stays closed until a recovery chooses.
//!
//! The image and the files decide this, and no accepted loss, so any later start continues an unfinished copy.

use std::collections::{BTreeMap, BTreeSet};

use thalweg_model::metadata::{ClusterImage, PartitionInfo};
use thalweg_raft_types::{GroupId, Incarnation};
use thalweg_storage::StorageError;
use thalweg_storage::log::LogDescriptor;

use super::{Plan, describe};
use crate::replication::ReplicaHost;
use crate::replication::forgetting::is_sole_copy;

/// A core's replicas that lack their copies.
#[derive(Default)]
pub(super) struct Reclaims {
    /// Their copies are running, or wait for their turn, for room or for a drive.
    due: BTreeSet<GroupId>,
    /// The recoveries from before this start that wait for a dead drive. It was in use when they were chosen, and may
    /// have their segments. Only a further recovery gives those up.
    held: BTreeMap<GroupId, Incarnation>,
}

impl Reclaims {
    pub(super) fn is_due(&self, group: GroupId) -> bool {
        self.due.contains(&group)
    }

    pub(super) fn is_held(&self, info: &PartitionInfo) -> bool {
        self.held.get(&info.group) == Some(&info.recovery.incarnation)
    }
}

/// Replaces the due copies with those of this plan.
pub(super) fn schedule(host: &impl ReplicaHost, plan: &Plan) {
    let (me, directory) = (host.replicas().node, host.directory_id());
    let has_dead_drive = !host.settings().lost_dirs.is_empty();
    let without_log = |group: &GroupId| match host.store().log(*group) {
        Some(_) => None,
        None => plan.image.partition_of_group(*group),
    };
    let reclaims = &mut host.replicas().reconciler.borrow_mut().reclaims;
    reclaims.due.clear();

    let created = plan.creations.iter().filter_map(without_log);
    for info in created.filter(|info| info.is_recovered_from(me.0, directory)) {
        if has_dead_drive && plan.before.version == 0 {
            reclaims.held.insert(info.group, info.recovery.incarnation);
            report_held(&plan.image, info.group);
        } else if !reclaims.is_held(info) {
            reclaims.due.insert(info.group);
        }
    }

    let lost = plan.lost.iter().filter_map(without_log);
    let reassigned = lost.filter(|info| is_sole_copy(info, me) && !info.adding.is_empty());
    reclaims.due.extend(reassigned.map(|info| info.group));
}

fn report_held(image: &ClusterImage, group: GroupId) {
    let Some((topic, index)) = image.groups.get(&group) else { return };
    tracing::error!(
        %topic, partition = index.0,
        "this recovered partition waits for the dead drive, which may have its records; to continue without that drive, repeat `thalweg cluster recover`"
    );
}

/// Makes a due copy. The group has no log afterwards if no segments are left.
pub(super) async fn copy(host: &impl ReplicaHost, image: &ClusterImage, group: GroupId) -> Result<(), StorageError> {
    let Some(info) = image.partition_of_group(group) else { return Ok(()) };
    let Some(mut descriptor) = describe(host, image, info, LogDescriptor::NEVER_VOTES) else { return Ok(()) };

    if info.is_recovered_from(host.replicas().node.0, host.directory_id()) {
        // The recovery begins its incarnation in this log.
        descriptor.incarnation = Incarnation::ZERO;
    } else if !host.settings().lost_dirs.is_empty() || host.store().has_returned_cores().await? {
        // The whole log may return with a drive, and then needs its segments in their place.
        host.replicas().reconciler.borrow_mut().postpone(group);
        return Ok(());
    }

    host.store().reclaim_orphan(group, &descriptor).await?;
    host.replicas().reconciler.borrow_mut().reclaims.due.remove(&group);
    Ok(())
}
