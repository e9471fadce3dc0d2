//! A node without room on its drives leads nothing that others could, and takes part again when there is some.

use std::rc::Rc;
use std::time::Duration;

use thalweg_model::metadata::{ClusterLevel, Command};
use thalweg_raft::{PeerMessage, PeerMessageKind};
use thalweg_raft_types::{EntryKind, GroupId};
use thalweg_storage::store::Store;

use crate::controller::GROUP;
use crate::cores::Core;

/// Between two looks whether the controller knows how it is.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);

impl Core {
    /// On the first core: has the controller know whether this node has room.
    pub(crate) async fn run_room(self: Rc<Self>) {
        let me = self.shared.config.node_id.0;
        loop {
            thalweg_reactor::sleep(LOOK_INTERVAL).await;
            let is_full = self.shared.metrics.per_core.iter().any(|core| core.disk_full.get() > 0);
            let image = self.image();
            let is_news = image.brokers.get(&me).is_some_and(|broker| broker.is_full != is_full);
            if !is_news || image.level < ClusterLevel::FULL_NODES || self.shared.is_stopping() {
                continue;
            }
            match self.command(vec![Command::SetNodeFull { node_id: me, is_full }]).await {
                Ok(_) if is_full => tracing::warn!("this node has no room, and gives its leaders away"),
                Ok(_) => tracing::info!("this node has room, and may lead again"),
                Err(error) => tracing::debug!(%error, "the controller did not hear whether this node has room"),
            }
        }
    }
}

/// Whether a message brings records that cannot be kept: their leader sends them again. What room is left is for metadata, and for
/// deleting; and what a damaged log took would stay in memory.
pub fn lacks_room_for(store: &Store, group: GroupId, message: &PeerMessage) -> bool {
    let brings_records = |message: &PeerMessage| message.entries.iter().any(|it| it.kind == EntryKind::Batch);
    message.kind == PeerMessageKind::Append
        && group != GROUP
        && brings_records(message)
        && (store.is_disk_full() || store.log(group).is_some_and(|log| log.borrow().is_unwritable()))
}
