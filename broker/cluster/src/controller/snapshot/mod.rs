//! Controller snapshots: complete copies of the image that allow old log entries to be deleted (ADR 0019).
//!
//! `format` encodes them and `files` stores them. `take` writes one when the log has grown enough, and trims the log up
//! to the previous one. `hand_over` sends one to a lagging node, a large one in `pieces`, and `start` loads one. They
//! act through a [`SnapshotHost`], which the broker and the simulation implement.

mod files;
mod format;
mod hand_over;
mod pieces;
mod start;
mod take;
#[cfg(test)]
mod tests;

use std::rc::Rc;

use thalweg_storage::io::Disk;
use thalweg_storage::log::{LogPoint, LogRef};

use self::files::SnapshotFiles;
pub(super) use self::format::{BATCH_SIZE_MAX_BYTES, Snapshot};
pub use self::hand_over::{adopt, offer, receive};
pub(super) use self::pieces::Offered;
pub use self::pieces::read_piece;
pub(super) use self::start::is_ahead_of_log;
pub use self::start::{LoadError, load};
pub use self::take::run;
use super::recovery::MetadataHost;
use super::{Controller, GROUP};

/// A handle to the core with the controller.
pub trait SnapshotHost: MetadataHost {
    fn snapshot_disk(&self) -> Rc<dyn Disk>;
    /// Runs a long computation while the core continues.
    fn compute<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> impl Future<Output = T>;
}

fn files_beside(host: &impl SnapshotHost, log: &LogRef) -> SnapshotFiles {
    SnapshotFiles::new(host.snapshot_disk(), log.borrow().descriptor().dir.clone())
}

/// The image with its position; `None` unless it has exactly the log's committed entries.
fn capture(host: &impl SnapshotHost, controller: &Controller) -> Option<Snapshot> {
    let log = host.store().log(GROUP)?;
    let log = log.borrow();
    let index = log.commit_index();
    let point = LogPoint { index, term: log.term_at(index)?, next_offset: log.high_watermark() };

    let is_applied = controller.applied.get() == Some(point.next_offset);
    is_applied.then(|| Snapshot { point, image: controller.image.borrow().clone() })
}

/// Counts an image that is about to become the controller's.
async fn count_footprint(host: &impl SnapshotHost, controller: &Controller, snapshot: &Snapshot) {
    let image = snapshot.image.clone();
    controller.capacity.add(host.compute(move || image.footprint_bytes()).await);
}

/// Whether the log has the entry at `point`, or has committed past it.
fn reaches(log: &LogRef, point: LogPoint) -> bool {
    let log = log.borrow();
    point.index <= log.commit_index() || log.term_at(point.index) == Some(point.term)
}
