//! The state of a core's client connections.

pub mod fetch;
mod origin;
pub(crate) mod placement;
mod response_limit;
pub mod share_sessions;

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::HashMap;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::AbortHandle;
use thalweg_messages::diagnostics::{CONNECTIONS_PER_CORE_MAX, ClientConnection};
use thalweg_model::CoreId;
use thalweg_model::config::Config;
use thalweg_model::limits::{AUTHENTICATION_TIME_MAX, HANG_UP_NOTICED_AFTER, REVOKED_CONNECTION_TIME_MAX};
use thalweg_model::quota::ClientQuotas;
use thalweg_model::security::Principal;
use thalweg_protocol::StrBytes;
use thalweg_reactor::Signal;

use self::placement::Placement;
use self::response_limit::ResponseLimit;
use crate::clients::share_sessions::Member;
use crate::metrics::{ClientName, ClientUsage};
use crate::quota::{Pause, Quotas};
use crate::security::sasl::Session;
pub use origin::{Origin, endpoint};

const LOGGER: &str = "thalweg_broker::net";

/// The part of a client id that a connection keeps for the list of connections.
const CLIENT_ID_KEPT_CHARS: usize = 128;

/// The connections of one core.
#[derive(Default)]
pub struct Connections {
    open: RefCell<HashMap<u64, Rc<Client>>>,
    next_id: Cell<u64>,
}

/// Identifies a connection by its first core and its id on that core. Stable across moves.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ConnectionName(CoreId, u64);

impl ConnectionName {
    #[cfg(test)]
    pub const fn of_test(number: u64) -> Self {
        Self(CoreId(0), number)
    }
}

/// The state of one client connection, used by handlers and housekeeping.
pub struct Client {
    pub id: u64,
    pub name: ConnectionName,
    pub address: SocketAddr,
    java_host: OnceCell<StrBytes>,
    /// Metadata returns the advertised addresses of the connection's listener.
    pub origin: Origin,
    pub(crate) opened: Instant,
    /// The version of the metadata with which a request has last checked the login.
    pub(crate) reviewed_version: Cell<u64>,
    /// The first client id after authentication, cut to [`CLIENT_ID_KEPT_CHARS`].
    client_id: OnceCell<Box<str>>,
    /// When the last complete request arrived or the last response was sent.
    active: Cell<Instant>,
    /// The authenticated principal, or the anonymous one.
    principal: RefCell<Arc<Principal>>,
    /// The authentication state, on a SASL listener.
    sasl: Option<RefCell<Session>>,
    /// The library name and version that the client reported.
    software: RefCell<Software>,
    /// The last share session opened on this connection. It ends with the connection, as in Kafka.
    share_session: RefCell<Option<Member>>,
    /// The start of the receive timeout for the current, incomplete frame.
    pub(crate) frame_began: Cell<Option<Instant>>,
    /// When the latest chunk of an unfinished response was passed to the socket.
    pub(crate) sending: Cell<Option<Instant>>,
    /// The limit on the records of the next fetch.
    pub(crate) response_limit: ResponseLimit,
    pub(crate) requests_in_flight: Cell<usize>,
    /// Raised periodically while a request waits, so that the reader checks for a disconnect.
    pub(crate) looks: Signal,
    /// The pending throttle delay.
    pause: Cell<Option<Pause>>,
    /// The client's quotas, cached from the last lookup.
    quotas: RefCell<Option<Rc<ClientQuotas>>>,
    /// The client's counters, from the first request after authentication on.
    usage: OnceCell<Arc<ClientUsage>>,
    pub(crate) placement: Placement,
    pub(crate) abort: AbortHandle,
}

/// A client library and its version (KIP-511).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Software {
    pub name: String,
    pub version: String,
    /// The version of the connection's last ApiVersions request.
    pub api_versions: Option<i16>,
}

impl Default for Software {
    /// Kafka uses the same placeholder.
    fn default() -> Self {
        Self { name: "unknown".to_owned(), version: "unknown".to_owned(), api_versions: None }
    }
}

/// The state that moves with a connection to another core.
pub(crate) struct ConnectionState {
    pub(crate) name: Option<ConnectionName>,
    pub(crate) opened: Instant,
    pub(crate) client_id: OnceCell<Box<str>>,
    pub(crate) principal: Arc<Principal>,
    pub(crate) sasl: Option<Session>,
    pub(crate) software: Software,
    pub(crate) share_session: Option<Member>,
    pub(crate) usage: OnceCell<Arc<ClientUsage>>,
}

