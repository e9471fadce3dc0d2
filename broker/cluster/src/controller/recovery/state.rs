//! Replaces the controller's state after a metadata recovery that this node missed.

use std::sync::Arc;

use thalweg_model::limits::CONTROLLER_SEARCH_INTERVAL;
use thalweg_model::metadata::{ClusterImage, Generation};
use thalweg_replica::replication::ReplicaHost;

use crate::controller::Controller;

impl Controller {
    /// Discards the applied state. No work on a snapshot is in flight when this returns.
    pub(super) async fn discard(&self, host: &impl ReplicaHost) {
        self.applied.set(None);
        self.leadership_lost();
        while self.saving.get() || self.receiving.get() || self.offering.get() {
            host.sleep(CONTROLLER_SEARCH_INTERVAL).await;
        }
        self.unsaved_bytes.set(0);
        let discarded = self.replace_image(ClusterImage::default());
        let mut former = self.former.borrow_mut();
        if former.as_ref().is_none_or(|former| former.version < discarded.version) {
            *former = Some(discarded);
        }
    }

    /// The generation in the applied log. It lags while this node runs a recovery.
    pub(super) fn generation_applied(&self) -> Generation {
        self.image.borrow().generation
    }

    /// The image to publish. `None` until a replacement log reaches its recovery. An earlier image would make the cores
    /// delete replicas that were created later, and recreate those that were removed.
    pub fn image_for_cores(&self) -> Option<Arc<ClusterImage>> {
        if let Some(former) = &*self.former.borrow() {
            let mut image = self.image.borrow_mut();
            if image.version < former.version || image.generation <= former.generation {
                return None;
            }
            image.keep_leadership_of(former);
        }
        self.former.take();
        Some(self.image())
    }
}
