//! A core's view of the cluster's metadata.

use std::cell::{Cell, RefCell};
use std::sync::Arc;

use thalweg_model::config::Config;
use thalweg_model::metadata::{ClusterImage, Generation};
use thalweg_reactor::Signal;

/// The newest image, and this core's progress in applying it.
pub(crate) struct MetadataView {
    pub(crate) image: RefCell<Arc<ClusterImage>>,
    /// The startup settings, plus the dynamic ones of the settled image.
    pub(crate) config: RefCell<Arc<Config>>,
    /// Raised when `image` is replaced.
    pub(crate) adopted: Signal,
    /// The newest image whose removals of replicas are done.
    pub(crate) dropped_version: Cell<u64>,
    pub(crate) dropped: Signal,
    /// The generation and the retired groups of the last image for whose removals on all cores this one has waited.
    pub(crate) awaited_deletions: Cell<Option<(Generation, u64)>>,
    /// The newest image that is fully applied.
    pub(crate) settled_version: Cell<u64>,
    pub(crate) settled: Signal,
    /// A version that all cores had settled at the last check.
    pub(crate) settled_everywhere: Cell<u64>,
}

impl MetadataView {
    pub(super) fn new(config: &Config) -> Self {
        Self {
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
}
