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

/// A stopping node gives up setting replicas aside, and a creation would take their directories.
#[test]
fn a_stopping_node_creates_no_replica() {
    use thalweg_model::metadata::Command;
    use thalweg_replica::replication::{ReplicaHost as _, reconcile};
    use thalweg_storage::StorageError;

    let mut run = super::run::Run::new(1, Fault::None);
    run.await_controller();
    run.until("the node is not registered", |run| Ok(run.model.image().brokers.contains_key(&0))).unwrap();
    run.calm_rounds(10).unwrap();

    let process = run.machines[0].live.as_mut().unwrap();
    let mut image = ClusterImage::clone(&process.first().metadata());
    let (name, id, assignments) = ("later".to_owned(), uuid::Uuid::max(), vec![vec![0]]);
    image.apply(Command::CreateTopic { name, id, internal: false, assignments, configs: [].into() }).unwrap();
    let group = image.last_group();
    let core = process.owner(group).clone();
    let plan = process.finish(reconcile::plan(&core, image.into()));
    assert!(plan.creates_replicas());

    core.failure.replace(Some(StorageError::WalClosed));
    process.finish(reconcile::create(&core, &plan));
    assert!(core.store.log(group).is_none());
}
