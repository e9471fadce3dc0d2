//! Sockets: who is connected to this core, and how frames come in and answers go out.

mod connection;
mod listener;
mod placement;
mod request_memory;
mod session;
mod transport;

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

pub use connection::{Arrival, serve};
use futures::future::AbortHandle;
pub use listener::{bind, run_accept};
pub use request_memory::RequestMemory;
pub(crate) use session::Session as TlsSession;
use thalweg_model::CoreId;
use thalweg_model::limits::{AUTHENTICATION_TIME_MAX, HANG_UP_NOTICED_AFTER};
use thalweg_model::quota::ClientQuotas;
use thalweg_model::security::Principal;
use thalweg_protocol::StrBytes;
use thalweg_reactor::Signal;
pub(crate) use transport::{Secured, Transport};

use self::placement::Placement;
use crate::cores::Core;
use crate::handlers::share::session::Member;
use crate::quota::Pause;
use crate::security::sasl::Session;

/// The connections of one core.
#[derive(Default)]
pub struct Connections {
    open: RefCell<HashMap<u64, Rc<Client>>>,
    next_id: Cell<u64>,
}

/// A connection by the core that it came to first, and as which of its connections: the same wherever it moves.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ConnectionName(CoreId, u64);

impl ConnectionName {
    #[cfg(test)]
    pub const fn of_test(number: u64) -> Self {
        Self(CoreId(0), number)
    }
}

/// One client, as handlers and housekeeping see it.
pub struct Client {
    pub id: u64,
    pub name: ConnectionName,
    pub address: SocketAddr,
    /// Name of the listener it came in by: Metadata answers with that listener's advertised address.
    pub listener: usize,
    /// When the last whole request came in or the last answer went out.
    active: Cell<Instant>,
    /// Who the client has proved to be.
    principal: RefCell<Arc<Principal>>,
    /// How far it has come with that, on a listener with SASL.
    sasl: Option<RefCell<Session>>,
    /// What the client says it is.
    software: RefCell<Software>,
    /// The share session that began here last: it ends with the connection, as in Kafka.
    share_session: RefCell<Option<Member>>,
    /// When the frame that is being received began.
    frame_began: Cell<Option<Instant>>,
    /// When the client was last given a part of an answer that is not wholly sent.
    sending: Cell<Option<Instant>>,
    requests_in_flight: Cell<usize>,
    /// Raised now and then while a request waits: its client may be gone.
    looks: Signal,
    /// Until when the client is throttled.
    pause: Cell<Option<Pause>>,
    /// Those that count for the client, as it was when it last asked.
    quotas: RefCell<Option<Rc<ClientQuotas>>>,
    placement: Placement,
    abort: AbortHandle,
}

/// A client library and its version (KIP-511).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Software {
    pub name: String,
    pub version: String,
}

impl Default for Software {
    /// In Kafka's words.
    fn default() -> Self {
        Self { name: "unknown".to_owned(), version: "unknown".to_owned() }
    }
}

/// What a connection takes along when it moves to another core.
struct Luggage {
    name: Option<ConnectionName>,
    principal: Arc<Principal>,
    sasl: Option<Session>,
    software: Software,
    share_session: Option<Member>,
}

impl Connections {
    fn open(
        &self,
        address: SocketAddr,
        listener: usize,
        placement: Placement,
        luggage: Luggage,
        abort: AbortHandle,
    ) -> Rc<Client> {
        let id = self.next_id.get();
        self.next_id.set(id + 1);
        let client = Rc::new(Client {
            id,
            name: luggage.name.unwrap_or(ConnectionName(placement.here(), id)),
            address,
            listener,
            active: Cell::new(Instant::now()),
            principal: RefCell::new(luggage.principal),
            sasl: luggage.sasl.map(RefCell::new),
            software: RefCell::new(luggage.software),
            share_session: RefCell::new(luggage.share_session),
            frame_began: Cell::new(None),
            sending: Cell::new(None),
            requests_in_flight: Cell::new(0),
            looks: Signal::default(),
            pause: Cell::default(),
            quotas: RefCell::default(),
            placement,
            abort,
        });
        self.open.borrow_mut().insert(id, Rc::clone(&client));
        client
    }

    fn close(&self, id: u64) {
        self.open.borrow_mut().remove(&id);
    }

    pub fn count(&self) -> usize {
        self.open.borrow().len()
    }

    /// Requests that were read and are not answered yet.
    pub fn requests_in_flight(&self) -> usize {
        self.open.borrow().values().map(|client| client.requests_in_flight.get()).sum()
    }

