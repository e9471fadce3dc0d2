//! The way into the broker for a service: a crate that runs in `thalwegd`, on a thread of its own.
//!
//! A service gets a [`Broker`], and from it a Kafka client for each user that it acts for. The client's connections
//! carry that user's principal, without a login. Access rules, quotas and the audit log treat them like any other.
//!
//! **Invariant:** a service and the server know each other only through this crate. Calls to a service are [`hooks`].

mod bind;
pub mod cluster;
mod connection_slots;
pub mod cut;
pub mod figures;
pub mod files;
pub mod hooks;
mod host;
pub mod http;
mod jobs;
pub mod jwt;
pub mod schemas;
pub mod tasks;
pub mod workers;

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::time::Duration;

use thalweg_client::driver::{BoxFuture, Client, Dial, Peer, ResponseMemory, Stream};
use thalweg_client::security::Security;
use thalweg_client::{Connector, Error};
use thalweg_model::CoreId;
use thalweg_model::config::Config;
use thalweg_model::security::Principal;
use thalweg_model::security::acl::Rights;
use thalweg_protocol::KafkaOffset;
use tokio::sync::{mpsc, oneshot};

pub use thalweg_client::http as http_client;

pub use self::bind::bind;
pub use self::connection_slots::{ConnectionSlot, ConnectionSlots, CountedStream, Occupant, Patience, Sockets};
pub use self::host::{Credentials, Denial, Event, Host, Login};
pub use self::jobs::{Job, Reply};

/// The HTTP proxy's name as a service.
pub const PROXY: &str = "proxy";

/// The limit on opening a connection, and on each response.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The large responses that the services read for their users, such as the descriptions of groups.
const USERS_RESPONSES_BYTES: usize = 64 << 20;

/// Binds a service's ports before the node records its run, so that a taken port ends the process first.
pub type Prepare = fn(&Config) -> Result<Start, String>;

/// Starts a service before the node serves. An error ends the process, and is its last line.
pub type Start = Box<dyn FnOnce(Broker) -> Result<(), String>>;

/// The user that a service acts for. The service has authenticated it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Caller {
    pub principal: Principal,
    /// The address of the user's own connection to the service. Access rules for hosts and the audit log use it.
    pub address: SocketAddr,
}

impl Caller {
    /// A service that acts for itself.
    pub fn service(name: &str) -> Self {
        Self { principal: Principal::service(name), address: (Ipv4Addr::LOCALHOST, 0).into() }
    }
}

/// A service's request for a connection.
pub struct Opening {
    pub service: &'static str,
    pub caller: Caller,
    pub node: i32,
    /// Takes the service's end of the connection.
    pub reply: oneshot::Sender<io::Result<UnixStream>>,
}

/// The node that a service runs in.
#[derive(Clone)]
pub struct Broker {
    node: i32,
    host: Arc<dyn Host>,
    openings: mpsc::Sender<Opening>,
    /// A queue for each core.
    jobs: Arc<[mpsc::UnboundedSender<Job>]>,
    users_responses: ResponseMemory,
}

impl Broker {
    /// For the broker, which serves the openings and the jobs once the node is ready.
    pub fn new(host: Arc<dyn Host>, openings: mpsc::Sender<Opening>, jobs: Arc<[mpsc::UnboundedSender<Job>]>) -> Self {
        let users_responses = ResponseMemory::new(USERS_RESPONSES_BYTES);
        Self { node: host.config().node_id.0, host, openings, jobs, users_responses }
    }

    pub const fn node(&self) -> i32 {
        self.node
    }

    pub fn host(&self) -> &dyn Host {
        &*self.host
    }

    /// Gives a job to the cores, and waits for its reply. Fails if the node stops first.
    pub async fn ask_cores<T>(&self, job: impl FnOnce(Reply<T>) -> Job) -> cluster::Result<T> {
        let (reply, replied) = oneshot::channel();
        let job = job(reply);
        let core = match &job {
            // That core passes it on if the replica has migrated.
            Job::Mirror { group, .. } | Job::Upload { group, .. } => CoreId::of(*group, self.jobs.len()),
            _ => CoreId::FIRST,
        };
        self.jobs.get(core.0).and_then(|queue| queue.send(job).ok()).ok_or_else(cluster::Error::stopping)?;
        replied.await.map_err(|_| cluster::Error::stopping())
    }

