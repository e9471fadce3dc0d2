//! ShareFetch (KIP-932)
//!
//! Behaviour:
//! - The request's acknowledgements are applied first, and are durable before the response is sent.
//! - Owners are read in turn until there are enough records. If none has records, all wait until one does.
//! - Memory is reserved before a read. Records that need more stay unread and unacquired until the fetch has it.
//! - A member needs a session ([`crate::clients::share_sessions`]). A session can be opened only for an existing group.
//!
//! Version notes:
//! - v2 an optional strict record limit (KIP-1206); a request that renews acquisition locks reads nothing (KIP-1222)

use std::collections::BTreeMap;
use std::time::Instant;

use bytes::Bytes;
use futures::future::LocalBoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _};
use indexmap::IndexMap;
use thalweg_coordinator::share::StateKey;
use thalweg_coordinator::share::partition::{Acknowledgement, Wanted};
use thalweg_model::CoreId;
use thalweg_model::limits::SHARE_FETCH_RECORDS_MAX;
use thalweg_model::security::acl::Operation;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::share_fetch_request::{FetchTopic, ForgottenTopic};
use thalweg_protocol::messages::share_fetch_response::{AcquiredRecords, PartitionData, ShareFetchableTopicResponse};
use thalweg_protocol::messages::{ShareFetchRequest, ShareFetchResponse};
use thalweg_protocol::{StrBytes, VersionRange, share_fetch_pieces};
use thalweg_reactor::yield_now;

use super::Acknowledged;
use super::fetch::{Got, Item, Left, Order, acquire, wait};
use crate::clients::fetch::memory::FetchReservation;
use crate::clients::share_sessions::{FINAL_EPOCH, INITIAL_EPOCH, Member, TopicIndex};
use crate::creation;
use crate::handlers::fetch::k01_fetch::{PAUSE_INSTEAD_OF_WAIT, granted_wait};
use crate::handlers::share;
use crate::handlers::stepwise::{self, Pace};
use crate::reads::watch::{Waits, until};
use crate::request::{Answer, Context, ResponseRecords};

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 1, max: 2 };

/// Kafka's `ShareAcquireMode`.
const BATCH_OPTIMIZED: i8 = 0;
const RECORD_LIMIT: i8 = 1;

/// Memory of a waiting fetch: a fixed amount for its tasks, plus each partition's key, once on the connection's core
/// and twice on the owner.
const WAITING_FETCH_BYTES: usize = 8 * 1024;
const WAITING_PARTITION_BYTES: usize = size_of::<TopicIndex>() + 3 * size_of::<Item>() + 64;

/// A fetch tries its first read with the fetch budget divided by this, if that is free.
const SPARE_SHARE: usize = 16;
/// The limit on a fetch's reservations after its deadline. The second is for a batch that proves larger than its window.
const LATE_RESERVATIONS_MAX: usize = 2;

pub(crate) fn start(context: Context, body: Bytes) -> LocalBoxFuture<'static, Answer> {
    answer(context, body).boxed_local()
}

async fn answer(context: Context, body: Bytes) -> Answer {
    let request = match context.take_request(body).await {
        Ok(request) => request,
        Err(close) => return close,
    };
    let refuse = |code: ErrorCode| context.respond(&ShareFetchResponse::default().with_error_code(code.code()));
    fetch(&context, request).await.unwrap_or_else(refuse)
}

