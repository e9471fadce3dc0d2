//! The schema registry: Confluent's REST API over the topic `_schemas`, and the validation of records (ADR 0039).
//!
//! ```text
//! http ─► service ─► api ─► records ─► store::writer ─► _schemas ─► store::reader ─► State
//!                     ▲                                                                │
//!                     └────────────────────────── snapshots ───────────────────────────┴─► validation
//! ```
//!
//! `model` and `api` do no I/O.

mod api;
mod error;
mod http;
mod inside;
mod limits;
mod model;
mod parser;
mod service;
mod stats;
mod store;
#[cfg(test)]
mod tests;
mod validation;

use std::io;
use std::net::TcpListener;
use std::sync::Arc;

use thalweg_service::{Broker, workers};
use tokio::runtime::Handle;

use self::service::Service;
pub use self::stats::Stats;
pub use self::validation::Batch;

/// The name of the service, in client ids and the audit log.
const NAME: &str = "registry";

/// A node's registry. Without a listener it is idle until a record is validated.
pub struct Registry {
    service: Arc<Service>,
    runtime: Handle,
}

impl Registry {
    /// Starts the registry's thread, which runs until the process ends.
    pub fn start(broker: Broker, listener: Option<TcpListener>) -> io::Result<Self> {
        let runtime = workers::runtime(NAME)?;
        let registry = Self { service: Arc::new(Service::new(broker)), runtime: runtime.handle().clone() };
        if let Some(listener) = listener {
            let _entered = runtime.enter();
            listener.set_nonblocking(true)?;
            runtime.spawn(http::serve(Arc::clone(&registry.service), tokio::net::TcpListener::from_std(listener)?));
            registry.service.store.wake();
        }
        let service = Arc::clone(&registry.service);
        workers::start_thread(NAME, move || runtime.block_on(service.store.run()))?;
        Ok(registry)
    }

    pub fn stats(&self) -> Stats {
        self.service.stats()
    }
}
