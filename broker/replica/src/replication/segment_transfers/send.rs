//! The sending side of segment transfers: carries out what [`Outgoing`](super::outgoing::Outgoing) decides.

use std::rc::Rc;

use bytes::Bytes;
use thalweg_protocol::NodeId;
use thalweg_raft_types::{GroupId, Incarnation};
use thalweg_storage::log::SegmentTransfer;

use super::outgoing::Next;
use super::{CONTENTS, INGEST, PieceRequest, THROTTLED};
use crate::replication::peer_reads::{self, Receiver};
use crate::replication::snapshots::{self, Offer, TransferOffer};
use crate::replication::{ReplicaHost, Transfer};

/// Operators filter by this name, so it does not follow the module's path.
const LOGGER: &str = "thalweg_broker::replication::shipments::send";

/// Offers a group's segments, and packs them first if necessary.
pub(in crate::replication) fn offer(host: &impl ReplicaHost, group: GroupId) {
    let outgoing = &host.replicas().segment_transfers.outgoing;
    let Some(incarnation) = host.replicas().with(group, |partition| partition.incarnation()) else { return };
    let next = outgoing.borrow_mut().wanted(group, incarnation, host.instant());
    match next {
        Next::Wait => {}
        Next::Pack => host.spawn(pack(host.clone(), group, incarnation)),
        Next::Offer(id, transfer) => {
            let data =
                Offer::SegmentTransfer(TransferOffer { id, contents_bytes: transfer.contents.len() as u64 }).encode();
            if !snapshots::offer(host, group, transfer.end, transfer.members.clone(), data) {
                outgoing.borrow_mut().outdated(id);
            }
        }
    }
}

async fn pack(host: impl ReplicaHost, group: GroupId, incarnation: Incarnation) {
    let (packed, outgoing) = (host.store().pack_transfer(group).await, &host.replicas().segment_transfers.outgoing);
    match packed {
        Ok(Some(transfer)) => {
            tracing::info!(target: LOGGER, %group, index = %transfer.end.index, offset = %transfer.end.next_offset, size_bytes = transfer.size_bytes(),
                "a follower needs more than entries and a snapshot, and is offered the segments");
            outgoing.borrow_mut().packed(group, incarnation, host.unique_id(), Rc::new(transfer), host.instant());
            offer(&host, group);
        }
        Ok(None) => outgoing.borrow_mut().not_packed(group, false, host.instant()),
        Err(error) => {
            tracing::error!(target: LOGGER, %group, %error, "a follower needs this partition's segments, and they cannot be read");
            outgoing.borrow_mut().not_packed(group, true, host.instant());
        }
    }
}

pub(in crate::replication) fn drop_unneeded(host: &impl ReplicaHost) {
    let replicas = host.replicas();
    let mut outgoing = replicas.segment_transfers.outgoing.borrow_mut();
    let finished = outgoing.drop_finished(|group| replicas.get(group).is_none() || have_all_caught_up(host, group));
    for group in finished.into_iter().chain(outgoing.drop_idle(host.instant())) {
        replicas.raft.borrow_mut().discard_snapshot(group);
    }
}

/// Only a leader knows. Compaction then removes no entry that a receiver still needs.
fn have_all_caught_up(host: &impl ReplicaHost, group: GroupId) -> bool {
    let raft = host.replicas().raft.borrow();
    let slowest = raft.matched(group).iter().map(|(_, index)| *index).min();
    slowest.zip(raft.status(group)).is_some_and(|(slowest, status)| slowest >= status.commit)
}

/// Serves a peer's request for a piece of a file.
pub(in crate::replication) async fn read_piece(
    host: &impl ReplicaHost,
    asker: NodeId,
    piece: PieceRequest,
) -> Result<Bytes, String> {
    let (replicas, is_contents) = (host.replicas(), piece.file == CONTENTS);
    let outgoing = &replicas.segment_transfers.outgoing;
    let note_read = || outgoing.borrow_mut().read(piece.transfer, piece.group, asker, is_contents, host.instant());
    if piece.file == INGEST {
        if piece.position == THROTTLED {
            note_read();
        }
        let ingest_bytes = host.replicas().with(piece.group, |partition| partition.ingest_bytes());
        return Ok(Bytes::copy_from_slice(&ingest_bytes.ok_or("this replica is closed")?.to_le_bytes()));
    }

    let transfer = note_read().ok_or("this shipment has expired")?;
    let len = piece.length as usize;
    host.throttle(Transfer::Sending, piece.group, len).await;
    let read = if is_contents {
        Ok(part_of_contents(&transfer, piece.position, len))
    } else {
        let read = transfer.read(&piece.file, piece.position, len);
        let (read, _permit) = peer_reads::reserved(host, piece.group, Receiver::Lagging, len, read).await;
        read
    };
    note_read();
    let read = read.map_err(|error| {
        tracing::error!(target: LOGGER, group = %piece.group, %error, "a segment cannot be shipped");
        outgoing.borrow_mut().failed(piece.transfer, host.instant());
        replicas.raft.borrow_mut().discard_snapshot(piece.group);
        error.to_string()
    });
    read?.ok_or_else(|| format!("{} of the shipment has no such piece", piece.file))
}

fn part_of_contents(transfer: &SegmentTransfer, position: u64, len: usize) -> Option<Bytes> {
    let from = usize::try_from(position).ok()?;
    let to = from.checked_add(len).filter(|to| *to <= transfer.contents.len())?;
    Some(transfer.contents.slice(from..to))
}
