//! A connection for fetches, with a session that follows the wanted partitions (KIP-227).

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use thalweg_client::driver::Connection;
use thalweg_client::fetch::{self, FetchLimits, FetchedTopic, Session};
use thalweg_client::{check, metadata};
use thalweg_protocol::ErrorCode;
use thalweg_protocol::messages::TopicName;
use uuid::Uuid;

use super::kafka::Kafka;
use crate::limits::LARGE_FETCH_BYTES;
use crate::{Error, FetchConnection, Fetched, Result, Wanted};

pub(crate) struct KafkaFetchConnection {
    cluster: Kafka,
    broker: i32,
    open: Option<Open>,
    round_trip: Duration,
}

struct Open {
    connection: Connection,
    session: Session,
    version: i16,
    /// The places of the session's topics.
    topics: HashMap<(TopicName, Uuid), usize>,
    /// The slot, the offset and the epoch that the session has for each partition.
    slots: HashMap<(usize, i32), (usize, i64, Option<i32>)>,
}

impl KafkaFetchConnection {
    pub(super) const fn new(cluster: Kafka, broker: i32) -> Self {
        Self { cluster, broker, open: None, round_trip: Duration::ZERO }
    }

    async fn connect(&mut self) -> Result<Open> {
        let connection = self.cluster.client().await?.open(self.broker).await?;
        self.round_trip = Duration::MAX;
        for _ in 0..2 {
            let began = Instant::now();
            let response = connection.call(&metadata::request(Some(&[]))).await?;
            self.round_trip = self.round_trip.min(began.elapsed());
            self.cluster.check_cluster(response.cluster_id.as_deref())?;
        }
        let (topics, slots) = Default::default();
        Ok(Open { connection, session: Session::new(Arc::new([])), version: 0, topics, slots })
    }
}

impl Open {
    /// Returns the position in `wanted` of each slot.
    fn follow(&mut self, wanted: &[Wanted<'_>]) -> Result<HashMap<usize, usize>> {
        let key = |topic: &FetchedTopic| (topic.name.clone(), topic.id);
        if wanted.iter().any(|it| !self.topics.contains_key(&key(it.topic))) {
            let mut topics: Vec<FetchedTopic> = Vec::new();
            self.topics.clear();
            for it in wanted {
                self.topics.entry(key(it.topic)).or_insert_with(|| (topics.len(), topics.push(it.topic.clone())).0);
            }
            self.version = fetch::version(self.connection.versions(), topics.iter().all(|it| !it.id.is_nil()))?;
            self.session = self.session.replaced(topics.into());
            self.slots.clear();
        }
        let mut places = HashMap::with_capacity(wanted.len());
        for (at, it) in wanted.iter().enumerate() {
            let topic = self.topics.get(&key(it.topic)).copied().unwrap_or_default();
            let slot = match self.slots.get(&(topic, it.partition)) {
                Some(&(slot, offset, epoch)) if (offset, epoch) == (it.offset, it.leader_epoch) => slot,
                _ => {
                    let slot = self.session.add(topic, it.partition, it.offset);
                    self.session.expect_leader_epoch(slot, it.leader_epoch);
                    self.slots.insert((topic, it.partition), (slot, it.offset, it.leader_epoch));
                    slot
                }
            };
            places.insert(slot, at);
        }
        if self.slots.len() > places.len() {
            for (_, (slot, ..)) in self.slots.extract_if(|_, (slot, ..)| !places.contains_key(slot)) {
                self.session.remove(slot);
            }
        }
        Ok(places)
    }

    /// `None` if the broker has dropped the session.
    async fn fetch(&mut self, places: &HashMap<usize, usize>, limits: &FetchLimits) -> Result<Option<Vec<Fetched>>> {
        let response = self.connection.fetch(&self.session.request(self.version, limits), self.version).await?;
        let view = response.view()?;
        self.session.answered(view.error_code, view.session_id);
        let session_errors = [
            ErrorCode::FetchSessionIdNotFound,
            ErrorCode::InvalidFetchSessionEpoch,
            ErrorCode::FetchSessionTopicIdError,
        ];
        if session_errors.iter().any(|code| code.code() == view.error_code) {
            return Ok(None);
        }
        check("cannot fetch", view.error_code)?;
        let mut fetched = Vec::new();
        for part in view.partitions() {
            let part =
                part.map_err(|error| Error::Unavailable(format!("the source's response is malformed: {error}")))?;
            let Some(at) = self.session.find(part.topic, part.index).and_then(|slot| places.get(&slot)) else {
                continue;
            };
            fetched.push(Fetched {
                at: *at,
                error_code: part.error_code,
                log_start: part.log_start_offset.0,
                high_watermark: part.high_watermark.0,
                records: response.share(part.records),
            });
        }
        Ok(Some(fetched))
    }
}

impl FetchConnection for KafkaFetchConnection {
    async fn fetch(&mut self, wanted: &[Wanted<'_>], max_bytes: usize, wait: Duration) -> Result<Vec<Fetched>> {
        let mut open = match self.open.take().filter(|open| !open.connection.is_closed()) {
            Some(open) => open,
            None => self.connect().await?,
        };
        let limits = FetchLimits {
            wait_ms: wait.as_millis() as i32,
            min_bytes: 1,
            max_bytes: max_bytes as i32,
            partition_max_bytes: LARGE_FETCH_BYTES as i32,
            read_committed: false,
        };
        let places = open.follow(wanted)?;
        let fetched = match open.fetch(&places, &limits).await? {
            Some(fetched) => fetched,
            None => open.fetch(&places, &limits).await?.ok_or_else(Error::unexpected_reply)?,
        };
        self.open = Some(open);
        Ok(fetched)
    }

    fn round_trip(&self) -> Duration {
        if self.open.is_some() { self.round_trip } else { Duration::ZERO }
    }
}
