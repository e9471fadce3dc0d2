//! Reports the `-stray` directories in health, until an operator has deleted them.

use std::sync::Arc;
use std::time::Duration;

use thalweg_cluster::LocalNode;
use thalweg_protocol::admin::Concern;
use thalweg_reactor::sleep;
use thalweg_storage::io::direct_disk;
use thalweg_storage::store::losses::strays_in;

const INTERVAL: Duration = Duration::from_secs(10);
const SUBJECT: &str = "stray replicas";

/// Strays are no ailment: they can stay for weeks, and a rolling restart waits for health.
pub(crate) async fn watch(node: Arc<LocalNode>) {
    let disk = direct_disk();
    loop {
        let mut strays = Vec::new();
        for log_dir in &node.config.log_dirs {
            // The logs' own writes report a drive that fails.
            strays.extend(strays_in(disk.as_ref(), log_dir).await.unwrap_or_default());
        }

        if let Some(first) = strays.first() {
            let message = format!(
                "directories such as {} ({} in all) may hold records that no partition has: read them with \
                 `thalweg log dump`, and keep them until their partitions have leaders and you have saved the \
                 records that those lack",
                first.display(),
                strays.len()
            );
            node.concerns.raise(Concern { subject: SUBJECT.to_owned(), message, is_ailment: false });
        } else {
            node.concerns.clear(SUBJECT);
        }
        sleep(INTERVAL).await;
    }
}
