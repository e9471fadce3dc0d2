//! Loads the controller's log at startup and publishes each new image to every core.

use std::cell::Cell;
use std::collections::BTreeMap;

use thalweg_protocol::records::BatchView;
use thalweg_protocol::{KafkaOffset, NodeId};
use thalweg_raft::{node_id, raft_id};
use thalweg_reactor::join_all;
use thalweg_replica::errors::fatal;
use thalweg_replica::partition::replay::{ReplayError, replay};
use thalweg_storage::log::LogRef;

use super::quorum::QuorumInputs;
use super::{Controller, GROUP, snapshot};
use crate::controller::ClusterHost;
use crate::requests::metadata::QuorumState;

impl Controller {
    /// Applies the committed log from offset `from`. Later commits arrive through [`Self::apply`].
    pub async fn load(&self, log: &LogRef, from: KafkaOffset) -> Result<(), ReplayError> {
        let applied = Cell::new(from);
        // More may be committed while it is read.
        loop {
            let carry_out =
                |batch: BatchView<'_>| self.carry_out(applied.get(), None, batch.bytes).map(|next| applied.set(next));
            replay(log, applied.get(), carry_out).await?;
            if applied.get() >= log.borrow().high_watermark() {
                break;
            }
        }
        self.applied.set(Some(applied.get()));
        self.changed.raise();
        Ok(())
    }
}

/// Loads the newest snapshot, then applies the committed log after it.
pub async fn load_controller(host: &impl ClusterHost) {
    let Some(controller) = host.metadata_controller() else { return };
    if let Err(error) = snapshot::load(host).await {
        if thalweg_replica::replication::forgetting::has_forgotten(host, GROUP) {
            return tracing::warn!(%error, "cannot read what is left of this node's metadata");
        }
        fatal(&format!("the controller's log cannot be read, so the cluster's metadata is unavailable: {error}"));
    }
    host.node().note_level(controller.level());
}

/// The quorum state, if this node leads the controller. Runs on the first core.
pub fn look_at_quorum(host: &impl ClusterHost) -> Option<QuorumState> {
    let controller = host.metadata_controller()?;
    let epoch = host.replicas().with(GROUP, |partition| partition.leads().then(|| partition.leader_epoch().0))??;
    let raft = host.replicas().raft.borrow();
    let status = raft.status(GROUP)?;
    let (members, matched) = (raft.membership(GROUP)?, raft.matched(GROUP));
    let inputs = QuorumInputs {
        me: raft_id(host.node().config.node_id),
        epoch,
        commit: status.commit,
        last: status.last,
        members: &members,
        matched: &matched,
        is_up: |id| node_id(id).is_some_and(|node| host.is_node_up(node)),
    };
    Some(controller.watched.borrow_mut().update(&inputs, host.timestamp()))
}

/// Publishes the latest image to the cores, skipping intermediate ones.
pub async fn run_publisher(host: impl ClusterHost) {
    let Some(controller) = host.metadata_controller() else { return };
    let mut seen = 0;
    let mut published = None;
    loop {
        seen = controller.changed.wait(seen).await;
        let Some(image) = controller.image_for_cores() else { continue };

        // Each command raises the version by one.
        let added = controller.added.take();
        let without_added = (image.generation, image.version.saturating_sub(added.len() as u64));
        let has_only_added = published.replace((image.generation, image.version)) == Some(without_added);
        let cores = host.note_published(&image, has_only_added.then_some(&added));

        refresh_directory(&host);
        host.node().note_level(image.level);
        let handed = cores.into_iter().map(|target| {
            let image = std::sync::Arc::clone(&image);
            host.on(target, move |host| {
                host.adopt(image);
                async {}
            })
        });
        join_all(handed).await;
        host.node().figures.brokers.set(image.brokers.len() as u64);
        let lost_votes = image.brokers.values().filter(|broker| broker.is_owed_vote).count();
        host.node().figures.metadata_lost_votes.set(lost_votes as u64);
    }
}

/// Updates the peer addresses. A registered address overrides a founder's original one.
pub fn refresh_directory(host: &impl ClusterHost) {
    let mut addresses = BTreeMap::new();
    if let Some(cluster) = host.node().cluster.get() {
        addresses.extend(cluster.founders.iter().map(|one| (NodeId(one.node_id), one.address.clone())));
    }
    if let Some(controller) = host.metadata_controller() {
        let image = controller.image();
        let registered = image.brokers.values().filter_map(|one| Some((NodeId(one.node_id), one.rpc.clone()?)));
        addresses.extend(registered);
    }
    addresses.retain(|_, address| !address.is_empty());
    host.node().directory.set(addresses);
}