    /// Closes connections that said nothing for `idle_max`, those that began a frame and never finished it, and those that take nothing of
    /// their answer for `unread_max`.
    pub fn reap(&self, now: Instant, idle_max: Duration, frame_max: Duration, unread_max: Duration) {
        for client in self.open.borrow().values() {
            let idle = client.requests_in_flight.get() == 0 && now.duration_since(client.active.get()) > idle_max;
            let stuck = client.frame_began.get().is_some_and(|began| now.duration_since(began) > frame_max);
            if stuck {
                tracing::warn!(client = %client.address, "closing a connection whose request did not arrive whole within {frame_max:?}");
            }
            let unread = client.sending.get().is_some_and(|last| now.duration_since(last) > unread_max);
            if unread {
                tracing::warn!(client = %client.address, "closing a connection that read nothing of its answer for {unread_max:?}");
            }
            let undecided = client.sasl().map_or(Duration::ZERO, |session| session.borrow().undecided_for(now));
            if undecided > AUTHENTICATION_TIME_MAX {
                tracing::warn!(client = %client.address, "closing a connection that did not authenticate within {AUTHENTICATION_TIME_MAX:?}");
            }
            if client.requests_in_flight.get() > 0 && now.duration_since(client.active.get()) > HANG_UP_NOTICED_AFTER {
                client.looks.raise();
            }
            if idle || stuck || unread || undecided > AUTHENTICATION_TIME_MAX {
                client.abort.abort();
            }
        }
    }

    /// Closes every connection.
    pub fn close_all(&self) {
        for client in self.open.borrow().values() {
            client.abort.abort();
        }
    }
}

impl Client {
    /// A request of this client, one of many like it, concerns these cores.
    pub fn asks(&self, owners: impl Iterator<Item = CoreId>) {
        self.placement.note(owners);
    }

    /// A fetch that begins a session concerns these cores. True if the connection moves before the next request: a
    /// session that began here would be lost.
    pub fn moves_to_fetch_from(&self, owners: impl Iterator<Item = CoreId>) -> bool {
        self.placement.settle(owners)
    }

    /// The client has proved who it is.
    pub fn authenticate(&self, principal: Arc<Principal>) {
        self.principal.replace(principal);
    }

    pub fn principal(&self) -> Arc<Principal> {
        Arc::clone(&self.principal.borrow())
    }

    /// How the client proves who it is; nothing on a listener without SASL.
    pub fn sasl(&self) -> Option<&RefCell<Session>> {
        self.sasl.as_ref()
    }

    /// Whether the client has yet to say by SASL who it is.
    pub fn is_stranger(&self) -> bool {
        self.sasl().is_some_and(|session| !session.borrow().is_done())
    }

    /// The client says what it is.
    pub fn introduce(&self, software: Software) {
        self.software.replace(software);
    }

    pub fn software(&self) -> Software {
        self.software.borrow().clone()
    }

    /// A share session of this member begins.
    pub fn begins_share_session(&self, member: Member) {
        self.share_session.replace(Some(member));
    }

    /// The quotas that count for the client, if any do.
    pub fn quotas(&self, core: &Core, client_id: Option<&StrBytes>) -> Option<Rc<ClientQuotas>> {
        let (principal, generation) = (self.principal(), core.clients.quotas.generation());
        let mut known = self.quotas.borrow_mut();
        if !known.as_ref().is_some_and(|known| known.is_for(generation, &principal, client_id)) {
            let table = &core.image().security.quotas;
            let found = ClientQuotas::find(&core.shared.quotas, table, generation, principal, client_id.cloned());
            known.replace(Rc::new(found));
        }
        known.as_ref().filter(|known| known.any()).map(Rc::clone)
    }

    /// Nothing more is read from the client until then.
    pub fn pause(&self, pause: Pause) {
        if self.pause.get().is_none_or(|known| known.until < pause.until) {
            self.pause.set(Some(pause));
        }
    }

    /// What is to be waited for before the next request.
    pub fn take_pause(&self) -> Option<Pause> {
        self.pause.take()
    }

    fn luggage(&self) -> Luggage {
        Luggage {
            name: Some(self.name),
            principal: self.principal(),
            sasl: self.sasl.as_ref().map(|session| session.borrow().clone()),
            software: self.software(),
            share_session: self.share_session.borrow().clone(),
        }
    }

    fn touch(&self) {
        self.active.set(Instant::now());
    }
}
