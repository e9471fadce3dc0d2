//! The tables' site in `thalwegd`.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Deref;
use std::rc::Rc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use thalweg_client::driver::Client;
use thalweg_client::fetch::{self, FetchedTopic, Reading, Visit};
use thalweg_client::offsets::{self, Moment};
use thalweg_client::{To, check, topic_name};
use thalweg_decoder::{Failure, Job, SchemaSource};
use thalweg_messages::table::SCHEMA_USER;
use thalweg_model::metadata::Table;
use thalweg_model::security::Principal;
use thalweg_protocol::messages::FetchRequest;
use thalweg_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use thalweg_protocol::{ErrorCode, PartitionIndex};
use thalweg_schema::wire::SchemaKey;
use thalweg_service::cluster::{self, Cluster as _, LocalCluster};
use thalweg_service::files::Files;
use thalweg_service::schemas::{Answer, Refusal, Schemas};
use thalweg_service::workers::Workers;
use thalweg_service::{Broker, Caller};

use super::{NAME, Neighbours};
use crate::{Error, Fetch, Page, Result, Site};

/// A fetch may wait for the remote store.
const FETCH_TIMEOUT: Duration = Duration::from_secs(60);
const FETCH_WAIT_MS: i32 = 500;
/// The time for which a fetch is repeated, as during an election.
const FETCH_PATIENCE: Duration = Duration::from_secs(20);
const FETCH_RETRY_INTERVAL: Duration = Duration::from_millis(200);
const FORBIDDEN: u16 = 403;
const NOT_FOUND: u16 = 404;

#[derive(Clone)]
pub(super) struct Local(Rc<Shared>);

struct Shared {
    broker: Broker,
    neighbours: Neighbours,
    cluster: LocalCluster,
    /// A connection answers in order, so fetches have their own.
    fetching: Client,
    workers: Workers,
    /// By URL.
    places: RefCell<BTreeMap<String, Rc<dyn Files>>>,
}

impl Local {
    pub(super) fn new(broker: Broker, neighbours: Neighbours) -> Self {
        Self(Rc::new(Shared {
            neighbours,
            cluster: LocalCluster::new(NAME, broker.clone()),
            fetching: broker.own_client(NAME, FETCH_TIMEOUT),
            workers: Workers::new(broker.host().decoders().tables.size()),
            places: RefCell::default(),
            broker,
        }))
    }

    async fn fetch_once(&self, fetch: Fetch) -> cluster::Result<Page> {
        let unavailable = |why: &str| cluster::Error::Unavailable(why.to_owned());
        let image = self.image();
        let topic = image.topic_by_id(fetch.topic_id).ok_or(cluster::Error::Invalid("it was deleted".to_owned()))?;
        let leader = topic.partition(PartitionIndex(fetch.partition)).and_then(|info| info.leadership.leader().node);
        let leader = leader.ok_or_else(|| unavailable("it has no leader"))?.0;

        let connection = self.0.fetching.connection(To::Node(leader)).await?;
        let fetched = connection.fetch(&request(fetch), fetch::version(connection.versions(), true)?).await?;
        let view = fetched.view()?;
        check("its leader refuses", view.error_code)?;
        let partition = view.partitions().next().and_then(Result::ok).ok_or_else(cluster::Error::unexpected_reply)?;

        if partition.error_code == ErrorCode::OffsetOutOfRange.code() {
            let named = [FetchedTopic { name: topic_name(&topic.name), id: topic.id }];
            let place = (0, fetch.partition);
            let starts =
                offsets::on_leader(&mut self.0.fetching.clone(), leader, &named, &[place], Moment::Earliest).await?;
            let start = starts.into_iter().find_map(|(_, start)| start.ok()).filter(|start| *start > fetch.offset);
            return Ok(Page { log_start: start.ok_or_else(|| unavailable("it ends before that"))?, ..Page::default() });
        }
        check("its leader refuses", partition.error_code)?;

        let first_aborted = partition.aborted.map(|(_, first)| first.0).min();
        let mut page = Page { records: fetched.share(partition.records), first_aborted, ..Page::default() };
        let next = Reading::new(fetch.is_committed).batches(&partition, fetch.offset, |batch, is_aborted| {
            page.aborted.extend(is_aborted.then_some(batch.header.base_offset.0));
            Ok(Visit::Next)
        })?;
        next.map(|_| page).ok_or_else(|| unavailable("its leader has no records there"))
    }

