//! The console: a cluster's pages for the browser (ADR 0040).
//!
//! ```text
//! http ─► login ─► routes ─► pages, records ─► ui ─► templates
//!                              │        └► the cluster, as the visitor
//!                              └► figures ─► the nodes' metrics, as the console
//! ```
//!
//! One thread runs all requests. Decoders decode and search records, and workers wait for them and hash passwords.
//!
//! **Invariant:** only templates make [`ui::Html`], and they escape every other value.
//!
//! **Invariant:** every change and every read of records goes through the visitor's own connection. A page that uses
//! the node's metadata or the shared figures filters them by the visitor's rights.

mod clients;
mod figures;
mod http;
mod limits;
mod login;
mod pages;
mod params;
mod problem;
mod records;
mod routes;
mod settings;
mod ui;
mod visit;

use std::io;
use std::net::TcpListener;
use std::rc::Rc;

use bytes::Bytes;
use thalweg_decoder::{Failure, Job, SchemaSource};
use thalweg_model::config::{Config, HostPort};
use thalweg_service::http::{HttpServer, OpenTo, SharedTls};
use thalweg_service::schemas::Schemas;
use thalweg_service::workers::{self, Workers};
use thalweg_service::{Broker, Start};
use tokio::task::LocalSet;

use self::problem::Problem;
#[cfg(any(test, feature = "fuzzing"))]
pub use self::records::fuzzing;
pub use self::records::{JOBS, masks_any};
pub use self::settings::ConsoleSettings;

/// The name of the service, in client ids and the audit log.
const NAME: &str = "console";

struct Console {
    broker: Broker,
    settings: ConsoleSettings,
    /// The path of the first page, with a final slash.
    base: String,
    has_tls: bool,
    workers: Workers,
    clients: clients::Clients,
    figures: figures::Figures,
    logins: login::Logins,
    budgets: limits::Budgets,
    progress: pages::groups::Observations,
    connect: pages::connect::Calls,
}

impl Console {
    /// Runs a job in a decoder.
    async fn decode<J>(&self, job: J, bytes: Bytes, schemas: Vec<SchemaSource>) -> Result<J::Output, Failure>
    where
        J: Job<Output: Send> + Send + 'static,
    {
        let decoders = self.broker.host().decoders().console.clone();
        self.workers.run(move || decoders.run(&job, &bytes, &schemas)).await
    }

    fn registry(&self) -> Result<&dyn Schemas, Problem> {
        self.broker.host().schemas().ok_or_else(|| Problem::busy("The schema registry is starting."))
    }
}

/// Binds the console's port. Without one, the console does not start.
pub fn prepare(config: &Config) -> Result<Start, String> {
    let listener = &config.http.console;
    let stay_off: Start = Box::new(|_: Broker| Ok(()));
    let Some(mut address) = listener.address.clone() else { return Ok(stay_off) };

    let host = if address.host.is_empty() { "0.0.0.0" } else { &address.host };
    let socket = match TcpListener::bind((host, address.port)) {
        Ok(socket) => socket,
        Err(error) => {
            let why = format!("cannot listen on {address} (thalweg.console.listener): {error}");
            if !listener.is_optional {
                return Err(why);
            }
            tracing::warn!("this node serves no console: {why}");
            return Ok(stay_off);
        }
    };
    address.port = socket.local_addr().map_or(address.port, |bound| bound.port());
    Ok(Box::new(move |broker: Broker| start(broker, socket, &address)))
}

fn start(broker: Broker, socket: TcpListener, address: &HostPort) -> Result<(), String> {
    let settings = broker.host().config().service::<ConsoleSettings>().clone();
    let has_tls = broker.host().tls(settings.security_listener).is_some();
    let base = format!("{}/", settings.url.as_ref().map_or("", |url| &url.prefix));
    tracing::info!("the console is at {}://{address}{base}", if has_tls { "https" } else { "http" });
    let console = move |broker: Broker| Console {
        workers: Workers::new(limits::WORKERS),
        clients: clients::Clients::default(),
        figures: figures::Figures::start(&broker),
        logins: login::Logins::new(),
        budgets: limits::Budgets::new(),
        progress: pages::groups::Observations::default(),
        connect: pages::connect::Calls::new(&settings.connect),
        broker,
        settings,
        base,
        has_tls,
    };
    run(broker, socket, console).map_err(|error| format!("cannot start the console: {error}"))
}

fn run(
    broker: Broker,
    socket: TcpListener,
    console: impl FnOnce(Broker) -> Console + Send + 'static,
) -> io::Result<()> {
    let runtime = workers::runtime(NAME)?;
    socket.set_nonblocking(true)?;
    let socket = runtime.block_on(async { tokio::net::TcpListener::from_std(socket) })?;
    let config = broker.host().config();
    let settings = config.service::<ConsoleSettings>();
    let open_to = if settings.needs_login { OpenTo::Nobody } else { OpenTo::Browsers };
    let server = HttpServer::new(socket, &broker.host().sockets().console, &config, open_to)
        .with_tls(SharedTls { broker: broker.clone(), listener: settings.security_listener });
    workers::start_thread(NAME, move || {
        LocalSet::new().block_on(&runtime, async {
            let console = Rc::new(console(broker));
            tokio::join!(
                server.serve(Rc::clone(&console)),
                console.clients.close_idle(),
                login::keep_publishing(&console)
            );
        });
    })
}

fn now_ms() -> i64 {
    thalweg_client::wall_clock().0
}
