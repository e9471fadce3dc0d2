//! Responses, whole or in parts, and their memory.
//!
//! **Invariant:** no large body leaves the proxy unpaid. A route that stores records or moves a position takes its
//! [`Reservation`] before that, so a refusal changes nothing.

use std::sync::Arc;

use bytes::Bytes;
use serde::Serialize;
use thalweg_messages::relay::OfferId;
use thalweg_service::Occupant;
use thalweg_service::http::{self, BodyMemory, SMALL_BODY_BYTES};
use tokio::sync::{mpsc, oneshot};

use crate::error::{Code, Error, Result};
use crate::formats::json;

pub(crate) struct Reply {
    pub(crate) status: u16,
    /// `None` for the usual one of the API's version.
    pub(crate) media_type: Option<&'static str>,
    pub(crate) is_gzipped: bool,
    pub(crate) page: Option<u64>,
    pub(crate) location: Option<String>,
    /// For a relayed poll.
    pub(crate) offer: Option<Offered>,
    pub(crate) body: Body,
    /// The part of the body's memory that its route has paid for.
    pub(crate) room: Option<Reservation>,
}

/// A page that has moved no position yet.
pub(crate) struct Offered {
    pub(crate) id: OfferId,
    /// Its sender is dropped when the page is accepted or withdrawn.
    pub(crate) has_ended: oneshot::Receiver<()>,
}

pub(crate) enum Body {
    Whole(Bytes),
    Parts(mpsc::Receiver<Bytes>),
}

/// The connection that a request came over.
#[derive(Clone)]
pub(crate) struct Wire {
    pub(super) memory: Arc<BodyMemory>,
    pub(crate) occupant: Arc<Occupant>,
}

/// The writing end of a response in parts.
#[derive(Clone)]
pub(crate) struct Outlet {
    parts: mpsc::Sender<Bytes>,
    wire: Wire,
}

/// A part whose sender waits until the connection has taken all of it.
struct AwaitedPart {
    bytes: Bytes,
    _unsent: oneshot::Sender<()>,
}

impl AsRef<[u8]> for AwaitedPart {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// Room in the budget for a response that is being built. It goes with the response until that is sent.
pub(crate) struct Reservation(http::Reservation);

impl Reply {
    pub(crate) fn bytes(body: impl Into<Bytes>) -> Self {
        Self {
            status: 200,
            media_type: None,
            is_gzipped: false,
            page: None,
            location: None,
            offer: None,
            body: Body::Whole(body.into()),
            room: None,
        }
    }

    pub(crate) fn json(value: &impl Serialize) -> Self {
        Self::bytes(json::bytes(value))
    }

    pub(crate) fn empty(status: u16) -> Self {
        Self::bytes(Bytes::new()).status(status)
    }

    /// `backlog` parts may wait for the client.
    pub(crate) fn in_parts(wire: &Wire, backlog: usize) -> (Self, Outlet) {
        let (parts, sent) = mpsc::channel(backlog);
        (Self { body: Body::Parts(sent), ..Self::empty(200) }, Outlet { parts, wire: wire.clone() })
    }

    pub(crate) fn status(self, status: u16) -> Self {
        Self { status, ..self }
    }

    pub(crate) fn media_type(self, name: &'static str) -> Self {
        Self { media_type: Some(name), ..self }
    }

    pub(crate) fn paid_from(self, room: Reservation) -> Self {
        Self { room: Some(room), ..self }
    }

    /// Pays for the part of a whole body that its route has not paid for.
    pub(crate) async fn paid(mut self, memory: &Arc<BodyMemory>) -> Result<Self> {
        if let Body::Whole(body) = &self.body {
            self.room.get_or_insert_with(|| Reservation::new(memory)).grow_to(body.len()).await?;
        }
        Ok(self)
    }

    /// Counts a large body against the budget until it is sent. After [`Self::paid`] it cannot fail.
    pub(super) async fn counted(mut self, wire: &Wire) -> Result<Self> {
        let room = self.room.take();
        if let Body::Whole(body) = &mut self.body
            && body.len() > SMALL_BODY_BYTES
        {
            *body = wire.hold(std::mem::take(body), room).await?;
        }
        Ok(self)
    }
}

impl From<Error> for Reply {
    fn from(error: Error) -> Self {
        Self::json(&error).status(error.code.status())
    }
}

fn no_room() -> Error {
    Code::Unavailable.because("This node holds too many large responses (thalweg.proxy.memory.bytes). Try again.")
}

impl Wire {
    async fn hold(&self, body: Bytes, room: Option<Reservation>) -> Result<Bytes> {
        let Reservation(room) = room.unwrap_or_else(|| Reservation::new(&self.memory));
        room.hold(body, &self.occupant).await.ok_or_else(no_room)
    }
}

impl Reservation {
    pub(crate) fn new(memory: &Arc<BodyMemory>) -> Self {
        Self(memory.reservation())
    }

    /// A small response needs no room.
    pub(crate) async fn grow_to(&mut self, bytes: usize) -> Result<()> {
        if bytes <= SMALL_BODY_BYTES || self.0.grow_to(bytes).await { Ok(()) } else { Err(no_room()) }
    }
}

impl Outlet {
    /// Small parts count too, because many of them can wait. `room` is what the route has paid for this one.
    pub(crate) async fn send(&self, part: impl Into<Bytes>, room: Option<Reservation>) -> Result<()> {
        let part = self.wire.hold(part.into(), room).await?;
        self.parts.send(part).await.map_err(|_| Code::BadRequest.because("The client has left."))?;
        Ok(())
    }

    /// Like [`Self::send`], and returns when the connection has taken the part.
    pub(crate) async fn send_and_wait(&self, part: Vec<u8>, room: Option<Reservation>) -> Result<()> {
        let (unsent, is_sent) = oneshot::channel();
        self.send(Bytes::from_owner(AwaitedPart { bytes: part.into(), _unsent: unsent }), room).await?;
        let _ = is_sent.await;
        Ok(())
    }

    /// The stream's last, small part, which needs no room.
    pub(crate) async fn end_with(self, part: Vec<u8>) {
        drop(self.parts.send(part.into()).await);
    }

    /// Returns when the client has left.
    pub(crate) async fn closed(&self) {
        self.parts.closed().await;
    }
}
