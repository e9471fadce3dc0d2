//! The controller's log is given up, and another one is read in its place: the cluster's metadata went on without this node.

use std::sync::Arc;

use thalweg_model::limits::CONTROLLER_SEARCH_INTERVAL;
use thalweg_model::metadata::{ClusterImage, Generation};

use super::Controller;

impl Controller {
    /// Forgets all that was applied. When this returns, nothing of it is on its way to the disk any more.
    pub(crate) async fn give_up(&self) {
        self.applied.set(None);
        self.leadership_lost();
        while self.saving.get() || self.receiving.get() {
            thalweg_reactor::sleep(CONTROLLER_SEARCH_INTERVAL).await;
        }
        self.unsaved_bytes.set(0);
        let given_up = self.image.take();
        let mut former = self.former.borrow_mut();
        if former.as_ref().is_none_or(|former| former.version < given_up.version) {
            *former = Some(given_up);
        }
    }

    /// That of the metadata as the log has them, which may be behind what this node has begun.
    pub(crate) fn generation_applied(&self) -> Generation {
        self.image.borrow().generation
    }

    /// What the cores are to have. Nothing while another log is read anew, of which they had more: they would remove what comes later in it.
    pub(super) fn image_for_cores(&self) -> Option<Arc<ClusterImage>> {
        if let Some(former) = &*self.former.borrow() {
            let mut image = self.image.borrow_mut();
            if image.version < former.version {
                return None;
            }
            image.keep_leadership_of(former);
        }
        self.former.take();
        Some(self.image())
    }
}
