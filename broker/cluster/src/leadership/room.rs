//! Full drives: a node without disk space transfers its leaderships until it has space again.

use std::rc::Rc;
use std::time::Duration;

use thalweg_model::metadata::{ClusterLevel, Command};

use crate::cores::Core;

/// The interval between comparisons of the local disk state with the image.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// Reports to the controller whether this node is full. Runs on the first core.
pub(crate) async fn run_room(core: Rc<Core>) {
    let me = core.shared.config.node_id.0;
    loop {
        thalweg_reactor::sleep(LOOK_INTERVAL).await;
        let is_full = core.shared.is_disk_full();
        let image = core.image();
        let is_news = image.brokers.get(&me).is_some_and(|broker| broker.is_full != is_full);
        if !is_news || image.level < ClusterLevel::FULL_NODES || core.shared.is_stopping() {
            continue;
        }
        match core.command(vec![Command::SetNodeFull { node_id: me, is_full }]).await {
            Ok(_) if is_full => tracing::warn!("this node is out of disk space and transfers its leaderships"),
            Ok(_) => tracing::info!("this node has disk space and may lead again"),
            Err(error) => tracing::debug!(%error, "cannot report the disk space state to the controller"),
        }
    }
}
