//! Connections to the brokers of a cluster, opened on demand and replaced after a failure.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use thalweg_protocol::Request;
use thalweg_protocol::messages::MetadataResponse;

use crate::metadata::{self, Topic};
use crate::{Connection, Connector, Error, Result};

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
    pub(crate) fn fork(&self) -> Self {
        let (connector, bootstrap, brokers) = (self.connector.clone(), self.bootstrap.clone(), self.brokers.clone());
        Self { connector, timeout: self.timeout, bootstrap, brokers, any: None, nodes: HashMap::new() }
    }

    pub const fn timeout(&self) -> Duration {
        self.timeout
    }

    pub(crate) const fn connector(&self) -> &Connector {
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

    /// KRaft brokers forward these requests. Other brokers name the controller in their metadata.
    pub fn call_controller<Q: Request>(&mut self, request: &Q) -> Result<Q::Response> {
        let controller = metadata::known(self.metadata(Some(&[]))?.controller_id.0).ok_or(Error::NoController)?;
        self.node(controller)?.call(request)
    }

    /// Requests the metadata of these topics, or with `None` of all.
    pub fn metadata(&mut self, topics: Option<&[&str]>) -> Result<MetadataResponse> {
        let response = self.any()?.call(&metadata::request(topics))?;
        self.brokers = response.brokers.iter().map(|broker| (broker.node_id.0, metadata::address(broker))).collect();
        Ok(response)
    }

    /// Requests the partitions and leaders of one topic.
    pub fn topic(&mut self, name: &str) -> Result<Topic> {
        Topic::from_response(name, &self.metadata(Some(&[name]))?)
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
