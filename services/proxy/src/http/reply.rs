//! Responses, whole or in parts, and their memory.

use std::sync::Arc;

use bytes::Bytes;
use serde::Serialize;
use thalweg_messages::relay::OfferId;
use thalweg_service::Occupant;
use thalweg_service::http::{BodyMemory, SMALL_BODY_BYTES};
use tokio::sync::{OwnedSemaphorePermit, mpsc};

use crate::error::{Code, Error, Result};
use crate::formats::json;
use crate::limits::PAGE_BYTES_MAX;

pub(crate) struct Reply {
    pub(crate) status: u16,
    /// `None` for the usual one of the API's version.
    pub(crate) media_type: Option<&'static str>,
    pub(crate) is_gzipped: bool,
    pub(crate) page: Option<u64>,
    pub(crate) location: Option<String>,
    /// For a relayed poll.
    pub(crate) offer: Option<OfferId>,
    pub(crate) body: Body,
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

/// Room in the budget for a response that is being built. It must be dropped before the response is counted.
#[derive(Default)]
pub(crate) struct Reservation {
    bytes: usize,
    held: Vec<OwnedSemaphorePermit>,
}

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

    /// Counts a large body against the budget until it is sent.
    pub(super) async fn counted(mut self, wire: &Wire) -> Result<Self> {
        self.count(wire).await.map(|()| self)
    }

    /// Like [`Self::counted`], for a request that has stored records or moved a position. It cannot be refused any more.
    pub(super) async fn within(mut self, wire: &Wire) -> Self {
        drop(self.count(wire).await);
        self
    }

    async fn count(&mut self, wire: &Wire) -> Result<()> {
        if let Body::Whole(body) = &mut self.body
            && body.len() > SMALL_BODY_BYTES
        {
            *body = wire.hold(body.clone()).await?;
        }
        Ok(())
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
    /// For a request whose large response could not be refused afterwards.
    pub(super) async fn require_room(&self) -> Result<()> {
        if self.memory.transfer(&self.occupant).grow(8 * PAGE_BYTES_MAX).await { Ok(()) } else { Err(no_room()) }
    }

    async fn hold(&self, body: Bytes) -> Result<Bytes> {
        self.memory.transfer(&self.occupant).hold(body).await.ok_or_else(no_room)
    }
}

impl Reservation {
    /// A small response needs no room.
    pub(crate) async fn grow_to(&mut self, bytes: usize, wire: &Wire) -> Result<()> {
        if bytes <= self.bytes.max(SMALL_BODY_BYTES) {
            return Ok(());
        }
        let mut transfer = wire.memory.transfer(&wire.occupant);
        if !transfer.grow(bytes - self.bytes).await {
            return Err(no_room());
        }
        self.held.extend(transfer.finish());
        self.bytes = bytes;
        Ok(())
    }
}

impl Outlet {
    pub(crate) async fn send(&self, part: impl Into<Bytes>) -> Result<()> {
        let part = self.wire.hold(part.into()).await?;
        self.parts.send(part).await.map_err(|_| Code::BadRequest.because("The client has left."))?;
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
