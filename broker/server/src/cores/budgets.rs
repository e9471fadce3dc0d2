//! A core's share of the node's memory and worker threads (docs/reference/limits.md).

use std::cell::RefCell;
use std::sync::Arc;

use thalweg_model::config::Config;
use thalweg_model::lending::Stake;
use thalweg_model::limits::{
    ADMINISTRATIONS_AT_ONCE_MAX, LARGE_FRAME_BYTES, PATTERNS_AT_ONCE_MAX, RECOMPRESSIONS_AT_ONCE_MAX,
    STRANGERS_MEMORY_BYTES, TLS_HANDSHAKES_AT_ONCE_MAX,
};
use thalweg_reactor::Budget;
use tokio::sync::Semaphore;

use super::read_memory::ReadMemory;
use super::state_memory::Counted;
use crate::clients::fetch::memory::FetchMemory;

/// The offsets whose lag a node measures. Further ones count as unmeasured.
const MEASURED_OFFSETS_MAX: usize = 1 << 20;
pub(super) const REREAD_SHARE: usize = 4;

/// Each class of request has its own budget, so that one class cannot starve another.
pub(crate) struct Budgets {
    /// Bytes of requests in flight.
    pub(crate) requests: Budget,
    /// The part of `requests` that frames may reserve ahead of their bytes.
    pub(crate) undelivered: Budget,
    /// Bytes of requests of up to `READ_BUFFER_BYTES`.
    pub(crate) small_requests: Budget,
    /// The same for requests above `LARGE_FRAME_BYTES`.
    pub(crate) large_requests: Budget,
    /// The same for clients that have not finished SASL.
    pub(crate) unauthenticated: Budget,
    /// Decoded requests with their results, unless they are tiny or large.
    pub(crate) decoded: Budget,
    /// Requests that wait for records, or for other members of a group.
    pub(crate) waiting: Budget,
    /// Records of fetch responses, from before they are read until they are sent.
    pub(crate) fetches: FetchMemory,
    /// The part of `fetches` that records may claim when they are read again for a slow client.
    pub(crate) rereads: Budget,
    /// Parked requests, and unsent responses apart from their records.
    pub(crate) slow_clients: Budget,
    /// Reads whose records go to no client.
    pub(crate) reads: ReadMemory,
    /// Administrative requests on worker threads. The worker holds the permit, because it outlasts a dropped request.
    pub(crate) administrations: Arc<Semaphore>,
    /// The same for the admin API's reports.
    pub(crate) reports: Arc<Semaphore>,
    /// The same for clients' telemetry.
    pub(crate) telemetry: Arc<Semaphore>,
    /// TLS handshakes on worker threads.
    pub(crate) handshakes: Budget,
    /// Produce requests and dead letters whose batches worker threads decompress or compress.
    pub(crate) recompressions: Budget,
    /// Clients' regular expressions on worker threads.
    pub(crate) patterns: Budget,
    pub(crate) measured_offsets: RefCell<Stake>,
    /// State memory that housekeeping counts.
    pub(crate) counted: RefCell<Counted>,
}

impl Budgets {
    pub(super) fn new(config: &Config, cores: usize) -> Self {
        let request_bytes = config.request_memory_bytes_per_core(cores);
        let usual_bytes = request_bytes / 8 * 5;
        let fetch_bytes = config.fetch_memory_bytes_per_core(cores);
        Self {
            requests: Budget::new(usual_bytes),
            // The rest must have room for any frame of this class.
            undelivered: Budget::new((usual_bytes / 2).min(usual_bytes.saturating_sub(LARGE_FRAME_BYTES))),
            small_requests: Budget::new(request_bytes / 8),
            large_requests: Budget::new(request_bytes / 4),
            unauthenticated: Budget::new(STRANGERS_MEMORY_BYTES),
            decoded: Budget::new(request_bytes / 4),
            waiting: Budget::new(config.waiting_memory_bytes_per_core(cores)),
            fetches: FetchMemory::new(fetch_bytes),
            rereads: Budget::new(fetch_bytes / REREAD_SHARE),
            slow_clients: Budget::new(request_bytes / 4),
            reads: ReadMemory::new(fetch_bytes / 2),
            administrations: Arc::new(Semaphore::new(ADMINISTRATIONS_AT_ONCE_MAX)),
            reports: Arc::new(Semaphore::new(1)),
            telemetry: Arc::new(Semaphore::new(1)),
            handshakes: Budget::new(TLS_HANDSHAKES_AT_ONCE_MAX),
            recompressions: Budget::new(RECOMPRESSIONS_AT_ONCE_MAX),
            patterns: Budget::new(PATTERNS_AT_ONCE_MAX),
            measured_offsets: RefCell::new(Stake::new(MEASURED_OFFSETS_MAX / cores, cores)),
            counted: RefCell::default(),
        }
    }

    /// The budgets of all classes of requests, with their names in metrics.
    pub(crate) fn of_requests(&self) -> [(&'static str, &Budget); 7] {
        [
            ("requests", &self.requests),
            ("small_requests", &self.small_requests),
            ("large_requests", &self.large_requests),
            ("unauthenticated", &self.unauthenticated),
            ("decoded", &self.decoded),
            ("waiting", &self.waiting),
            ("slow_clients", &self.slow_clients),
        ]
    }
}
