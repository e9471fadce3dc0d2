//! Snapshot transfer: the controller's leader sends its image to a node that needs deleted log entries.

use std::time::Duration;

use thalweg_model::metadata::ClusterImage;
use thalweg_protocol::KafkaOffset;
use thalweg_raft::{GroupSnapshot, PeerMessage, RaftError, node_id};
use thalweg_raft_types::RaftIndex;
use thalweg_replica::errors::fatal;
use thalweg_replica::replication::snapshots::{self, Offer, TransferOffer};
use thalweg_replica::replication::{Unanswered, forgetting};
use thalweg_storage::StorageError;

use super::format::SnapshotError;
use super::{Snapshot, SnapshotHost, capture, count_footprint, files_beside, pieces, reaches};
use crate::controller::recovery::is_recovering;
use crate::controller::{Controller, GROUP};

/// The cores have adopted a new image well within this time.
const ADOPTION_TIME: Duration = Duration::from_secs(5);

/// The cause of a failed transfer. The leader repeats it.
#[derive(Debug, thiserror::Error)]
enum TransferError {
    #[error(transparent)]
    Unanswered(#[from] Unanswered),
    #[error("it ends at entry {found}, but the offer names entry {offered}")]
    Position { found: RaftIndex, offered: RaftIndex },
    #[error(transparent)]
    Format(#[from] SnapshotError),
    #[error(transparent)]
    Io(#[from] std::io::Error),
    #[error(transparent)]
    Raft(#[from] RaftError),
}

/// Offers the current image to a follower. This needs no file, so it works with damaged snapshots and on a full drive.
/// Raft repeats its request until one is offered.
pub fn offer(host: &impl SnapshotHost, follower: u64) {
    let task_host = host.clone();
    host.spawn(async move {
        let host = &task_host;
        let Some(controller) = host.metadata_controller() else { return };
        if is_recovering(host) || controller.offering.replace(true) {
            return;
        }

        let node = node_id(follower).map_or(-1, |node| node.0);
        if let Err(error) = offer_image(host, controller, node).await {
            tracing::error!(node, "cannot offer a snapshot of the cluster's metadata: {error}");
        }
        controller.offering.set(false);
    });
}

async fn offer_image(host: &impl SnapshotHost, controller: &Controller, node: i32) -> Result<(), TransferError> {
    let Some(snapshot) = capture(host, controller) else { return Ok(()) };
    let point = snapshot.point;
    let level = snapshot.image.level;
    let now = host.timestamp();
    let bytes = host.compute(move || snapshot.encode(now)).await?;

    // A log that was cut past the snapshot meanwhile has forgotten its members.
    let log = host.store().log(GROUP).filter(|log| log.borrow().term_at(point.index).is_some());
    let Some(members) = log.map(|log| log.borrow().members_at(point.index)) else { return Ok(()) };

    let size_bytes = bytes.len();
    let is_offered = if pieces::fits_message(size_bytes, level) {
        snapshots::offer(host, GROUP, point, members, bytes)
    } else {
        let id = host.unique_id();
        let offer = Offer::SegmentTransfer(TransferOffer { id, contents_bytes: size_bytes as u64 });
        let is_offered = snapshots::offer(host, GROUP, point, members, offer.encode());
        if is_offered {
            pieces::hold(host, controller, id, bytes);
        }
        is_offered
    };
    if is_offered {
        tracing::info!(node, index = %point.index, size_bytes, "sending a snapshot of the cluster's metadata to a peer");
    }
    Ok(())
}

/// Validates the leader's snapshot and makes it durable before passing it to Raft. Ignores the offer while the log is
/// loading or another snapshot is being received; the leader repeats it.
pub fn receive(host: &impl SnapshotHost, message: PeerMessage) {
    if !forgetting::admits(host, GROUP, message.from) {
        return;
    }
    let Some(controller) = host.metadata_controller() else { return };
    if controller.applied.get().is_none() || controller.receiving.replace(true) {
        return;
    }

    let task_host = host.clone();
    host.spawn(async move {
        let host = &task_host;
        let Some(controller) = host.metadata_controller() else { return };
        let from = node_id(message.from).map_or(-1, |node| node.0);
        if let Err(error) = take_in(host, controller, message).await {
            tracing::error!(from, "cannot use the metadata snapshot from a peer: {error}");
        }
        controller.receiving.set(false);
    });
}

async fn take_in(host: &impl SnapshotHost, controller: &Controller, message: PeerMessage) -> Result<(), TransferError> {
    let Some(offer) = message.snapshot.clone() else { return Ok(()) };
    let Some(files) = host.store().log(GROUP).map(|log| files_beside(host, &log)) else { return Ok(()) };

    let mut bytes = offer.data;
    if let (Some(Offer::SegmentTransfer(named)), Some(source)) = (Offer::decode(bytes.clone()), node_id(message.from)) {
        // The leader repeats its offer until the response arrives. Raft responds with this node's position.
        let status = host.replicas().raft.borrow().status(GROUP);
        if status.is_none_or(|status| status.commit >= offer.index) {
            host.replicas().raft.borrow_mut().step(GROUP, message)?;
            host.take_turn_now();
            return Ok(());
        }
        bytes = pieces::download(host, source, named).await?;
    }

    let encoded = bytes.clone();
    let snapshot = host.compute(move || Snapshot::decode(&encoded)).await?;
    let point = snapshot.point;
    if point.index != offer.index || point.term != offer.term {
        return Err(TransferError::Position { found: point.index, offered: offer.index });
    }
    files.write(point, bytes).await?;
    count_footprint(host, controller, &snapshot).await;

    // Run the turn without yielding, so that Raft installs exactly this snapshot.
    controller.received.replace(Some(snapshot));
    let stepped = host.replicas().raft.borrow_mut().step(GROUP, message);
    host.take_turn_now();
    if let Some(unused) = controller.received.take() {
        free_later(host, unused.image);
    }

    // Raft ignores a deposed leader's snapshot. A recovery from this node would give its offsets to other commands.
    let is_reached = host.store().log(GROUP).is_none_or(|log| reaches(&log, point));
    if !is_reached
        && controller.applied.get().is_some_and(|applied| applied < point.next_offset)
        && let Err(error) = files.remove(point).await
    {
        host.fail_storage(StorageError::sync(files.dir())(error));
    }
    Ok(stepped?)
}

/// Replaces the image with the snapshot that Raft installed. Returns the offset at which the log continues.
pub fn adopt(host: &impl SnapshotHost, installed: &GroupSnapshot) -> KafkaOffset {
    let Some(controller) = host.metadata_controller() else { return KafkaOffset::ZERO };
    let received = controller.received.take().filter(|snapshot| snapshot.point.index == installed.index);
    let Some(Snapshot { point, mut image }) = received else {
        fatal("Raft installed a controller snapshot that was never received")
    };

    if controller.applied.get().is_some_and(|applied| applied < point.next_offset) {
        image.keep_leadership_of(&controller.image.borrow());
        free_later(host, controller.replace_image(image));
        controller.applied.set(Some(point.next_offset));
        controller.changed.raise();
    }
    point.next_offset
}

/// Holds an image until no core does, and then frees it off the core.
fn free_later(host: &impl SnapshotHost, image: ClusterImage) {
    let task_host = host.clone();
    host.spawn(async move {
        task_host.sleep(ADOPTION_TIME).await;
        task_host.compute(move || drop(image)).await;
    });
}
