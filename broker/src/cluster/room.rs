//! Full drives: a node without disk space transfers its leaderships until it has space again.

use std::rc::Rc;
use std::time::Duration;

use thalweg_model::metadata::{ClusterLevel, Command};
use thalweg_raft::{PeerMessage, PeerMessageKind};
use thalweg_raft_types::{EntryKind, GroupId};
use thalweg_storage::store::Store;

use crate::controller::GROUP;
use crate::cores::Core;

/// The interval between comparisons of the local disk state with the image.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);

impl Core {
    /// Reports to the controller whether this node is full. Runs on the first core.
    pub(crate) async fn run_room(self: Rc<Self>) {
        let me = self.shared.config.node_id.0;
        loop {
            thalweg_reactor::sleep(LOOK_INTERVAL).await;
            let is_full = self.shared.is_disk_full();
            let image = self.image();
            let is_news = image.brokers.get(&me).is_some_and(|broker| broker.is_full != is_full);
            if !is_news || image.level < ClusterLevel::FULL_NODES || self.shared.is_stopping() {
                continue;
            }
            match self.command(vec![Command::SetNodeFull { node_id: me, is_full }]).await {
                Ok(_) if is_full => tracing::warn!("this node is out of disk space and transfers its leaderships"),
                Ok(_) => tracing::info!("this node has disk space and may lead again"),
                Err(error) => tracing::debug!(%error, "cannot report the disk space state to the controller"),
            }
        }
    }
}

/// Whether a message carries records that cannot be stored. The leader will resend them. A full drive's remaining space
/// is reserved for metadata and deletions, and appends to a damaged log would pile up in memory.
pub fn lacks_room_for(store: &Store, group: GroupId, message: &PeerMessage) -> bool {
    let brings_records = |message: &PeerMessage| message.entries.iter().any(|it| it.kind == EntryKind::Batch);
    message.kind == PeerMessageKind::Append
        && group != GROUP
        && brings_records(message)
        && (store.is_disk_full() || store.log(group).is_some_and(|log| log.borrow().is_unwritable()))
}
