//! Replicas migrate from a busy core to an idle one of the same node (ADR 0027). [`Migrator`] is the protocol, and
//! the functions here are its steps on one core.
//!
//! For its Raft group a migration is a restart of the replica. Only followers and sole replicas migrate, so no other
//! node is elected; the cluster's balancer spreads the leaders.
//!
//! **Invariant:** no core reconciles during a migration: it would take the replica for missing, and create it.

mod migrator;
mod plan;
#[cfg(test)]
mod tests;

use std::time::Duration;

use thalweg_model::metadata::ClusterImage;
use thalweg_raft_types::GroupId;
use thalweg_storage::StorageError;
use thalweg_storage::store::ParkedLog;

pub use self::migrator::{Action, Event, Migrator};
pub use self::plan::{CoreLoad, Migration, may_relieve};
use super::{ReplicaHost, lifecycle};

/// The time limit for a sole replica to commit its accepted batches, and again to regain leadership.
const WAIT_MAX: Duration = Duration::from_secs(2);

/// Excludes the coordinators' partitions, and Raft groups that are already short of a replica.
pub fn may_migrate(host: &impl ReplicaHost, group: GroupId) -> bool {
    let (replicas, image) = (host.replicas(), host.metadata());
    let topic = image.groups.get(&group).and_then(|(topic, _)| image.topic(topic));
    let (Some(topic), Some(info)) = (topic, image.partition_of_group(group)) else { return false };
    let is_settled = !info.is_reassigning() && info.kept_of.is_empty();
    let is_in_sync = info.leadership.in_sync(&info.replicas).len() == info.replicas.len();
    let leads_others = replicas.leads(group) && info.replicas.len() > 1;
    let has_leader = replicas.raft.borrow().status(group).is_some_and(|status| status.leader.is_some());
    is_settled && is_in_sync && has_leader && !leads_others && !topic.internal && host.store().may_park(group)
}

/// [`Action::Park`]. `is_allowed` is asked last, and includes [`may_migrate`].
///
/// # Errors
/// When the disk fails.
pub async fn park(
    host: &impl ReplicaHost,
    group: GroupId,
    is_allowed: impl FnOnce() -> bool,
) -> Result<Option<ParkedLog>, StorageError> {
    let Some(partition) = host.replicas().get(group) else { return Ok(None) };
    let owes_answers = || partition.borrow().leads() && partition.borrow().has_uncommitted();
    if owes_answers() {
        host.store().hurry(&partition.borrow().log);
        let committed = partition.borrow_mut().await_all();
        host.within(WAIT_MAX, committed).await;
    }
    if owes_answers() || !is_allowed() || host.is_stopping() {
        return Ok(None);
    }
    lifecycle::close(host, group);
    host.store().park(group).await
}

/// [`Action::Resume`]. `image` is the one that all cores have reconciled.
pub async fn resume(host: &impl ReplicaHost, image: &ClusterImage, group: GroupId) {
    let replicas = host.replicas();
    if replicas.get(group).is_some() || host.is_stopping() {
        return;
    }
    match host.store().record_owners().await {
        Ok(()) => {}
        Err(error @ StorageError::SyncFailed { .. }) => return host.fail_storage(error),
        // The record of the core's reach follows, and needs no free space.
        Err(error) => tracing::debug!(%error, "cannot record the generation of the list of owners"),
    }
    let (Some(info), Some(recovered)) = (image.partition_of_group(group), host.store().resume(group)) else { return };
    lifecycle::open(host, recovered.log);
    replicas.with(group, |partition| partition.assume_leader(info.leadership.leader()));
    lifecycle::configure(host, image, group);
    if info.replicas.len() == 1 {
        host.within(WAIT_MAX, lifecycle::await_serving(host, vec![group])).await;
    }
}
