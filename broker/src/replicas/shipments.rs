//! A leader's segments for replicas that lack what compaction left of its log: packed when Raft asks, then asked for piece by piece.
//!
//! Whoever packed a shipment goes on giving it out, also when another replica leads by then: what is committed is so for all.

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

/// What one core ships.
#[derive(Default)]
pub(crate) struct Shipments {
    packing: RefCell<BTreeSet<GroupId>>,
    ready: RefCell<HashMap<u64, Rc<Ready>>>,
    /// Groups whose segments nobody took although they were offered, and when that was given up.
    declined: RefCell<HashMap<GroupId, Instant>>,
}

struct Ready {
    group: GroupId,
    shipment: Shipment,
    /// When each node last asked for a piece, or was given one.
    taken_by: RefCell<HashMap<NodeId, Instant>>,
    used: Cell<Instant>,
    /// How far anybody came with it.
    interest: Cell<Interest>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Interest {
    /// Whoever needs it may be busy with others.
    Unseen,
    /// Somebody looked what is in it, and left it at that: its disk may be full.
    Seen,
    Taken,
}

impl Ready {
    /// A node asks for a piece of this file, or was given one. Who only ever looks at the contents has no use for the rest.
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

    /// Whether a node is at it: its silence towards Raft means nothing.
    pub(super) fn is_taken_by(&self, group: GroupId, node: NodeId) -> bool {
        let is_fresh = |ready: &Rc<Ready>| {
            let asked = ready.taken_by.borrow().get(&node).copied();
            ready.group == group && asked.is_some_and(|at| at.elapsed() < SHIPMENT_PAUSE_MAX)
        };
        self.ready.borrow().values().any(is_fresh)
    }

    /// The process that took them is gone.
    pub(super) fn node_is_gone(&self, node: NodeId) {
        self.ready.borrow().values().for_each(|ready| _ = ready.taken_by.borrow_mut().remove(&node));
    }

    fn is_declined(&self, group: GroupId) -> bool {
        let mut declined = self.declined.borrow_mut();
        declined.retain(|_, at| at.elapsed() < SHIPMENT_DECLINED_PAUSE);
        declined.contains_key(&group)
    }

    /// Gives up what nobody asked for in a while. Its files are closed, and its log may be compacted again.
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
    /// Offers a group's segments; they are packed first if they are not.
    pub(super) fn offer_shipment(self: &Rc<Self>, group: GroupId) {
        if let Some((id, ready)) = self.replicas.shipments.find(group) {
            if !self.offer_ready(group, id, &ready) {
                // Retention went on behind its end.
                self.replicas.shipments.ready.borrow_mut().remove(&id);
            }
            return;
        }
        // Raft asks again with the follower's next sign of life.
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
                    // Raft asks again at once, and the disk is what it is.
                    thalweg_reactor::sleep(SHIPMENT_IDLE_TIME_MAX).await;
                }
            }
            core.replicas.shipments.packing.borrow_mut().remove(&group);
        })
        .detach();
    }

    fn add_shipment(&self, group: GroupId, shipment: Shipment) {
        tracing::info!(%group, index = %shipment.end.index, offset = %shipment.end.next_offset, size_bytes = shipment.size_bytes(),
            "a follower is behind what compaction left for it, and is offered the segments");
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

    /// Periodic: shipments that nobody takes any more.
    pub(crate) fn drop_idle_shipments(&self) {
        for group in self.replicas.shipments.drop_idle() {
            self.replicas.raft.borrow_mut().forget_snapshot(group);
        }
    }

    /// Another node asks for a piece of a file.
    pub(crate) async fn answer_piece(self: &Rc<Self>, asker: NodeId, piece: PieceRequest) -> PeerResponse {
        let owner = self.owner(piece.group);
        let answer = self.on(owner, move |core| async move { core.read_piece(asker, piece).await });
        answer.await.unwrap_or_else(|_| PeerResponse::Refused("this node is stopping".to_owned()))
    }

    async fn read_piece(&self, asker: NodeId, piece: PieceRequest) -> PeerResponse {
        let ready = self.replicas.shipments.ready.borrow().get(&piece.shipment).cloned();
        let Some(ready) = ready.filter(|ready| ready.group == piece.group) else {
            return PeerResponse::Refused("this shipment is over".to_owned());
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
