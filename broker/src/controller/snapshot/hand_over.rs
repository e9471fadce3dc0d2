//! Nodes that are behind what is left of the controller's log: its leader gives them its newest snapshot.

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
    /// On the leader. Raft asks again while nothing is offered.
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
            return tracing::error!(node, size, "the cluster's metadata are too much to be sent to a node");
        }
        let index = snapshot.point.index;
        let offered =
            self.replicas.raft.borrow_mut().snapshot_of_beginning(GROUP, index, self.members_at(index), bytes);
        match offered {
            Ok(()) => tracing::info!(node, %index, "a node is given a snapshot of the cluster's metadata"),
            Err(error) => tracing::warn!(node, %error, "no snapshot of the cluster's metadata can be offered"),
        }
        self.replicas.turn.raise();
    }

    /// Who belonged to the controller's group behind this entry.
    fn members_at(&self, index: RaftIndex) -> Membership {
        let noted = self.store.log(GROUP).and_then(|log| log.borrow().members_at(index));
        match noted.map(|(_, members)| Membership::decode(&members)) {
            Some(Ok(members)) => members,
            Some(Err(error)) => fatal(&format!("the members of the controller's group: {error}")),
            // Nobody came or went since the cluster was founded.
            None => {
                let founders = self.shared.cluster.get().into_iter().flat_map(|cluster| &cluster.founders);
                let voters = founders.map(|founder| raft_id(NodeId(founder.node_id))).collect();
                Membership { voters, ..Membership::default() }
            }
        }
    }

    /// On a follower: checks what the leader offers, and has it on the device before Raft hears of it. One at a time, and none
    /// while the log is read at start: the leader offers it again.
    pub(crate) async fn receive_metadata(self: &Rc<Self>, message: PeerMessage) {
        let Some(controller) = &self.controller else { return };
        if controller.applied.get().is_none() || controller.receiving.replace(true) {
            return;
        }
        let from = node_id(message.from).map_or(-1, |node| node.0);
        if let Err(why) = self.take_in_metadata(controller, message).await {
            tracing::error!(from, "the snapshot of the cluster's metadata that a node sent is of no use: {why}");
        }
        controller.receiving.set(false);
    }

    async fn take_in_metadata(self: &Rc<Self>, controller: &Controller, message: PeerMessage) -> Result<(), String> {
        let (Some(offer), Some(files)) = (message.snapshot.clone(), self.snapshot_files()) else { return Ok(()) };
        let bytes = offer.data.clone();
        let read = unblock(move || Snapshot::decode(&bytes)).await;
        let snapshot = read.map_err(|error| error.to_string())?;
        if (snapshot.point.index, snapshot.point.term) != (offer.index, offer.term) {
            return Err(format!("it is of entry {}, and was said to be of {}", snapshot.point.index, offer.index));
        }
        files.write(snapshot.point, offer.data).await.map_err(|error| error.to_string())?;
        controller.received.replace(Some(snapshot));
        let stepped = self.replicas.raft.borrow_mut().step(GROUP, message);
        // In the same step, so that what Raft installs is what was received last.
        self.take_turn();
        controller.received.take();
        stepped.map_err(|error| error.to_string())
    }

    /// Raft put the snapshot in the log's place: so does the image. Gives the offset from which on the log goes on.
    pub(crate) fn adopt_metadata(&self, installed: &GroupSnapshot) -> KafkaOffset {
        let Some(controller) = &self.controller else { return KafkaOffset::ZERO };
        let received = controller.received.take().filter(|snapshot| snapshot.point.index == installed.index);
        let Some(Snapshot { point, mut image }) = received else {
            fatal("a snapshot of the controller's log was installed that nobody received")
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
