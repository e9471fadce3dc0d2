//! The sending side of shipments. A replica needs one if it lags into the compacted part of the leader's log. The
//! leader packs the segments when Raft requests a snapshot, and the replica downloads them in pieces.
//!
//! A node keeps serving its shipment after a leader change, because the segments hold only committed data.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeSet, HashMap};
use std::rc::Rc;
use std::time::Instant;

use bytes::Bytes;
use thalweg_model::limits::{
    SHIPMENT_DECLINED_PAUSE, SHIPMENT_IDLE_TIME_MAX, SHIPMENT_PAUSE_MAX, SHIPMENTS_PER_CORE_MAX,
};
use thalweg_protocol::NodeId;
use thalweg_raft_types::GroupId;
use thalweg_storage::log::Shipment;

use super::snapshots::{Offer, ShipmentOffer};
use crate::cores::Core;
use crate::peer::{CONTENTS, PeerResponse, PieceRequest};

/// The outgoing shipments of one core.
#[derive(Default)]
pub(crate) struct Shipments {
    packing: RefCell<BTreeSet<GroupId>>,
    ready: RefCell<HashMap<u64, Rc<Ready>>>,
    /// Groups whose shipment was inspected but never downloaded, with the time at which it was discarded.
    declined: RefCell<HashMap<GroupId, Instant>>,
}

struct Ready {
    group: GroupId,
    shipment: Shipment,
    /// The time at which each node last requested or received a piece.
    taken_by: RefCell<HashMap<NodeId, Instant>>,
    used: Cell<Instant>,
    /// The furthest progress of any receiver.
    interest: Cell<Interest>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Interest {
    /// No request yet. The receiver may be busy with other shipments.
    Unseen,
    /// A receiver read only the table of contents. Its drive may be full.
    Seen,
    Taken,
}

impl Ready {
    /// Records a node's access to a file. Repeated reads of the table of contents do not keep the shipment alive.
    fn note(&self, node: NodeId, file: &str) {
        let now = Instant::now();
        self.taken_by.borrow_mut().insert(node, now);
        if file != CONTENTS {
            self.used.set(now);
            self.interest.set(Interest::Taken);
        } else if self.interest.get() == Interest::Unseen {
            self.used.set(now);
            self.interest.set(Interest::Seen);
        }
    }
}

impl Shipments {
    fn find(&self, group: GroupId) -> Option<(u64, Rc<Ready>)> {
        let ready = self.ready.borrow();
        ready.iter().find(|(_, ready)| ready.group == group).map(|(id, ready)| (*id, Rc::clone(ready)))
    }

    /// Whether a node is downloading the group's shipment, which explains a missing Raft response.
    pub(super) fn is_taken_by(&self, group: GroupId, node: NodeId) -> bool {
        let is_fresh = |ready: &Rc<Ready>| {
            let asked = ready.taken_by.borrow().get(&node).copied();
            ready.group == group && asked.is_some_and(|at| at.elapsed() < SHIPMENT_PAUSE_MAX)
        };
        self.ready.borrow().values().any(is_fresh)
    }

    /// Forgets the downloads of a peer that went down or restarted.
    pub(super) fn node_is_gone(&self, node: NodeId) {
        self.ready.borrow().values().for_each(|ready| _ = ready.taken_by.borrow_mut().remove(&node));
    }

    fn is_declined(&self, group: GroupId) -> bool {
        let mut declined = self.declined.borrow_mut();
        declined.retain(|_, at| at.elapsed() < SHIPMENT_DECLINED_PAUSE);
        declined.contains_key(&group)
    }

