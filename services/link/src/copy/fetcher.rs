//! Fetchers: each fetches some partitions from one broker of the source, with one request in flight.
//!
//! Over a long distance a record could wait a whole round trip for the next request. A fetcher that keeps up therefore
//! sends an echo half-way: a second fetch on another connection, for the partitions that have just had records.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::join;
use thalweg_client::metadata;
use thalweg_client::offsets::Moment;
use thalweg_raft_types::{GroupId, Limit};
use thalweg_service::tasks::{Task, unless};
use tokio::sync::Notify;

use super::Copier;
use super::follow::Stream;
use crate::limits::{
    ECHO_BYTES_MAX, ECHO_ROUND_TRIP_MIN, FETCH_BYTES, FETCH_WAIT, LARGE_FETCH_BYTES, PAUSED_LAG_INTERVAL,
};
use crate::share::{Meter, fetcher_of};
use crate::{FetchConnection, Site, SourceCluster as _};

/// By the source's broker, and a number.
pub(super) type Fetchers = RefCell<BTreeMap<(i32, u64), (Rc<Riders>, Task)>>;

/// The partitions of a fetcher.
#[derive(Default)]
pub(super) struct Riders {
    /// By Raft group.
    streams: RefCell<BTreeMap<u64, Rc<Stream>>>,
    joined: Notify,
    /// The time for the next echo, and its partitions.
    echo: RefCell<Option<(Instant, Vec<Rc<Stream>>)>>,
    echo_due: Notify,
}

/// A node's limit on a link's fetches, as one thread sees it.
pub(super) struct Budget {
    pub(super) meter: Arc<Meter>,
    bytes_per_second: Cell<Option<u64>>,
}

impl Budget {
    pub(super) const fn new(meter: Arc<Meter>) -> Self {
        Self { meter, bytes_per_second: Cell::new(None) }
    }

    /// A node gets the part of the link's bandwidth that it has of its partitions.
    pub(super) fn set_share(&self, bandwidth: Option<u64>, led: usize, partitions: usize) {
        let share = |rate: u64| (u128::from(rate) * led as u128 / partitions.max(1) as u128).max(1) as u64;
        self.bytes_per_second.set(bandwidth.map(share));
    }

    fn fetch_bytes(&self, is_large: bool) -> usize {
        let most = if is_large { LARGE_FETCH_BYTES } else { FETCH_BYTES };
        self.bytes_per_second.get().map_or(most, |rate| most.min((rate / 16) as usize + 1))
    }

    /// Returns the time to wait before the next fetch.
    fn spend(&self, bytes: usize, now: Instant) -> Duration {
        let Some(rate) = self.bytes_per_second.get().filter(|_| bytes > 0) else { return Duration::ZERO };
        self.meter.spend(bytes, rate, now)
    }
}

impl<S: Site> Copier<S> {
    pub(super) fn join_fetcher(self: &Rc<Self>, broker: i32, stream: &Rc<Stream>) {
        let mut fetchers = self.fetchers.borrow_mut();
        let fetcher = fetcher_of(GroupId(stream.group()));
        Limit::Lanes.count_if(|| fetchers.contains_key(&(broker, fetcher)));
        let (riders, _) = fetchers.entry((broker, fetcher)).or_insert_with(|| {
            let (riders, copier) = (Rc::<Riders>::default(), Rc::clone(self));
            let own = Rc::clone(&riders);
            let run = async move {
                // Two connections take turns, because one that is late could never regain its place in the round.
                let echoes = join(copier.run_echo(broker, &own), copier.run_echo(broker, &own));
                join(copier.run_fetcher(broker, &own), echoes).await;
            };
            (riders, Task::spawn(&self.run.site, run))
        });
        riders.streams.borrow_mut().insert(stream.group(), Rc::clone(stream));
        riders.joined.notify_one();
    }

