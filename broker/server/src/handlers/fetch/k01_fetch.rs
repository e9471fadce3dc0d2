//! Fetch
//!
//! Behaviour:
//! - The owners look only at partitions that have changed. The request waits on its connection's core, and reserves its
//!   memory there before the owners read ([`super::gather`]).
//! - Partitions share the client's size limit in turn. The first partition with data returns at least one batch.
//! - Sessions (KIP-227) are in [`crate::clients::fetch::session`].
//!
//! Version notes:
//! - v7 sessions; v9 leader epochs (KIP-320); v11 rack, and reading from followers (KIP-392); v12 flexible, divergence
//!   (KIP-595)
//! - v13 topics by id (KIP-516); v15 replica state; v16 leader endpoints (KIP-951); v17 and v18 are for followers

use std::cell::RefCell;
use std::rc::Rc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::LocalBoxFuture;
use thalweg_coordinator::own;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::FetchRequest;
use thalweg_protocol::messages::fetch_request::{FetchTopic, ForgottenTopic};
use thalweg_protocol::request::read_usual_fetch;
use thalweg_protocol::{TOPIC_NAME_LENGTH_MAX, VersionRange};
use thalweg_reactor::yield_if_due;

use super::gather::{Gathered, Limits, gather, unwatch};
use super::response;
use crate::clients::fetch::memory::FetchReservation;
use crate::clients::fetch::partition_set::{Key, Outcomes, PARTITION_BYTES, PartitionSet, Wanted};
use crate::clients::fetch::result::Outcome;
use crate::clients::fetch::session::{FINAL_EPOCH, INITIAL_EPOCH, Mode, Partitions, Reader, SessionInputs};
use crate::handlers::stepwise::Pace;
use crate::handlers::topics;
use crate::request::{Answer, Context, ResponseRecords};

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 4, max: 18 };

/// A body up to this size has a few hundred partitions, and needs no payment.
const USUAL_BODY_MAX_BYTES: usize = 16 << 10;

/// The forgotten partitions whose watches one step removes.
const UNWATCHED_PER_STEP_MAX: usize = 512;

pub(crate) fn start(context: Context, body: Bytes) -> LocalBoxFuture<'static, Answer> {
    let usual = if body.len() <= USUAL_BODY_MAX_BYTES { read_usual_fetch(&body, context.version) } else { None };
    match usual {
        Some(request) => fetch(context, request).boxed_local(),
        None => decode_and_fetch(context, body).boxed_local(),
    }
}

async fn decode_and_fetch(context: Context, body: Bytes) -> Answer {
    let request: FetchRequest = match context.take_request(body).await {
        Ok(request) => request,
        Err(close) => return close,
    };
    // Each partition's key has its topic's name, which a session keeps.
    let forgotten = request.forgotten_topics_data.iter().map(|topic| &topic.topic);
    let mut names = request.topics.iter().map(|topic| &topic.topic).chain(forgotten);
    if names.any(|name| name.len() > TOPIC_NAME_LENGTH_MAX) {
        context.discard(request).await;
        return response::refuse(&context, ErrorCode::InvalidTopicException);
    }
    fetch(context, request).await
}

async fn fetch(context: Context, request: FetchRequest) -> Answer {
    let wait = granted_wait(&context, request.max_wait_ms);
    let mut limits = limits(&context, &request, wait);
    let (mode, partitions) = match open_session(&context, request, &limits).await {
        Ok(opened) => opened,
        Err(code) => return response::refuse(&context, code),
    };
    // A session's partitions are counted as state memory.
    let own_partitions = if mode == Mode::Full { partitions.borrow().count() } else { 0 };
    let held_bytes = WAITING_FETCH_BYTES + PARTITION_BYTES * own_partitions;
    let may_wait = wait.is_zero() || context.memory.may_wait(&context.core.budgets.waiting, held_bytes);
    if !may_wait {
        limits.deadline = Instant::now();
    } else if !wait.is_zero() {
        // The request's frame has no references left.
        context.memory.let_go();
    }
    let Gathered { outcomes, size_bytes, reservation, owners } = gather(&context, &limits, &partitions).await;
    let mode = match mode {
        Mode::Created(id) if context.client.moves_to_fetch_from(owners.iter().copied()) => {
            context.core.clients.fetch_sessions.borrow_mut().close(id);
            Mode::Full
        }
        mode => mode,
    };
    if mode == Mode::Full {
        context.client.asks(owners.into_iter());
    }
    if !may_wait && size_bytes == 0 && limits.size_min_bytes > 0 {
        context.pause(wait.min(PAUSE_INSTEAD_OF_WAIT));
    }
    if context.meter.as_ref().is_some_and(|meter| !meter.may_fetch(size_bytes)) {
        return throttled(&context, mode);
    }
    context.memory.attach_records(reservation.map(|reservation| response_records(reservation, &outcomes)));
    let answer = response::lay_out(&context, mode, &partitions, outcomes, limits.read_committed).await;
    if context.memory.is_large() {
        context.discard(Rc::into_inner(partitions)).await;
    }
    answer
}

/// How long a fetch may wait. A disconnect may go unnoticed until the wait ends, and no record may follow the expiry
/// of the login.
pub(crate) fn granted_wait(context: &Context, asked_ms: i32) -> Duration {
    let asked = Duration::from_millis(u64::try_from(asked_ms).unwrap_or(0));
    let wait = asked.min(context.core.shared.config.connections_max_idle);
    context.client.login_left().map_or(wait, |left| wait.min(left))
}

