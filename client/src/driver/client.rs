//! Async connections to the brokers of a cluster, opened on demand and replaced after a failure.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use thalweg_messages::admin::{AdminReply, AdminRequest};
use thalweg_protocol::Request;
use thalweg_protocol::messages::MetadataResponse;
use tokio::time::timeout;

use super::{BoxFuture, Connection, Dial, Peer, Sockets, lock};
use crate::{Brokers, Connector, Error, Result, To, Versions, metadata};

/// Its requests are the methods of [`Brokers`]. Clones share the connections, and can call at the same time.
#[derive(Clone)]
pub struct Client {
    cluster: Arc<Cluster>,
    connections: Arc<Mutex<BTreeMap<To, Arc<Slot>>>>,
}

struct Cluster {
    connector: Connector,
    dial: Box<dyn Dial>,
    timeout: Duration,
    bootstrap: Vec<Peer>,
    /// The addresses in the latest metadata, by broker id.
    brokers: Mutex<BTreeMap<i32, String>>,
}

/// Locked while it is opened. Callers that waited for the lock share the outcome.
type Slot = tokio::sync::Mutex<Option<Result<Connection>>>;

impl Client {
    /// A client over sockets. `bootstrap` is a list of `host[:port]` with commas. It connects on first use.
    pub fn new(connector: Connector, bootstrap: &str, timeout: Duration) -> Self {
        let bootstrap = metadata::addresses(bootstrap).into_iter().map(|address| Peer { node: None, address });
        let sockets = Sockets(connector.security.tls().cloned());
        Self::over(Box::new(sockets), connector, bootstrap.collect(), timeout)
    }

    /// A client over other streams.
    pub fn over(dial: Box<dyn Dial>, connector: Connector, bootstrap: Vec<Peer>, timeout: Duration) -> Self {
        let cluster = Cluster { connector, dial, timeout, bootstrap, brokers: Mutex::default() };
        Self { cluster: Arc::new(cluster), connections: Arc::default() }
    }

    /// The same cluster with connections of its own.
    #[must_use]
    pub fn fork(&self) -> Self {
        Self { cluster: Arc::clone(&self.cluster), connections: Arc::default() }
    }

    /// The shared connection to a broker.
    pub fn connection(&self, to: To) -> BoxFuture<'_, Result<Connection>> {
        Box::pin(async move {
            match to {
                To::Any => self.any().await,
                To::Node(id) => self.shared(to, async |_| self.open(id).await).await,
            }
        })
    }

    /// A connection of the caller's own, for requests that wait at the broker.
    pub fn open(&self, id: i32) -> BoxFuture<'_, Result<Connection>> {
        Box::pin(async move {
            self.refresh(Some(&[])).await?;
            let address = {
                let brokers = lock(&self.cluster.brokers);
                let unknown = || Error::UnknownBroker { id, known: brokers.keys().copied().collect() };
                brokers.get(&id).cloned().ok_or_else(unknown)?
            };
            self.cluster.connect(&Peer { node: Some(id), address }).await
        })
    }

    /// Sends further requests for any broker to another one, if one is reachable.
    pub fn change_broker(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let slot = Arc::clone(lock(&self.connections).entry(To::Any).or_default());
            let mut slot = slot.lock().await;
            let Some(Ok(present)) = &*slot else { return };

            let address = present.peer().to_owned();
            if let Ok(other) = self.cluster.connect_any(Some(address)).await {
                *slot = Some(Ok(other));
            }
        })
    }

    async fn any(&self) -> Result<Connection> {
        self.shared(To::Any, async |failed| self.cluster.connect_any(failed).await).await
    }

    /// `open` gets the address of the connection that has failed.
    async fn shared(&self, to: To, open: impl AsyncFnOnce(Option<String>) -> Result<Connection>) -> Result<Connection> {
        let slot = Arc::clone(lock(&self.connections).entry(to).or_default());
        let (mut slot, has_waited) = match slot.try_lock() {
            Ok(free) => (free, false),
            Err(_) => (slot.lock().await, true),
        };
        let failed = match &*slot {
            Some(Ok(connection)) if !connection.is_closed() => return Ok(connection.clone()),
            Some(Err(error)) if has_waited => return Err(error.clone()),
            Some(Ok(closed)) => Some(closed.peer().to_owned()),
            _ => None,
        };
        // A cancelled attempt must not leave an old error to the callers that wait.
        *slot = None;
        slot.insert(open(failed).await).clone()
    }

    fn refresh<'a>(&'a self, topics: Option<&'a [&'a str]>) -> BoxFuture<'a, Result<MetadataResponse>> {
        Box::pin(async move {
            let response = self.any().await?.call(&metadata::request(topics)).await?;
            *lock(&self.cluster.brokers) = metadata::brokers(&response);
            Ok(response)
        })
    }
}

impl Cluster {
    async fn connect(&self, peer: &Peer) -> Result<Connection> {
        let timed_out =
            |_| Error::Connect { peer: peer.address.clone(), error: io::Error::from(ErrorKind::TimedOut).into() };
        let stream = timeout(self.timeout, self.dial.dial(peer)).await.map_err(timed_out)??;
        Connection::open(stream, &peer.address, &self.connector, self.timeout).await
    }

    /// Tries the bootstrap addresses, then the other known brokers, and last the address that has just `failed`.
    async fn connect_any(&self, failed: Option<String>) -> Result<Connection> {
        let mut peers = self.bootstrap.clone();
        for (node, address) in lock(&self.brokers).iter() {
            if !self.bootstrap.iter().any(|known| known.address == *address || known.node == Some(*node)) {
                peers.push(Peer { node: Some(*node), address: address.clone() });
            }
        }
        peers.sort_by_key(|peer| Some(&peer.address) == failed.as_ref());
        let mut last = Error::NoBootstrap;
        for peer in peers {
            match self.connect(&peer).await {
                Ok(connection) => return Ok(connection),
                Err(error) => last = error,
            }
        }
        Err(last)
    }
}

impl Brokers for Client {
    fn timeout(&self) -> Duration {
        self.cluster.timeout
    }

    async fn versions(&mut self, to: To) -> Result<Arc<Versions>> {
        Ok(Arc::clone(self.connection(to).await?.versions()))
    }

    async fn call_in<Q: Request>(&mut self, to: To, request: &Q, version: i16) -> Result<Q::Response> {
        self.connection(to).await?.call_in(request, version).await
    }

    async fn call_admin(&mut self, to: To, request: &AdminRequest) -> Result<Option<AdminReply>> {
        self.connection(to).await?.call_admin(request).await
    }

    async fn metadata(&mut self, topics: Option<&[&str]>) -> Result<MetadataResponse> {
        self.refresh(topics).await
    }

    async fn sleep(&mut self, time: Duration) {
        tokio::time::sleep(time).await;
    }
}