impl Connections {
    pub(crate) fn open(
        &self,
        address: SocketAddr,
        origin: Origin,
        placement: Placement,
        carried_state: ConnectionState,
        abort: AbortHandle,
    ) -> Rc<Client> {
        let id = self.next_id.get();
        self.next_id.set(id + 1);
        let client = Rc::new(Client {
            id,
            name: carried_state.name.unwrap_or(ConnectionName(placement.here(), id)),
            address,
            origin,
            opened: carried_state.opened,
            reviewed_version: Cell::new(0),
            client_id: carried_state.client_id,
            active: Cell::new(Instant::now()),
            principal: RefCell::new(carried_state.principal),
            sasl: carried_state.sasl.map(RefCell::new),
            software: RefCell::new(carried_state.software),
            share_session: RefCell::new(carried_state.share_session),
            java_host: OnceCell::new(),
            frame_began: Cell::new(None),
            sending: Cell::new(None),
            response_limit: ResponseLimit::default(),
            requests_in_flight: Cell::new(0),
            looks: Signal::default(),
            pause: Cell::default(),
            quotas: RefCell::default(),
            usage: carried_state.usage,
            placement,
            abort,
        });
        self.open.borrow_mut().insert(id, Rc::clone(&client));
        client
    }

    pub(crate) fn close(&self, id: u64) {
        self.open.borrow_mut().remove(&id);
    }

    pub(crate) fn all(&self) -> Vec<Rc<Client>> {
        self.open.borrow().values().cloned().collect()
    }

    /// Describes up to [`CONNECTIONS_PER_CORE_MAX`] connections, and counts the others.
    pub(crate) fn describe(&self, config: &Config) -> (Vec<ClientConnection>, usize) {
        let (open, now) = (self.open.borrow(), Instant::now());
        let listed = open.values().take(CONNECTIONS_PER_CORE_MAX).map(|client| client.describe(config, now));
        (listed.collect(), open.len().saturating_sub(CONNECTIONS_PER_CORE_MAX))
    }

    pub fn count(&self) -> usize {
        self.open.borrow().len()
    }

    /// The number of requests that have been read and still await their response.
    pub fn requests_in_flight(&self) -> usize {
        self.open.borrow().values().map(|client| client.requests_in_flight.get()).sum()
    }

