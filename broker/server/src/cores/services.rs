//! The node's state for its services: their hooks, queues and connections.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use arc_swap::ArcSwap;
use thalweg_decoder::{Decoders, FurtherUses};
use thalweg_model::CoreId;
use thalweg_model::config::Config;
use thalweg_model::metadata::ClusterImage;
use thalweg_model::security::Principal;
use thalweg_service::hooks::Hooks;
use thalweg_service::http::Brake;
use thalweg_service::{Job, Opening, Sockets};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

/// Further attempts to connect wait in their service.
const OPENINGS_QUEUED_MAX: usize = 64;

/// Shared by all cores.
pub(crate) struct Services {
    /// The first core's metadata and settings.
    pub(crate) image: ArcSwap<ClusterImage>,
    pub(crate) config: ArcSwap<Config>,
    pub(crate) hooks: Hooks,
    pub(crate) decoders: Decoders,
    pub(crate) brake: Brake,
    pub(crate) jobs: Arc<[mpsc::UnboundedSender<Job>]>,
    /// One for each core. The first core hands them out when the node is ready.
    queued_jobs: Mutex<Vec<mpsc::UnboundedReceiver<Job>>>,
    pub(crate) requests: mpsc::Sender<Opening>,
    /// The first core takes it when the node is ready.
    openings: Mutex<Option<mpsc::Receiver<Opening>>>,
    pub(crate) sockets: Sockets,
    places: Arc<Semaphore>,
    places_total: usize,
    /// If this node has a proxy, all proxies' connections have places of their own.
    proxy_places: Option<Arc<Semaphore>>,
    opened: AtomicUsize,
}

impl Services {
    pub(crate) fn new(config: &Config) -> Self {
        let (requests, openings) = mpsc::channel(OPENINGS_QUEUED_MAX);
        let (jobs, queued_jobs): (Vec<_>, _) = (0..config.cores).map(|_| mpsc::unbounded_channel()).unzip();
        let shares = config.file_shares();
        Self {
            image: ArcSwap::default(),
            config: ArcSwap::from_pointee(config.clone()),
            hooks: Hooks::default(),
            decoders: Decoders::new(
                config.decoders.memory_bytes,
                config.decoders.cpu_time,
                config.cores,
                FurtherUses { proxy: config.http.proxy.address.is_some(), tables: config.has_tables() },
            ),
            brake: Brake::default(),
            jobs: jobs.into(),
            queued_jobs: Mutex::new(queued_jobs),
            requests,
            openings: Mutex::new(Some(openings)),
            sockets: Sockets::new(&shares),
            places: Arc::new(Semaphore::new(shares.service_connections())),
            places_total: shares.service_connections(),
            proxy_places: config
                .http
                .proxy
                .address
                .is_some()
                .then(|| Arc::new(Semaphore::new(shares.proxy_cluster_connections()))),
            opened: AtomicUsize::new(0),
        }
    }

    pub(crate) fn take_openings(&self) -> Option<mpsc::Receiver<Opening>> {
        self.openings.lock().unwrap_or_else(PoisonError::into_inner).take()
    }

    pub(crate) fn take_jobs(&self) -> Vec<mpsc::UnboundedReceiver<Job>> {
        std::mem::take(&mut self.queued_jobs.lock().unwrap_or_else(PoisonError::into_inner))
    }

    pub(crate) fn adopt(&self, image: Arc<ClusterImage>) {
        self.image.store(image);
        if let Some(links) = self.hooks.links.get() {
            links.note_image();
        }
    }

    /// Counts a connection until the permit is dropped. The last quarter is for services that act for themselves, so
    /// the console's visitors cannot stop the registry or a link.
    pub(crate) fn admit(&self, service: &str, principal: &Principal) -> Result<OwnedSemaphorePermit, String> {
        if let Some(places) = self.proxy_places.as_ref().filter(|_| service == thalweg_service::PROXY) {
            let refusal = "the proxy's connections are at their limit, which grows with that on open files";
            return Arc::clone(places).try_acquire_owned().map_err(|_| refusal.to_owned());
        }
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
