//! Client quotas: how much a client may produce, fetch, ask and change, and how fast connections may come.
//!
//! Behaviour (KIP-13, 124, 219, 599, 612; `ClientQuotaManager`, `ClientRequestQuotaManager`, `ControllerMutationQuotaManager`,
//! `ConnectionQuotas`): a client over its quota is answered at once and told how long it is throttled; for that long its connection is
//! not read. What a client uses is summed over all cores ([`accounts`]), docs/adr/0020 has the reasons.

pub mod meter;

use std::cell::{Cell, RefCell};
use std::time::{Duration, Instant};

pub use meter::Meter;
use thalweg_model::quota::connections::ConnectionRates;
use thalweg_model::quota::find;
use thalweg_model::quota::find::QuotaTable;
use thalweg_model::quota::rate::Windows;
use thalweg_reactor::{Signal, within};

use crate::cores::Core;
use crate::dispatch::Context;
use crate::net::Client;

/// Whether there are quotas, as one core knows it.
pub struct Quotas {
    /// Any at all but those of connections.
    in_use: Cell<bool>,
    /// Raised when they changed.
    changed: Signal,
    /// Counted on the core that accepts them.
    pub connections: RefCell<ConnectionRates>,
}

impl Quotas {
    pub fn new(windows: Windows) -> Self {
        let connections = RefCell::new(ConnectionRates::new(windows));
        Self { in_use: Cell::new(false), changed: Signal::default(), connections }
    }

    /// Takes the quotas of a newer image. Who is throttled by the old ones is read again, and measured by the new.
    pub fn adopt(&self, old: &QuotaTable, new: &QuotaTable) {
        if !old.ptr_eq(new) && old != new {
            self.in_use.set(new.keys().any(|entity| !entity.contains_key(find::IP)));
            self.changed.raise();
        }
    }

    /// All that a request costs where there are none.
    pub fn in_use(&self) -> bool {
        self.in_use.get()
    }

    /// Another one for each change.
    pub fn generation(&self) -> u64 {
        self.changed.count()
    }
}

/// Until when a connection is not read, and as of which quotas.
#[derive(Clone, Copy, Debug)]
pub struct Pause {
    pub until: Instant,
    pub generation: u64,
}

impl Context {
    /// Nothing more is read from the client for this time.
    pub fn pause(&self, time: Duration) {
        self.client.pause(Pause { until: Instant::now() + time, generation: self.core.clients.quotas.generation() });
    }
}

impl Core {
    /// Waits until a throttled client may go on, or quotas changed.
    pub async fn wait_out(&self, client: &Client) {
        while let Some(pause) = client.take_pause() {
            let left = pause.until.saturating_duration_since(Instant::now());
            if left > Duration::ZERO {
                within(left, self.clients.quotas.changed.wait(pause.generation)).await;
            }
        }
    }
}
