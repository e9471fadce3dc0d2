//! Full drives: a node without disk space transfers its leaderships until it has space again.

use std::time::Duration;

use thalweg_model::metadata::Command;

use crate::controller::{ClusterHost, propose};

/// The interval between comparisons of the local disk state with the image.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// Reports to the controller whether this node is full. Runs on the first core.
pub async fn run_room(host: impl ClusterHost) {
    let me = host.node().config.node_id.0;
    loop {
        thalweg_reactor::sleep(LOOK_INTERVAL).await;
        let is_full = host.is_disk_full();
        let image = host.metadata();
        let is_news = image.brokers.get(&me).is_some_and(|broker| broker.is_full != is_full);
        if !is_news || host.is_stopping() {
            continue;
        }
        match propose::commit_commands(&host, vec![Command::SetNodeFull { node_id: me, is_full }]).await {
            Ok(_) if is_full => tracing::warn!("this node is out of disk space and transfers its leaderships"),
            Ok(_) => tracing::info!("this node has disk space and may lead again"),
            Err(error) => tracing::debug!(%error, "cannot report the disk space state to the controller"),
        }
    }
}
