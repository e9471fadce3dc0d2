//! The broker's side of the connections of services (ADR 0037).
//!
//! A service's connection is a socket pair. For this node, the other end is served like a client's socket. For another
//! node, a core relays it over a peer connection whose handshake names the principal.

mod host;
pub(crate) mod links;
mod login;
pub(crate) mod remote;

use std::io;
use std::net::TcpStream;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::pin::pin;
use std::rc::Rc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use arc_swap::ArcSwap;
use bytes::BytesMut;
use futures::future::select;
use thalweg_link::service::{Job, Links};
use thalweg_model::CoreId;
use thalweg_model::config::Config;
use thalweg_model::limits::IDLE_READ_BYTES;
use thalweg_model::metadata::{ClusterImage, ClusterLevel};
use thalweg_model::security::Principal;
use thalweg_protocol::NodeId;
use thalweg_reactor::{Stream, spawn};
use thalweg_registry::Registry;
use thalweg_remote::service::Remote;
use thalweg_service::{Broker, Caller, Opening, Sockets};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

use crate::cores::{Core, Shared};
use crate::net::{self, Arrival, Origin, Transport};

/// The most that a relay moves at once.
const RELAY_BYTES: usize = 256 << 10;
/// Further attempts to connect wait in their service.
const OPENINGS_QUEUED_MAX: usize = 64;

/// Shared by all cores.
pub(crate) struct Services {
    /// The first core's metadata and settings.
    pub(crate) image: ArcSwap<ClusterImage>,
    pub(crate) config: ArcSwap<Config>,
    /// Set before the cores start.
    pub(crate) registry: OnceLock<Registry>,
    pub(crate) links: OnceLock<Links>,
    /// The first core takes it.
    link_jobs: Mutex<Option<mpsc::UnboundedReceiver<Job>>>,
    /// Set before the cores start, if the node has a store.
    pub(crate) remote: OnceLock<Remote>,
    remote_jobs: Mutex<Option<mpsc::UnboundedReceiver<thalweg_remote::service::Job>>>,
    requests: mpsc::Sender<Opening>,
    /// The first core takes it when the node is ready.
    openings: Mutex<Option<mpsc::Receiver<Opening>>>,
    pub(crate) sockets: Sockets,
    places: Arc<Semaphore>,
    places_total: usize,
    opened: AtomicUsize,
}

impl Services {
    pub(crate) fn new(config: &Config) -> Self {
        let (requests, openings) = mpsc::channel(OPENINGS_QUEUED_MAX);
        let shares = config.file_shares();
        Self {
            image: ArcSwap::default(),
            config: ArcSwap::from_pointee(config.clone()),
            registry: OnceLock::new(),
            links: OnceLock::new(),
            link_jobs: Mutex::default(),
            remote: OnceLock::new(),
            remote_jobs: Mutex::default(),
            requests,
            openings: Mutex::new(Some(openings)),
            sockets: Sockets::new(&shares),
            places: Arc::new(Semaphore::new(shares.service_connections())),
            places_total: shares.service_connections(),
            opened: AtomicUsize::new(0),
        }
    }

    pub(crate) fn broker(shared: &Arc<Shared>) -> Broker {
        Broker::new(Arc::clone(shared) as _, shared.services.requests.clone())
    }

    /// Starts the threads of links and of the remote store.
    pub(crate) fn start_copying(shared: &Arc<Shared>) -> Result<(), String> {
        let (services, (jobs, queued)) = (&shared.services, mpsc::unbounded_channel());
        *services.link_jobs.lock().unwrap_or_else(PoisonError::into_inner) = Some(queued);
        let links = Links::start(Self::broker(shared), jobs.clone());
        let _ = services.links.set(links.map_err(|error| format!("cannot start the thread of links: {error}"))?);
        if shared.config.remote.url.is_some() {
            let (own, queued) = mpsc::unbounded_channel();
            *services.remote_jobs.lock().unwrap_or_else(PoisonError::into_inner) = Some(queued);
            let _ = services.remote.set(Remote::start(Self::broker(shared), own, jobs)?);
        }
        Ok(())
    }

