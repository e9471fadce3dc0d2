//! Fetches ranges of a topic as the visitor, and sifts their records on a worker.

use std::collections::VecDeque;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use thalweg_client::driver::Client;
use thalweg_client::fetch::{Reading, Visit as Verdict};
use thalweg_client::metadata::Topic;
use thalweg_client::offsets::Moment;
use thalweg_client::{Brokers as _, To, check, error_name, topic_name};
use thalweg_model::security::acl::Operation;
use thalweg_protocol::FetchedPartition;
use thalweg_protocol::messages::FetchRequest;
use thalweg_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use thalweg_protocol::records::RecordRefs;

use super::filter::Filter;
use super::lens::{Fate, Lens, Seen};
use super::query::{Appearance, Query};
use crate::Console;
use crate::clients::Purpose;
use crate::limits::{BATCH_BYTES_MAX, FETCH_BYTES, FETCH_PLACE_BYTES, FETCH_PLACES};
use crate::problem::Result;
use crate::visit::{On, Visit};

/// Nodes serve it from the first release on, and it needs no session.
const FETCH_VERSION: i16 = 12;
const ELECTION_WAIT: Duration = Duration::from_millis(500);
/// A round ends after the batch that exceeds this, decompressed.
const SIFTED_BYTES_MAX: usize = 4 << 20;
/// It also ends after the match that exceeds this: decoded records can be far larger than stored ones.
const MADE_BYTES_MAX: usize = 8 << 20;

pub(super) struct Source {
    console: Rc<Console>,
    pub(super) client: Client,
    /// With only the selected partitions.
    pub(super) topic: Topic,
    pub(super) extents: Vec<Extent>,
    sieve: Arc<Sieve>,
    places: u32,
}

pub(super) struct Extent {
    pub(super) partition: i32,
    pub(super) leader: i32,
    pub(super) start: i64,
    /// The first offset of the oldest open transaction, or the end.
    pub(super) stable: i64,
    pub(super) end: i64,
    /// The reason that the offsets are unknown.
    pub(super) failure: Option<String>,
}

struct Sieve {
    lens: Lens,
    filter: Option<Filter>,
}

/// A range of one partition to read.
pub(super) struct Want {
    /// An index into the extents.
    pub(super) lane: usize,
    pub(super) offsets: Range<i64>,
    pub(super) bytes_max: usize,
}

/// The matches of a round to keep, for each partition.
#[derive(Clone, Copy)]
pub(super) enum Keep {
    First(usize),
    Last(usize),
}

pub(super) struct Match<T> {
    pub(super) offset: i64,
    pub(super) timestamp_ms: i64,
    pub(super) item: T,
}

/// The outcome of a [`Want`].
pub(super) struct Read<T> {
    /// The first offset that was not read. It has not moved if the response had no room for the partition.
    pub(super) next: i64,
    pub(super) matches: VecDeque<Match<T>>,
    /// Earlier matches were dropped for [`Keep::Last`].
    pub(super) is_cut: bool,
    /// The timestamps of the first and the last record that was read.
    pub(super) times_ms: Option<(i64, i64)>,
    pub(super) records: usize,
    /// Of the batches, as they are stored.
    pub(super) bytes: usize,
}

