//! The HTTP proxy: Confluent's REST API, webhooks and server-sent events (ADR 0069).
//!
//! ```text
//! http ─► routes ─┬─► produce ─► one producer for each user ──────────┐
//!                 ├─► consume ─► instances, events ─► reader ─────────┼─► the cluster, as the caller
//!   another node ─► relay ─┘                                          │
//!                 └─► cluster: metadata, settings, groups, ACLs ──────┘
//! ```
//!
//! It runs on one thread, and a worker unpacks large batches. Only `formats::jobs` reads schemas and their payloads, and decoders run it (ADR 0067).
//!
//! **Invariant:** a failure that can pass gives a status of 5xx, unless the response has begun, or its client is an
//! `EventSource`.

mod budget;
mod cluster;
mod consume;
mod error;
mod formats;
mod http;
mod limits;
mod produce;
mod routes;
mod settings;

use std::io;
use std::net::TcpListener;
use std::rc::Rc;
use std::sync::Arc;

use futures::future::LocalBoxFuture;
use thalweg_messages::relay::{Relay, Relayed};
use thalweg_model::config::Config;
use thalweg_service::figures::ProxyFigures;
use thalweg_service::hooks::ProxyHook;
use thalweg_service::http::{BodyMemory, HttpServer, Logins, OpenTo, SharedTls};
use thalweg_service::{Broker, Start, bind, workers};
use tokio::sync::{Notify, Semaphore, mpsc, oneshot, watch};
use tokio::task::LocalSet;

use self::budget::Budget;
use self::consume::relay::{self, Arrival};
pub use self::formats::JOBS;
pub use self::settings::ProxySettings;

/// The name of the service, in client ids and the audit log.
const NAME: &str = thalweg_service::PROXY;

/// A node's proxy. It belongs to the proxy's thread.
struct Proxy {
    broker: Broker,
    settings: ProxySettings,
    figures: Arc<ProxyFigures>,
    logins: Arc<Logins>,
    requests: Arc<BodyMemory>,
    responses: Arc<BodyMemory>,
    /// Records that the cluster has not acknowledged yet.
    unwritten: Budget,
    /// The consumers' positions, and their fetched records.
    unread: Budget,
    /// Counts instances and streams of events.
    consumers: Budget,
    cluster_reads: Semaphore,
    cluster_changes: Semaphore,
    producers: produce::Producers,
    instances: consume::Instances,
    unpacker: Rc<consume::Unpacker>,
    peers: relay::Peers,
    schemas: formats::Schemas,
}

struct Hook {
    /// Each connection from another node has one in flight.
    arrivals: mpsc::UnboundedSender<Arrival>,
    stop: Arc<Notify>,
    /// Its sender is dropped when the instances have ended.
    has_stopped: watch::Receiver<()>,
    figures: Arc<ProxyFigures>,
}

impl ProxyHook for Hook {
    fn ask(&self, relay: Relay) -> LocalBoxFuture<'_, Relayed> {
        let (reply, replied) = oneshot::channel();
        drop(self.arrivals.send(Arrival { relay, reply }));
        Box::pin(async { replied.await.unwrap_or(Relayed::Absent) })
    }

    fn stop(&self) -> LocalBoxFuture<'_, ()> {
        self.stop.notify_one();
        let mut has_stopped = self.has_stopped.clone();
        Box::pin(async move {
            let _ = has_stopped.changed().await;
        })
    }

    fn figures(&self) -> &ProxyFigures {
        &self.figures
    }
}

/// Binds the proxy's port, if it has one.
pub fn prepare(config: &Config) -> Result<Start, String> {
    let idle: Start = Box::new(|_| Ok(()));
    let Some(address) = &config.http.proxy.address else { return Ok(idle) };
    let socket = match bind(&address.to_string(), "thalweg.proxy.listener") {
        Err(why) if config.http.proxy.is_optional => {
            tracing::warn!("this node serves no HTTP proxy: {why}");
            return Ok(idle);
        }
        bound => bound?,
    };
    Ok(Box::new(|broker| start(broker, socket).map_err(|error| format!("cannot start the HTTP proxy: {error}"))))
}

