//! The clean stop of a core.

use std::rc::Rc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use thalweg_reactor::within;

use super::Core;

/// How often a core looks whether it should stop. Each look wakes an idle core. All is served until it has.
pub(super) const LOOK_INTERVAL: Duration = Duration::from_millis(100);

/// How often a core that stops looks whether all is answered.
const DRAIN_INTERVAL: Duration = Duration::from_millis(5);

/// How long requests under way get to be answered when the process stops.
const DRAIN_TIME_MAX: Duration = Duration::from_secs(5);

impl Core {
    /// Answers what is under way, closes the connections, and brings the log to a clean end.
    pub(super) async fn stop(self: &Rc<Self>) {
        let began = Instant::now();
        while self.clients.connections.requests_in_flight() > 0 && began.elapsed() < DRAIN_TIME_MAX {
            self.wake_all_watches();
            thalweg_reactor::sleep(DRAIN_INTERVAL).await;
        }
        // Another core's requests may still need this one.
        self.shared.drained_cores.fetch_add(1, Ordering::AcqRel);
        while self.shared.drained_cores.load(Ordering::Acquire) < self.shared.cores
            && began.elapsed() < DRAIN_TIME_MAX * 2
        {
            thalweg_reactor::sleep(DRAIN_INTERVAL).await;
        }
        self.clients.connections.close_all();
        self.take_turn();
        self.peers.stop();
        // Nobody appends any more.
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
                // Without room it may have records that it will never write; nobody was told that they are durable.
                let _ = within(DRAIN_TIME_MAX, log_io).await;
            }
        }
    }
}