    /// A user's rights, for resources that the service guards itself. A service that acts for itself has all.
    pub fn rights(&self, caller: &Caller) -> Rights {
        let authorizer = self.host.config().authorizer.clone().filter(|_| !caller.principal.is_service());
        let Some(authorizer) = authorizer else { return Rights::default() };
        let rules = self.host.image().security.acl_index.clone();
        Rights::new(authorizer, rules, Arc::new(caller.principal.clone()), caller.address.ip().to_canonical())
    }

    /// A client for the whole cluster. `service` is its client id, and stands for the listener in the audit log.
    pub fn client(&self, service: &'static str, caller: Caller) -> Client {
        self.client_with(service, caller, TIMEOUT)
    }

    /// A client for the service's own data. No access rule or quota applies to it.
    pub fn own_client(&self, service: &'static str, timeout: Duration) -> Client {
        self.connect(service, Caller::service(service), timeout, None)
    }

    /// Like [`Self::client`], with another limit on opening a connection and on each response.
    pub fn client_with(&self, service: &'static str, caller: Caller, timeout: Duration) -> Client {
        self.connect(service, caller, timeout, Some(self.users_responses.clone()))
    }

    fn connect(
        &self,
        service: &'static str,
        caller: Caller,
        timeout: Duration,
        response_memory: Option<ResponseMemory>,
    ) -> Client {
        let here = Peer { node: Some(self.node), address: format!("node {}", self.node) };
        let dial = InProcess { broker: self.clone(), service, caller };
        let connector = Connector { response_memory, ..Connector::new(service, Security::default()) };
        Client::over(Box::new(dial), connector, vec![here], timeout)
    }
}

/// The base offset of a conditional append through [`Broker::own_client`]. The leader stores the batch at exactly
/// `offset`, or refuses it with OFFSET_OUT_OF_RANGE.
pub const fn only_at(offset: i64) -> KafkaOffset {
    KafkaOffset(!offset)
}

/// The inverse of [`only_at`]. `None` for an ordinary batch.
pub const fn condition_of(base_offset: KafkaOffset) -> Option<KafkaOffset> {
    if base_offset.0 < 0 { Some(KafkaOffset(!base_offset.0)) } else { None }
}

/// Runs a future on a thread of its own, with a Tokio runtime, until it or the process ends.
pub fn spawn(name: &str, future: impl Future<Output = ()> + Send + 'static) -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().enable_time().build()?;
    std::thread::Builder::new().name(name.to_owned()).spawn(move || runtime.block_on(future)).map(drop)
}

struct InProcess {
    broker: Broker,
    service: &'static str,
    caller: Caller,
}

impl InProcess {
    async fn open(&self, node: i32) -> io::Result<tokio::net::UnixStream> {
        let stopping = || io::Error::new(io::ErrorKind::NotConnected, "this node is shutting down");
        let (reply, stream) = oneshot::channel();
        let opening = Opening { service: self.service, caller: self.caller.clone(), node, reply };
        self.broker.openings.send(opening).await.map_err(|_| stopping())?;
        let stream = stream.await.map_err(|_| stopping())??;
        stream.set_nonblocking(true)?;
        tokio::net::UnixStream::from_std(stream)
    }
}

impl Dial for InProcess {
    fn dial<'a>(&'a self, peer: &'a Peer) -> BoxFuture<'a, thalweg_client::Result<Box<dyn Stream>>> {
        Box::pin(async move {
            let node = peer.node.unwrap_or(self.broker.node);
            match self.open(node).await {
                Ok(stream) => Ok(Box::new(stream) as Box<dyn Stream>),
                Err(error) => Err(Error::Connect { peer: format!("node {node}"), error: error.into() }),
            }
        })
    }
}
