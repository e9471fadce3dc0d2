//! Fetch
//!
//! Behaviour:
//! - Each owner reads its partitions. A single owner also does the waiting. Several owners first return the available
//!   data. If that is too little, all of them wait until one has more.
//! - The client's size limit is split evenly between the owners. The first partition with data returns at least one
//!   batch.
//! - Sessions (KIP-227) are in [`super::session`].
//!
//! Version notes:
//! - v7 sessions; v9 leader epochs (KIP-320); v11 rack, and reading from followers (KIP-392); v12 flexible, divergence
//!   (KIP-595)
//! - v13 topics by id (KIP-516); v15 replica state; v16 leader endpoints (KIP-951); v17 and v18 are for followers

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::future::LocalBoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _, future};
use thalweg_coordinator::own;
use thalweg_model::CoreId;
use thalweg_model::security::acl::Operation;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::{FetchRequest, TopicName};
use thalweg_protocol::{PartitionIndex, VersionRange};
use uuid::Uuid;

use super::closest::Reader;
use super::read::{Item, Order, Read, Waits, execute, refused};
use super::session::{FINAL_EPOCH, INITIAL_EPOCH, Key, Mode, Wanted};
use super::{memory, response};
use crate::dispatch::{Answer, Context, decode};
use crate::handlers::topics;
use crate::timeline::Spent;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 4, max: 18 };

pub(crate) fn start(context: Context, mut body: Bytes) -> LocalBoxFuture<'static, Answer> {
    match decode::<FetchRequest>(&context, &mut body) {
        Ok(request) => fetch(context, request).boxed_local(),
        Err(close) => future::ready(close).boxed_local(),
    }
}

async fn fetch(context: Context, request: FetchRequest) -> Answer {
    // Cap the wait, because a disconnect may go unnoticed until the wait ends.
    let wait_max = context.core.shared.config.connections_max_idle;
    let wait = Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0)).min(wait_max);
    let mut deadline = Instant::now() + wait;
    let mut limits = Limits {
        size_min_bytes: usize::try_from(request.min_bytes).unwrap_or(0),
        size_max_bytes: usize::try_from(request.max_bytes.min(context.core.shared.config.fetch_max_bytes)).unwrap_or(0),
        read_committed: request.isolation_level == 1,
        reader: reader(&context, &request),
        deadline,
    };
    let (mode, wanted) = match open_session(&context, request) {
        Ok(opened) => opened,
        Err(code) => return response::refuse(&context, code),
    };
    let wants_to_wait = limits.size_min_bytes > 0 && !wait.is_zero();
    let held_bytes = WAITING_FETCH_BYTES + WAITING_PARTITION_BYTES * wanted.len();
    let may_wait = !wants_to_wait || context.memory.may_wait(&context.core.budgets.waiting, held_bytes);
    if may_wait {
        // The request's frame has no references left.
        context.memory.let_go();
    } else {
        deadline = Instant::now();
        limits.deadline = deadline;
    }
    let (refused, by_owner) = plan(&context, limits.reader.is_replica, &wanted);
    let owners = by_owner.keys().copied();
    let mode = match mode {
        Mode::Created(id) if context.client.moves_to_fetch_from(owners.clone()) => {
            context.core.clients.fetch_sessions.borrow_mut().close(id);
            Mode::Full
        }
        mode => mode,
    };
    if mode == Mode::Full {
        context.client.asks(owners);
    }
    let memory = &context.core.budgets.fetches;
    let quota_max_bytes = context.meter.as_ref().map_or(usize::MAX, |meter| meter.fetch_max_bytes());
    let size_max_bytes = memory.wait(deadline).await.min(limits.size_max_bytes).min(quota_max_bytes);
    let limits = Limits { size_max_bytes, size_min_bytes: limits.size_min_bytes.min(size_max_bytes), ..limits };
    let mut reads = gather(&context, &limits, by_owner, refused, wanted.len()).await;
    if !may_wait && reads.iter().flatten().all(|read| read.bytes == 0) {
        context.pause(wait.min(PAUSE_INSTEAD_OF_WAIT));
    }
    if let Some(meter) = &context.meter
        && !meter.may_fetch(reads.iter().flatten().map(|read| read.bytes).sum())
    {
        return throttled(&context, mode);
    }
    let held = memory.hold(&mut reads);
    memory::until_sent(response::lay_out(&context, mode, &wanted, reads, limits.read_committed), held)
}

/// Memory of a waiting fetch: a fixed amount for its tasks, plus each partition's parameters on both the connection's
/// core and the owner.
const WAITING_FETCH_BYTES: usize = 8 * 1024;
const WAITING_PARTITION_BYTES: usize = size_of::<(Key, Wanted)>() + size_of::<Item>() + 64;

/// A fetch that gets no memory for waiting returns at once. Its connection is then paused for up to this long.
pub(crate) const PAUSE_INSTEAD_OF_WAIT: Duration = Duration::from_secs(1);

