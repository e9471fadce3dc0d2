//! The receiving side of shipments. A replica downloads the offered segments before it passes the offer to Raft.
//!
//! During the download it is an ordinary lagging replica. A leader change does no harm: the files come from the node
//! that packed them, and hold only committed data. The replica responds to the current leader as if that leader had
//! sent the offer.

use std::cell::RefCell;
use std::collections::{BTreeSet, HashMap};
use std::rc::Rc;

use bytes::{Bytes, BytesMut};
use futures::{StreamExt as _, stream};
use thalweg_model::limits::{
    DELIVERIES_PER_CORE_MAX, LEADER_AWAITED_TIME_MAX, PIECE_ANSWER_TIME_MAX, PIECE_BYTES, PIECE_TRIES_MAX,
    PIECES_AT_ONCE_MAX, SHIPMENT_CONTENTS_MAX_BYTES, SHIPMENT_RETRY_INTERVAL,
};
use thalweg_protocol::NodeId;
use thalweg_raft::{PeerMessage, node_id, raft_id};
use thalweg_raft_types::GroupId;
use thalweg_storage::StorageError;
use thalweg_storage::log::Delivery;

use super::snapshots::{Offer, ShipmentOffer};
use crate::cores::Core;
use crate::peer::{AskError, CONTENTS, PeerRequest, PeerResponse, PieceRequest};

/// The incoming shipments of one core.
#[derive(Default)]
pub(crate) struct Deliveries {
    coming: RefCell<BTreeSet<GroupId>>,
    /// Complete downloads that are about to be installed.
    arrived: RefCell<HashMap<GroupId, Delivery>>,
}

impl Deliveries {
    pub(super) fn take(&self, group: GroupId) -> Option<Delivery> {
        self.arrived.borrow_mut().remove(&group)
    }
}

/// A failure to receive a shipment.
#[derive(Debug, thiserror::Error)]
enum DeliveryError {
    #[error(transparent)]
    Ask(#[from] AskError),
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error("the shipment's table of contents is too large: {0} bytes")]
    Contents(u64),
    #[error("this replica no longer needs the shipment")]
    Unwanted,
    #[error("the partition has no leader")]
    NoLeader,
}

/// The shipment to download, and the node that has it.
#[derive(Clone, Copy)]
struct Source {
    group: GroupId,
    node: NodeId,
    shipment: u64,
}

impl Core {
    /// Withholds a shipment offer from Raft until the segments have arrived. Returns any message that Raft should
    /// process now.
    pub(super) fn hold_offer(self: &Rc<Self>, group: GroupId, message: PeerMessage) -> Option<PeerMessage> {
        let Some(snapshot) = &message.snapshot else { return Some(message) };
        let Some(Offer::Shipment(offer)) = Offer::decode(snapshot.data.clone()) else { return Some(message) };
        let is_news = self.replicas.raft.borrow().status(group).is_some_and(|status| status.commit < snapshot.index);
        if !is_news {
            // Raft responds with this replica's position.
            return Some(message);
        }
        let is_full = self.replicas.deliveries.coming.borrow().len() >= DELIVERIES_PER_CORE_MAX;
        let node = node_id(message.from)?;
        // The leader repeats an offer that is ignored here.
        if !is_full && self.replicas.deliveries.coming.borrow_mut().insert(group) {
            let core = Rc::clone(self);
            thalweg_reactor::spawn(async move {
                let source = Source { group, node, shipment: offer.id };
                if let Err(error) = core.take_delivery(source, offer, message).await {
                    tracing::warn!(%group, node = node.0, %error, "a shipment failed; the leader will offer it again");
                }
                core.replicas.deliveries.coming.borrow_mut().remove(&group);
            })
            .detach();
        }
        None
    }

    async fn take_delivery(
        self: &Rc<Self>,
        source: Source,
        offer: ShipmentOffer,
        message: PeerMessage,
    ) -> Result<(), DeliveryError> {
        if offer.contents_bytes > SHIPMENT_CONTENTS_MAX_BYTES {
            return Err(DeliveryError::Contents(offer.contents_bytes));
        }
        let mut contents = BytesMut::new();
        let mut pieces = self.pieces(source, CONTENTS.to_owned(), offer.contents_bytes).boxed_local();
        while let Some(piece) = pieces.next().await {
            contents.extend_from_slice(&piece?);
        }
        drop(pieces);
        if self.store.log(source.group).is_none() {
            return Err(DeliveryError::Unwanted);
        }
        let delivery = self.store.receive(source.group, contents.freeze()).await?;
        match self.unload(source, &delivery).await {
            Ok(()) => self.hand_to_raft(source.group, message, delivery).await,
            Err(error) => {
                delivery.abandon().await?;
                Err(error)
            }
        }
    }

