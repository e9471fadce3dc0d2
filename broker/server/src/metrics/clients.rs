//! Usage by client: a user, a client id and an address.
//!
//! Each connection counts in its own cache line. A review adds up the connections of each client, and gives the series
//! to the busiest clients. The requests of all others count for their user, so every counter only rises.

use std::collections::HashMap;
use std::net::IpAddr;
use std::ops::AddAssign;
use std::sync::atomic::{AtomicBool, AtomicI16, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use thalweg_protocol::ErrorCode;

use super::series::Labels;
use super::{Metric, Series};

/// A client without connections keeps its series for this time.
const IDLE_MAX: Duration = Duration::from_secs(15 * 60);
/// The clients without connections that the table keeps, besides those with a series.
const UNCONNECTED_MAX: usize = 10_000;
/// The users whose further clients have a series of their own.
const USERS_MAX: usize = 1_000;
/// A client's load halves in this time.
const LOAD_HALF_LIFE: Duration = Duration::from_secs(60);
/// So many bytes are as much load as a request.
const BYTES_PER_REQUEST: f64 = 16_384.0;
/// A client keeps its series until another one has this many times its load.
const INCUMBENT_ADVANTAGE: f64 = 1.5;

/// The label for what has no series of its own.
const OTHER: &str = "(other)";

/// The names that tell a client from others.
#[derive(PartialEq, Eq, Hash, Debug)]
pub(crate) struct ClientName {
    pub(crate) user: Box<str>,
    pub(crate) client_id: Box<str>,
    /// `None` for the broker's own records.
    pub(crate) address: Option<IpAddr>,
}

impl ClientName {
    pub(crate) fn address_text(&self) -> String {
        self.address.map(|address| address.to_string()).unwrap_or_default()
    }
}

/// The counters of one connection. Only the core that serves it writes them.
#[repr(align(64))]
pub(crate) struct ClientUsage {
    pub(crate) name: Arc<ClientName>,
    requests: SingleWriter,
    failed_requests: SingleWriter,
    request_bytes: SingleWriter,
    response_bytes: SingleWriter,
    throttled_us: SingleWriter,
    /// The code of the latest failed request since the last review, or 0.
    last_error: AtomicI16,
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
    pub(crate) fn note_request(&self, request_bytes: usize, response_bytes: usize, error: ErrorCode) {
        self.requests.add(1);
        if error.is_error() {
            self.failed_requests.add(1);
            self.last_error.store(error.code(), Ordering::Relaxed);
        }
        self.request_bytes.add(request_bytes as u64);
        self.response_bytes.add(response_bytes as u64);
    }

    pub(crate) fn note_throttled(&self, time: Duration) {
        self.throttled_us.add(time.as_micros() as u64);
    }

    fn counts(&self) -> Counts {
        Counts {
            connections_opened: 1,
            requests: self.requests.get(),
            failed_requests: self.failed_requests.get(),
            request_bytes: self.request_bytes.get(),
            response_bytes: self.response_bytes.get(),
            throttled_us: self.throttled_us.get(),
        }
    }
}

#[derive(Clone, Copy, Default)]
struct Counts {
    connections_opened: u64,
    requests: u64,
    failed_requests: u64,
    request_bytes: u64,
    response_bytes: u64,
    throttled_us: u64,
}

impl Counts {
    fn combine(self, other: Self, with: fn(u64, u64) -> u64) -> Self {
        Self {
            connections_opened: with(self.connections_opened, other.connections_opened),
            requests: with(self.requests, other.requests),
            failed_requests: with(self.failed_requests, other.failed_requests),
            request_bytes: with(self.request_bytes, other.request_bytes),
            response_bytes: with(self.response_bytes, other.response_bytes),
            throttled_us: with(self.throttled_us, other.throttled_us),
        }
    }

    /// A client that connects for each request has twice the load.
    fn load(self) -> f64 {
        let bytes = self.request_bytes + self.response_bytes;
        (self.connections_opened + self.requests) as f64 + bytes as f64 / BYTES_PER_REQUEST
    }
}

impl AddAssign for Counts {
    fn add_assign(&mut self, other: Self) {
        *self = self.combine(other, u64::saturating_add);
    }
}

#[derive(Default)]
pub(crate) struct ClientTable {
    /// The connections since the last review. A core takes only this lock.
    arrivals: Mutex<Vec<Arc<ClientUsage>>>,
    has_arrivals: AtomicBool,
    table: Mutex<Table>,
}

#[derive(Default)]
struct Table {
    clients: HashMap<Arc<ClientName>, Known>,
    /// The clients without a series, by user.
    others: HashMap<Box<str>, Figures>,
    reviewed: Option<Instant>,
}

struct Known {
    /// Each with its counts at the last review.
    connections: Vec<(Arc<ClientUsage>, Counts)>,
    /// The counts since the review before the last.
    recent: Counts,
    load: f64,
    has_series: bool,
    /// They rise only while the client has a series.
    figures: Figures,
}

/// The values of one series.
struct Figures {
    counts: Counts,
    connections: usize,
    last_error: i16,
    /// When it last had a connection.
    seen: Instant,
}

impl Figures {
    fn new(now: Instant) -> Self {
        Self { counts: Counts::default(), connections: 0, last_error: 0, seen: now }
    }

    fn report(&self, client: &Labels, series: &mut Series) {
        let counts = self.counts;
        series.add(Metric::clients_connections, client, self.connections);
        series.add(Metric::clients_connections_opened_total, client, counts.connections_opened);
        series.add(Metric::clients_requests_total, client, counts.requests);
        series.add(Metric::clients_failed_requests_total, client, counts.failed_requests);
        if let Some(error) = ErrorCode::from_code(self.last_error).filter(|code| code.is_error()) {
            let [_, client_id, address] = client.clone();
            series.add(Metric::clients_last_errors, &[client_id, address, error.name().into()], 1);
        }
        series.add(Metric::clients_request_bytes_total, client, counts.request_bytes);
        series.add(Metric::clients_response_bytes_total, client, counts.response_bytes);
        series.add(Metric::clients_throttled_seconds_total, client, Duration::from_micros(counts.throttled_us));
    }
}

impl Known {
    /// Takes the connections' new counts, and lets go of the closed ones.
    fn collect(&mut self, decay: f64, now: Instant) {
        if !self.connections.is_empty() {
            self.figures.seen = now;
        }

        self.recent = Counts::default();
        self.connections.retain_mut(|(usage, earlier)| {
            // A closed connection counts no more, so this comes before its counts are read.
            let is_open = Arc::get_mut(usage).is_none();
            let counts = usage.counts();
            self.recent += counts.combine(std::mem::replace(earlier, counts), u64::saturating_sub);
            match usage.last_error.swap(0, Ordering::Relaxed) {
                0 => {}
                code => self.figures.last_error = code,
            }
            is_open
        });
        self.figures.connections = self.connections.len();
        self.load = self.load * decay + self.recent.load();
    }

    fn rank(&self) -> f64 {
        if self.has_series { self.load * INCUMBENT_ADVANTAGE } else { self.load }
    }
}

impl Table {
    fn review(&mut self, arrivals: Vec<Arc<ClientUsage>>, clients_max: usize, now: Instant) {
        for usage in arrivals {
            let known = self.clients.entry(Arc::clone(&usage.name)).or_insert_with(|| Known {
                connections: Vec::with_capacity(1),
                recent: Counts::default(),
                load: 0.0,
                has_series: false,
                figures: Figures::new(now),
            });
            known.connections.push((usage, Counts::default()));
        }

        let elapsed = self.reviewed.replace(now).map_or(Duration::ZERO, |reviewed| now - reviewed);
        let decay = 0.5_f64.powf(elapsed.div_duration_f64(LOAD_HALF_LIFE));
        self.clients.values_mut().for_each(|known| known.collect(decay, now));
        self.clients.retain(|_, known| now - known.figures.seen < IDLE_MAX);

        self.choose_series(clients_max);
        self.attribute(now);
        self.forget_unconnected();
    }

    fn choose_series(&mut self, clients_max: usize) {
        let mut ranked: Vec<&mut Known> = self.clients.values_mut().collect();
        if clients_max < ranked.len() {
            ranked.select_nth_unstable_by(clients_max, |left, right| right.rank().total_cmp(&left.rank()));
        }
        for (position, known) in ranked.into_iter().enumerate() {
            known.has_series = position < clients_max;
        }
    }

    /// Adds each client's recent counts to its own series, or else to its user's.
    fn attribute(&mut self, now: Instant) {
        self.others.retain(|_, figures| now - figures.seen < IDLE_MAX);
        self.others.values_mut().for_each(|figures| figures.connections = 0);

        for (name, known) in &mut self.clients {
            if known.has_series {
                known.figures.counts += known.recent;
            } else if known.figures.seen == now {
                let has_room = self.others.len() < USERS_MAX || self.others.contains_key(&name.user);
                let user = if has_room { name.user.clone() } else { OTHER.into() };
                let figures = self.others.entry(user).or_insert_with(|| Figures::new(now));
                figures.counts += known.recent;
                figures.connections += known.connections.len();
                figures.seen = now;
                if known.recent.failed_requests > 0 {
                    figures.last_error = known.figures.last_error;
                }
            }
        }
    }

    fn forget_unconnected(&mut self) {
        let is_spare = |known: &Known| known.connections.is_empty() && !known.has_series;
        if self.clients.values().filter(|known| is_spare(known)).count() > UNCONNECTED_MAX {
            self.clients.retain(|_, known| !is_spare(known));
        }
    }
}

impl ClientTable {
    /// Counts a connection, and returns its counters.
    pub(crate) fn connect(&self, name: ClientName) -> Arc<ClientUsage> {
        let usage = Arc::new(ClientUsage {
            name: Arc::new(name),
            requests: SingleWriter::default(),
            failed_requests: SingleWriter::default(),
            request_bytes: SingleWriter::default(),
            response_bytes: SingleWriter::default(),
            throttled_us: SingleWriter::default(),
            last_error: AtomicI16::new(0),
        });
        lock(&self.arrivals).push(Arc::clone(&usage));
        self.has_arrivals.store(true, Ordering::Relaxed);
        usage
    }

    /// Whether connections wait for a review, which bounds their memory.
    pub(crate) fn has_arrivals(&self) -> bool {
        self.has_arrivals.load(Ordering::Relaxed)
    }

    /// Gives series to the `clients_max` busiest clients. It visits every connection, so it belongs on no core.
    pub(crate) fn review(&self, clients_max: usize) {
        let mut table = lock(&self.table);
        self.has_arrivals.store(false, Ordering::Relaxed);
        let arrivals = std::mem::take(&mut *lock(&self.arrivals));
        table.review(arrivals, clients_max, Instant::now());
    }

    /// Reports the figures as of the last review.
    pub(super) fn report(&self, series: &mut Series) {
        let table = lock(&self.table);
        for (name, known) in table.clients.iter().filter(|(_, known)| known.has_series) {
            known.figures.report(&[&*name.user, &name.client_id, &name.address_text()].map(Into::into), series);
        }
        for (user, figures) in &table.others {
            figures.report(&[user, OTHER, OTHER].map(Into::into), series);
        }
    }
}

/// A panic ends the process, so a poisoned lock needs no handling.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn connect(table: &ClientTable, user: &str, client_id: &str, requests: usize) -> Arc<ClientUsage> {
        let usage = table.connect(ClientName { user: user.into(), client_id: client_id.into(), address: None });
        (0..requests).for_each(|_| usage.note_request(10, 10, ErrorCode::None));
        usage
    }

    /// The requests of each series, by its client id or else its user.
    fn requests(table: &ClientTable) -> Vec<(String, u64)> {
        table.review(2);
        let table = lock(&table.table);
        let named = table.clients.iter().filter(|(_, known)| known.has_series);
        let named = named.map(|(name, known)| (name.client_id.to_string(), known.figures.counts.requests));
        let others = table.others.iter().map(|(user, figures)| (user.to_string(), figures.counts.requests));
        let mut all: Vec<_> = named.chain(others).collect();
        all.sort();
        all
    }

    #[test]
    fn the_latest_client_gets_a_series_by_its_load_and_the_rest_count_for_their_users() {
        let table = ClientTable::default();
        let quiet = connect(&table, "ann", "quiet", 1);
        let _busy = connect(&table, "ann", "busy", 50);
        assert_eq!(requests(&table), [("busy".to_owned(), 50), ("quiet".to_owned(), 1)]);

        // It connects anew for each request.
        (0..40).for_each(|_| drop(connect(&table, "bob", "faulty", 1)));
        quiet.note_request(10, 10, ErrorCode::None);
        assert_eq!(requests(&table), [("ann".to_owned(), 1), ("busy".to_owned(), 50), ("faulty".to_owned(), 40)]);
        assert_eq!(Arc::strong_count(&quiet), 2, "an open connection stays in the table");
    }

    #[test]
    fn clients_with_ever_new_ids_do_not_fill_the_table() {
        let table = ClientTable::default();
        (0..2 * UNCONNECTED_MAX).for_each(|number| drop(connect(&table, "ann", &number.to_string(), 1)));
        assert_eq!(requests(&table).iter().map(|(_, count)| count).sum::<u64>(), 2 * UNCONNECTED_MAX as u64);
        assert_eq!(lock(&table.table).clients.len(), 2);
    }
}
