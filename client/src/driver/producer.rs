//! The async producer, for any number of topics.
//!
//! Each topic has an [`Accumulator`], which makes all decisions. A few tasks per leader share one connection, and each
//! keeps one request in flight. Another task refreshes the metadata.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use thalweg_protocol::messages::produce_response::PartitionProduceResponse;
use thalweg_protocol::{ProducerEpoch, ProducerId};
use tokio::sync::{Semaphore, watch};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{sleep, timeout, timeout_at};

use super::receipts::Receipts;
use super::{Client, Connection, Delivery, lock};
use crate::metadata::{Topic, known};
use crate::producer::{Accumulator, Attempt, Config, Layout, NewRecord, REQUEST_SIZE_BYTES, TICK, new_producer_id};
use crate::{Brokers as _, Error, Result, To, check, wall_clock};

/// Requests in flight to one leader, as in Java's client. They are for different partitions.
const IN_FLIGHT_MAX: usize = 5;

/// Dropping it discards the records that are not acknowledged yet.
pub struct Producer {
    shared: Arc<Shared>,
    memory: Arc<Semaphore>,
    /// The metadata task, which owns the senders.
    task: AbortHandle,
}

struct Shared {
    client: Client,
    config: Config,
    state: Mutex<State>,
    changed: watch::Sender<()>,
    /// Records that find the leaders outdated share one request for them.
    describing: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct State {
    /// A topic stays for the producer's life, because its sequence numbers must not start again.
    topics: BTreeMap<String, Accumulator<Receipts>>,
    producer_id: Option<(ProducerId, ProducerEpoch)>,
    /// The topics whose leaders may have changed.
    stale: BTreeSet<String>,
    /// The end of the last request for each topic's leaders.
    described: BTreeMap<String, Instant>,
}

impl Producer {
    /// Every record gets an outcome, so `acks` = 0 counts as 1.
    pub fn start(client: &Client, mut config: Config) -> Self {
        config.acks = if config.acks == 0 { 1 } else { config.acks };
        config.buffer_size_bytes = config.buffer_size_bytes.clamp(1, u32::MAX as usize);
        let memory = Arc::new(Semaphore::new(config.buffer_size_bytes));
        let shared = Shared {
            client: client.fork(),
            config,
            state: Mutex::default(),
            changed: watch::Sender::new(()),
            describing: tokio::sync::Mutex::default(),
        };
        let shared = Arc::new(shared);
        Self { task: tokio::spawn(Arc::clone(&shared).run_metadata()).abort_handle(), shared, memory }
    }

    /// The topics that it has written to. It forgets none.
    pub fn topics_count(&self) -> usize {
        lock(&self.shared.state).topics.len()
    }

    /// For a caller that knows the topic's present layout. Later records are placed by it, or by a newer one.
    pub async fn follow_layout(&self, topic: &str, layout: Layout) -> Result<()> {
        let known = lock(&self.shared.state).topics.get(topic).map(Accumulator::layout);
        if known != Some(layout) {
            self.shared.describe(topic).await?;
        }
        Ok(())
    }

    /// Adds a record to its batch, after waiting for room in the buffer. A topic's first record fails if the topic
    /// cannot be described.
    pub async fn send(&self, topic: &str, record: &NewRecord<'_>) -> Result<Delivery> {
        let shared = &self.shared;
        if !lock(&shared.state).topics.contains_key(topic) {
            shared.describe(topic).await?;
        }
        if record.key.is_none() && record.partition.is_none() {
            shared.renew_old_leaders(topic).await;
        }
        let size_bytes = u32::try_from(record.size_max_bytes().min(shared.config.buffer_size_bytes));
        let memory = Arc::clone(&self.memory).acquire_many_owned(size_bytes.unwrap_or(u32::MAX)).await;
        let mut state = lock(&shared.state);
        let (accumulator, memory) = state.topics.get_mut(topic).zip(memory.ok()).ok_or(Error::ProducerClosed)?;
        let pushed = accumulator.push(record, Instant::now(), wall_clock())?;
        if pushed.wakes_sender {
            shared.changed.send_replace(());
        }
        Ok(accumulator.report().add(pushed.partition, memory))
    }
}

impl Drop for Producer {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Shared {
    async fn describe(&self, name: &str) -> Result<()> {
        let topic = self.client.clone().topic(name).await?;
        let (seed, ..) = uuid::Uuid::new_v4().as_fields();
        let mut state = lock(&self.state);
        let added = || Accumulator::new(self.config.clone(), &topic, seed);
        state.topics.entry(name.to_owned()).or_insert_with(added).set_leaders(&topic);
        state.described.insert(name.to_owned(), Instant::now());
        // The refresh starts the senders, and sets the producer id.
        state.stale.insert(name.to_owned());
        self.changed.send_replace(());
        Ok(())
    }

