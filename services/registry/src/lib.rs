//! The schema registry: Confluent's REST API over the topic `_schemas`, and the validation of records (ADR 0039).
//!
//! ```text
//! http ─► service ─► api ─► records ─► store::writer ─► _schemas ─► store::reader ─► State
//!                     ▲                                                                │
//!                     └────────────────────────── snapshots ───────────────────────────┴─► validation
//! ```
//!
//! `model` and `api` do no I/O of their own. Only `jobs` parses schemas and payloads, and decoders run it (ADR 0067).

mod api;
mod error;
mod http;
mod inside;
mod jobs;
mod limits;
mod model;
mod service;
mod settings;
mod sources;
mod store;
#[cfg(test)]
mod tests;
mod validation;

use std::io;
use std::net::TcpListener;
use std::sync::Arc;

use thalweg_model::config::Config;
use thalweg_service::{Broker, Start, bind, workers};
use tokio::runtime::Handle;
use tokio::task::LocalSet;

pub use self::jobs::JOBS;
use self::service::Service;
pub use self::settings::RegistrySettings;

/// The name of the service, in client ids and the audit log.
const NAME: &str = "registry";
/// The released logger of the lines about the listener.
const START_LOGGER: &str = "thalweg_broker::process";

/// A node's registry. Without a listener it is idle until a record is validated.
struct Registry {
    service: Arc<Service>,
    runtime: Handle,
}

impl Registry {
    /// Starts the registry's thread, which runs until the process ends.
    fn start(broker: Broker, listener: Option<TcpListener>) -> io::Result<Self> {
        let runtime = workers::runtime(NAME)?;
        let registry = Self { service: Arc::new(Service::new(broker)), runtime: runtime.handle().clone() };
        let adopt = |listener: TcpListener| {
            listener.set_nonblocking(true).and_then(|()| tokio::net::TcpListener::from_std(listener))
        };
        let listener = runtime.block_on(async { listener.map(adopt).transpose() })?;

        let service = Arc::clone(&registry.service);
        workers::start_thread(NAME, move || {
            let tasks = LocalSet::new();
            if let Some(listener) = listener {
                tasks.spawn_local(http::serve(Arc::clone(&service), listener));
                service.store.wake();
            }
            tasks.spawn_local(async move { service.store.run().await });
            runtime.block_on(tasks);
        })?;
        Ok(registry)
    }
}

/// Binds the registry's port, if it has one.
pub fn prepare(config: &Config) -> Result<Start, String> {
    let listener = listen(config)?;
    Ok(Box::new(move |broker: Broker| start(broker, listener)))
}

/// Starts the registry. Without a listener, it still serves the node's other services and validates records.
fn start(broker: Broker, listener: Option<TcpListener>) -> Result<(), String> {
    if let Some(listener) = &listener {
        announce(&broker.host().config(), listener);
    }

    let registry = Registry::start(broker.clone(), listener)
        .map_err(|error| format!("cannot start the schema registry: {error}"))?;
    broker.host().hooks().registry.get_or_init(|| Box::new(registry));
    Ok(())
}

fn listen(config: &Config) -> Result<Option<TcpListener>, String> {
    let settings = &config.http.registry;
    let Some(address) = &settings.address else { return Ok(None) };
    match bind(&address.to_string(), "thalweg.registry.listener") {
        Err(why) if settings.is_optional => {
            tracing::warn!(target: START_LOGGER, "this node serves no schema registry: {why}");
            Ok(None)
        }
        bound => bound.map(Some),
    }
}

fn announce(config: &Config, listener: &TcpListener) {
    let settings = &config.http.registry;
    let Some(mut address) = settings.address.clone() else { return };
    address.port = listener.local_addr().map_or(address.port, |bound| bound.port());
    let has_tls = config.listeners.get(settings.security_listener).is_some_and(|listener| listener.protocol.has_tls());
    let scheme = if has_tls { "https" } else { "http" };
    tracing::info!(target: START_LOGGER, "the schema registry is at {scheme}://{address}");
}
