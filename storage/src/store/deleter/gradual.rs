//! Frees the space of deleted segments in small steps, with pauses for the producers' writes (docs/internals/adr/0065).

use std::path::Path;
use std::time::{Duration, Instant};

use super::{Deleter, Doomed};
use crate::error::StorageError;
use crate::log::{FileKind, LogRef, Swaps, file_path, parse_log_path};
use crate::store::Inner;

const STEP_MIN_BYTES: u64 = 1 << 20;
const STEP_MAX_BYTES: u64 = 32 << 20;
/// By then the rename is done, and readers have closed the replaced file.
const REPLACED_DELAY_MS: i64 = 2000;

impl Deleter {
    /// Like [`Self::sweep`]. It holds no gate while it frees the segments.
    pub(in crate::store) async fn sweep_gradually(&self, inner: &Inner) -> Result<(), StorageError> {
        let disk = inner.shared.disk.as_ref();
        let now = disk.instant();
        let due: Vec<Doomed> = self.doomed.borrow().iter().filter(|doomed| doomed.due <= now).cloned().collect();

        for Doomed { path, is_directory, due, .. } in due.into_iter().take_while(|_| has_time(inner)) {
            if is_directory {
                for name in disk.read_dir(&path).await.unwrap_or_default() {
                    shrink(inner, &path.join(name), due).await;
                }
            } else {
                shrink(inner, &path, due).await;
            }
        }
        self.sweep(inner, now).await
    }

    /// Keeps the files that rewritten segments are about to replace for the next sweep. Their renames would free them
    /// at once. If a rename is already done, the second name's removal frees nothing.
    pub(in crate::store) async fn keep_replaced(&self, inner: &Inner, log: &LogRef, swaps: &Swaps) {
        if log.borrow().check_drive().is_err() {
            return;
        }
        for base in swaps.replaced().take_while(|_| has_time(inner)) {
            let path = file_path(&log.borrow().descriptor().dir, base, FileKind::Log);
            let alias = path.with_extension("log.replaced.deleted");
            if matches!(inner.shared.disk.link_if_longer(&path, &alias, STEP_MIN_BYTES).await, Ok(true)) {
                self.doom(inner, alias, false, REPLACED_DELAY_MS);
            }
        }
    }
}

fn has_time(inner: &Inner) -> bool {
    !inner.closing.get() && !inner.is_low_on_space.get()
}

/// Pauses for as long as each step has taken. The file's removal reports any error.
async fn shrink(inner: &Inner, path: &Path, due: Instant) {
    if parse_log_path(path).is_none() {
        return;
    }
    let disk = inner.shared.disk.as_ref();
    while has_time(inner) {
        let began = disk.instant();
        assert!(due <= began, "{} is freed before its time", path.display());
        if !matches!(disk.shrink_unused(path, step_bytes(began - due)).await, Ok(true)) {
            return;
        }
        disk.sleep(disk.instant() - began).await;
    }
}

/// Grows with the backlog's age, so that deletions keep up with any load.
fn step_bytes(overdue: Duration) -> u64 {
    overdue.as_secs().saturating_mul(STEP_MIN_BYTES).clamp(STEP_MIN_BYTES, STEP_MAX_BYTES)
}