    /// `None` if the registry lacks what was asked for, or withholds it.
    async fn ask_registry<T>(&self, ask: impl FnOnce(&dyn Schemas, Caller) -> Answer<T>) -> Result<Option<T>> {
        let registry =
            self.0.broker.host().schemas().ok_or_else(|| Error::Registry("it has not started".to_owned()))?;
        match ask(registry, Caller::service(NAME)).await {
            Ok(answer) => Ok(Some(answer)),
            Err(Refusal { status: FORBIDDEN | NOT_FOUND, .. }) => Ok(None),
            Err(Refusal { message, .. }) => Err(Error::Registry(message)),
        }
    }
}

fn request(fetch: Fetch) -> FetchRequest {
    let bytes_max = i32::try_from(fetch.bytes_max).unwrap_or(i32::MAX);
    let partition = FetchPartition::default()
        .with_partition(fetch.partition)
        .with_fetch_offset(fetch.offset)
        .with_partition_max_bytes(bytes_max);
    FetchRequest::default()
        .with_max_wait_ms(FETCH_WAIT_MS)
        .with_min_bytes(1)
        .with_max_bytes(bytes_max)
        .with_isolation_level(fetch.is_committed.into())
        .with_topics(vec![FetchTopic::default().with_topic_id(fetch.topic_id).with_partitions(vec![partition])])
}

impl Deref for Local {
    type Target = LocalCluster;

    fn deref(&self) -> &LocalCluster {
        &self.0.cluster
    }
}

impl Site for Local {
    fn files(&self, url: &str) -> Result<Rc<dyn Files>> {
        if let Some(files) = self.0.places.borrow().get(url) {
            return Ok(Rc::clone(files));
        }
        let opened = (self.0.neighbours.open_files)(&self.settings(), url);
        let files = opened.map_err(|reason| Error::Place { url: url.to_owned(), reason })?;
        self.0.places.borrow_mut().insert(url.to_owned(), Rc::clone(&files));
        Ok(files)
    }

    async fn fetch(&self, fetch: Fetch) -> Result<Page> {
        let deadline = Instant::now() + FETCH_PATIENCE;
        loop {
            match self.fetch_once(fetch).await {
                Ok(page) => return Ok(page),
                Err(error) if matches!(error, cluster::Error::Invalid(_)) || Instant::now() >= deadline => {
                    return Err(Error::Partition {
                        partition: fetch.partition,
                        offset: fetch.offset,
                        reason: error.to_string(),
                    });
                }
                Err(_) => self.sleep(FETCH_RETRY_INTERVAL).await,
            }
        }
    }

    fn decoders(&self) -> (usize, usize) {
        let pool = &self.0.broker.host().decoders().tables;
        (pool.size(), pool.memory_bytes())
    }

    async fn run<J: Job<Output: Send> + Send + 'static>(
        &self,
        job: J,
        bytes: Bytes,
        schemas: Vec<SchemaSource>,
    ) -> Result<J::Output, Failure> {
        let pool = self.0.broker.host().decoders().tables.clone();
        self.0.workers.run(move || pool.run(&job, &bytes, &schemas)).await
    }

    async fn has_subject(&self, topic: &str) -> Result<bool> {
        // No character of a topic's name needs an escape.
        let target = format!("subjects/{topic}-value/versions?deleted=true");
        Ok(self.ask_registry(|registry, caller| registry.request(caller, "GET", &target, Vec::new())).await?.is_some())
    }

    async fn schema(&self, topic: &str, key: SchemaKey) -> Result<Option<SchemaSource>> {
        // A producer chooses the id, and the table would show the schema to its topic's readers.
        let principal = Principal::user(SCHEMA_USER);
        self.ask_registry(|registry, caller| registry.schema_in_topic(Caller { principal, ..caller }, key, topic)).await
    }

    fn has_masked_fields(&self, table: &Table) -> bool {
        (self.0.neighbours.masks_any)(&self.settings(), &self.image(), &table.name, table.fields.as_ref())
    }
}