    /// Closes connections that are idle or stop reading a response for `idle_max`, leave a frame incomplete for
    /// `frame_max`, do not authenticate within `AUTHENTICATION_TIME_MAX`, or belong to a deleted user.
    pub fn reap(&self, now: Instant, idle_max: Duration, frame_max: Duration) {
        for client in self.open.borrow().values() {
            let idle = client.requests_in_flight.get() == 0 && now.duration_since(client.active.get()) > idle_max;
            let stuck = client.frame_began.get().is_some_and(|began| now.duration_since(began) > frame_max);
            if stuck {
                tracing::warn!(target: LOGGER, client = %client.address, "closing a connection whose request did not arrive whole within {frame_max:?}");
            }
            let unread = client.sending.get().is_some_and(|last| now.duration_since(last) > idle_max);
            if unread {
                tracing::warn!(target: LOGGER, client = %client.address, "closing a connection whose client stopped reading its response for {idle_max:?}");
            }
            let undecided = client.sasl().map_or(Duration::ZERO, |session| session.borrow().undecided_for(now));
            if undecided > AUTHENTICATION_TIME_MAX {
                tracing::warn!(target: LOGGER, client = %client.address, "closing a connection that did not authenticate within {AUTHENTICATION_TIME_MAX:?}");
            }
            let revoked =
                client.sasl().is_some_and(|session| session.borrow().revoked_for(now) > REVOKED_CONNECTION_TIME_MAX);
            if revoked {
                tracing::warn!(target: LOGGER, client = %client.address, "closing a connection whose user or token was deleted");
            }
            if client.requests_in_flight.get() > 0 && now.duration_since(client.active.get()) > HANG_UP_NOTICED_AFTER {
                client.looks.raise();
            }
            if idle || stuck || unread || revoked || undecided > AUTHENTICATION_TIME_MAX {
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
    /// The address in Java's form, which DescribeGroups shows.
    pub(crate) fn java_host(&self) -> StrBytes {
        self.java_host.get_or_init(|| StrBytes::from_string(format!("/{}", self.address.ip()))).clone()
    }

    /// Records the cores that a request needs. A streak of requests for one other core moves the connection.
    pub fn asks(&self, owners: impl Iterator<Item = CoreId>) {
        self.placement.note(owners);
    }

    /// Records the cores of a fetch that opens a session. Returns true if the connection moves before the next request,
    /// in which case a session created on this core would be lost.
    pub fn moves_to_fetch_from(&self, owners: impl Iterator<Item = CoreId>) -> bool {
        self.placement.settle(owners)
    }

    /// Sets the principal after successful authentication.
    pub fn authenticate(&self, principal: Arc<Principal>) {
        self.principal.replace(principal);
    }

    pub fn principal(&self) -> Arc<Principal> {
        Arc::clone(&self.principal.borrow())
    }

    /// Whether it is a service that acts for a user, as the proxy and the console do.
    pub fn is_service_for_user(&self) -> bool {
        self.origin.listener().is_none() && !self.is_service_itself()
    }

    /// Whether it is a service that acts for itself, above access rules and quotas.
    pub fn is_service_itself(&self) -> bool {
        self.origin.listener().is_none() && self.principal.borrow().is_service()
    }

    /// The SASL state, or `None` on a listener without SASL.
    pub fn sasl(&self) -> Option<&RefCell<Session>> {
        self.sasl.as_ref()
    }

    /// The time until its login expires, if it does.
    pub fn login_left(&self) -> Option<Duration> {
        Some(self.sasl()?.borrow().ends()?.saturating_duration_since(Instant::now()))
    }

    /// Whether the client still has to complete SASL authentication.
    pub fn is_stranger(&self) -> bool {
        self.sasl().is_some_and(|session| !session.borrow().is_done())
    }

    /// Records the library name and version that the client reported.
    pub fn introduce(&self, software: Software) {
        self.software.replace(software);
    }

    /// kafkajs repeats no transactional request to a coordinator. It names itself nowhere, and sends ApiVersions in
    /// version 2 or not at all.
    pub fn retries_at_coordinators(&self) -> bool {
        self.software.borrow().api_versions.is_some_and(|version| version != 2)
    }

    pub fn software(&self) -> Software {
        self.software.borrow().clone()
    }

    /// Records the member's share session, so that it ends with the connection.
    pub fn begins_share_session(&self, member: Member) {
        self.share_session.replace(Some(member));
    }

    /// Attributes the connection to a client in metrics. Its first client id after authentication decides.
    pub(crate) fn attribute(&self, client_id: Option<&str>, connect: impl FnOnce(ClientName) -> Arc<ClientUsage>) {
        if self.usage.get().is_none() && !self.is_stranger() {
            let client_id: Box<str> = client_id.unwrap_or("").chars().take(CLIENT_ID_KEPT_CHARS).collect();
            self.client_id.get_or_init(|| client_id.clone());

            let user = self.principal().name.as_str().into();
            let name = ClientName { user, client_id, address: Some(self.address.ip().to_canonical()) };
            self.usage.get_or_init(|| connect(name));
        }
    }

    fn describe(&self, config: &Config, now: Instant) -> ClientConnection {
        let (software, millis) =
            (self.software(), |from: Instant| (now - from).as_millis().try_into().unwrap_or(u64::MAX));
        ClientConnection {
            address: self.address.to_string(),
            listener: self.origin.name(config).into_owned(),
            principal: (!self.is_stranger()).then(|| self.principal().to_string()),
            client_id: self.client_id.get().map(ToString::to_string),
            software: format!("{:.2$} {:.2$}", software.name, software.version, CLIENT_ID_KEPT_CHARS),
            core: self.placement.here().0,
            age_ms: millis(self.opened),
            idle_ms: millis(self.active.get()),
            requests_in_flight: self.requests_in_flight.get(),
        }
    }

    pub(crate) fn usage(&self) -> Option<&ClientUsage> {
        self.usage.get().map(Arc::as_ref)
    }

    /// The name under which the connection's records are accounted. A service that acts for itself has none.
    pub(crate) fn accounted_name(&self) -> Option<&Arc<ClientName>> {
        self.usage.get().filter(|_| !self.is_service_itself()).map(|usage| &usage.name)
    }

    /// The client's quotas, if any. `find` runs after a change of the user, the client id or the quotas.
    pub fn quotas(
        &self,
        generation: u64,
        client_id: Option<&StrBytes>,
        find: impl FnOnce(Arc<Principal>) -> ClientQuotas,
    ) -> Option<Rc<ClientQuotas>> {
        let principal = self.principal();
        let mut known = self.quotas.borrow_mut();
        if !known.as_ref().is_some_and(|known| known.is_for(generation, &principal, client_id)) {
            known.replace(Rc::new(find(principal)));
        }
        known.as_ref().filter(|known| known.any()).map(Rc::clone)
    }

    /// Suspends reading from the client until the pause ends. Of two pauses, the one that ends later applies.
    pub fn pause(&self, pause: Pause) {
        if self.pause.get().is_none_or(|known| known.until < pause.until) {
            self.pause.set(Some(pause));
        }
    }

    /// Waits until the pause ends or the quotas change.
    pub fn wait_out_pause(&self, quotas: &Quotas) -> impl Future<Output = ()> {
        quotas.wait_out(&self.pause)
    }

    pub(crate) fn carried_state(&self) -> ConnectionState {
        ConnectionState {
            name: Some(self.name),
            opened: self.opened,
            client_id: self.client_id.clone(),
            principal: self.principal(),
            sasl: self.sasl.as_ref().map(|session| session.borrow().clone()),
            software: self.software(),
            share_session: self.share_session.borrow().clone(),
            usage: self.usage.clone(),
        }
    }

    /// Restarts the idle timeout, and returns the current time.
    pub(crate) fn touch(&self) -> Instant {
        self.active.set(Instant::now());
        self.active.get()
    }
}
