//! Snapshot transfer: the controller's leader sends its newest snapshot to a node that needs deleted log entries.

use std::rc::Rc;

use thalweg_model::limits::PEER_SNAPSHOT_OFFER_MAX_BYTES;
use thalweg_protocol::{KafkaOffset, NodeId};
use thalweg_raft::{GroupSnapshot, Membership, PeerMessage, node_id, raft_id};
use thalweg_raft_types::RaftIndex;
use thalweg_reactor::unblock;

use super::Snapshot;
use crate::controller::{Controller, GROUP};
use crate::cores::Core;
use crate::errors::fatal;

impl Core {
    /// Offers the newest snapshot to a follower. Raft repeats its request until one is offered.
    pub(crate) async fn offer_metadata(self: &Rc<Self>, follower: u64) {
        let node = node_id(follower).map_or(-1, |node| node.0);
        let Some(files) = self.snapshot_files() else { return };
        let (snapshot, bytes) = match files.newest().await {
            Ok(Some(newest)) => newest,
            Ok(None) => {
                return tracing::error!(node, "a node needs a snapshot of the cluster's metadata, and there is none");
            }
            Err(error) => return tracing::error!(node, %error, "the snapshot of the cluster's metadata cannot be read"),
        };
        if bytes.len() > PEER_SNAPSHOT_OFFER_MAX_BYTES {
            let size = bytes.len();
            return tracing::error!(node, size, "the metadata snapshot is too large to send to a peer");
        }
        let index = snapshot.point.index;
        let offered =
            self.replicas.raft.borrow_mut().snapshot_at_log_start(GROUP, index, self.members_at(index), bytes);
        match offered {
            Ok(()) => tracing::info!(node, %index, "sending a snapshot of the cluster's metadata to a peer"),
            Err(error) => tracing::warn!(node, %error, "cannot offer a snapshot of the cluster's metadata"),
        }
        self.replicas.turn.raise();
    }

    /// The members of the controller's group after this entry.
    fn members_at(&self, index: RaftIndex) -> Membership {
        let noted = self.store.log(GROUP).and_then(|log| log.borrow().members_at(index));
        match noted.map(|(_, members)| Membership::decode(&members)) {
            Some(Ok(members)) => members,
            Some(Err(error)) => fatal(&format!("cannot decode the members of the controller's group: {error}")),
            // The membership has never changed.
            None => {
                let founders = self.shared.cluster.get().into_iter().flat_map(|cluster| &cluster.founders);
                let voters = founders.map(|founder| raft_id(NodeId(founder.node_id))).collect();
                Membership { voters, ..Membership::default() }
            }
        }
    }

    /// Validates the leader's snapshot and makes it durable before passing it to Raft. Ignores the offer while the log
    /// is loading or another snapshot is being received; the leader repeats it.
    pub(crate) async fn receive_metadata(self: &Rc<Self>, message: PeerMessage) {
        let Some(controller) = &self.controller else { return };
        if controller.applied.get().is_none() || controller.receiving.replace(true) {
            return;
        }
        let from = node_id(message.from).map_or(-1, |node| node.0);
        if let Err(why) = self.take_in_metadata(controller, message).await {
            tracing::error!(from, "cannot use the metadata snapshot from a peer: {why}");
        }
        controller.receiving.set(false);
    }

    async fn take_in_metadata(self: &Rc<Self>, controller: &Controller, message: PeerMessage) -> Result<(), String> {
        let (Some(offer), Some(files)) = (message.snapshot.clone(), self.snapshot_files()) else { return Ok(()) };
        let bytes = offer.data.clone();
        let read = unblock(move || Snapshot::decode(&bytes)).await;
        let snapshot = read.map_err(|error| error.to_string())?;
        if (snapshot.point.index, snapshot.point.term) != (offer.index, offer.term) {
            return Err(format!(
                "it ends at entry {}, but the offer names entry {}",
                snapshot.point.index, offer.index
            ));
        }
        files.write(snapshot.point, offer.data).await.map_err(|error| error.to_string())?;
        controller.received.replace(Some(snapshot));
        let stepped = self.replicas.raft.borrow_mut().step(GROUP, message);
        // Run the turn without yielding, so that Raft installs exactly this snapshot.
        self.take_turn();
        controller.received.take();
        stepped.map_err(|error| error.to_string())
    }

    /// Replaces the image with the snapshot that Raft installed. Returns the offset at which the log continues.
    pub(crate) fn adopt_metadata(&self, installed: &GroupSnapshot) -> KafkaOffset {
        let Some(controller) = &self.controller else { return KafkaOffset::ZERO };
        let received = controller.received.take().filter(|snapshot| snapshot.point.index == installed.index);
        let Some(Snapshot { point, mut image }) = received else {
            fatal("Raft installed a controller snapshot that was never received")
        };
        if controller.applied.get().is_some_and(|applied| applied < point.next_offset) {
            image.keep_leadership_of(&controller.image.borrow());
            controller.image.replace(image);
            controller.applied.set(Some(point.next_offset));
            controller.changed.raise();
        }
        point.next_offset
    }
}