async fn fetch(context: &Context, mut request: ShareFetchRequest) -> Result<Answer, ErrorCode> {
    let topics = std::mem::take(&mut request.topics);
    let forgotten = std::mem::take(&mut request.forgotten_topics_data);
    let renews = request.is_renew_ack;
    let asked = stepwise::apart(context, move || Asked::of(&topics, &forgotten, renews)).await;

    share::check_enabled(&context.core)?;
    let wait = granted_wait(context, request.max_wait_ms);
    let deadline = Instant::now() + wait;
    let member = share::member(context, request.group_id.clone(), request.member_id.clone())?;
    let knows_mode = (BATCH_OPTIMIZED..=RECORD_LIMIT).contains(&request.share_acquire_mode);
    if !knows_mode || (request.is_renew_ack && reads(&request)) {
        return Err(ErrorCode::InvalidRequest);
    }
    creation::ensure_internal(&context.core, thalweg_coordinator::share::STATE_TOPIC).await?;
    let epoch = request.share_session_epoch;
    let size_wanted_bytes = usize::try_from(request.max_bytes).unwrap_or(0);
    let limit = Wanted {
        records_max: i64::from(request.max_records).min(SHARE_FETCH_RECORDS_MAX),
        exactly: request.share_acquire_mode == RECORD_LIMIT,
        batch_size: i64::from(request.batch_size),
    };
    drop(request);
    share::check_count(&member, asked.named.len().max(asked.forgotten.len()))?;
    let wanted = open(context, &member, epoch, &asked).await?;
    let acknowledged = share::acknowledge(context, &member, asked.acknowledged).await;
    let mut answers: Answers = IndexMap::new();
    let mut bytes = 0;
    let mut pace = Pace::of_partitions();
    if epoch == FINAL_EPOCH {
        share::release(&context.core, &member, wanted).await;
    } else if !renews {
        let wants_to_wait = deadline > Instant::now();
        let held_bytes = WAITING_FETCH_BYTES + WAITING_PARTITION_BYTES * wanted.len();
        let may_wait = !wants_to_wait || context.memory.may_wait(&context.core.budgets.waiting, held_bytes);
        let deadline = if may_wait { deadline } else { Instant::now() };
        // The acknowledgements are applied, so the request's memory can be released.
        context.memory.let_go();
        let quota_max_bytes = context.meter.as_ref().map_or(usize::MAX, |meter| meter.fetch_max_bytes());
        let size_bytes = size_wanted_bytes.min(context.core.budgets.fetches.response_max_bytes()).min(quota_max_bytes);
        let size_bytes = size_bytes.min(context.client.response_limit.bytes());
        let (found, reservation) =
            gather(context, &member, &wanted, Left { wanted: limit, size_bytes, memory_bytes: 0 }, deadline).await;
        context.memory.attach_records(reservation.map(|reservation| response_records(reservation, &found)));
        for (partition, got) in found {
            pace.advance().await;
            bytes += got.size_bytes();
            if let Some(group) = got.group.filter(|_| !got.acquired.is_empty()) {
                context.account_read(group, got.size_bytes());
            }
            if got.is_news() || epoch == INITIAL_EPOCH {
                answers.insert(partition, told(partition, got));
            }
        }
        if !may_wait && bytes == 0 {
            context.pause(wait.min(PAUSE_INSTEAD_OF_WAIT));
        }
    }
    // The records are already acquired, so they are delivered and the member is throttled afterwards.
    if let Some(meter) = &context.meter {
        meter.has_fetched(bytes);
    }
    for (partition, code) in acknowledged {
        pace.advance().await;
        let answer = answers.entry(partition).or_insert_with(|| told(partition, Got::default()));
        answer.0.acknowledge_error_code = code.code();
    }
    let lock_ms = context.core.share_settings(&member.group).limits.lock_duration_ms;
    Ok(lay_out(context, lock_ms, answers).await)
}

fn response_records(reservation: FetchReservation, found: &[(TopicIndex, Got)]) -> ResponseRecords {
    let mut reserved = ResponseRecords::new(reservation);
    for (_, got) in found {
        if let Some(group) = got.group {
            reserved.cover(group, &got.records);
        }
    }
    reserved
}

/// Whether a request asks for records. A request that renews locks must set all four fields to 0.
fn reads(request: &ShareFetchRequest) -> bool {
    [request.max_bytes, request.min_bytes, request.max_records, request.max_wait_ms].iter().any(|wanted| *wanted != 0)
}

/// A partition's part of the response, with its records kept apart.
type Told = (PartitionData, Vec<Bytes>);
type Answers = IndexMap<TopicIndex, Told>;

/// The partition lists of a request.
struct Asked {
    named: Vec<TopicIndex>,
    forgotten: Vec<TopicIndex>,
    acknowledged: Vec<Acknowledged>,
}