fn response_records(reservation: FetchReservation, outcomes: &Outcomes) -> ResponseRecords {
    let mut reserved = ResponseRecords::new(reservation);
    for outcome in outcomes.values() {
        if let Outcome::Records(records) = outcome {
            reserved.cover(records.group, &records.chunks);
        }
    }
    reserved
}

/// The memory of a waiting fetch, without its partitions.
const WAITING_FETCH_BYTES: usize = 8 * 1024;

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

fn limits(context: &Context, request: &FetchRequest, wait: Duration) -> Limits {
    let wanted_bytes = usize::try_from(request.max_bytes.min(context.core.shared.config.fetch_max_bytes)).unwrap_or(0);
    let quota_max_bytes = context.meter.as_ref().map_or(usize::MAX, |meter| meter.fetch_max_bytes());
    let size_max_bytes = wanted_bytes.min(quota_max_bytes).min(context.core.budgets.fetches.response_max_bytes());
    let size_min_bytes = usize::try_from(request.min_bytes).unwrap_or(0).min(size_max_bytes);
    Limits {
        size_min_bytes,
        size_max_bytes: context.client.response_limit.bytes().clamp(size_min_bytes, size_max_bytes),
        read_committed: request.isolation_level == 1,
        reader: reader(context, request),
        deadline: Instant::now() + wait,
    }
}

/// Identifies the sender. From v15 on, the replica id is in `replica_state`.
fn reader(context: &Context, request: &FetchRequest) -> Reader {
    let id = if context.version >= 15 { request.replica_state.replica_id } else { request.replica_id };
    let takes_any_replica = context.version >= 11 && id.0 == -1;
    Reader {
        takes_any_replica,
        is_replica: id.0 >= 0,
        is_link: context.client_id.as_deref() == Some(thalweg_messages::link::CLIENT_ID),
        rack: own(&request.rack_id),
        listener: context.client.origin.listener(),
    }
}

/// Finds or creates the request's session, and returns the partitions to serve.
async fn open_session(
    context: &Context,
    request: FetchRequest,
    limits: &Limits,
) -> Result<(Mode, Partitions), ErrorCode> {
    let by_id = context.version >= 13;
    let (id, epoch) = if context.version >= 7 { (request.session_id, request.session_epoch) } else { (0, FINAL_EPOCH) };
    let sessions = &context.core.clients.fetch_sessions;

    if epoch == FINAL_EPOCH || epoch == INITIAL_EPOCH {
        sessions.borrow_mut().close(id);
        let count = request.topics.iter().map(|topic| topic.partitions.len()).sum();
        let partitions = Rc::new(RefCell::new(PartitionSet::with_capacity(count)));
        want(&partitions, request.topics).await;
        // The count includes repeated partitions, for which neither a session nor a wait pays.
        partitions.borrow_mut().shrink();
        if epoch == FINAL_EPOCH {
            return Ok((Mode::Full, partitions));
        }
        let mode = sessions.borrow_mut().create(&partitions, by_id, session_inputs(context, limits), Instant::now());
        return Ok((mode, partitions));
    }

    let mut session = sessions.borrow_mut().check_out(id, epoch, by_id)?;
    let partitions = Rc::clone(&session.partitions);
    forget(context, &partitions, request.forgotten_topics_data).await;
    want(&partitions, request.topics).await;
    let count = partitions.borrow().count();
    if count == 0 {
        // An empty session is closed, as in Kafka (`IncrementalFetchContext`).
        return Ok((Mode::Full, partitions));
    }

    let inputs = session_inputs(context, limits);
    if session.inputs != inputs {
        session.inputs = inputs;
        let mut pace = Pace::of_partitions();
        for slot in 0..count {
            pace.advance().await;
            partitions.borrow_mut().change(slot);
        }
    }
    sessions.borrow_mut().check_in(id, session, Instant::now())?;
    Ok((Mode::Incremental(id), partitions))
}

async fn want(partitions: &Partitions, named: Vec<FetchTopic>) {
    let mut pace = Pace::of_partitions();
    for topic in named {
        pace.advance().await;
        // Copy the name, so that sessions and waits do not pin the request's frame.
        let name = topics::wire(&topic.topic);
        for partition in topic.partitions {
            pace.advance().await;
            let key = Key { topic: name.clone(), topic_id: topic.topic_id, partition: partition.partition };
            let wanted = Wanted {
                fetch_offset: partition.fetch_offset,
                max_bytes: partition.partition_max_bytes,
                current_leader_epoch: partition.current_leader_epoch,
                last_fetched_epoch: partition.last_fetched_epoch,
            };
            partitions.borrow_mut().want(key, wanted);
        }
    }
}

async fn forget(context: &Context, partitions: &Partitions, named: Vec<ForgottenTopic>) {
    let mut forgotten = Vec::new();
    let mut pace = Pace::of_partitions();
    for topic in named {
        pace.advance().await;
        for partition in topic.partitions {
            pace.advance().await;
            let key = Key { topic: topic.topic.clone(), topic_id: topic.topic_id, partition };
            if partitions.borrow_mut().forget(&key) {
                forgotten.push(key);
            }
        }
    }
    for keys in forgotten.chunks(UNWATCHED_PER_STEP_MAX) {
        yield_if_due().await;
        unwatch(context, &partitions.borrow(), keys);
    }
}

fn session_inputs(context: &Context, limits: &Limits) -> SessionInputs {
    SessionInputs {
        image_version: context.core.view.image().version,
        principal: context.client.principal(),
        address: context.client.address.ip(),
        reader: limits.reader.clone(),
        read_committed: limits.read_committed,
    }
}
