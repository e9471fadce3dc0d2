//! Client telemetry (KIP-714). Clients receive a subscription and push its metrics periodically. `GET /metrics` shows
//! the latest values.
//!
//! `clients` is the sans-IO state, `otlp` decodes pushes, `series` stores them and `page` renders them. All cores share
//! the state under one lock, because a client may reach any core and pushes rarely.

mod clients;
mod otlp;
mod page;
mod series;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use thalweg_coordinator::MonotonicMs;
use thalweg_model::config::client_metrics::{Subscription, Subscriptions};
use thalweg_protocol::error::ErrorCode;
use uuid::Uuid;

use self::clients::Clients;
pub use self::clients::{About, Push, Wanted};

/// Shared by all cores and the admin thread.
#[derive(Default)]
pub struct Telemetry {
    clients: Mutex<Clients>,
    /// The subscriptions of the latest image, cached to avoid compiling patterns for each request.
    compiled: Mutex<Compiled>,
}

#[derive(Default)]
struct Compiled {
    of: Subscriptions,
    subscriptions: Arc<Vec<Subscription>>,
}

impl Telemetry {
    /// Handles GetTelemetrySubscriptions.
    ///
    /// # Errors
    /// THROTTLING_QUOTA_EXCEEDED if the client sends it too often.
    pub fn get(
        &self,
        subscriptions: &Subscriptions,
        id: Uuid,
        about: About,
        now: MonotonicMs,
    ) -> Result<Wanted, ErrorCode> {
        let subscriptions = self.compiled(subscriptions);
        lock(&self.clients).get(id, about, &subscriptions, now)
    }

    /// Handles PushTelemetry.
    ///
    /// # Errors
    /// Kafka's error code. The whole push is then discarded.
    pub fn push(
        &self,
        subscriptions: &Subscriptions,
        about: About,
        push: &Push<'_>,
        now: MonotonicMs,
    ) -> Result<(), ErrorCode> {
        let subscriptions = self.compiled(subscriptions);
        lock(&self.clients).push(about, push, &subscriptions, now)
    }

    /// Renders the pushed metrics as Prometheus text.
    pub fn render(&self, now: MonotonicMs) -> String {
        let mut clients = lock(&self.clients);
        clients.expire(now);
        page::render(&clients)
    }

    fn compiled(&self, wanted: &Subscriptions) -> Arc<Vec<Subscription>> {
        let mut compiled = lock(&self.compiled);
        if !compiled.of.ptr_eq(wanted) {
            // Stored subscriptions were validated. Skip any that an older release accepted and this one rejects.
            let subscriptions = wanted.values().filter_map(|settings| Subscription::parse(settings).ok());
            *compiled = Compiled { of: wanted.clone(), subscriptions: Arc::new(subscriptions.collect()) };
        }
        Arc::clone(&compiled.subscriptions)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // A panic on another thread ends the process.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