fn start(broker: Broker, socket: TcpListener) -> io::Result<()> {
    let host = broker.host();
    let config = host.config();
    let listener = config.http.proxy.security_listener;
    tracing::info!("the HTTP proxy is at {}://{}", scheme(&broker), socket.local_addr()?);

    let runtime = workers::runtime(NAME)?;
    socket.set_nonblocking(true)?;
    let socket = runtime.block_on(async { tokio::net::TcpListener::from_std(socket) })?;
    let server = HttpServer::new(socket, &host.sockets().proxy, &config, OpenTo::of_api(host, listener))
        .with_tls(SharedTls { broker: broker.clone(), listener });

    let consumers_max = config.service::<ProxySettings>().consumers_max;
    let figures = Arc::new(ProxyFigures { consumers_max, ..ProxyFigures::default() });
    let (arrivals, arrived) = mpsc::unbounded_channel();
    let stop = Arc::new(Notify::new());
    let (stopping, has_stopped) = watch::channel(());
    let hook = Hook { arrivals, stop: Arc::clone(&stop), has_stopped, figures: Arc::clone(&figures) };
    host.hooks().proxy.get_or_init(|| Box::new(hook));

    let run = move || {
        LocalSet::new().block_on(&runtime, async {
            let proxy = Rc::new(Proxy::new(broker, figures));
            let end_instances = async {
                stop.notified().await;
                proxy.instances.stop().await;
                drop(stopping);
            };
            tokio::join!(server.serve(Rc::clone(&proxy)), relay::serve(&proxy, arrived), proxy.tend(), end_instances);
        });
    };
    // It is on a record's path, so it keeps the priority of the cores.
    std::thread::Builder::new().name(NAME.to_owned()).spawn(run).map(drop)
}

fn scheme(broker: &Broker) -> &'static str {
    let host = broker.host();
    if host.tls(host.config().http.proxy.security_listener).is_some() { "https" } else { "http" }
}

impl Proxy {
    fn new(broker: Broker, figures: Arc<ProxyFigures>) -> Self {
        let config = broker.host().config();
        let settings = config.service::<ProxySettings>().clone();
        let quarter = settings.memory_bytes / 4;
        Self {
            figures,
            logins: Logins::new(NAME, broker.clone(), config.http.proxy.security_listener),
            requests: BodyMemory::new(quarter),
            responses: BodyMemory::new(quarter),
            unwritten: Budget::new(quarter, "unwritten records (thalweg.proxy.memory.bytes)"),
            unread: Budget::new(quarter, "consumers' records and partitions (thalweg.proxy.memory.bytes)"),
            consumers: Budget::new(settings.consumers_max, "instances and streams (thalweg.proxy.consumers.max)"),
            cluster_reads: Semaphore::new(limits::CLUSTER_CALLS_MAX),
            cluster_changes: Semaphore::new(limits::CLUSTER_CALLS_MAX),
            producers: produce::Producers::new(quarter),
            instances: consume::Instances::default(),
            unpacker: Rc::new(consume::Unpacker::new()),
            peers: relay::Peers::new(&broker),
            schemas: formats::Schemas::new(broker.clone()),
            settings,
            broker,
        }
    }

    /// Ends whatever is idle, and publishes the gauges.
    async fn tend(&self) {
        loop {
            tokio::time::sleep(limits::TENDING_INTERVAL).await;
            self.producers.close_idle();
            self.instances.close_idle(self.settings.instance_timeout);
            self.figures.consumers.set(self.consumers.used() as u64);
            self.figures.unwritten_bytes.set(self.unwritten.used() as u64);
            self.figures.unread_bytes.set(self.unread.used() as u64);
        }
    }
}