/// The empty response that replaces withheld records. A session that the request created is discarded
/// (`FetchContext.getThrottledResponse`).
fn throttled(context: &Context, mode: Mode) -> Answer {
    let session_id = match mode {
        Mode::Incremental(id) => id,
        Mode::Full => 0,
        Mode::Created(id) => {
            context.core.clients.fetch_sessions.borrow_mut().close(id);
            0
        }
    };
    response::nothing(context, session_id)
}

/// Parameters that apply to the whole request.
#[derive(Clone)]
struct Limits {
    size_min_bytes: usize,
    size_max_bytes: usize,
    read_committed: bool,
    reader: Reader,
    deadline: Instant,
}

/// Identifies the sender. From v15 on, the replica id is in `replica_state`.
fn reader(context: &Context, request: &FetchRequest) -> Reader {
    let id = if context.version >= 15 { request.replica_state.replica_id } else { request.replica_id };
    let takes_any_replica = context.version >= 11 && id.0 == -1;
    Reader { takes_any_replica, is_replica: id.0 >= 0, rack: own(&request.rack_id), listener: context.client.listener }
}

/// Finds or creates the request's session, and returns the partitions to serve.
fn open_session(context: &Context, request: FetchRequest) -> Result<(Mode, Vec<(Key, Wanted)>), ErrorCode> {
    let by_id = context.version >= 13;
    let (id, epoch) = if context.version >= 7 { (request.session_id, request.session_epoch) } else { (0, FINAL_EPOCH) };
    let named: Vec<(Key, Wanted)> = request
        .topics
        .into_iter()
        .flat_map(|topic| {
            // Copy the name, so that sessions and waits do not pin the request's frame.
            let (name, topic_id) = (topics::wire(&topic.topic), topic.topic_id);
            topic.partitions.into_iter().map(move |partition| {
                let key = Key { topic: name.clone(), topic_id, partition: partition.partition };
                let wanted = Wanted {
                    fetch_offset: partition.fetch_offset,
                    max_bytes: partition.partition_max_bytes,
                    current_leader_epoch: partition.current_leader_epoch,
                    last_fetched_epoch: partition.last_fetched_epoch,
                };
                (key, wanted)
            })
        })
        .collect();
    let mut sessions = context.core.clients.fetch_sessions.borrow_mut();
    let now = Instant::now();
    if epoch == FINAL_EPOCH || epoch == INITIAL_EPOCH {
        sessions.close(id);
        let created = (epoch == INITIAL_EPOCH).then(|| sessions.create(by_id, &named, now)).flatten();
        return Ok((created.map_or(Mode::Full, Mode::Created), named));
    }
    let forgotten: Vec<Key> = request
        .forgotten_topics_data
        .into_iter()
        .flat_map(|topic| {
            let (name, topic_id) = (topic.topic, topic.topic_id);
            topic.partitions.into_iter().map(move |partition| Key { topic: name.clone(), topic_id, partition })
        })
        .collect();
    let all = sessions.update(id, epoch, by_id, named, &forgotten, now)?;
    if all.is_empty() {
        // An empty session is closed, as in Kafka (`IncrementalFetchContext`).
        sessions.close(id);
        return Ok((Mode::Full, all));
    }
    Ok((Mode::Incremental(id), all))
}

/// Returns the rejected partitions, and the others by owner. A replica needs CLUSTER_ACTION instead of READ on the
/// topics.
fn plan(context: &Context, is_replica: bool, wanted: &[(Key, Wanted)]) -> (Vec<Read>, BTreeMap<CoreId, Vec<Item>>) {
    let is_refused = is_replica && context.check_cluster(Operation::ClusterAction).is_err();
    let needed = (!is_replica).then_some(Operation::Read);
    let mut refusals = Vec::new();
    let mut by_owner: BTreeMap<CoreId, Vec<Item>> = BTreeMap::new();
    for (slot, (key, wanted)) in wanted.iter().enumerate() {
        let found = if is_refused {
            Err(ErrorCode::TopicAuthorizationFailed)
        } else {
            topics::find(context, needed, context.version >= 13, &key.topic, key.topic_id)
        };
        let info = found.and_then(|topic| {
            let info = topic.partition(PartitionIndex(key.partition));
            info.map(|info| info.group).ok_or(ErrorCode::UnknownTopicOrPartition)
        });
        match info {
            Ok(group) => {
                by_owner.entry(context.core.owner(group)).or_default().push(Item { slot, group, wanted: *wanted });
            }
            Err(code) => refusals.push(refused(slot, code)),
        }
    }
    (refusals, by_owner)
}