pub(super) type Make<T> = Arc<dyn Fn(&Seen<'_>) -> T + Send + Sync>;

/// Reads ranges. [`super::merge`] is tested with another one.
pub(super) trait Fetch<T> {
    /// The wants have one leader, and all lie before or all after their stable offsets. The first one makes progress,
    /// unless its node throttles. An error is the reason that a partition cannot be read.
    async fn round(&self, wants: &[Want], keep: Keep) -> Vec<Result<Read<T>, String>>;
}

impl Source {
    pub(super) async fn open(visit: &Visit, name: &str, query: &mut Query) -> Result<Self> {
        let (console, known) = (Rc::clone(&visit.console), visit.topic(name)?);
        visit.require(Operation::Read, On::Topic(name))?;
        let mut client = console.clients.of(&console.broker, &visit.caller, Purpose::Records);
        let mut topic = client.topic(name).await?;
        thalweg_admin::scope::check_partitions(&topic, &query.partitions)?;
        topic.partitions.retain(|it| query.partitions.is_empty() || query.partitions.contains(&it.index));
        let starts = client.offsets(&topic, Moment::Earliest).await?;
        let stables = client.offsets(&topic, Moment::Latest { read_committed: true }).await?;
        let ends = client.offsets(&topic, Moment::Latest { read_committed: false }).await?;
        let extents = topic.partitions.iter().map(|it| {
            let found = starts.get(it.index).and_then(|start| Ok([start, stables.get(it.index)?, ends.get(it.index)?]));
            let failure = found
                .as_ref()
                .err()
                .map(|error| error.code().map_or_else(|| error.to_string(), |code| code.name().to_owned()));
            let [start, stable, end] = found.unwrap_or_default();
            Extent {
                partition: it.index,
                leader: it.leader.unwrap_or(-1),
                start,
                stable: stable.max(start),
                end: end.max(start),
                failure,
            }
        });
        let masked = console.settings.masked_fields(name);
        let decodes = query.appearance == Appearance::Decoded || !masked.is_empty();
        let lens = Lens::new(name, masked, decodes.then(|| (console.broker.clone(), visit.caller.clone())));
        let batch_bytes_max =
            known.configs.get("max.message.bytes").and_then(|bytes| bytes.parse().ok()).unwrap_or(0_usize);
        let places = (batch_bytes_max.div_ceil(FETCH_PLACE_BYTES) as u32).clamp(1, FETCH_PLACES);
        let (extents, sieve) = (extents.collect(), Arc::new(Sieve { lens, filter: query.filter.take() }));
        Ok(Self { console, client, topic, extents, sieve, places })
    }

    pub(super) fn has_masks(&self) -> bool {
        self.sieve.lens.has_masks()
    }

    /// After a failure. The leaders stay as they are if the metadata cannot be had.
    pub(super) async fn find_leaders(&mut self) {
        tokio::time::sleep(ELECTION_WAIT).await;
        let Ok(topic) = self.client.topic(&self.topic.name).await else { return };
        for extent in self.extents.iter_mut().filter(|_| topic.id == self.topic.id) {
            let found = topic.partitions.iter().find(|it| it.index == extent.partition);
            extent.leader = found.and_then(|it| it.leader).unwrap_or(extent.leader);
        }
    }

    /// `make` turns each match into what the caller keeps.
    pub(super) fn making<T>(&self, make: Make<T>) -> Making<'_, T> {
        Making { source: self, make, weigh: |_| 0 }
    }

    fn request(&self, wants: &[(&Want, &Extent)]) -> FetchRequest {
        let partitions = wants.iter().map(|(want, extent)| {
            FetchPartition::default()
                .with_partition(extent.partition)
                .with_fetch_offset(want.offsets.start)
                .with_partition_max_bytes(want.bytes_max.min(FETCH_BYTES) as i32)
        });
        let topic =
            FetchTopic::default().with_topic(topic_name(&self.topic.name)).with_partitions(partitions.collect());
        // Only read_committed names the aborted transactions, and it ends at the stable offset.
        let is_decided = wants.first().is_some_and(|(want, extent)| want.offsets.start < extent.stable);
        FetchRequest::default()
            .with_max_bytes(FETCH_BYTES as i32)
            .with_isolation_level(is_decided.into())
            .with_topics(vec![topic])
    }
}

pub(super) struct Making<'a, T> {
    source: &'a Source,
    make: Make<T>,
    weigh: fn(&T) -> usize,
}

impl<T> Making<'_, T> {
    /// For items whose size has no limit of its own.
    pub(super) fn weighing(self, weigh: fn(&T) -> usize) -> Self {
        Self { weigh, ..self }
    }
}

impl<T: Send + 'static> Fetch<T> for Making<'_, T> {
    async fn round(&self, wants: &[Want], keep: Keep) -> Vec<Result<Read<T>, String>> {
        self.fetch(wants, keep).await.unwrap_or_else(|error| wants.iter().map(|_| Err(error.to_string())).collect())
    }
}

impl<T: Send + 'static> Making<'_, T> {
    async fn fetch(&self, wants: &[Want], keep: Keep) -> thalweg_client::Result<Vec<Result<Read<T>, String>>> {
        let Source { console, client, extents, sieve, places, .. } = self.source;
        let wants: Vec<_> = wants.iter().filter_map(|want| Some((want, extents.get(want.lane)?))).collect();
        let connection = client.connection(To::Node(wants.first().map_or(-1, |(_, extent)| extent.leader))).await?;
        // A throttled visitor must not hold a place.
        tokio::time::sleep(connection.throttled_for()).await;
        let place = Arc::clone(&console.budgets.fetches).acquire_many_owned(*places).await;
        let fetched = connection.fetch(&self.source.request(&wants), FETCH_VERSION).await?;
        let ranges: Vec<_> = wants.iter().map(|(want, it)| (it.partition, want.offsets.clone(), it.stable)).collect();
        let (sieve, make, weigh) = (Arc::clone(sieve), Arc::clone(&self.make), self.weigh);
        let sift = move || {
            let (view, mut room, _place) = (fetched.view()?, SIFTED_BYTES_MAX, place);
            check("cannot fetch", view.error_code)?;
            let partitions: Vec<_> = view.partitions().flatten().collect();
            let reads = ranges.into_iter().map(|(index, offsets, stable)| {
                match partitions.iter().find(|it| it.index.0 == index) {
                    Some(partition) => {
                        let (make, room) = (&*make, &mut room);
                        Sifting { sieve: &sieve, make, weigh, made_bytes: 0, keep, stable, room }
                            .sift(partition, offsets)
                    }
                    None => Ok(Read::at(offsets.start)),
                }
            });
            Ok(reads.collect())
        };
        console.workers.run(sift).await
    }
}

