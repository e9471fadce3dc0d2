//! Raft snapshots, for replicas that need entries which the leader has discarded. Such a replica restarts its log at
//! the snapshot's position.
//!
//! If retention or DeleteRecords removed all earlier records, the offer holds only the position and the membership. If
//! compaction left earlier records, the offer names a shipment, which the replica downloads before Raft sees the offer
//! (see `deliveries`). Entries after the position arrive by normal replication.

use std::rc::Rc;

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use thalweg_model::limits::SNAPSHOT_ANSWER_TIME_MAX;
use thalweg_protocol::KafkaOffset;
use thalweg_raft::{GroupSnapshot, Membership, PeerMessage, node_id};
use thalweg_raft_types::{GroupId, RaftIndex};
use thalweg_storage::log::LogPoint;

use crate::controller::GROUP;
use crate::cores::Core;
use crate::errors::fatal;

/// The payload of a Raft snapshot.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Offer {
    /// The offset of the first record after the snapshot. No earlier records exist.
    Beginning(KafkaOffset),
    /// A shipment holds the records up to the snapshot.
    Shipment(ShipmentOffer),
}

/// The id of a shipment, and the size of its table of contents.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ShipmentOffer {
    pub(super) id: u64,
    pub(super) contents_bytes: u64,
}

const BEGINNING: u8 = 1;
const SHIPMENT: u8 = 2;

impl Offer {
    pub fn encode(self) -> Bytes {
        let mut out = BytesMut::with_capacity(17);
        match self {
            Self::Beginning(next_offset) => {
                out.put_u8(BEGINNING);
                out.put_i64_le(next_offset.0);
            }
            Self::Shipment(ShipmentOffer { id, contents_bytes }) => {
                out.put_u8(SHIPMENT);
                out.put_u64_le(id);
                out.put_u64_le(contents_bytes);
            }
        }
        out.freeze()
    }

    pub fn decode(mut data: Bytes) -> Option<Self> {
        match (data.first()?, data.len()) {
            (&BEGINNING, 9) => {
                data.advance(1);
                Some(KafkaOffset(data.get_i64_le())).filter(|offset| *offset >= KafkaOffset::ZERO).map(Self::Beginning)
            }
            (&SHIPMENT, 17) => {
                data.advance(1);
                Some(Self::Shipment(ShipmentOffer { id: data.get_u64_le(), contents_bytes: data.get_u64_le() }))
            }
            _ => None,
        }
    }
}

/// Whether a peer's message offers a snapshot that this version cannot install. Valid controller snapshots take a
/// separate path, so any that arrives here is rejected.
pub(super) fn is_foreign(group: GroupId, message: &PeerMessage) -> bool {
    message.snapshot.as_ref().is_some_and(|snapshot| group == GROUP || Offer::decode(snapshot.data.clone()).is_none())
}

impl Core {
    /// Offers a snapshot to a follower that needs discarded entries.
    pub(super) fn offer_snapshot(self: &Rc<Self>, group: GroupId, follower: u64) {
        if group == GROUP {
            let core = Rc::clone(self);
            thalweg_reactor::spawn(async move { core.offer_metadata(follower).await }).detach();
            return;
        }
        let Some(log) = self.store.log(group) else { return };
        let Some((start, members)) = log.borrow().beginning() else { return self.offer_shipment(group) };
        self.replicas.raft.borrow_mut().compact(group, start.index);
        if self.offer(group, start, members, Offer::Beginning(start.next_offset)) {
            tracing::info!(%group, node = node_id(follower).map_or(-1, |node| node.0), index = %start.index, offset = %start.next_offset,
                "a follower needs deleted entries; its log will restart at the leader's log start");
        } else {
            // Raft's log starts later than the segments, because they were themselves shipped from another replica.
            self.offer_shipment(group);
        }
    }

    /// Gives Raft a snapshot at `place` for lagging followers. Returns false if Raft rejects the position.
    pub(super) fn offer(
        &self,
        group: GroupId,
        place: LogPoint,
        members: Option<(RaftIndex, Bytes)>,
        offer: Offer,
    ) -> bool {
        let members = match members.map(|(_, bytes)| Membership::decode(&bytes)) {
            Some(Ok(members)) => members,
            Some(Err(error)) => fatal(&format!("invalid membership of group {group}: {error}")),
            None => {
                let voters = self.store.log(group).map(|log| log.borrow().descriptor().voters.clone());
                Membership { voters: voters.unwrap_or_default(), ..Membership::default() }
            }
        };
        let offered =
            self.replicas.raft.borrow_mut().snapshot_of_beginning(group, place.index, members, offer.encode());
        if let Err(error) = &offered {
            tracing::debug!(%group, %error, "cannot offer a snapshot");
        }
        self.replicas.turn.raise();
        offered.is_ok()
    }

    /// Times out an offer. The offer or its response can be lost, and Raft sends nothing else until it has a result.
    pub(super) fn await_snapshot(self: &Rc<Self>, group: GroupId, follower: u64) {
        let core = Rc::clone(self);
        thalweg_reactor::spawn(async move {
            loop {
                thalweg_reactor::sleep(SNAPSHOT_ANSWER_TIME_MAX).await;
                if !node_id(follower).is_some_and(|node| core.replicas.shipments.is_taken_by(group, node)) {
                    break;
                }
            }
            // This has no effect if the follower has responded.
            core.replicas.raft.borrow_mut().snapshot_sent(group, follower, false);
            core.replicas.turn.raise();
        })
        .detach();
    }

    /// Replaces this replica's log with the shipment, or with an empty log at the leader's start. The WAL record shares
    /// one write with the entries that follow.
    pub(super) fn install_snapshot(&self, group: GroupId, snapshot: &GroupSnapshot) {
        let members = snapshot.membership.encode();
        let offer = match group {
            GROUP => Some(Offer::Beginning(self.adopt_metadata(snapshot))),
            _ => Offer::decode(snapshot.data.clone()),
        };
        let log = match offer {
            Some(Offer::Beginning(next_offset)) => {
                let start = LogPoint { index: snapshot.index, term: snapshot.term, next_offset };
                tracing::info!(%group, index = %start.index, offset = %start.next_offset, "this replica's log restarts at the leader's log start");
                self.store.install_snapshot(group, start, members)
            }
            Some(Offer::Shipment(_)) => {
                let Some(delivery) = self.replicas.deliveries.take(group) else {
                    fatal(&format!("group {group} cannot install a shipment that it has not received"));
                };
                tracing::info!(%group, index = %snapshot.index, offset = %delivery.end().next_offset, "installing shipped segments; replication continues after them");
                self.store.install(group, delivery, members)
            }
            // `admit` rejects undecodable offers before Raft sees them.
            None => return,
        };
        self.with_partition(group, |partition| {
            partition.set_members(&snapshot.membership);
            partition.begin_again(log);
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_offer_is_read_as_it_was_written_and_nothing_else_is() {
        let shipment = Offer::Shipment(ShipmentOffer { id: 7, contents_bytes: 300 });
        for offer in [Offer::Beginning(KafkaOffset(77)), shipment] {
            assert_eq!(Offer::decode(offer.encode()), Some(offer));
        }
        for bad in [
            &b""[..],
            b"\x01",
            b"\x02\0\0\0\0\0\0\0\0",
            b"\x03\0\0\0\0\0\0\0\0",
            b"\x01\xff\xff\xff\xff\xff\xff\xff\xff",
            b"\x01\0\0\0\0\0\0\0\0\0",
        ] {
            assert_eq!(Offer::decode(Bytes::copy_from_slice(bad)), None, "{bad:?}");
        }
    }
}