    async fn unload(self: &Rc<Self>, source: Source, delivery: &Delivery) -> Result<(), DeliveryError> {
        let size_bytes: u64 = delivery.files().iter().map(|file| file.size_bytes).sum();
        tracing::info!(group = %source.group, node = source.node.0, size_bytes, files = delivery.files().len(), "receiving a partition's segments");
        for file in delivery.files() {
            let mut unloading = delivery.unload(file).await?;
            let mut pieces = self.pieces(source, file.name(), file.size_bytes).boxed_local();
            while let Some(piece) = pieces.next().await {
                if !delivery.is_wanted() || self.shared.is_stopping() {
                    return Err(DeliveryError::Unwanted);
                }
                unloading.write(piece?).await?;
            }
            unloading.finish().await?;
        }
        Ok(delivery.finish().await?)
    }

    /// Streams a file's pieces in order, with up to `PIECES_AT_ONCE_MAX` requests in flight.
    fn pieces(
        self: &Rc<Self>,
        source: Source,
        file: String,
        size_bytes: u64,
    ) -> impl futures::Stream<Item = Result<Bytes, DeliveryError>> + use<'_> {
        let count = size_bytes.div_ceil(u64::from(PIECE_BYTES));
        let ask = move |number: u64| {
            let position = number * u64::from(PIECE_BYTES);
            let length = (size_bytes - position).min(u64::from(PIECE_BYTES)) as u32;
            let (group, shipment) = (source.group, source.shipment);
            self.piece(source.node, PieceRequest { group, shipment, file: file.clone(), position, length })
        };
        stream::iter(0..count).map(ask).buffered(PIECES_AT_ONCE_MAX)
    }

    /// Requests one piece. Retries after a connection failure, or while the peer is busy.
    async fn piece(self: &Rc<Self>, node: NodeId, piece: PieceRequest) -> Result<Bytes, DeliveryError> {
        let mut tries = 0;
        loop {
            self.pace_taking(piece.group, piece.length as usize).await;
            let asked =
                self.ask_owner(node, piece.group, PeerRequest::Piece(piece.clone()), PIECE_ANSWER_TIME_MAX).await;
            tries += 1;
            match asked {
                Ok(PeerResponse::Answer(bytes)) if bytes.len() == piece.length as usize => return Ok(bytes),
                Ok(PeerResponse::Answer(_)) => {
                    return Err(AskError::Malformed("a shipment piece has the wrong length".to_owned()).into());
                }
                Ok(PeerResponse::Refused(why)) => return Err(AskError::Refused(why).into()),
                Ok(PeerResponse::Busy) => {}
                Err(error) if tries >= PIECE_TRIES_MAX || self.shared.is_stopping() => return Err(error.into()),
                Err(_) => {}
            }
            thalweg_reactor::sleep(SHIPMENT_RETRY_INTERVAL).await;
        }
    }

    /// Passes the offer to Raft as if the current leader had just sent it.
    async fn hand_to_raft(
        self: &Rc<Self>,
        group: GroupId,
        mut message: PeerMessage,
        delivery: Delivery,
    ) -> Result<(), DeliveryError> {
        let leader = thalweg_reactor::within(LEADER_AWAITED_TIME_MAX, self.raft_leader_of(group)).await.flatten();
        let Some((leader, term)) = leader.filter(|_| delivery.is_wanted() && !self.shared.is_stopping()) else {
            let error = if leader.is_none() { DeliveryError::NoLeader } else { DeliveryError::Unwanted };
            delivery.abandon().await?;
            return Err(error);
        };
        (message.from, message.term) = (leader, term);
        self.replicas.deliveries.arrived.borrow_mut().insert(group, delivery);
        // No await until the turn ends, so that the delivery is then either installed or known to be useless.
        if let Err(error) = self.replicas.raft.borrow_mut().step(group, message) {
            tracing::warn!(%group, %error, "Raft rejected a received shipment");
        }
        self.take_turn();
        match self.replicas.deliveries.take(group) {
            Some(unused) => Ok(unused.abandon().await?),
            None => Ok(()),
        }
    }

    /// Waits until another replica leads the group, and returns its id and term. `None` if the group is closed.
    async fn raft_leader_of(&self, group: GroupId) -> Option<(u64, thalweg_raft_types::Term)> {
        let me = raft_id(self.shared.config.node_id);
        loop {
            let status = self.replicas.raft.borrow().status(group)?;
            if let Some(leader) = status.leader.filter(|leader| *leader != me) {
                return Some((leader, status.term));
            }
            thalweg_reactor::sleep(SHIPMENT_RETRY_INTERVAL).await;
        }
    }
}
