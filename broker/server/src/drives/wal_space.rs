//! Watches the space on the drive of `thalweg.wal.dir`.

use std::sync::Arc;
use std::time::Duration;

use thalweg_cluster::LocalNode;
use thalweg_host::WalDrive;
use thalweg_messages::admin::Concern;
use thalweg_model::config::Config;
use thalweg_model::counters::Gauge;
use thalweg_reactor::{sleep, unblock};

const INTERVAL: Duration = Duration::from_secs(2);
const SUBJECT: &str = "wal drive";

/// `None` if the write-ahead logs are in the data directories.
pub(crate) fn drive(config: &Config) -> Option<WalDrive> {
    Some(WalDrive {
        dir: config.wal_dir.clone()?,
        data_dirs: config.log_dirs.clone(),
        cores: config.cores as u64,
        file_bytes: config.wal_file_bytes,
        files_max: config.wal_files_max as u64,
    })
}

/// Reports a drive on which the logs cannot reach their size. That is no ailment: they recycle the files that they
/// have. A core whose log cannot do that counts as full.
pub(crate) async fn watch(node: Arc<LocalNode>, missing: Arc<Gauge>) {
    let Some(drive) = drive(&node.config) else { return };
    let mut was_short = false;
    loop {
        let measured = drive.clone();
        // The logs' own writes report a drive that fails.
        if let Ok(space) = unblock(move || measured.measure()).await {
            let missing_bytes = drive.missing_bytes(space);
            if missing_bytes == 0 {
                node.concerns.clear(SUBJECT);
            } else {
                let finding = drive.judge(space);
                let message = format!("{}; {}", finding.found, finding.how.unwrap_or_default());
                if !was_short {
                    tracing::warn!("{message}");
                }
                node.concerns.raise(Concern { subject: SUBJECT.to_owned(), message, is_ailment: false });
            }
            missing.set(missing_bytes);
            was_short = missing_bytes > 0;
        }
        sleep(INTERVAL).await;
    }
}