    /// Only topics with records are refreshed. After a pause, a record could choose a partition that has gone offline.
    async fn renew_old_leaders(&self, name: &str) {
        // While records flow, the metadata task comes first.
        let age_max = self.config.metadata_age_max.saturating_mul(2);
        let are_old = || lock(&self.state).described.get(name).is_some_and(|at| at.elapsed() > age_max);
        if !are_old() {
            return;
        }
        let _turn = self.describing.lock().await;
        if are_old() && self.describe(name).await.is_err() {
            // The old leaders remain the best guess, and the next record must not wait again.
            lock(&self.state).described.insert(name.to_owned(), Instant::now());
        }
    }

    async fn run_metadata(self: Arc<Self>) {
        let (mut senders, mut served, mut changes) = (JoinSet::new(), BTreeSet::new(), self.changed.subscribe());
        let mut full_refresh = Instant::now() + self.config.metadata_age_max;
        loop {
            changes.mark_unchanged();
            if Instant::now() >= full_refresh {
                full_refresh = Instant::now() + self.config.metadata_age_max;
                let mut state = lock(&self.state);
                state.stale = state.topics.keys().cloned().collect();
            }
            let (names, has_records) = lock(&self.state).take_stale();
            if names.is_empty() {
                let wait = if has_records { TICK } else { self.config.metadata_age_max };
                let _ = timeout(wait, changes.changed()).await;
                continue;
            }
            let leaders = self.refresh(&names).await.unwrap_or_else(|error| {
                lock(&self.state).handle_setup_error(&names, &error);
                BTreeSet::new()
            });
            for leader in leaders.into_iter().filter(|leader| served.insert(*leader)) {
                (0..IN_FLIGHT_MAX).for_each(|_| drop(senders.spawn(Arc::clone(&self).run_sender(leader))));
            }
            self.changed.send_replace(());
            sleep(self.config.retry_backoff).await;
        }
    }

    /// Returns the leaders of the topics.
    async fn refresh(&self, names: &[String]) -> Result<BTreeSet<i32>> {
        let mut client = self.client.clone();
        if self.config.is_idempotent && lock(&self.state).producer_id.is_none() {
            let id = new_producer_id(&mut client).await?;
            lock(&self.state).producer_id = Some(id);
        }
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        let response = client.metadata(Some(&names)).await?;
        let (mut state, mut leaders) = (lock(&self.state), BTreeSet::new());
        let producer_id = state.producer_id;
        for found in &response.topics {
            let topic = Topic::from_metadata(found);
            if let Err(error) = check(&format!("cannot look up topic `{}`", topic.name), found.error_code) {
                state.handle_setup_error(std::slice::from_ref(&topic.name), &error);
            }
            let Some(accumulator) = state.topics.get_mut(&topic.name) else { continue };
            producer_id.into_iter().for_each(|(id, epoch)| accumulator.set_producer_id(id, epoch));
            accumulator.set_leaders(&topic);
            state.described.insert(topic.name.clone(), Instant::now());
            leaders.extend(topic.by_leader().into_keys());
        }
        Ok(leaders)
    }

    async fn run_sender(self: Arc<Self>, leader: i32) {
        let mut changes = self.changed.subscribe();
        loop {
            changes.mark_unchanged();
            let due = lock(&self.state).due_times(leader).first().map(|(due, _)| *due);
            match due {
                None => drop(changes.changed().await),
                Some(due) if due > Instant::now() => drop(timeout_at(due.into(), changes.changed()).await),
                Some(_) => sleep_unless_zero(self.send_batches(leader).await).await,
            }
        }
    }

    /// Returns the time to pause for. Batches stay in their accumulators meanwhile, where a timeout leaves no doubt
    /// about them.
    async fn send_batches(&self, leader: i32) -> Duration {
        match self.client.connection(To::Node(leader)).await {
            Ok(connection) if connection.throttled_for().is_zero() => {
                let attempts = lock(&self.state).take(leader);
                if !attempts.is_empty() {
                    self.produce(&connection, &attempts).await;
                }
                Duration::ZERO
            }
            Ok(throttled) => throttled.throttled_for().min(TICK),
            Err(error) => {
                let mut state = lock(&self.state);
                let names: Vec<_> = state.due_times(leader).into_iter().map(|(_, name)| name.to_owned()).collect();
                state.handle_setup_error(&names, &error);
                self.changed.send_replace(());
                self.config.retry_backoff
            }
        }
    }

