//! The tables of a node in `thalwegd`. The writers run on the thread `tables`, and the catalog on one of its own.

mod catalog;
mod local;

use std::collections::BTreeSet;
use std::io;
use std::net::TcpListener;
use std::rc::Rc;
use std::time::Duration;

use thalweg_model::config::Config;
use thalweg_model::metadata::{ClusterImage, Tables};
use thalweg_service::files::Opener;
use thalweg_service::http::{HttpServer, OpenTo, SharedTls};
use thalweg_service::{Broker, Start, bind, workers};
use tokio::task::LocalSet;

use self::catalog::Catalog;
use self::local::Local;
use crate::TablesSettings;

/// The name of the service, in client ids and the audit log.
const NAME: &str = "tables";
/// The interval at which a node without a place looks whether the cluster has a table.
const FIRST_TABLE_INTERVAL: Duration = Duration::from_secs(5);
const READY_INTERVAL: Duration = Duration::from_millis(100);

/// The functions that other services provide for tables.
#[derive(Clone, Copy)]
pub struct Neighbours {
    pub open_files: Opener,
    /// Whether the console hides one of these fields of a topic. `None` stands for all.
    pub masks_any: fn(&Config, &ClusterImage, &str, Option<&BTreeSet<String>>) -> bool,
}

/// Binds the catalog's port, if it has one.
pub fn prepare(config: &Config, neighbours: Neighbours) -> Result<Start, String> {
    let Some(url) = config.service::<TablesSettings>().url.clone() else {
        return Ok(Box::new(move |broker| start_without_place(broker, neighbours).map_err(|error| error.to_string())));
    };
    let listener = &config.http.tables;
    let socket = match listener.address.as_ref().map(|address| bind(&address.to_string(), "thalweg.tables.listener")) {
        Some(Err(why)) if listener.is_optional => {
            tracing::warn!("this node serves no catalog of tables: {why}");
            None
        }
        bound => bound.transpose()?,
    };

    // A start without settings makes no directory until a topic has a table.
    let checked_url = (!listener.is_optional).then_some(url);
    Ok(Box::new(move |broker| {
        start(broker, socket, neighbours, checked_url).map_err(|error| format!("cannot start the tables: {error}"))
    }))
}

fn start(
    broker: Broker,
    socket: Option<TcpListener>,
    neighbours: Neighbours,
    checked_url: Option<String>,
) -> io::Result<()> {
    let runtime = workers::runtime(NAME)?;
    if let Some(url) = checked_url {
        let opened = runtime.block_on(async { (neighbours.open_files)(&broker.host().config(), &url).map(drop) });
        opened.map_err(|reason| io::Error::other(format!("thalweg.tables.url is {url}, and {reason}")))?;
    }
    if let Some(socket) = socket {
        start_catalog(broker.clone(), socket, neighbours)?;
    }

    workers::start_thread(NAME, move || {
        LocalSet::new().block_on(&runtime, async {
            while !broker.host().is_ready() {
                tokio::time::sleep(READY_INTERVAL).await;
            }
            crate::run(Local::new(broker, neighbours)).await;
        });
    })
}

/// If the cluster has tables all the same, this node must object to them, and may have to delete dropped ones.
fn start_without_place(broker: Broker, neighbours: Neighbours) -> io::Result<()> {
    workers::start_thread(NAME, move || {
        while !broker.host().is_ready() {
            std::thread::sleep(READY_INTERVAL);
        }
        while broker.host().image().tables == Tables::default() {
            std::thread::sleep(FIRST_TABLE_INTERVAL);
        }
        match workers::runtime(NAME) {
            Ok(runtime) => {
                LocalSet::new().block_on(&runtime, async { crate::run(Local::new(broker, neighbours)).await })
            }
            Err(error) => tracing::warn!(%error, "cannot look after the cluster's tables"),
        }
    })
}

fn start_catalog(broker: Broker, socket: TcpListener, neighbours: Neighbours) -> io::Result<()> {
    let host = broker.host();
    let config = host.config();
    let listener = config.http.tables.security_listener;
    let scheme = if host.tls(listener).is_some() { "https" } else { "http" };
    tracing::info!("the catalog of tables is at {scheme}://{}", socket.local_addr()?);

    let runtime = workers::runtime("catalog")?;
    socket.set_nonblocking(true)?;
    let socket = runtime.block_on(async { tokio::net::TcpListener::from_std(socket) })?;
    let server = HttpServer::new(socket, &host.sockets().tables, &config, OpenTo::of_api(host, listener))
        .with_tls(SharedTls { broker: broker.clone(), listener });
    workers::start_thread("catalog", move || {
        LocalSet::new()
            .block_on(&runtime, async { server.serve(Rc::new(Catalog::new(broker, neighbours, listener))).await });
    })
}
