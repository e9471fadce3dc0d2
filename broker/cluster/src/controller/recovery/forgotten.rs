//! The side of a node whose copy of the metadata has forgotten votes or entries.
//!
//! The copy takes no part in its group. It may be the last one, so it stays until a leader has admitted the node again,
//! and a recovery can keep it.

use std::time::Duration;

use thalweg_model::limits::{CONTROLLER_SEARCH_INTERVAL, REMOVAL_RETRY_INTERVAL};
use thalweg_replica::replication::forgetting::has_forgotten;
use thalweg_replica::replication::lifecycle;
use thalweg_storage::StorageError;

use super::{Lineage, MetadataHost, keep_here};
use crate::controller::{Controller, GROUP};

/// The copy may have forgotten other voters. They get this long to connect before it continues alone.
const PEERS_TIME: Duration = Duration::from_secs(3);
const KEEP_RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// Returns once the copy is replaced or kept.
pub(super) async fn replace(host: &impl MetadataHost, controller: &Controller) {
    if has_forgotten(host, GROUP) && host.replicas().gate.is_loss_accepted() {
        host.spawn(keep_sole_copy(host.clone()));
    }

    while has_forgotten(host, GROUP) && !host.is_stopping() {
        match host.ask_to_join(host.generations().heard()).await {
            // A recovery may have begun meanwhile.
            Some(lineage) if lineage.generation >= host.generations().heard() && !controller.is_beginning.get() => {
                return start_over(host, controller, lineage).await;
            }
            _ => host.sleep(CONTROLLER_SEARCH_INTERVAL).await,
        }
    }
}

async fn keep_sole_copy(host: impl MetadataHost) {
    if host.settings().rpc_listener.is_some() {
        host.sleep(PEERS_TIME).await;
    }

    while has_forgotten(&host, GROUP) && lifecycle::is_sole_voter(&host, GROUP) {
        // Learners have the metadata too, and a recovery makes them discard it. Only an operator may choose that.
        if host.replicas().gate.witness().is_some_and(|witness| witness.has_peers()) {
            tracing::warn!("peers may have more of the metadata: `thalweg cluster recover --metadata` compares them");
            return;
        }
        if let Err(why) = keep_here(&host).await {
            tracing::warn!("cannot continue from what is left of the metadata: {why}");
        }
        host.sleep(KEEP_RETRY_INTERVAL).await;
    }
}

async fn start_over(host: &impl MetadataHost, controller: &Controller, lineage: Lineage) {
    assert!(has_forgotten(host, GROUP), "a copy that votes is not discarded");
    lifecycle::close(host, GROUP);
    controller.discard(host).await;
    // The cores have never reconciled with the discarded image.
    controller.former.take();

    // Before the removal. Otherwise a crash would leave a founder without a log, which creates one and votes.
    host.store_lineage(lineage).await;
    host.store().remove(GROUP);
    while let Err(error) = host.store().finish_removals().await {
        if host.is_stopping() || matches!(error, StorageError::SyncFailed { .. }) {
            return host.fail_storage(error);
        }
        tracing::error!(%error, "cannot remove this node's incomplete metadata");
        host.sleep(REMOVAL_RETRY_INTERVAL).await;
    }

    host.generations().adopt(lineage);
    host.announce_generation();
    host.reopen_controller().await;
    tracing::info!("this node rejoined the cluster, and reads the metadata again");
}
