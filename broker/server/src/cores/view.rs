//! A core's view of the cluster's metadata.

use std::cell::{Cell, Ref, RefCell};
use std::sync::Arc;

use futures::future::{LocalBoxFuture, Shared};
use thalweg_model::config::Config;
use thalweg_model::metadata::{ClusterImage, Generation};
use thalweg_reactor::Signal;

use super::board::ImageBoard;

/// The newest image, and this core's progress in applying it.
pub(crate) struct MetadataView {
    image: RefCell<Arc<ClusterImage>>,
    board: Arc<ImageBoard>,
    /// The startup settings, plus the dynamic ones of the settled image.
    pub(crate) config: RefCell<Arc<Config>>,
    /// Raised when `image` is replaced.
    pub(crate) adopted: Signal,
    /// The newest image whose removals of replicas are done.
    pub(crate) dropped_version: Cell<u64>,
    pub(crate) dropped: Signal,
    /// The generation and the retired groups of the last image for whose removals on all cores this one has waited.
    pub(crate) awaited_deletions: Cell<Option<(Generation, u64)>>,
    /// On the first core: the last wait for the removals on all cores, with the version of its image.
    pub(crate) removals: RefCell<Option<(u64, Shared<LocalBoxFuture<'static, ()>>)>>,
    /// The newest image that is fully applied.
    pub(crate) settled_version: Cell<u64>,
    pub(crate) settled: Signal,
    /// A version that all cores had settled at the last check.
    pub(crate) settled_everywhere: Cell<u64>,
}

impl MetadataView {
    pub(super) fn new(config: &Config, board: Arc<ImageBoard>) -> Self {
        Self {
            board,
            removals: RefCell::default(),
            image: RefCell::default(),
            config: RefCell::new(Arc::new(config.clone())),
            adopted: Signal::default(),
            dropped_version: Cell::new(0),
            dropped: Signal::default(),
            awaited_deletions: Cell::default(),
            settled_version: Cell::new(0),
            settled: Signal::default(),
            settled_everywhere: Cell::new(0),
        }
    }

    /// The newest image. It stays the same while any borrow of it lasts.
    #[inline]
    pub(crate) fn image(&self) -> Ref<'_, Arc<ClusterImage>> {
        if self.board.version() > self.image.borrow().version {
            self.take_from_board();
        }
        self.image.borrow()
    }

    #[cold]
    fn take_from_board(&self) {
        if let Ok(mut image) = self.image.try_borrow_mut() {
            *image = self.board.image();
            self.adopted.raise();
        }
    }

    /// Waits until this core has reconciled its replicas with an image of at least this version.
    pub(crate) async fn await_settled(&self, version: u64) {
        while self.settled_version.get() < version {
            self.settled.wait(self.settled.count()).await;
        }
    }

    /// Returns the previous one.
    pub(crate) fn replace_image(&self, image: Arc<ClusterImage>) -> Arc<ClusterImage> {
        self.image.replace(image)
    }
}
