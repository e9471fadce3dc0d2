//! Finishes the deletions that a crash has interrupted. Their files can hold records that users have erased.

use std::collections::HashSet;
use std::path::{Path, PathBuf};

use super::Deleter;
use crate::log::{LogRef, PartitionLog, is_deleted_name, parse_file_name};
use crate::quarantine;
use crate::store::Inner;

impl Deleter {
    /// `names` are the entries of the log's directory. The log's first flush removes what a failure leaves here.
    pub(in crate::store) async fn resume_deletions(&self, inner: &Inner, log: &LogRef, names: &HashSet<PathBuf>) {
        if let Err(error) = quarantine::adopt_lost_segments(inner.shared.disk.as_ref(), log, names).await {
            tracing::warn!(%error, "cannot move a `.lost` segment into the quarantine");
        }

        let is_left = |name: &&PathBuf| is_deleted_name(name) || is_merged(&log.borrow(), name);
        let mut left: Vec<&PathBuf> = names.iter().filter(is_left).collect();
        if left.is_empty() {
            return;
        }
        left.sort();

        let gate = log.borrow().writing.clone();
        let _guard = gate.pass().await;
        let (dir, delay_ms) = {
            let log = log.borrow();
            // Once the directory is tidy, such files belong to a compaction or a deletion of this process.
            if log.disk_state.tidy || log.disk_state.removed {
                return;
            }
            (log.descriptor().dir.clone(), log.config().file_delete_delay_ms)
        };
        for name in left {
            if is_deleted_name(name) {
                self.doom(inner, dir.join(name), false, delay_ms);
                continue;
            }
            // A damaged log may be repaired from the segments that were merged.
            let is_unused = is_merged(&log.borrow(), name) && !inner.shared.damages.has(log.borrow().group());
            if is_unused && let Err(error) = self.delete_file(inner, dir.join(name), delay_ms).await {
                tracing::warn!(%error, "cannot delete a segment that compaction has replaced");
            }
        }
    }
}

/// Whether the file's segment began within one that the log has now.
fn is_merged(log: &PartitionLog, name: &Path) -> bool {
    let Some((base, _)) = parse_file_name(name) else { return false };
    let next = log.segments.partition_point(|segment| segment.base_offset <= base);
    let host = next.checked_sub(1).and_then(|at| log.segments.get(at));
    host.is_some_and(|host| host.active.is_none() && host.base_offset < base && base < host.content.next_offset)
}
