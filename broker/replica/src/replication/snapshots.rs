//! Raft snapshots, for replicas that need entries which the leader has discarded. Such a replica restarts its log at
//! the snapshot's position, and entries after it arrive by normal replication.
//!
//! If retention or DeleteRecords removed all earlier records, the offer holds the state that those records left: the
//! producers and their open transactions, and the list of remote segments. If earlier records remain, as after compaction, the offer names a
//! [segment transfer](super::segment_transfers), whose table of contents holds that state.

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use thalweg_model::limits::{PEER_SNAPSHOT_OFFER_MAX_BYTES, SNAPSHOT_ANSWER_TIME_MAX};
use thalweg_protocol::KafkaOffset;
use thalweg_raft::{GroupSnapshot, Membership, PeerMessage, RaftError, node_id};
use thalweg_raft_types::{GroupId, RaftIndex};
use thalweg_storage::log::{LogPoint, ProducerState, RemoteList};

use super::{ReplicaHost, segment_transfers};
use crate::errors::fatal;

/// The payload of a partition's Raft snapshot. Format: `docs/internals/formats/peer-message.md`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Offer {
    /// No records precede `next_offset`.
    Empty { next_offset: KafkaOffset, producers: ProducerState },
    /// The records from `log_start` to `next_offset` are in the remote store.
    Remote { next_offset: KafkaOffset, log_start: KafkaOffset, list: RemoteList, producers: ProducerState },
    /// A segment transfer holds the records up to the snapshot.
    SegmentTransfer(TransferOffer),
}

/// The id of a segment transfer, and the size of its table of contents.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TransferOffer {
    pub id: u64,
    pub contents_bytes: u64,
}

const EMPTY: u8 = 1;
const SEGMENT_TRANSFER: u8 = 2;
const EMPTY_WITH_PRODUCERS: u8 = 3;
const REMOTE: u8 = 4;

impl Offer {
    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::with_capacity(17);
        match self {
            Self::Empty { next_offset, producers } if producers.is_empty() => {
                out.put_u8(EMPTY);
                out.put_i64_le(next_offset.0);
            }
            Self::Empty { next_offset, producers } => {
                out.put_u8(EMPTY_WITH_PRODUCERS);
                out.put_i64_le(next_offset.0);
                out.put_slice(&producers.to_bytes());
            }
            Self::Remote { next_offset, log_start, list, producers } => {
                out.put_u8(REMOTE);
                out.put_i64_le(next_offset.0);
                out.put_i64_le(log_start.0);
                out.put_slice(&list.encode());
                out.put_slice(&producers.to_bytes());
            }
            Self::SegmentTransfer(TransferOffer { id, contents_bytes }) => {
                out.put_u8(SEGMENT_TRANSFER);
                out.put_u64_le(*id);
                out.put_u64_le(*contents_bytes);
            }
        }
        out.freeze()
    }

    pub fn decode(mut data: Bytes) -> Option<Self> {
        let (kind, number) = (data.try_get_u8().ok()?, data.try_get_u64_le().ok()?);
        let next_offset = i64::try_from(number).ok().map(KafkaOffset);
        match (kind, data.len()) {
            (EMPTY, 0) => Some(Self::Empty { next_offset: next_offset?, producers: ProducerState::default() }),
            (EMPTY_WITH_PRODUCERS, _) => {
                let producers = ProducerState::from_bytes_before(data, next_offset?).ok()?;
                Some(Self::Empty { next_offset: next_offset?, producers })
            }
            (REMOTE, _) => {
                let (next_offset, mut rest) = (next_offset?, &*data);
                let log_start = KafkaOffset(rest.try_get_i64_le().ok().filter(|it| (0..=next_offset.0).contains(it))?);
                let list = RemoteList::decode(&mut rest)?;
                let producers = ProducerState::from_bytes_before(data.slice_ref(rest), next_offset).ok()?;
                Some(Self::Remote { next_offset, log_start, list, producers })
            }
            (SEGMENT_TRANSFER, 8) => {
                Some(Self::SegmentTransfer(TransferOffer { id: number, contents_bytes: data.get_u64_le() }))
            }
            _ => None,
        }
    }
}

/// The offer in a peer's message, if it has one. Valid controller snapshots take a separate path, so any that arrives
/// here is rejected.
pub(super) fn offer_in(group: GroupId, message: &PeerMessage) -> Result<Option<Offer>, RaftError> {
    let Some(snapshot) = &message.snapshot else { return Ok(None) };
    let offer = Offer::decode(snapshot.data.clone()).filter(|_| group != GroupId::CONTROLLER);
    let reason = "this version cannot install its snapshot";
    offer.map(Some).ok_or(RaftError::BadMessage { group, from: message.from, reason })
}

/// Offers a snapshot to a follower that needs discarded entries.
pub(super) fn offer_to(host: &impl ReplicaHost, group: GroupId, follower: u64) {
    if group == GroupId::CONTROLLER {
        return host.offer_controller_snapshot(follower);
    }
    let Some(log) = host.store().log(group) else { return };
    let Some((start, members)) = log.borrow().snapshot_point() else { return segment_transfers::offer(host, group) };
    host.replicas().raft.borrow_mut().compact(group, start.index);
    let producers = log.borrow().producers_at(start);
    let next_offset = start.next_offset;
    let data = match log.borrow().remote_at(next_offset) {
        Some((list, log_start)) => Offer::Remote { next_offset, log_start, list, producers }.encode(),
        None => Offer::Empty { next_offset, producers }.encode(),
    };
    if data.len() <= PEER_SNAPSHOT_OFFER_MAX_BYTES && offer(host, group, start, members, data) {
        let node = node_id(follower).map_or(-1, |node| node.0);
        tracing::info!(%group, node, index = %start.index, offset = %start.next_offset,
            "a follower needs deleted entries; its log will restart at the leader's log start");
    } else {
        // The producers exceed a message, or Raft's log starts later than the segments because they were transferred
        // here.
        segment_transfers::offer(host, group);
    }
}

