//! The side of a node that missed a recovery. It discards its metadata, and joins like a blank node.
//!
//! It keeps every replica that the recovered metadata still assigns to it. The process does not restart, and the cores
//! keep their image until the recovered one is loaded.

use thalweg_model::limits::{CONTROLLER_SEARCH_INTERVAL, REMOVAL_RETRY_INTERVAL};
use thalweg_replica::replication::lifecycle;
use thalweg_storage::StorageError;

use super::{Lineage, MetadataHost};
use crate::controller::{Controller, GROUP};

pub(super) async fn rejoin(host: &impl MetadataHost, controller: &Controller) {
    let generations = host.generations();
    let (own, heard) = (generations.own(), generations.heard());
    tracing::warn!(
        %own, of_others = %heard,
        "the cluster's metadata was recovered without this node: discarding the local copy and rejoining"
    );
    lifecycle::close(host, GROUP);
    // Persist this now: after a restart, the node might reach only peers that also missed the recovery.
    host.store_lineage(Lineage { outlived_by: heard, ..generations.lineage() }).await;
    controller.discard(host).await;
    let Some(lineage) = join(host).await else { return };
    host.store().remove(GROUP);
    while let Err(error) = host.store().finish_removals().await {
        if host.is_stopping() || matches!(error, StorageError::SyncFailed { .. }) {
            return host.fail_storage(error);
        }
        tracing::error!(%error, "cannot remove this node's outdated metadata");
        host.sleep(REMOVAL_RETRY_INTERVAL).await;
    }
    // Only after the removal. Otherwise the old log could pass for one of the new generation.
    host.store_lineage(lineage).await;
    generations.adopt(lineage);
    host.announce_generation();
    host.reopen_controller().await;
    tracing::info!(generation = %lineage.generation, "this node rejoined the cluster with its existing replicas");
}

/// Retries until a node of the current generation accepts the join. Returns `None` on shutdown.
async fn join(host: &impl MetadataHost) -> Option<Lineage> {
    while !host.is_stopping() {
        if let Some(lineage) = host.ask_to_join(host.generations().heard()).await {
            return Some(lineage);
        }
        host.sleep(CONTROLLER_SEARCH_INTERVAL).await;
    }
    None
}
