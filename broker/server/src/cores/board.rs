//! The node's board of images. A core that has no replica of an added topic is not woken for it, and takes the image
//! from the board when it next needs one.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arc_swap::ArcSwap;
use thalweg_model::CoreId;
use thalweg_model::metadata::ClusterImage;

/// Shared by all cores. Only the first one posts images and calls cores.
pub(crate) struct ImageBoard {
    /// It differs only by added topics from an image that every core has.
    image: ArcSwap<ClusterImage>,
    version: AtomicU64,
    cores: Vec<Progress>,
}

/// Versions of the image, for one core.
#[derive(Default)]
struct Progress {
    /// The last one that has work for the core.
    due: AtomicU64,
    settled: AtomicU64,
}

impl ImageBoard {
    pub(super) fn new(cores: usize) -> Self {
        let cores = (0..cores).map(|_| Progress::default()).collect();
        Self { image: ArcSwap::default(), version: AtomicU64::new(0), cores }
    }

    pub(crate) fn post(&self, image: &Arc<ClusterImage>) {
        self.image.store(Arc::clone(image));
        self.version.store(image.version, Ordering::Release);
    }

    #[inline]
    pub(super) fn version(&self) -> u64 {
        self.version.load(Ordering::Acquire)
    }

    pub(super) fn image(&self) -> Arc<ClusterImage> {
        self.image.load_full()
    }

    /// Must precede the first core's adoption of that version.
    pub(crate) fn note_due(&self, core: CoreId, version: u64) {
        if let Some(progress) = self.cores.get(core.0) {
            progress.due.store(version, Ordering::Release);
        }
    }

    pub(crate) fn note_settled(&self, core: CoreId, version: u64) {
        if let Some(progress) = self.cores.get(core.0) {
            progress.settled.store(version, Ordering::Release);
        }
    }

    /// The version that a core has yet to settle before it has done all its work up to `version`, which the first core
    /// must have settled.
    pub(super) fn owed(&self, core: CoreId, version: u64) -> Option<u64> {
        let progress = self.cores.get(core.0)?;
        let owed = progress.due.load(Ordering::Acquire).min(version);
        (progress.settled.load(Ordering::Acquire) < owed).then_some(owed)
    }
}