impl<T> Read<T> {
    pub(super) const fn at(next: i64) -> Self {
        Self { next, matches: VecDeque::new(), is_cut: false, times_ms: None, records: 0, bytes: 0 }
    }
}

struct Sifting<'a, T> {
    sieve: &'a Sieve,
    make: &'a dyn Fn(&Seen<'_>) -> T,
    weigh: fn(&T) -> usize,
    made_bytes: usize,
    keep: Keep,
    stable: i64,
    /// The decompressed bytes that are left for this round.
    room: &'a mut usize,
}

impl<T> Sifting<'_, T> {
    fn sift(mut self, partition: &FetchedPartition<'_>, offsets: Range<i64>) -> Result<Read<T>, String> {
        // Retention has overtaken the search.
        if partition.log_start_offset.0 > offsets.start {
            return Ok(Read::at(partition.log_start_offset.0.min(offsets.end)));
        }
        if let Some(error) = error_name(partition.error_code) {
            return Err(error);
        }
        let (mut read, mut stop) = (Read::at(offsets.start), None);
        let after = Reading::new(true).batches(partition, offsets.start, |batch, is_aborted| {
            if batch.header.base_offset.0 >= offsets.end {
                stop = Some(offsets.end);
            }
            if stop.is_some() || *self.room == 0 {
                return Ok(Verdict::Leave);
            }
            let body = batch.decompressed(BATCH_BYTES_MAX)?;
            (*self.room, read.bytes) = (self.room.saturating_sub(body.len()), read.bytes + batch.bytes.len());
            let fate = match (
                is_aborted,
                batch.header.attributes.is_transactional() && batch.header.base_offset.0 >= self.stable,
            ) {
                (true, _) => Fate::Aborted,
                (_, true) => Fate::Undecided,
                _ => Fate::Committed,
            };
            let mut matches = VecDeque::new();
            for record in RecordRefs::new(&batch.header, &body) {
                let seen = Seen::new(&self.sieve.lens, partition.index.0, &batch.header, record?, fate);
                read.records += 1;
                if stop.is_none() && offsets.contains(&seen.offset()) {
                    stop = self.consider(seen, &mut matches, &mut read);
                }
            }
            self.keep(matches, &mut read);
            Ok(Verdict::Next)
        });
        let after = after.map_err(|error| error.to_string())?;
        read.next = stop.or(after).unwrap_or(offsets.start).clamp(offsets.start, offsets.end);
        Ok(read)
    }

    /// Returns the offset to stop at, if there are enough matches.
    fn consider<'r>(&mut self, seen: Seen<'r>, matches: &mut VecDeque<Seen<'r>>, read: &mut Read<T>) -> Option<i64> {
        let (time, after) = (seen.timestamp_ms, seen.offset() + 1);
        read.times_ms = Some((read.times_ms.map_or(time, |(first, _)| first), time));
        if self.sieve.filter.as_ref().is_some_and(|filter| !filter.matches(&seen)) {
            return None;
        }
        match self.keep {
            Keep::First(most) => {
                self.keep([seen], read);
                self.made_bytes += read.matches.back().map_or(0, |made| (self.weigh)(&made.item));
                (read.matches.len() >= most || self.made_bytes >= MADE_BYTES_MAX).then_some(after)
            }
            // They are made after the batch, because most are dropped again.
            Keep::Last(most) => {
                matches.push_back(seen.slim());
                read.is_cut |= matches.len() > most && matches.pop_front().is_some();
                None
            }
        }
    }

    fn keep<'r>(&self, matches: impl IntoIterator<Item = Seen<'r>>, read: &mut Read<T>) {
        for seen in matches {
            read.matches.push_back(Match {
                offset: seen.offset(),
                timestamp_ms: seen.timestamp_ms,
                item: (self.make)(&seen),
            });
            read.is_cut |= matches!(self.keep, Keep::Last(most) if read.matches.len() > most)
                && read.matches.pop_front().is_some();
        }
    }
}
