//! Observes whether reconciliation keeps the records of a lost line of the metadata.

use thalweg_cluster::controller::GROUP;
use thalweg_model::metadata::{ClusterImage, Generation};
use thalweg_replica::replication::lifecycle;
use thalweg_storage::log::LogRef;

use super::faults::Fault;
use super::model::{History, Observation};
use super::process::SimCore;
use super::seen::Count;

impl SimCore {
    /// The logs to look for after the reconciliation with this image.
    pub(super) fn watch_strays(&self, image: &ClusterImage) -> Vec<LogRef> {
        let mut logs = self.store.logs();
        logs.retain(|log| !image.generation.is_first() && log.borrow().group() != GROUP);
        logs.sort_by_key(|log| log.borrow().group());

        if self.birth.fault == Fault::DeletedStrays {
            let groups = logs.iter().map(|log| log.borrow().group());
            for group in groups.filter(|group| !image.groups.contains_key(group)) {
                lifecycle::close(self, group);
                self.store.remove(group);
            }
        }
        logs
    }

    pub(super) async fn observe_strays(&self, watched: Vec<LogRef>, generation: Generation) {
        for log in watched {
            let history = History::of(&log.borrow());
            let has_records = log.borrow().next_offset() > log.borrow().log_start_offset();
            if !has_records || self.store.log(history.group).is_some() {
                continue;
            }

            if self.store.finish_removals().await.is_err() {
                // The drive has failed, and the next start renames the directory.
                return;
            }
            let dir = log.borrow().descriptor().dir.clone();
            let stray = dir.with_extension(format!("{:032x}-stray", history.group.0));
            match self.disk.disk().read_dir(&stray).await {
                Ok(names) if !names.is_empty() => self.observe(Observation::Counted(Count::Strays)),
                _ => self.observe(Observation::Discarded(history, generation)),
            }
        }
    }
}
