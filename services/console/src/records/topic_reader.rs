//! Fetches ranges of a topic as the visitor, and has a decoder sift their records.

use std::cell::RefCell;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use thalweg_client::driver::{Client, Fetched};
use thalweg_client::metadata::Topic;
use thalweg_client::offsets::Moment;
use thalweg_client::{Brokers as _, To, check, topic_name};
use thalweg_model::security::acl::Operation;
use thalweg_protocol::messages::FetchRequest;
use thalweg_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use thalweg_service::Caller;
use tokio::sync::OwnedSemaphorePermit;

use super::catalog::Catalog;
use super::lens::DisplayRules;
use super::masks::Masks;
use super::query::Query;
use super::search::Search;
use super::sift::{FETCH_VERSION, Keep, Read, Sift, Sifted, Span, View};
use crate::Console;
use crate::clients::Purpose;
use crate::limits::{FETCH_BYTES, FETCH_PLACE_BYTES, FETCH_PLACES};
use crate::login::Pass;
use crate::problem::{Problem, Result};
use crate::visit::{On, Visit};

const ELECTION_WAIT: Duration = Duration::from_millis(500);

pub(super) struct TopicReader {
    console: Rc<Console>,
    pub(super) client: Client,
    /// With only the selected partitions.
    pub(super) topic: Topic,
    pub(super) extents: Vec<Extent>,
    caller: Caller,
    pub(super) pass: Pass,
    rules: DisplayRules,
    search: Option<Search>,
    catalog: RefCell<Catalog>,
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

/// A range of one partition to read.
pub(super) struct Want {
    /// An index into the extents.
    pub(super) slot: usize,
    pub(super) offsets: Range<i64>,
    pub(super) bytes_max: usize,
}

/// Reads ranges. [`super::merge`] is tested with another one.
pub(super) trait Fetch<T> {
    /// The wants have one leader, and all lie before or all after their stable offsets. The first one makes progress,
    /// unless its node throttles. An error is the reason that a partition cannot be read.
    async fn round(&self, wants: &[Want], keep: Keep) -> Vec<Result<Read<T>, String>>;
}

impl TopicReader {
    pub(super) async fn open(visit: &Visit, name: &str, query: &Query) -> Result<Self> {
        let (console, known) = (Rc::clone(&visit.console), visit.topic(name)?);
        visit.require(Operation::Read, On::Topic(name))?;
        let mut client = console.clients.of(&console.broker, &visit.caller, Purpose::Records);
        let mut topic = client.topic(name).await?;
        thalweg_admin::scope::check_partitions(&topic, &query.partitions)?;
        let partitions = topic.partitions.len();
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
        let rules = DisplayRules {
            topic: name.to_owned(),
            partitions,
            masks: Masks::of(visit, name),
            appearance: query.appearance,
        };
        let batch_bytes_max =
            known.configs.get("max.message.bytes").and_then(|bytes| bytes.parse().ok()).unwrap_or(0_usize);
        let places = (batch_bytes_max.div_ceil(FETCH_PLACE_BYTES) as u32).clamp(1, FETCH_PLACES);
        Ok(Self {
            extents: extents.collect(),
            caller: visit.caller.clone(),
            pass: visit.pass.clone(),
            search: query.search.clone(),
            catalog: RefCell::default(),
            console,
            client,
            topic,
            rules,
            places,
        })
    }

    pub(super) fn has_masks(&self) -> bool {
        !self.rules.masks.is_empty()
    }

    /// Fetches name the topic, so they would go on in its successor.
    pub(super) fn check_same_topic(&self) -> Result<()> {
        let name = &self.topic.name;
        match self.console.broker.host().image().topic(name) {
            Some(topic) if topic.id == self.topic.id => Ok(()),
            _ => Err(Problem::missing(format!("Topic `{name}` was deleted meanwhile."))),
        }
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

    pub(super) async fn find_stable_offsets(&mut self) -> Result<()> {
        let stables = self.client.offsets(&self.topic, Moment::Latest { read_committed: true }).await?;
        for extent in &mut self.extents {
            extent.stable = stables.get(extent.partition).map_or(extent.stable, |stable| stable.max(extent.stable));
        }
        Ok(())
    }

    pub(super) const fn viewing<'a, V>(&'a self, view: &'a V) -> Viewing<'a, V> {
        Viewing { reader: self, view }
    }

    async fn fetch(&self, wants: &[(&Want, &Extent)]) -> thalweg_client::Result<BudgetedResponse> {
        let connection =
            self.client.connection(To::Node(wants.first().map_or(-1, |(_, extent)| extent.leader))).await?;
        // A throttled visitor must not hold a place.
        tokio::time::sleep(connection.throttled_for()).await;
        let place = Arc::clone(&self.console.budgets.fetches).acquire_many_owned(self.places).await;

        let response = connection.fetch(&self.request(wants), FETCH_VERSION).await?;
        check("cannot fetch", response.view()?.error_code)?;
        Ok(BudgetedResponse { response, _place: place.ok() })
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

/// A response, which counts against the budget until its decoder is done.
struct BudgetedResponse {
    response: Fetched,
    _place: Option<OwnedSemaphorePermit>,
}

impl AsRef<[u8]> for BudgetedResponse {
    fn as_ref(&self) -> &[u8] {
        self.response.frame()
    }
}

pub(super) struct Viewing<'a, V> {
    reader: &'a TopicReader,
    view: &'a V,
}

impl<V: View> Fetch<V::Item> for Viewing<'_, V> {
    async fn round(&self, wants: &[Want], keep: Keep) -> Vec<Result<Read<V::Item>, String>> {
        self.read(wants, keep).await.unwrap_or_else(|reason| wants.iter().map(|_| Err(reason.clone())).collect())
    }
}

impl<V: View> Viewing<'_, V> {
    async fn read(&self, wants: &[Want], keep: Keep) -> Result<Vec<Result<Read<V::Item>, String>>, String> {
        let TopicReader { console, caller, extents, rules, search, .. } = self.reader;
        let wants: Vec<_> = wants.iter().filter_map(|want| Some((want, extents.get(want.slot)?))).collect();
        let fetched = Bytes::from_owner(self.reader.fetch(&wants).await.map_err(|error| error.to_string())?);
        let span = |(want, extent): &(&Want, &Extent)| Span {
            partition: extent.partition,
            offsets: want.offsets.clone(),
            stable: extent.stable,
        };

        let mut catalog = self.reader.catalog.take();
        catalog.thin_out();
        // Each turn adds to the catalog, which has an answer for every id once it is full.
        loop {
            let job = Sift {
                look: rules.clone(),
                catalog: catalog.clone(),
                search: search.clone(),
                spans: wants.iter().map(span).collect(),
                keep,
                view: self.view.clone(),
            };
            let sifted = console.decode(job, fetched.clone(), catalog.sources.clone()).await;
            match sifted.map_err(|failure| format!("a record is not decoded, because {failure}"))? {
                Sifted::Reads(reads) => {
                    self.reader.catalog.replace(catalog);
                    return Ok(reads);
                }
                Sifted::Lacks(schemas) => {
                    let registry = console.registry().map_err(|problem| problem.message)?;
                    for wanted in schemas {
                        catalog.look_up(registry, caller, &rules.topic, wanted).await;
                    }
                }
            }
        }
    }
}