impl Asked {
    fn of(topics: &[FetchTopic], forgotten: &[ForgottenTopic], renews: bool) -> Self {
        let mut asked = Self { named: Vec::new(), forgotten: Vec::new(), acknowledged: Vec::new() };
        for topic in topics {
            for partition in &topic.partitions {
                let of = (topic.topic_id, partition.partition_index);
                asked.named.push(of);
                if !partition.acknowledgement_batches.is_empty() {
                    let batches = partition.acknowledgement_batches.iter().map(|batch| Acknowledgement {
                        first: batch.first_offset,
                        last: batch.last_offset,
                        types: batch.acknowledge_types.clone(),
                    });
                    asked.acknowledged.push(Acknowledged { partition: of, batches: batches.collect(), renews });
                }
            }
        }
        for topic in forgotten {
            asked.forgotten.extend(topic.partitions.iter().map(|index| (topic.topic_id, *index)));
        }
        asked
    }
}

/// Finds or creates the request's session. Returns the partitions to read, or those to release if the session closes.
async fn open(context: &Context, member: &Member, epoch: i32, asked: &Asked) -> Result<Vec<TopicIndex>, ErrorCode> {
    if epoch == INITIAL_EPOCH {
        if !asked.acknowledged.is_empty() {
            return Err(ErrorCode::InvalidRequest);
        }
        context.core.share_group_has_members(&member.group).await?;
        context.client.begins_share_session(member.clone());
    }
    let connection = context.client.name;
    let home = member.home(context.core.shared.cores);
    let (member, named, forgotten) = (member.clone(), asked.named.clone(), asked.forgotten.clone());
    let opened = context.core.on(home, move |core| async move {
        let mut sessions = core.clients.share_sessions.borrow_mut();
        match epoch {
            INITIAL_EPOCH => sessions.open(&member, &named, connection, Instant::now()).map(|()| named),
            FINAL_EPOCH => sessions.close(&member),
            epoch => sessions.advance(&member, epoch, &named, &forgotten, Instant::now()),
        }
    });
    opened.await.unwrap_or(Err(ErrorCode::NotLeaderOrFollower))
}

/// Reads until a partition returns records or an error, or until the deadline. Also returns the records' reservation.
async fn gather(
    context: &Context,
    member: &Member,
    wanted: &[TopicIndex],
    all: Left,
    deadline: Instant,
) -> (Vec<(TopicIndex, Got)>, Option<FetchReservation>) {
    loop {
        let Acquisition { by_owner, found, reservation } =
            acquire_admitted(context, member, wanted, all, deadline).await;
        let settled = found.iter().any(Got::is_news);
        // Waiting is useless if the response cannot hold any records.
        let none_asked = by_owner.is_empty() || all.is_used_up();
        if settled || none_asked || Instant::now() >= deadline || context.core.shared.is_stopping() {
            let named = found.into_iter().filter_map(|got| Some((*wanted.get(got.slot)?, got)));
            return (named.collect(), reservation);
        }
        context.timeline.waiting(wait_for_any(context, &by_owner, deadline)).await;
        // Another member may acquire the records first. Yield, so that this loop cannot starve the core's other tasks.
        yield_now().await;
    }
}

/// The result of one pass over a session's partitions.
struct Acquisition {
    /// The partitions that the member may read.
    by_owner: ByOwner,
    /// Their results, and then the errors of the other partitions.
    found: Vec<Got>,
    reservation: Option<FetchReservation>,
}

/// Acquires the available records. Waits for memory if the first of them does not fit the spare reservation.
async fn acquire_admitted(
    context: &Context,
    member: &Member,
    wanted: &[TopicIndex],
    all: Left,
    deadline: Instant,
) -> Acquisition {
    let memory = &context.core.budgets.fetches;
    // An owner may first wait for a share-partition's state, so spare reservations must leave room for other fetches.
    let mut reservation = if memory.is_short() { None } else { memory.try_take_share(SPARE_SHARE) };
    let mut late_reservations = 0;
    loop {
        // A right can be withdrawn during a wait for records or for memory.
        let (by_owner, refused) = plan(context, member, wanted).await;
        let left = Left { memory_bytes: reservation.as_ref().map_or(0, FetchReservation::bytes), ..all };
        let mut found = acquire_in_turn(context, member, &by_owner, left).await;
        reservation =
            reservation.and_then(|reservation| reservation.settle(found.iter().map(|got| got.held_bytes).sum()));
        let unread = found.last().and_then(|got| got.unread).filter(|_| reservation.is_none());
        found.extend(refused);

        let Some(unread) = unread.filter(|_| late_reservations < LATE_RESERVATIONS_MAX) else {
            return Acquisition { by_owner, found, reservation };
        };
        late_reservations += usize::from(Instant::now() >= deadline);
        reservation =
            until(&context.core, deadline, memory.take(unread.memory_min_bytes(), unread.memory_bytes())).await;
        if reservation.is_none() {
            return Acquisition { by_owner, found, reservation };
        }
    }
}

