//! Observes whether the quarantine takes the records that recoveries give up, and keeps them.

use std::path::PathBuf;
use std::time::Duration;

use thalweg_cluster::controller::GROUP;
use thalweg_model::metadata::ClusterImage;
use thalweg_replica::replication::{ReplicaHost as _, lifecycle};
use thalweg_storage::log::LogRef;
use thalweg_storage::{StorageError, quarantine};

use crate::faults::Fault;
use crate::model::{History, Observation};
use crate::process::SimCore;
use crate::run::current_history;
use crate::seen::Count;

const LOOK_INTERVAL: Duration = Duration::from_secs(1);

impl SimCore {
    /// The intact logs to look for after the reconciliation with this image.
    pub(crate) fn watch_given_up(&self, image: &ClusterImage) -> Vec<LogRef> {
        let mut logs = self.store.logs();
        logs.retain(|log| {
            let log = log.borrow();
            let may_be_given_up = !image.generation.is_first() || is_superseded(image, History::of(&log));
            let is_intact = !log.is_on_dead_drive() && !self.store.is_damaged(log.group());
            may_be_given_up && is_intact && log.group() != GROUP
        });

        if self.birth.fault == Fault::DeletedStrays {
            let groups = logs.iter().map(|log| log.borrow().group());
            for group in groups.filter(|group| !image.groups.contains_key(group)) {
                lifecycle::close(self, group);
                self.store.remove(group);
            }
        }
        logs
    }

    pub(crate) async fn observe_quarantine(&self, watched: Vec<LogRef>, image: &ClusterImage) {
        for log in watched {
            let history = History::of(&log.borrow());
            let has_records = log.borrow().next_offset() > log.borrow().local_start_offset();
            if !has_records || self.store.log(history.group).is_some() {
                continue;
            }

            let Ok(segments) = self.last_segments_of(&log).await else {
                // The drive has failed, and the next start moves the directory.
                return;
            };
            if segments.is_empty() {
                self.observe(Observation::Discarded(history, image.generation));
            } else {
                self.observe(Observation::Counted(Count::Quarantined));
            }

            let end = log.borrow().committed_offset();
            if is_superseded(image, history) && end > log.borrow().local_start_offset() {
                self.spawn(self.clone().await_deletion(segments, history, end.0));
            }
        }
    }

    /// The last segment of each entry that has the removed log's name.
    async fn last_segments_of(&self, log: &LogRef) -> Result<Vec<PathBuf>, StorageError> {
        self.store.finish_removals().await?;
        let dir = log.borrow().descriptor().dir.clone();
        let disk = self.store.disk();

        let mut segments = Vec::new();
        for entry in quarantine::list(disk, self.store.log_dirs()).await? {
            if entry.dir.file_name() == dir.file_name() {
                segments.extend(entry.segments(disk).await?.pop().map(|base| entry.segment_path(base)));
            }
        }
        Ok(segments)
    }

    async fn await_deletion(self, mut segments: Vec<PathBuf>, history: History, end: i64) {
        while let Some(segment) = segments.last() {
            let opened = self.store.disk().open(segment, Default::default()).await.map(drop);
            match opened {
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => drop(segments.pop()),
                _ => self.sleep(LOOK_INTERVAL).await,
            }
        }
        self.observe(Observation::Destroyed(history, end));
    }
}

/// Whether a recovery has started a later history of the same partition.
fn is_superseded(image: &ClusterImage, history: History) -> bool {
    current_history(image, history.group)
        .is_some_and(|current| current.origin == history.origin && current.incarnation > history.incarnation)
}

/// A stopping node gives up setting replicas aside, and a creation would take their directories.
#[test]
fn a_stopping_node_creates_no_replica() {
    use thalweg_model::metadata::Command;
    use thalweg_replica::replication::reconcile;

    let mut run = crate::run::Run::new(1, Fault::None);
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
