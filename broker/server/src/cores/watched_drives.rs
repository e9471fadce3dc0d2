//! The delays of the node's drives, as health and the metrics report them.

use std::path::{Path, PathBuf};
use std::pin::pin;
use std::rc::Rc;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use thalweg_messages::admin::Concern;
use thalweg_model::CoreId;
use thalweg_model::config::Config;
use thalweg_protocol::NodeId;
use thalweg_reactor::{join_all, sleep, within};
use thalweg_replica::errors::fatal;
use thalweg_replica::replication::slow_drives::{Delay, DriveReport, DriveWatch};
use thalweg_storage::io::{Backlog, Canary};

use crate::metrics::{Metric, Series};

pub(crate) const SUBJECT: &str = "slow drive";

/// From this delay on a drive is stalled even if no peer is better off. Shared storage has shorter stalls that pass.
const LONE_STALL_MIN: Duration = Duration::from_secs(15);
/// A stopping node waits this long for a drive's response.
const STOP_WAIT_SECONDS_MAX: u32 = 20;

pub(crate) struct Drive {
    pub(crate) dir: PathBuf,
    pub(crate) canary: Arc<Canary>,
}

/// The data directories, and then `thalweg.wal.dir`. Shared by all cores.
pub(crate) struct WatchedDrives {
    drives: Vec<Drive>,
    watch: Mutex<DriveWatch>,
}

struct Finding<'a> {
    dir: &'a Path,
    delay: Delay,
    /// The drive makes the cluster unhealthy.
    is_stalled: bool,
}

impl WatchedDrives {
    pub(crate) fn new(config: &Config) -> Self {
        let dirs = config.log_dirs.iter().chain(separate_wal_dir(config));
        let drives: Vec<Drive> = dirs.map(|dir| Drive { dir: dir.clone(), canary: Canary::new(dir.clone()) }).collect();
        Self { watch: Mutex::new(DriveWatch::new(drives.len())), drives }
    }

    /// A core's backlog for each drive. It reaches its write-ahead log through a link in its own directory.
    pub(crate) fn backlogs(config: &Config, core: CoreId) -> Vec<Rc<Backlog>> {
        let wal = separate_wal_dir(config).map(|_| config.core_dir(core.0).join("wal"));
        config.log_dirs.iter().cloned().chain(wal).map(Backlog::new).collect()
    }

    pub(crate) fn drive(&self, index: usize) -> Option<&Drive> {
        self.drives.get(index)
    }

    pub(crate) fn answer(&self, node: NodeId, report: DriveReport) -> DriveReport {
        self.lock().answer(node, report, Instant::now())
    }

    pub(crate) fn unfit_nodes(&self, own_node: NodeId) -> Vec<NodeId> {
        self.lock().unfit_nodes(own_node, Instant::now())
    }

    pub(crate) fn report_metrics(&self, series: &mut Series) {
        for Finding { dir, delay, is_stalled } in self.findings() {
            series.add(Metric::drive_delay_seconds, &[dir.into()], delay.worst);
            series.add(Metric::drive_stalled, &[dir.into()], is_stalled);
        }
    }

    /// Ends the process once a drive hangs. Runs beside a core's clean stop, which would wait for that drive for ever.
    pub(crate) async fn exit_if_hanging(&self) {
        loop {
            sleep(Duration::from_secs(1)).await;
            join_all(self.drives.iter().map(Drive::exit_unless_responding)).await;
        }
    }

    fn findings(&self) -> Vec<Finding<'_>> {
        let watch = self.lock();
        let stands_back = watch.report(Instant::now()).stands_back;
        let findings = self.drives.iter().zip(watch.delays()).map(|(drive, delay)| {
            let is_stalled = delay.is_slow() && stands_back || delay.sustained >= LONE_STALL_MIN;
            Finding { dir: &drive.dir, delay, is_stalled }
        });
        findings.collect()
    }

    pub(crate) fn concern(&self) -> Option<Concern> {
        let concern = |message, is_ailment| Concern { subject: SUBJECT.to_owned(), message, is_ailment };
        let stands_back = self.lock().report(Instant::now()).stands_back;
        let mut findings = self.findings();
        findings.retain(|finding| finding.is_stalled || finding.delay.hangs());
        if findings.is_empty() {
            let message = "a drive was slow, so this node is given no leaderships for up to 10 minutes";
            return stands_back.then(|| concern(message.to_owned(), false));
        }

        let dirs: Vec<String> = findings.iter().map(|finding| finding.dir.display().to_string()).collect();
        let effect = if stands_back { "Other replicas lead where they can" } else { "No node reports quicker drives" };
        let message =
            format!("the drive of {} hangs or is very slow. {effect}. Check the drive or its volume", dirs.join(", "));
        Some(concern(message, findings.iter().any(|finding| finding.is_stalled)))
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, DriveWatch> {
        self.watch.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn separate_wal_dir(config: &Config) -> Option<&PathBuf> {
    config.wal_dir.as_ref().filter(|dir| !config.log_dirs.contains(dir))
}

impl Drive {
    async fn exit_unless_responding(&self) {
        let mut touched = pin!(Arc::clone(&self.canary).touch());
        // Second by second, so that a pause of the whole machine counts as one.
        for _ in 0..STOP_WAIT_SECONDS_MAX {
            if within(Duration::from_secs(1), &mut touched).await.is_some() {
                return;
            }
        }
        let dir = self.dir.display();
        fatal(&format!("the drive of {dir} hangs, so this node cannot stop cleanly. The next start recovers its log"));
    }
}
