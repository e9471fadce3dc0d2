//! The clean stop of a core.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use thalweg_reactor::within;

use crate::cores::Core;

/// The interval at which a stopping core checks for requests in flight.
const DRAIN_INTERVAL: Duration = Duration::from_millis(5);

/// The time that requests in flight get to finish during a shutdown.
const DRAIN_TIME_MAX: Duration = Duration::from_secs(5);

impl Core {
    /// Drains the requests in flight, closes the connections, and closes the WAL cleanly.
    pub(super) async fn stop(&self) {
        let began = Instant::now();
        while self.clients.connections.requests_in_flight() > 0 && began.elapsed() < DRAIN_TIME_MAX {
            crate::reads::watch::call_off_all(self);
            thalweg_reactor::sleep(DRAIN_INTERVAL).await;
        }
        if self.id == thalweg_model::CoreId::FIRST {
            self.stop_audit().await;
        }
        // Another core's requests may still need this one.
        self.shared.drained_cores.fetch_add(1, Ordering::AcqRel);
        while self.shared.drained_cores.load(Ordering::Acquire) < self.shared.cores
            && began.elapsed() < DRAIN_TIME_MAX * 2
        {
            thalweg_reactor::sleep(DRAIN_INTERVAL).await;
        }
        self.clients.connections.close_all();
        self.clients.tallies.hand_over();
        self.take_turn();
        self.peers.stop();
        // Cancel all tasks that could append.
        self.background.take();
        let closed = self.store.close().await;
        let Some(log_io) = self.log_io.take() else { return };
        match closed {
            Ok(()) => log_io.await,
            Err(error) => {
                tracing::error!(
                    core = self.id.0,
                    "the log could not be closed cleanly, the next start will recover it: {error}"
                );
                // On a full drive the WAL may never write its last records. None of them was reported as durable.
                let _ = within(DRAIN_TIME_MAX, log_io).await;
            }
        }
    }
}