/// Reads from the owners, waiting for the client's minimum size. Returns the result for each of `count` slots.
async fn gather(
    context: &Context,
    limits: &Limits,
    by_owner: BTreeMap<CoreId, Vec<Item>>,
    refused: Vec<Read>,
    count: usize,
) -> Vec<Option<Read>> {
    let failed = !refused.is_empty();
    let share = limits.size_max_bytes / by_owner.len().max(1);
    let single = by_owner.len() == 1;
    let mut orders: Vec<(CoreId, Order)> = Vec::with_capacity(by_owner.len());
    for (owner, items) in by_owner {
        // With several owners, or an error to report, the first round does not wait.
        let deadline = if single && !failed { limits.deadline } else { Instant::now() };
        let order = Order {
            items: items.into(),
            size_min_bytes: limits.size_min_bytes,
            size_max_bytes: share,
            read_committed: limits.read_committed,
            reader: limits.reader.clone(),
            deadline,
            watch: context.core.next_watch(),
        };
        orders.push((owner, order));
    }
    let mut reads = Slots { count, reads: Vec::new() };
    reads.put(refused);
    loop {
        let running: FuturesUnordered<_> =
            orders.iter().map(|(owner, order)| ask(context, *owner, order.clone())).collect();
        collect(context, &orders, running, &mut reads).await;
        let enough = reads.iter().map(|read| read.bytes).sum::<usize>() >= limits.size_min_bytes;
        let settled = reads.iter().any(|read| read.is_settled());
        if single || orders.is_empty() || enough || settled || Instant::now() >= limits.deadline {
            return reads.into_all();
        }
        for (_, order) in &mut orders {
            let slots = order.items.iter().map(|item| item.slot);
            let had: usize = slots.filter_map(|slot| reads.get(slot)).map(|read| read.bytes).sum();
            order.deadline = limits.deadline;
            // Any new data ends the wait.
            order.size_min_bytes = had + 1;
            order.watch = context.core.next_watch();
        }
    }
}

/// The results so far. Allocated on first use, because a waiting fetch may cover thousands of partitions.
struct Slots {
    count: usize,
    reads: Vec<Option<Read>>,
}

impl Slots {
    fn put(&mut self, reads: Vec<Read>) {
        for read in reads {
            if self.reads.is_empty() {
                self.reads.resize_with(self.count, || None);
            }
            if let Some(place) = self.reads.get_mut(read.slot) {
                *place = Some(read);
            }
        }
    }

    fn get(&self, slot: usize) -> Option<&Read> {
        self.reads.get(slot)?.as_ref()
    }

    fn iter(&self) -> impl Iterator<Item = &Read> {
        self.reads.iter().flatten()
    }

    fn into_all(mut self) -> Vec<Option<Read>> {
        self.reads.resize_with(self.count, || None);
        self.reads
    }
}

fn ask(context: &Context, owner: CoreId, order: Order) -> impl Future<Output = (Vec<Read>, Spent)> + use<> {
    let items = Arc::clone(&order.items);
    let asked = context.core.on(owner, move |core| execute(core, order));
    async move {
        let stopping = || items.iter().map(|item| refused(item.slot, ErrorCode::NotLeaderOrFollower)).collect();
        asked.await.unwrap_or_else(|_| (stopping(), Spent::default()))
    }
}

/// Collects the owners' results. The first result cancels the other owners' waits.
async fn collect(
    context: &Context,
    orders: &[(CoreId, Order)],
    mut running: FuturesUnordered<impl Future<Output = (Vec<Read>, Spent)>>,
    reads: &mut Slots,
) {
    // An owner whose deadline has passed has no wait to cancel.
    let waiting = orders.iter().filter(|(_, order)| order.deadline > Instant::now());
    let mut waits = Waits::new(&context.core, waiting.map(|(owner, order)| (*owner, order.watch)).collect());
    let mut longest = Spent::default();
    while let Some((answers, spent)) = running.next().await {
        if !running.is_empty() {
            waits.call_off();
        }
        reads.put(answers);
        longest = std::cmp::max_by_key(longest, spent, Spent::total);
    }
    context.timeline.add(longest);
    waits.are_over();
}

/// One topic of a response, identified by its first key, with its partitions.
pub(super) type TopicReads = (Key, Vec<(Key, Read)>);

/// Groups the partitions' results by topic.
pub(super) fn by_topic(wanted: &[(Key, Wanted)], reads: Vec<Option<Read>>) -> Vec<TopicReads> {
    let mut topics: indexmap::IndexMap<(TopicName, Uuid), TopicReads> = indexmap::IndexMap::new();
    for (read, (key, _)) in reads.into_iter().zip(wanted) {
        let read = read.unwrap_or_else(|| refused(0, ErrorCode::NotLeaderOrFollower));
        let topic = topics.entry((key.topic.clone(), key.topic_id)).or_insert_with(|| (key.clone(), Vec::new()));
        topic.1.push((key.clone(), read));
    }
    topics.into_values().collect()
}
