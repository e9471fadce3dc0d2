//! Blocking connections to the brokers of a cluster, opened on demand and replaced after a failure.

use std::collections::{BTreeMap, HashMap};
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use thalweg_messages::admin::{AdminReply, AdminRequest};
use thalweg_protocol::Request;
use thalweg_protocol::messages::MetadataResponse;

use crate::coordinator::Key;
use crate::metadata::{self, Topic};
use crate::offsets::{self, Moment, OffsetsByTopic};
use crate::{Brokers, Connection, Connector, Error, Result, To, Versions};

/// Runs a future whose only I/O is that of a [`Cluster`].
///
/// # Panics
/// If the future waits for anything else.
pub fn block_on<F: Future>(future: F) -> F::Output {
    match pin!(future).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(output) => output,
        Poll::Pending => unreachable!("a blocking cluster's futures are ready at their first poll"),
    }
}

#[derive(Debug)]
pub struct Cluster {
    connector: Connector,
    timeout: Duration,
    bootstrap: Vec<String>,
    /// The addresses in the latest metadata, by broker id.
    brokers: BTreeMap<i32, String>,
    any: Option<Connection>,
    nodes: HashMap<i32, Connection>,
}

impl Cluster {
    /// Connects to the first address that responds. `bootstrap` is a list of `host[:port]` with commas.
    pub fn connect(connector: Connector, bootstrap: &str, timeout: Duration) -> Result<Self> {
        let bootstrap = metadata::addresses(bootstrap);
        let mut cluster =
            Self { connector, timeout, bootstrap, brokers: BTreeMap::new(), any: None, nodes: HashMap::new() };
        cluster.any()?;
        Ok(cluster)
    }

    /// The same cluster without connections, for another thread.
    #[must_use]
    pub fn fork(&self) -> Self {
        let (connector, bootstrap, brokers) = (self.connector.clone(), self.bootstrap.clone(), self.brokers.clone());
        Self { connector, timeout: self.timeout, bootstrap, brokers, any: None, nodes: HashMap::new() }
    }

    pub const fn timeout(&self) -> Duration {
        self.timeout
    }

    pub const fn connector(&self) -> &Connector {
        &self.connector
    }

    /// A connection for requests that every broker serves.
    pub fn any(&mut self) -> Result<&mut Connection> {
        let failed = self.any.take_if(|connection| !connection.is_usable());
        let connection = match self.any.take() {
            Some(connection) => connection,
            None => self.open_any(failed.as_ref().map(Connection::peer))?,
        };
        Ok(self.any.insert(connection))
    }

    /// A connection to this broker, at its advertised address.
    pub fn node(&mut self, id: i32) -> Result<&mut Connection> {
        let connection = match self.nodes.remove(&id).take_if(|connection| connection.is_usable()) {
            Some(connection) => connection,
            None => {
                self.metadata(Some(&[]))?;
                self.open(self.address(id)?)?
            }
        };
        Ok(self.nodes.entry(id).or_insert(connection))
    }

    /// See [`Brokers::call_controller`].
    pub fn call_controller<Q: Request>(&mut self, request: &Q) -> Result<Q::Response> {
        block_on(Brokers::call_controller(self, request))
    }

    /// See [`Brokers::call_coordinator`].
    pub fn call_coordinator<Q: Request>(
        &mut self,
        key: Key<'_>,
        request: &Q,
        code_of: impl Fn(&Q::Response) -> i16,
    ) -> Result<Q::Response> {
        block_on(Brokers::call_coordinator(self, key, request, code_of))
    }

    /// See [`offsets::of_topics`].
    pub fn offsets_of(&mut self, topics: &[&Topic], moment: Moment) -> OffsetsByTopic {
        block_on(offsets::of_topics(self, topics, moment))
    }

    /// Requests the metadata of these topics, or with `None` of all.
    pub fn metadata(&mut self, topics: Option<&[&str]>) -> Result<MetadataResponse> {
        let request = metadata::request(topics);
        let knows_others = self.bootstrap.len() > 1 || self.brokers.len() > 1;
        let response = match self.any()?.call(&request) {
            // That broker may be restarting, so `any` turns to another.
            Err(error) if error.is_disconnect() && knows_others => self.any()?.call(&request)?,
            outcome => outcome?,
        };

        self.brokers = metadata::brokers(&response);
        Ok(response)
    }

    /// Requests the partitions and leaders of one topic.
    pub fn topic(&mut self, name: &str) -> Result<Topic> {
        block_on(Brokers::topic(self, name))
    }

    /// A broker's address according to the latest metadata.
    pub(crate) fn address(&self, id: i32) -> Result<&str> {
        let unknown = || Error::UnknownBroker { id, known: self.brokers.keys().copied().collect() };
        self.brokers.get(&id).map(String::as_str).ok_or_else(unknown)
    }

    /// A new connection to a broker that has proved to respond.
    pub fn open(&self, address: &str) -> Result<Connection> {
        let mut connection = self.connector.open(address, self.timeout)?;
        connection.versions()?;
        Ok(connection)
    }

    fn to(&mut self, to: To) -> Result<&mut Connection> {
        match to {
            To::Any => self.any(),
            To::Node(id) => self.node(id),
        }
    }

    /// Tries the bootstrap addresses, then the other known brokers, and last the address that has just `failed`.
    fn open_any(&self, failed: Option<&str>) -> Result<Connection> {
        let learned = self.brokers.values().filter(|address| !self.bootstrap.contains(address));
        let addresses = self.bootstrap.iter().chain(learned).map(String::as_str);
        let mut last = Error::NoBootstrap;
        for address in addresses.filter(|address| Some(*address) != failed).chain(failed) {
            match self.open(address) {
                Ok(connection) => return Ok(connection),
                Err(error) => last = error,
            }
        }
        Err(last)
    }
}

impl Brokers for Cluster {
    fn timeout(&self) -> Duration {
        self.timeout
    }

    async fn versions(&mut self, to: To) -> Result<Arc<Versions>> {
        self.to(to)?.versions().cloned()
    }

    async fn call_in<Q: Request>(&mut self, to: To, request: &Q, version: i16) -> Result<Q::Response> {
        self.to(to)?.call_in(request, version)
    }

    async fn call_admin(&mut self, to: To, request: &AdminRequest) -> Result<Option<AdminReply>> {
        self.to(to)?.call_admin(request)
    }

    async fn call_all<Q: Request>(&mut self, to: To, requests: &[Q]) -> Result<Vec<Q::Response>> {
        self.to(to)?.call_all(requests)
    }

    async fn call_admin_all(&mut self, to: To, requests: &[AdminRequest]) -> Result<Option<Vec<AdminReply>>> {
        self.to(to)?.call_admin_all(requests)
    }

    async fn metadata(&mut self, topics: Option<&[&str]>) -> Result<MetadataResponse> {
        Self::metadata(self, topics)
    }

    async fn sleep(&mut self, time: Duration) {
        std::thread::sleep(time);
    }
}