    fn take_remote_jobs(&self) -> Option<mpsc::UnboundedReceiver<thalweg_remote::service::Job>> {
        self.remote_jobs.lock().unwrap_or_else(PoisonError::into_inner).take()
    }

    fn take_link_jobs(&self) -> Option<mpsc::UnboundedReceiver<Job>> {
        self.link_jobs.lock().unwrap_or_else(PoisonError::into_inner).take()
    }

    pub(crate) fn adopt(&self, image: Arc<ClusterImage>) {
        self.image.store(image);
        self.links.get().into_iter().for_each(Links::note_image);
    }

    /// Counts a connection until the permit is dropped. The last quarter is for services that act for themselves, so
    /// the console's visitors cannot stop the registry or a link.
    pub(crate) fn admit(&self, principal: &Principal) -> Result<OwnedSemaphorePermit, String> {
        let refusal = || format!("the node has {} connections of services, which is the limit", self.connections());
        if !principal.is_service() && self.places.available_permits() <= self.places_total / 4 {
            return Err(refusal());
        }
        Arc::clone(&self.places).try_acquire_owned().map_err(|_| refusal())
    }

    pub(crate) fn connections(&self) -> usize {
        self.places_total - self.places.available_permits()
    }

    /// The cores take turns.
    pub(crate) fn next_core(&self, cores: usize) -> CoreId {
        CoreId(self.opened.fetch_add(1, Ordering::Relaxed) % cores)
    }
}

/// Serves the services' requests for connections. Runs on the first core.
pub(crate) async fn run_openings(core: Rc<Core>) {
    let services = &core.shared.services;
    let Some(mut openings) = services.openings.lock().unwrap_or_else(PoisonError::into_inner).take() else { return };
    while let Some(Opening { service, caller, node, reply }) = openings.recv().await {
        if reply.is_closed() {
            continue;
        }
        core.tell(services.next_core(core.shared.cores), move |core| {
            // If the service has given up, its end is dropped, which closes the connection.
            spawn(async move { drop(reply.send(open(core, service, caller, NodeId(node)).await)) }).detach();
        });
    }
}

/// Returns the service's end.
async fn open(core: Rc<Core>, service: &str, caller: Caller, node: NodeId) -> io::Result<UnixStream> {
    let place = core.shared.services.admit(&caller.principal).map_err(io::Error::other)?;
    let (theirs, ours) = UnixStream::pair()?;
    // The reactor uses only calls that every stream socket has.
    let ours = TcpStream::from(OwnedFd::from(ours));
    if node == core.shared.config.node_id {
        spawn(net::serve(core, Arrival::of_service(ours, Origin::service(service, place), caller))).detach();
        return Ok(theirs);
    }
    if core.image().level < ClusterLevel::INCARNATIONS {
        return Err(io::Error::other("services reach other nodes from cluster level 5 on: finish the upgrade"));
    }
    let peer = core.peers.connect_service(node, service, &caller).await.map_err(io::Error::other)?;
    let relay = async move {
        let ours = Transport::Plain(Stream::new(ours));
        select(pin!(pump(&ours, &peer)), pin!(pump(&peer, &ours))).await;
        drop(place);
    };
    spawn(relay).detach();
    Ok(theirs)
}

/// Copies bytes until either side ends.
async fn pump(from: &Transport, to: &Transport) {
    let mut room = IDLE_READ_BYTES;
    while let (Ok(count @ 1..), bytes) = from.receive(BytesMut::new(), room, false).await
        && to.send(vec![bytes.freeze()]).await.is_ok()
    {
        // An idle connection holds little memory.
        room = if count == room { RELAY_BYTES } else { count.max(IDLE_READ_BYTES) };
    }
}