    async fn produce(&self, connection: &Connection, topics: &[(String, Vec<Attempt>)]) {
        let batches: Vec<_> = topics.iter().map(|(name, attempts)| (name.as_str(), attempts.as_slice())).collect();
        let response = match Attempt::request(batches, &self.config) {
            Ok(request) => connection.produce(&request).await,
            Err(error) => Err(error),
        };
        let State { topics: accumulators, stale, .. } = &mut *lock(&self.state);
        for (name, attempts) in topics {
            let Some(accumulator) = accumulators.get_mut(name) else { continue };
            if !connection.throttled_for().is_zero() {
                accumulator.note_throttle(connection.throttled_for());
            }
            for attempt in attempts {
                let part = response.as_ref().ok().and_then(|response| attempt.part_of(name, response));
                if self.config.isolates_invalid
                    && part.is_some_and(|part| fail_named_records(accumulator, attempt, part))
                {
                    continue;
                }
                accumulator.report().append_time_ms = part.and_then(|part| known(part.log_append_time_ms));
                let outcome = response.as_ref().map_err(Error::clone).and_then(|it| attempt.outcome(name, it));
                stale.extend(outcome.is_err().then(|| name.clone()));
                accumulator.complete(attempt, outcome, Instant::now());
            }
        }
        self.changed.send_replace(());
    }
}

impl State {
    /// Expires old batches. Returns the topics whose batches need fresh metadata, and whether any topic has batches.
    fn take_stale(&mut self) -> (Vec<String>, bool) {
        let (mut names, mut has_records) = (Vec::new(), false);
        for (name, accumulator) in self.topics.iter_mut().filter(|(_, accumulator)| !accumulator.is_empty()) {
            accumulator.expire(Instant::now());
            has_records = true;
            if self.stale.remove(name) || accumulator.needs_leader() {
                names.push(name.clone());
            }
        }
        (names, has_records)
    }

    /// The topics with batches for a leader, the most urgent first.
    fn due_times(&self, leader: i32) -> Vec<(Instant, &str)> {
        let busy = self.topics.iter().filter(|(_, accumulator)| !accumulator.is_empty());
        let mut due: Vec<_> = busy.filter_map(|(name, it)| Some((it.next_due(leader)?, name.as_str()))).collect();
        due.sort_unstable();
        due
    }

    /// The batches of the next request to a leader, by topic.
    fn take(&mut self, leader: i32) -> Vec<(String, Vec<Attempt>)> {
        let names: Vec<_> = self.due_times(leader).into_iter().map(|(_, name)| name.to_owned()).collect();
        let (mut taken, mut size_bytes, now) = (Vec::new(), 0, Instant::now());
        for name in names {
            let accumulator = self.topics.get_mut(&name).filter(|_| size_bytes < REQUEST_SIZE_BYTES);
            let attempts = accumulator.map(|accumulator| accumulator.take(leader, now)).unwrap_or_default();
            size_bytes += attempts.iter().map(Attempt::size_bytes).sum::<usize>();
            taken.extend((!attempts.is_empty()).then_some((name, attempts)));
        }
        taken
    }

    fn handle_setup_error(&mut self, names: &[String], error: &Error) {
        for name in names {
            let Some(accumulator) = self.topics.get_mut(name) else { continue };
            accumulator.handle_setup_error(error, Instant::now());
            self.stale.insert(name.clone());
        }
    }
}

/// False if the response names no record.
fn fail_named_records(
    accumulator: &mut Accumulator<Receipts>,
    attempt: &Attempt,
    part: &PartitionProduceResponse,
) -> bool {
    let mut errors = BTreeMap::new();
    for named in part.record_errors.iter().filter(|named| named.batch_index < attempt.records_count()) {
        let message = named.batch_index_error_message.as_deref().map(str::to_owned);
        errors.insert(
            named.batch_index,
            Error::Refused { context: format!("partition {}", part.index), code: part.error_code, message },
        );
    }
    let are_removed =
        !errors.is_empty() && accumulator.remove_records(attempt, |position| errors.contains_key(&position)).is_some();
    if are_removed {
        accumulator.report().fail_some(part.index, errors);
    }
    are_removed
}

async fn sleep_unless_zero(time: Duration) {
    if !time.is_zero() {
        sleep(time).await;
    }
}
