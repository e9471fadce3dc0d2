//! Reports the quarantine in health and in the metrics, until it is empty.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use thalweg_cluster::LocalNode;
use thalweg_messages::admin::Concern;
use thalweg_model::counters::Gauge;
use thalweg_reactor::sleep;
use thalweg_storage::io::direct_disk;
use thalweg_storage::{StorageError, quarantine};

const INTERVAL: Duration = Duration::from_secs(5);
/// Each entry adds this to the interval, so that a large quarantine does not occupy its drive.
const PAUSE_PER_ENTRY: Duration = Duration::from_millis(50);
const SUBJECT: &str = "quarantine";

#[derive(Default)]
struct Total {
    entries: u32,
    size_bytes: u64,
}

/// The quarantine is no ailment: it can stay for weeks, and a rolling restart waits for health.
pub(crate) async fn watch(node: Arc<LocalNode>, quarantine_bytes: Arc<Gauge>) {
    loop {
        // An entry may have left meanwhile, and the logs' own writes report a drive that fails.
        let Ok(Total { entries, size_bytes }) = measure(&node.config.log_dirs).await else {
            sleep(INTERVAL).await;
            continue;
        };

        quarantine_bytes.set(size_bytes);
        if entries == 0 {
            node.concerns.clear(SUBJECT);
        } else {
            let message = format!(
                "its quarantine keeps {size_bytes} bytes of records that their partitions may lack: see \
                 `thalweg quarantine list`, save what you need, and empty it"
            );
            node.concerns.raise(Concern { subject: SUBJECT.to_owned(), message, is_ailment: false });
        }
        sleep(INTERVAL + PAUSE_PER_ENTRY * entries).await;
    }
}

async fn measure(log_dirs: &[PathBuf]) -> Result<Total, StorageError> {
    let disk = direct_disk();
    let mut total = Total::default();
    for entry in quarantine::list(disk.as_ref(), log_dirs).await? {
        total.entries += 1;
        total.size_bytes += entry.size_bytes(disk.as_ref()).await?;
    }
    for file in quarantine::unreplayed_files(disk.as_ref(), log_dirs).await? {
        total.entries += 1;
        total.size_bytes += quarantine::unreplayed_bytes(disk.as_ref(), &file).await?;
    }
    Ok(total)
}