async fn acquire_in_turn(context: &Context, member: &Member, by_owner: &ByOwner, mut left: Left) -> Vec<Got> {
    let mut found = Vec::new();
    for (owner, items) in by_owner {
        if left.is_used_up() {
            break;
        }
        let order = Order { items: items.clone(), member: member.id.clone(), left };
        let got = context.core.on(*owner, move |core| acquire(core, order)).await.unwrap_or_default();
        got.iter().for_each(|got| left.subtract(got));
        found.extend(got);
    }
    found
}

type ByOwner = BTreeMap<CoreId, Vec<Item>>;

async fn plan(context: &Context, member: &Member, wanted: &[TopicIndex]) -> (ByOwner, Vec<Got>) {
    let (mut by_owner, mut refused) = (ByOwner::new(), Vec::new());
    let allowed = context.check_group(Operation::Read, &member.group);
    let mut pace = Pace::of_partitions();
    for (slot, partition) in wanted.iter().enumerate() {
        pace.advance().await;
        match allowed.and_then(|()| share::find(context, *partition)) {
            Ok(group) => {
                let key = StateKey { group: member.group.clone(), topic: partition.0, partition: partition.1 };
                by_owner.entry(context.core.owner(group)).or_default().push(Item { slot, group, key });
            }
            Err(code) => refused.push(Got { slot, error: Some(code), ..Got::default() }),
        }
    }
    (by_owner, refused)
}

/// Waits until any owner may have records, then cancels the other waits.
async fn wait_for_any(context: &Context, by_owner: &ByOwner, deadline: Instant) {
    let mut names = Vec::with_capacity(by_owner.len());
    let mut waiting = FuturesUnordered::new();
    for (owner, items) in by_owner {
        let (name, items) = (context.core.next_watch(), items.clone());
        names.push((*owner, name));
        waiting.push(context.core.on(*owner, move |core| wait(core, items, deadline, name)));
    }
    let mut waits = Waits::new(&context.core, names);
    waiting.next().await;
    waits.call_off();
    // Let the cancelled waits finish, so that their watches are removed before this returns.
    while waiting.next().await.is_some() {}
}

fn told((_, index): TopicIndex, got: Got) -> Told {
    let acquired = got.acquired.iter().map(|acquired| {
        AcquiredRecords::default()
            .with_first_offset(acquired.first)
            .with_last_offset(acquired.last)
            .with_delivery_count(acquired.delivery_count)
    });
    let data = PartitionData::default()
        .with_partition_index(index)
        .with_error_code(got.error.unwrap_or(ErrorCode::None).code())
        .with_error_message(got.error.map(|code| StrBytes::from_static_str(code.name())))
        .with_acquired_records(acquired.collect());
    (data, got.records)
}

/// Records are sent from their existing buffers, without a copy.
async fn lay_out(context: &Context, lock_ms: i32, answers: Answers) -> Answer {
    let mut by_topic: IndexMap<uuid::Uuid, Vec<Told>> = IndexMap::new();
    let mut pace = Pace::of_partitions();
    for ((topic, _), told) in answers {
        pace.advance().await;
        by_topic.entry(topic).or_default().push(told);
    }
    let (mut response, mut records) =
        (ShareFetchResponse::default().with_acquisition_lock_timeout_ms(lock_ms), Vec::new());
    for (id, told) in by_topic {
        pace.advance().await;
        let (partitions, batches): (Vec<_>, Vec<_>) = told.into_iter().unzip();
        response.responses.push(ShareFetchableTopicResponse::default().with_topic_id(id).with_partitions(partitions));
        records.extend(batches);
    }
    context.note_errors(&response);
    match share_fetch_pieces(context.correlation_id, &response, records) {
        Ok(pieces) => Answer::Send(pieces.into()),
        Err(error) => Answer::Close(format!("a share fetch response could not be encoded: {error}")),
    }
}
