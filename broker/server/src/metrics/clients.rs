//! Usage by client: a user, a client id and an address.
//!
//! A connection looks its client up once, under the table's lock. It then counts in its core's own cache line.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::atomic::{AtomicI16, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use thalweg_model::CoreId;
use thalweg_protocol::ErrorCode;

use super::series::Labels;
use super::{Metric, Series};

/// A client without connections keeps its series for this time.
const IDLE_MAX: Duration = Duration::from_secs(15 * 60);
/// The same while the table is full.
const IDLE_WHEN_FULL_MAX: Duration = Duration::from_secs(60);
/// The minimum interval between searches of a full table for idle clients.
const SWEEP_INTERVAL: Duration = Duration::from_secs(10);

/// The labels of the clients that do not fit.
const OTHER: &str = "(other)";

/// The counters of one client. Each of its connections holds one reference.
pub(crate) struct ClientUsage {
    by_core: Box<[Counters]>,
    /// The code of the latest failed request, or 0.
    last_error: AtomicI16,
}

#[derive(Default)]
#[repr(align(64))]
struct Counters {
    requests: SingleWriter,
    failed_requests: SingleWriter,
    request_bytes: SingleWriter,
    response_bytes: SingleWriter,
    throttled_us: SingleWriter,
}

/// A counter that only one thread updates, which saves the locked instruction.
#[derive(Default)]
struct SingleWriter(AtomicU64);

impl SingleWriter {
    fn add(&self, count: u64) {
        self.0.store(self.get() + count, Ordering::Relaxed);
    }

    fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

impl ClientUsage {
    pub(crate) fn note_request(&self, core: CoreId, request_bytes: usize, response_bytes: usize, error: ErrorCode) {
        let Some(counters) = self.by_core.get(core.0) else { return };
        counters.requests.add(1);
        if error.is_error() {
            counters.failed_requests.add(1);
            self.last_error.store(error.code(), Ordering::Relaxed);
        }
        counters.request_bytes.add(request_bytes as u64);
        counters.response_bytes.add(response_bytes as u64);
    }

    pub(crate) fn note_throttled(&self, core: CoreId, time: Duration) {
        let Some(counters) = self.by_core.get(core.0) else { return };
        counters.throttled_us.add(time.as_micros() as u64);
    }
}

#[derive(Default)]
pub(crate) struct ClientTable(Mutex<Table>);

#[derive(Default)]
struct Table {
    clients: HashMap<Labels, Known>,
    swept: Option<Instant>,
}

#[derive(Clone)]
struct Known {
    usage: Arc<ClientUsage>,
    connections_opened: u64,
    /// When the client was last seen with a connection.
    seen: Instant,
}

impl Known {
    fn connections(&self) -> usize {
        Arc::strong_count(&self.usage) - 1
    }
}

impl Table {
    fn connect(&mut self, labels: Labels, cores: usize, clients_max: usize, now: Instant) -> Arc<ClientUsage> {
        if self.clients.len() >= clients_max && self.swept.is_none_or(|swept| now - swept >= SWEEP_INTERVAL) {
            self.swept = Some(now);
            self.forget_idle(now, IDLE_WHEN_FULL_MAX);
        }
        let fits = self.clients.len() < clients_max || self.clients.contains_key(&labels);
        let known = self.clients.entry(if fits { labels } else { [OTHER; 3].map(Into::into) }).or_insert_with(|| {
            let usage = Arc::new(ClientUsage {
                by_core: (0..cores).map(|_| Counters::default()).collect(),
                last_error: AtomicI16::new(0),
            });
            Known { usage, connections_opened: 0, seen: now }
        });
        known.connections_opened += 1;
        known.seen = now;
        Arc::clone(&known.usage)
    }

    fn forget_idle(&mut self, now: Instant, idle_max: Duration) {
        self.clients.values_mut().filter(|known| known.connections() > 0).for_each(|known| known.seen = now);
        self.clients.retain(|_, known| now - known.seen < idle_max);
    }
}

impl ClientTable {
    /// Counts a connection, and returns its client's counters.
    pub(crate) fn connect(
        &self,
        user: &str,
        client_id: &str,
        address: IpAddr,
        cores: usize,
        clients_max: usize,
    ) -> Arc<ClientUsage> {
        let labels = [user, client_id, &address.to_canonical().to_string()].map(Into::into);
        self.lock().connect(labels, cores, clients_max, Instant::now())
    }

    pub(super) fn report(&self, series: &mut Series) {
        let clients: Vec<_> = {
            let mut table = self.lock();
            table.forget_idle(Instant::now(), IDLE_MAX);
            table.clients.iter().map(|(labels, known)| (labels.clone(), known.connections(), known.clone())).collect()
        };
        for (client, connections, known) in &clients {
            let sum = |of: fn(&Counters) -> u64| known.usage.by_core.iter().map(of).sum::<u64>();
            series.add(Metric::clients_connections, client, *connections);
            series.add(Metric::clients_connections_opened_total, client, known.connections_opened);
            series.add(Metric::clients_requests_total, client, sum(|of| of.requests.get()));
            series.add(Metric::clients_failed_requests_total, client, sum(|of| of.failed_requests.get()));
            let error = ErrorCode::from_code(known.usage.last_error.load(Ordering::Relaxed));
            if let Some(error) = error.filter(|code| code.is_error()) {
                let [_, client_id, address] = client.clone();
                series.add(Metric::clients_last_errors, &[client_id, address, error.name().into()], 1);
            }
            series.add(Metric::clients_request_bytes_total, client, sum(|of| of.request_bytes.get()));
            series.add(Metric::clients_response_bytes_total, client, sum(|of| of.response_bytes.get()));
            let throttled = Duration::from_micros(sum(|of| of.throttled_us.get()));
            series.add(Metric::clients_throttled_seconds_total, client, throttled);
        }
    }

    fn lock(&self) -> MutexGuard<'_, Table> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_table_shares_one_entry_until_a_client_has_been_idle() {
        let (mut table, start) = (Table::default(), Instant::now());
        let labels = |name: &str| [name; 3].map(Into::into);
        let mut connect = |name, at_s| table.connect(labels(name), 1, 2, start + Duration::from_secs(at_s));
        let stays = connect("stays", 0);
        connect("leaves", 0);
        assert!(Arc::ptr_eq(&connect("third", 1), &connect("fourth", 2)));
        connect("late", 70);
        assert!(Arc::ptr_eq(&stays, &connect("stays", 71)));
        let known = ["stays", "leaves", "third", "late"].map(|name| table.clients.contains_key(&labels(name)));
        assert_eq!(known, [true, false, false, true]);
    }
}
