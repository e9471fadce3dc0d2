//! Gives the replica that a recovery has kept a copy of its node's spare segments: those that its lost log has left, or
//! an entry of the quarantine that an operator has offered.
//!
//! The image and the files decide this, and no accepted loss, so any later start continues an unfinished copy.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;

use thalweg_model::metadata::{ClusterImage, PartitionInfo};
use thalweg_raft_types::{GroupId, Incarnation, Term};
use thalweg_storage::StorageError;
use thalweg_storage::log::{LogDescriptor, LogPoint};
use thalweg_storage::quarantine::Span;
use thalweg_storage::store::losses::Gaps;

use super::{Change, Plan, describe};
use crate::partition::remote::first_point;
use crate::replication::ReplicaHost;

/// A core's replicas that lack their copies.
#[derive(Default)]
pub(super) struct Reclaims {
    /// Their copies are running, or wait for their turn or for room.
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

/// The segments from which a recovery that keeps this node would continue, in place of its log.
///
/// # Errors
/// When the disk fails.
pub(in crate::replication) async fn spare_segments(
    host: &impl ReplicaHost,
    image: &ClusterImage,
    group: GroupId,
) -> Result<Option<Span>, StorageError> {
    let Some((name, index)) = image.groups.get(&group) else { return Ok(None) };
    let Some(topic) = image.topic(name) else { return Ok(None) };
    // A restored partition continues from the remote store.
    if first_point(topic.origin.as_deref(), *index) != LogPoint::default() {
        return Ok(None);
    }

    let directory_name = OsString::from(format!("{name}-{index}"));
    let found = host.store().spare_segments(group, &directory_name, *topic.id.as_bytes()).await?;
    Ok(found.filter(|span| is_better_than_replica(host, group, *span)))
}

/// Whether a recovery would prefer these segments to all else that this node has of the group, and lose nothing by it.
///
/// # Errors
/// When the disk fails.
pub async fn is_best_copy(host: &impl ReplicaHost, group: GroupId, span: Span) -> Result<bool, StorageError> {
    let spare = spare_segments(host, &host.metadata(), group).await?;
    Ok(spare.is_none_or(|spare| span.covers(spare)) && is_better_than_replica(host, group, span))
}

fn is_better_than_replica(host: &impl ReplicaHost, group: GroupId, span: Span) -> bool {
    let Some(log) = host.store().log(group) else { return true };
    let log = log.borrow();
    let ends_later = (Term::from(span.epoch), span.end) > (log.last_term(), log.next_offset());
    let is_empty = log.next_offset() == log.log_start_offset();
    ends_later && (is_empty || span.start <= log.log_start_offset())
}

/// Replaces the kept logs that have less than an offered entry.
pub(super) async fn prefer_offers(host: &impl ReplicaHost, plan: &mut Plan) {
    for (group, change) in plan.changes.iter_mut().filter(|(_, change)| *change == Change::Recover) {
        match spare_segments(host, &plan.image, *group).await {
            Ok(None) => {}
            Ok(Some(_)) => {
                *change = Change::SetAside;
                plan.creations.push(*group);
            }
            Err(error) => tracing::error!(%group, %error, "cannot read the quarantine: the replica's own log is kept"),
        }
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
    let Some(topic) = image.topic(&descriptor.topic) else { return Ok(()) };
    // The recovery begins its incarnation in this log.
    descriptor.incarnation = Incarnation::ZERO;

    let is_compacted = host.settings().topic_config(&topic.configs).cleanup_policy.compact;
    let gaps = if is_compacted { Gaps::Compacted } else { Gaps::Lost };
    host.store().reclaim_orphan(group, &descriptor, gaps).await?;
    host.replicas().reconciler.borrow_mut().reclaims.due.remove(&group);
    Ok(())
}
