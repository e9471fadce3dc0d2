//! The transfer of a large snapshot. Raft's offer only names it, and the follower requests it piece by piece.
//!
//! The offer and the requests are those of a segment transfer that consists of its table of contents.

use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use thalweg_model::limits::{
    PEER_ANSWER_TIME_MAX, PEER_SNAPSHOT_OFFER_MAX_BYTES, PIECE_BYTES, PIECE_TRIES_MAX, PIECES_AT_ONCE_MIN,
    SEGMENT_TRANSFER_IDLE_TIME_MAX, SEGMENT_TRANSFER_RETRY_INTERVAL,
};
use thalweg_model::metadata::ClusterLevel;
use thalweg_protocol::NodeId;
use thalweg_raft_types::Limit;
use thalweg_replica::replication::segment_transfers::{CONTENTS, PieceRequest};
use thalweg_replica::replication::snapshots::TransferOffer;
use thalweg_replica::replication::{Request, Unanswered};

use super::SnapshotHost;
use crate::controller::recovery::is_recovering;
use crate::controller::{Controller, GROUP};

const EXPIRY_CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// The encoded snapshot that this node has offered last.
pub(in crate::controller) struct Offered {
    id: u64,
    bytes: Bytes,
    last_read: Instant,
}

/// Whether a snapshot goes into Raft's message whole.
///
/// Release 0.4.0 requests no pieces. Below level 7, they are used only for a snapshot that it could not take anyway.
pub(super) fn fits_message(size_bytes: usize, level: ClusterLevel) -> bool {
    if level >= ClusterLevel::SAFEGUARDS {
        size_bytes <= Limit::PieceBytes.of(PIECE_BYTES as usize)
    } else {
        size_bytes <= PEER_SNAPSHOT_OFFER_MAX_BYTES
    }
}

/// Serves these bytes until no follower has requested a piece for a while. They replace those of an earlier offer.
pub(super) fn hold(host: &impl SnapshotHost, controller: &Controller, id: u64, bytes: Bytes) {
    controller.offered.replace(Some(Offered { id, bytes, last_read: host.instant() }));
    host.spawn(expire(host.clone(), id));
}

async fn expire(host: impl SnapshotHost, id: u64) {
    let Some(controller) = host.metadata_controller() else { return };
    loop {
        host.sleep(EXPIRY_CHECK_INTERVAL).await;
        match &*controller.offered.borrow() {
            Some(offered) if offered.id != id => return,
            Some(offered) if host.instant() < offered.last_read + SEGMENT_TRANSFER_IDLE_TIME_MAX => {}
            _ => break,
        }
    }

    controller.offered.take();
    host.replicas().raft.borrow_mut().discard_snapshot(GROUP);
}

/// Answers a follower's request.
///
/// # Errors
/// The reason for a refusal.
pub fn read_piece(host: &impl SnapshotHost, piece: &PieceRequest) -> Result<Bytes, String> {
    let controller = host.metadata_controller().ok_or("this core has no metadata")?;
    let mut offered = controller.offered.borrow_mut();
    let offered = offered.as_mut().filter(|offered| offered.id == piece.transfer).ok_or("this snapshot has expired")?;
    offered.last_read = host.instant();

    let start = usize::try_from(piece.position).unwrap_or(usize::MAX);
    let end = start.saturating_add(piece.length as usize);
    if end > offered.bytes.len() {
        return Err("the snapshot has no such piece".to_owned());
    }
    Ok(offered.bytes.slice(start..end))
}

/// Requests all pieces of a snapshot, and joins them.
pub(super) async fn download(
    host: &impl SnapshotHost,
    source: NodeId,
    offer: TransferOffer,
) -> Result<Bytes, Unanswered> {
    let size_bytes = offer.contents_bytes;
    tracing::info!(node = source.0, size_bytes, "receiving a snapshot of the cluster's metadata in pieces");

    let piece_bytes = Limit::PieceBytes.of(PIECE_BYTES as usize);
    let requests = (0..size_bytes).step_by(piece_bytes).map(|position| PieceRequest {
        group: GROUP,
        transfer: offer.id,
        file: CONTENTS.to_owned(),
        position,
        length: (size_bytes - position).min(piece_bytes as u64) as u32,
    });
    let pieces = stream::iter(requests).map(|piece| request_piece(host, source, piece));
    let pieces: Vec<Bytes> = pieces.buffered(PIECES_AT_ONCE_MIN).try_collect().await?;

    Ok(host.compute(move || Bytes::from(pieces.concat())).await)
}

/// Retries while the source is up. A recovery of the metadata waits for the download, so the download gives way.
async fn request_piece(host: &impl SnapshotHost, source: NodeId, piece: PieceRequest) -> Result<Bytes, Unanswered> {
    let mut tries = 0;
    loop {
        let is_discarded = host.metadata_controller().is_none_or(|controller| controller.applied.get().is_none());
        if is_discarded || is_recovering(host) || host.is_stopping() {
            return Err(Unanswered::Failed("this node no longer needs the snapshot".to_owned()));
        }

        tries += 1;
        let request = host.request(source, Request::Piece(piece.clone()));
        let answer = host.within(PEER_ANSWER_TIME_MAX, request).await;
        match answer.unwrap_or_else(|| Err(Unanswered::Failed("a piece did not arrive in time".to_owned()))) {
            Err(Unanswered::Busy | Unanswered::Failed(_)) if tries < PIECE_TRIES_MAX && !host.is_node_down(source) => {}
            answer => return answer,
        }
        host.sleep(SEGMENT_TRANSFER_RETRY_INTERVAL).await;
    }
}