/// Gives Raft a snapshot at `place` for lagging followers. Returns false if Raft rejects the position.
pub fn offer(
    host: &impl ReplicaHost,
    group: GroupId,
    place: LogPoint,
    members: Option<(RaftIndex, Bytes)>,
    data: Bytes,
) -> bool {
    let Some(log) = host.store().log(group) else { return false };
    let members = match members.map(|(_, bytes)| Membership::decode(&bytes)) {
        Some(Ok(members)) => members,
        Some(Err(error)) => fatal(&format!("invalid membership of group {group}: {error}")),
        None => host.first_members(group, log.borrow().descriptor()).0,
    };
    let offered = host.replicas().raft.borrow_mut().snapshot_at_log_start(group, place.index, members, data);
    host.replicas().turn.raise();
    offered.inspect_err(|error| tracing::debug!(%group, %error, "cannot offer a snapshot")).is_ok()
}

/// Times out an offer. The offer or its response can be lost, and Raft sends nothing else until it has a result.
pub(super) fn await_response(host: &impl ReplicaHost, group: GroupId, follower: u64) {
    let task_host = host.clone();
    host.spawn(async move {
        let (host, replicas) = (&task_host, task_host.replicas());
        loop {
            host.sleep(SNAPSHOT_ANSWER_TIME_MAX).await;
            if !node_id(follower)
                .is_some_and(|node| replicas.segment_transfers.is_downloading(group, node, host.instant()))
            {
                break;
            }
        }
        // This has no effect if the follower has responded.
        replicas.raft.borrow_mut().snapshot_sent(group, follower, false);
        replicas.turn.raise();
    });
}

/// Replaces this replica's log with the segment transfer, or with an empty log at the leader's start. The WAL record
/// shares one write with the entries that follow.
pub(super) fn install(host: &impl ReplicaHost, group: GroupId, snapshot: &GroupSnapshot) {
    let members = snapshot.membership.encode();
    let offer = if group == GroupId::CONTROLLER {
        let next_offset = host.install_controller_snapshot(snapshot);
        Some(Offer::Empty { next_offset, producers: ProducerState::default() })
    } else {
        Offer::decode(snapshot.data.clone())
    };
    let restart = |next_offset, producers, remote| {
        let start = LogPoint { index: snapshot.index, term: snapshot.term, next_offset };
        tracing::info!(%group, index = %start.index, offset = %next_offset, "this replica's log restarts at the leader's log start");
        host.store().install_snapshot_with(group, start, members.clone(), producers, remote)
    };
    let log = match offer {
        Some(Offer::Empty { next_offset, producers }) => restart(next_offset, producers, None),
        Some(Offer::Remote { next_offset, log_start, list, producers }) => {
            restart(next_offset, producers, Some((list, log_start)))
        }
        Some(Offer::SegmentTransfer(_)) => {
            let Some(delivery) = host.replicas().segment_transfers.take_delivery(group) else {
                fatal(&format!("group {group} cannot install a shipment that it has not received"));
            };
            tracing::info!(%group, index = %snapshot.index, offset = %delivery.end().next_offset, "installing shipped segments; replication continues after them");
            host.store().install(group, delivery, members)
        }
        // `offer_in` rejects undecodable offers before Raft sees them.
        None => return,
    };
    host.replicas().with(group, |partition| {
        partition.set_members(&snapshot.membership);
        partition.replace_log(log);
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Producer 7 in epoch 1, with an open transaction from offset 4 on, and one batch that ends at offset 5.
    const PRODUCERS: &[u8] =
        b"\x01\0\0\0\x07\0\0\0\0\0\0\0\x01\0\x09\0\0\0\0\0\0\0\xff\xff\xff\xff\x04\0\0\0\0\0\0\0\x01\
        \x03\0\0\0\x05\0\0\0\0\0\0\0\x01\0\0\0\x08\0\0\0\0\0\0\0";

    fn with_producers(next_offset: u8) -> Bytes {
        [&[3, next_offset, 0, 0, 0, 0, 0, 0, 0], PRODUCERS].concat().into()
    }

    #[test]
    fn offers_decode_as_they_were_encoded() {
        let transfer = Offer::SegmentTransfer(TransferOffer { id: u64::MAX, contents_bytes: 300 });
        let empty = Offer::Empty { next_offset: KafkaOffset(77), producers: ProducerState::default() };
        assert_eq!(empty.encode(), b"\x01\x4d\0\0\0\0\0\0\0".as_slice());
        for offer in [empty, transfer] {
            assert_eq!(Offer::decode(offer.encode()), Some(offer));
        }
        assert_eq!(Offer::decode(with_producers(6)).map(|offer| offer.encode()), Some(with_producers(6)));
    }

    #[test]
    fn malformed_offers_are_rejected() {
        for bad in [
            &b""[..],
            b"\x01",
            b"\x02\0\0\0\0\0\0\0\0",
            b"\x03\0\0\0\0\0\0\0\0",
            b"\x04\0\0\0\0\0\0\0\0",
            b"\x01\xff\xff\xff\xff\xff\xff\xff\xff",
            b"\x01\0\0\0\0\0\0\0\0\0",
        ] {
            assert_eq!(Offer::decode(Bytes::copy_from_slice(bad)), None, "{bad:?}");
        }
        assert_eq!(Offer::decode(with_producers(5)), None, "a batch after the snapshot");
    }
}