    async fn run_fetcher(&self, broker: i32, riders: &Riders) {
        let (site, mut connection) = (&self.run.site, self.run.source.fetch_connection(broker));
        let (mut large, mut active) = (None, Vec::new());
        loop {
            riders.streams.borrow_mut().retain(|_, stream| stream.is_fetching());
            let streams: Vec<_> = riders.streams.borrow().values().cloned().collect();
            if streams.is_empty() {
                (connection, large) = (self.run.source.fetch_connection(broker), None);
                riders.joined.notified().await;
                continue;
            }
            for stream in &streams {
                stream.await_drained().await;
            }
            if !active.is_empty() && connection.round_trip() >= ECHO_ROUND_TRIP_MIN {
                riders.echo.replace(Some((site.now() + connection.round_trip() / 2, active)));
                riders.echo_due.notify_one();
            }
            let max_bytes = self.budget.fetch_bytes(large.is_some());
            let (bytes, with_records) = self.fetch(&mut connection, &streams, max_bytes, FETCH_WAIT).await;
            large = (bytes > FETCH_BYTES / 2).then(|| large.or_else(|| self.share.large())).flatten();
            let keeps_up = bytes < ECHO_BYTES_MAX && self.run.link.spec.bandwidth.is_none();
            active = if keeps_up { with_records } else { Vec::new() };
            let wait = self.budget.spend(bytes, site.now());
            if !wait.is_zero() {
                self.pause(&streams, wait).await;
            }
        }
    }

    /// A low bandwidth can pause a fetcher for minutes. Its lag must still follow the source.
    async fn pause(&self, streams: &[Rc<Stream>], wait: Duration) {
        let site = &self.run.site;
        let watch = async {
            loop {
                site.sleep(PAUSED_LAG_INTERVAL).await;
                self.look_at_ends(streams).await;
            }
        };
        unless(site.sleep(wait), watch).await;
    }

    async fn look_at_ends(&self, streams: &[Rc<Stream>]) {
        let mut by_topic = BTreeMap::<String, (metadata::Topic, Vec<&Stream>)>::new();
        for stream in streams.iter().filter(|stream| stream.is_fetching()) {
            let Ok(mut source) = stream.source(self) else { continue };
            let partitions = std::mem::take(&mut source.partitions);
            let (topic, of_topic) = by_topic.entry(source.name.clone()).or_insert((source, Vec::new()));
            topic.partitions.extend(partitions);
            of_topic.push(stream);
        }
        let (topics, streams): (Vec<_>, Vec<_>) = by_topic.into_values().unzip();

        let Ok(ends) = self.run.source.bounds(&topics, Moment::Latest { read_committed: false }).await else { return };
        let now = self.run.site.now();
        for (stream, end) in streams.concat().into_iter().zip(ends.concat()) {
            if let Some(end) = end {
                self.run.note_heard();
                stream.note_source_end(end, now);
            }
        }
    }

    async fn run_echo(&self, broker: i32, riders: &Riders) {
        let (site, mut connection) = (&self.run.site, self.run.source.fetch_connection(broker));
        loop {
            riders.echo_due.notified().await;
            let Some((due, streams)) = riders.echo.take() else { continue };
            site.sleep(due.saturating_duration_since(site.now())).await;
            self.fetch(&mut connection, &streams, FETCH_BYTES, Duration::ZERO).await;
        }
    }

    /// Returns the size of the response, and the streams that it had records for.
    async fn fetch(
        &self,
        connection: &mut impl FetchConnection,
        streams: &[Rc<Stream>],
        max_bytes: usize,
        wait: Duration,
    ) -> (usize, Vec<Rc<Stream>>) {
        let wanted: Vec<_> = streams.iter().map(|stream| stream.wanted()).collect();
        let fetched = match connection.fetch(&wanted, max_bytes, wait).await {
            Ok(fetched) => fetched,
            Err(error) => {
                let reason = error.to_string();
                streams.iter().for_each(|stream| stream.fail(&reason));
                return (0, Vec::new());
            }
        };
        self.run.note_heard();
        let (now, mut parts) = (self.run.site.now(), vec![None; streams.len()]);
        for part in &fetched {
            parts.get_mut(part.at).into_iter().for_each(|slot| *slot = Some(part));
        }
        let mut with_records = Vec::new();
        let date_ms = self.run.site.date_ms();
        for ((stream, wanted), part) in streams.iter().zip(&wanted).zip(parts) {
            stream.deliver(wanted.offset, part, now, date_ms);
            with_records.extend(part.filter(|part| !part.records.is_empty()).map(|_| Rc::clone(stream)));
        }
        let bytes: usize = fetched.iter().map(|part| part.records.len()).sum();
        self.budget.meter.count(bytes);
        (bytes, with_records)
    }
}
