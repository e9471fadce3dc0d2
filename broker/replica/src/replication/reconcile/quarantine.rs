//! Frees the quarantine of the segments that this core's replicas are known to have (ADR 0079).

use std::collections::BTreeMap;
use std::time::Duration;

use thalweg_model::metadata::ClusterImage;
use thalweg_protocol::PartitionIndex;
use thalweg_raft_types::{GroupId, Incarnation};
use thalweg_storage::StorageError;
use thalweg_storage::log::LogRef;
use thalweg_storage::quarantine::{self, Entry};

use super::plan::is_complete;
use crate::replication::ReplicaHost;

const INTERVAL: Duration = Duration::from_secs(5);

/// The entries that were compared with a complete partition, and its incarnation then.
type Compared = BTreeMap<Entry, Incarnation>;

pub async fn run(host: impl ReplicaHost) {
    let mut compared = Compared::new();
    loop {
        host.sleep(INTERVAL).await;
        if !host.replicas().is_reconciled() {
            continue;
        }
        match compare_all(&host, &mut compared).await {
            Ok(()) => {}
            Err(error @ StorageError::SyncFailed { .. }) => return host.fail_storage(error),
            Err(error) => tracing::debug!(%error, "cannot list the quarantine; retrying"),
        }
    }
}

async fn compare_all(host: &impl ReplicaHost, compared: &mut Compared) -> Result<(), StorageError> {
    let store = host.store();
    let before = std::mem::take(compared);

    for entry in quarantine::list(store.disk(), store.log_dirs()).await? {
        let image = host.metadata();
        let Some(group) = group_of(&image, &entry) else { continue };
        let Some(info) = image.partition_of_group(group) else { continue };
        let incarnation = info.recovery.incarnation;
        if before.get(&entry) == Some(&incarnation) {
            compared.insert(entry, incarnation);
            continue;
        }

        // A second recovery may need a whole entry, so only a full drive frees segments before the rebuild ends.
        let is_settled = is_complete(info) && has_caught_up(host, &image, group);
        let Some(log) = serving_log(host, group, incarnation) else { continue };
        if !is_settled && !store.is_disk_full() {
            continue;
        }
        match quarantine::free_known(store.disk(), &entry, &log).await {
            Ok(()) if is_settled => drop(compared.insert(entry, incarnation)),
            Ok(()) => {}
            Err(error @ StorageError::SyncFailed { .. }) => return Err(error),
            Err(error) => tracing::debug!(%error, "cannot compare an entry of the quarantine; retrying"),
        }
    }
    Ok(())
}

fn group_of(image: &ClusterImage, entry: &Entry) -> Option<GroupId> {
    let (topic, partition) = entry.partition()?;
    Some(image.topic(topic)?.partition(PartitionIndex(partition))?.group)
}

/// Whether this replica is admitted, and has committed an entry of its leader's term.
fn has_caught_up(host: &impl ReplicaHost, image: &ClusterImage, group: GroupId) -> bool {
    let Some((info, log)) = image.partition_of_group(group).zip(host.store().log(group)) else { return false };
    let log = log.borrow();
    let is_admitted = log.commit_index() >= log.descriptor().votes_from;
    let committed_term = log.term_at(log.commit_index());
    is_admitted && committed_term.is_some_and(|term| term.leader_epoch() >= info.leadership.epoch())
}

/// This core's replica, if it is open, intact and of the partition's incarnation.
fn serving_log(host: &impl ReplicaHost, group: GroupId, incarnation: Incarnation) -> Option<LogRef> {
    host.replicas().get(group)?;
    let log = host.store().log(group)?;
    let is_current = log.borrow().descriptor().incarnation == incarnation;
    (is_current && !host.store().is_damaged(group)).then_some(log)
}
