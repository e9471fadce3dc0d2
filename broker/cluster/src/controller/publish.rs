//! Loads the controller's log at startup and publishes each new image to every core.

use std::cell::Cell;
use std::rc::Rc;

use thalweg_protocol::KafkaOffset;
use thalweg_protocol::records::BatchView;
use thalweg_raft::{node_id, raft_id};
use thalweg_reactor::join_all;
use thalweg_storage::log::LogRef;

use super::quorum::{Look, QuorumState};
use super::{Controller, GROUP, snapshot};
use crate::cores::Core;
use crate::errors::fatal;
use crate::partition::replay::{ReplayError, replay};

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

impl Core {
    /// Loads the newest snapshot, then applies the committed log after it.
    pub(crate) async fn load_controller(self: &Rc<Self>) {
        let Some(controller) = &self.controller else { return };
        if let Err(error) = snapshot::load(self).await {
            if crate::replication::forgetting::has_forgotten(self, GROUP) {
                return tracing::warn!(%error, "cannot read what is left of this node's metadata");
            }
            fatal(&format!("the controller's log cannot be read, so the cluster's metadata is unavailable: {error}"));
        }
        // The level never decreases, even when the log is replaced.
        self.shared.note_level(controller.image.borrow().level.max(self.shared.level()));
    }

    /// The quorum state, if this node leads the controller. Runs on the first core.
    pub(crate) fn look_at_quorum(&self) -> Option<QuorumState> {
        let controller = self.controller.as_ref()?;
        let epoch = self.with_partition(GROUP, |partition| partition.leads().then(|| partition.leader_epoch().0))??;
        let raft = self.replicas.raft.borrow();
        let status = raft.status(GROUP)?;
        let (members, matched) = (raft.membership(GROUP)?, raft.matched(GROUP));
        let look = Look {
            me: raft_id(self.shared.config.node_id),
            epoch,
            commit: status.commit,
            last: status.last,
            members: &members,
            matched: &matched,
            is_up: |id| node_id(id).is_some_and(|node| self.is_up(node)),
        };
        Some(controller.watched.borrow_mut().look(&look, self.wall_clock()))
    }

    /// Publishes the latest image to all cores, skipping intermediate ones.
    pub(crate) async fn run_publisher(self: Rc<Self>) {
        let Some(controller) = &self.controller else { return };
        let mut seen = 0;
        loop {
            seen = controller.changed.wait(seen).await;
            let Some(image) = controller.image_for_cores() else { continue };
            crate::logging::adopt(&image);
            self.refresh_directory();
            self.shared.note_level(image.level);
            let handed = self.cores().map(|target| {
                let image = std::sync::Arc::clone(&image);
                self.on(target, move |core| {
                    core.adopt(image);
                    async {}
                })
            });
            join_all(handed).await;
            self.shared.metrics.brokers.set(image.brokers.len() as u64);
            let lost_votes = image.brokers.values().filter(|broker| broker.is_owed_vote).count();
            self.shared.metrics.metadata_lost_votes.set(lost_votes as u64);
        }
    }
}