    /// Discards idle shipments. That closes their files, and lets compaction of their logs resume.
    fn drop_idle(&self) -> Vec<GroupId> {
        let mut dropped = Vec::new();
        self.ready.borrow_mut().retain(|_, ready| {
            let stays = ready.used.get().elapsed() < SHIPMENT_IDLE_TIME_MAX;
            if !stays {
                dropped.push(ready.group);
                if ready.interest.get() == Interest::Seen {
                    self.declined.borrow_mut().insert(ready.group, Instant::now());
                }
            }
            stays
        });
        dropped
    }
}

impl Core {
    /// Offers a group's segments, and packs them first if necessary.
    pub(super) fn offer_shipment(self: &Rc<Self>, group: GroupId) {
        if let Some((id, ready)) = self.replicas.shipments.find(group) {
            if !self.offer_ready(group, id, &ready) {
                // Retention has advanced past the end of the shipment.
                self.replicas.shipments.ready.borrow_mut().remove(&id);
            }
            return;
        }
        // Returning is safe: Raft repeats the request at the follower's next response.
        let is_full = self.replicas.shipments.ready.borrow().len() >= SHIPMENTS_PER_CORE_MAX;
        if is_full
            || self.replicas.shipments.is_declined(group)
            || !self.replicas.shipments.packing.borrow_mut().insert(group)
        {
            return;
        }
        let core = Rc::clone(self);
        thalweg_reactor::spawn(async move {
            match core.store.ship(group).await {
                Ok(Some(shipment)) => core.add_shipment(group, shipment),
                Ok(None) => {}
                Err(error) => {
                    tracing::error!(%group, %error, "a follower needs this partition's segments, and they cannot be read");
                    // Back off, or Raft would retry the failing read at once.
                    thalweg_reactor::sleep(SHIPMENT_IDLE_TIME_MAX).await;
                }
            }
            core.replicas.shipments.packing.borrow_mut().remove(&group);
        })
        .detach();
    }

    fn add_shipment(&self, group: GroupId, shipment: Shipment) {
        tracing::info!(%group, index = %shipment.end.index, offset = %shipment.end.next_offset, size_bytes = shipment.size_bytes(),
            "a follower lags into the compacted log, and is offered the segments");
        let id = uuid::Uuid::new_v4().as_u64_pair().1;
        let ready = Ready {
            group,
            shipment,
            taken_by: RefCell::default(),
            used: Cell::new(Instant::now()),
            interest: Cell::new(Interest::Unseen),
        };
        let ready = Rc::new(ready);
        if self.offer_ready(group, id, &ready) {
            self.replicas.shipments.ready.borrow_mut().insert(id, ready);
        }
    }

    fn offer_ready(&self, group: GroupId, id: u64, ready: &Ready) -> bool {
        let shipment = &ready.shipment;
        let offer = ShipmentOffer { id, contents_bytes: shipment.contents.len() as u64 };
        self.offer(group, shipment.end, shipment.members.clone(), Offer::Shipment(offer))
    }

    /// Discards idle shipments. Runs periodically.
    pub(crate) fn drop_idle_shipments(&self) {
        for group in self.replicas.shipments.drop_idle() {
            self.replicas.raft.borrow_mut().forget_snapshot(group);
        }
    }

    /// Serves a peer's request for a piece of a file.
    pub(crate) async fn answer_piece(self: &Rc<Self>, asker: NodeId, piece: PieceRequest) -> PeerResponse {
        let owner = self.owner(piece.group);
        let answer = self.on(owner, move |core| async move { core.read_piece(asker, piece).await });
        answer.await.unwrap_or_else(|_| PeerResponse::Refused("this node is stopping".to_owned()))
    }

    async fn read_piece(&self, asker: NodeId, piece: PieceRequest) -> PeerResponse {
        let ready = self.replicas.shipments.ready.borrow().get(&piece.shipment).cloned();
        let Some(ready) = ready.filter(|ready| ready.group == piece.group) else {
            return PeerResponse::Refused("this shipment has expired".to_owned());
        };
        ready.note(asker, &piece.file);
        let len = piece.length as usize;
        self.pace_giving(piece.group, len).await;
        let read = if piece.file == CONTENTS {
            Ok(part(&ready.shipment.contents, piece.position, len))
        } else {
            ready.shipment.read(&piece.file, piece.position, len).await
        };
        ready.note(asker, &piece.file);
        match read {
            Ok(Some(bytes)) => PeerResponse::Answer(bytes),
            Ok(None) => PeerResponse::Refused(format!("{} of the shipment has no such piece", piece.file)),
            Err(error) => {
                tracing::error!(group = %piece.group, %error, "a segment cannot be shipped");
                PeerResponse::Refused(error.to_string())
            }
        }
    }
}

fn part(bytes: &Bytes, position: u64, len: usize) -> Option<Bytes> {
    let from = usize::try_from(position).ok()?;
    let to = from.checked_add(len).filter(|to| *to <= bytes.len())?;
    Some(bytes.slice(from..to))
}
