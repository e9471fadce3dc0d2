//! Produce
//!
//! Behaviour:
//! - Batches go to their owners before the connection's next request starts. A connection can therefore pipeline
//!   requests, and each partition still receives its batches in order.
//! - The coordinator verifies transactional batches first ([`super::transactional`]). The connection's next request
//!   starts after the verified batches have gone to their owners.
//! - Heavy batches, recompression and schema validation on other threads delay the next request in the same way
//!   ([`super::recompress`], [`super::schemas`]).
//! - The topics of a space that has reached its budget of bytes refuse records with POLICY_VIOLATION.
//! - A service that acts for itself can make an append conditional ([`thalweg_service::only_at`]).
//! - Writes to internal topics are rejected, because only coordinators write there (`ReplicaManager.appendRecords`).
//! - acks=0 has no response. acks=1 waits until the batches are durable on the leader, and acks=all until they are
//!   committed. With write caching, acks=1 does not wait, and acks=all waits until all replicas have the batches.
//!
//! Version notes:
//! - v8 adds record errors and messages (KIP-467)
//! - v9 is flexible
//! - v10 adds the current leader to errors (KIP-951)
//! - v11 TRANSACTION_ABORTABLE; v12 adds partitions to the transaction implicitly (KIP-890)
//! - v13 names topics by id (KIP-516)

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures::{FutureExt as _, future};
use thalweg_cluster::Stopping;
use thalweg_model::CoreId;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::produce_response::{
    BatchIndexAndErrorMessage, LeaderIdAndEpoch, PartitionProduceResponse,
};
use thalweg_protocol::messages::{BrokerId, ProduceRequest, ProduceResponse};
use thalweg_protocol::records::{BatchHeader, ProduceRejection, stamp};
use thalweg_protocol::request::{CheckedBody, DecodeError, GuardError, ProduceBody};
use thalweg_protocol::{Few, KafkaOffset, StrBytes, VersionRange};
use thalweg_reactor::{unblock, yield_if_due};
use thalweg_replica::partition::{Admitted, Appended};

use super::plan::Plan;
use super::schemas::Explained;
use super::transactional;
use crate::append::{Item, Outcome, Part, RecordErrors, Timing, execute};
use crate::handlers::stepwise::Pace;
use crate::handlers::topics;
use crate::request::{Answer, Context, Pending, Starting, encode_small};
use crate::timeline::find_parents;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 3, max: 13 };

/// The topics and partitions of a request that is planned in one step.
const USUAL_ELEMENTS_MAX: usize = 320;

/// Items by owner. A list suffices, because a request has few owners, usually one.
pub(crate) type Items = Few<(CoreId, Few<Item>)>;

/// The items of one owner.
pub(crate) fn items_of(items: &mut Items, owner: CoreId) -> Option<&mut Few<Item>> {
    items.iter_mut().find(|(core, _)| *core == owner).map(|(_, items)| items)
}

/// Splits the request by owner. Returns [`Starting::Ordering`] if a migration, verification or recompression delays
/// sending the parts.
pub(crate) fn start(context: Context, body: Bytes) -> Starting {
    let request = match ProduceBody::read_at_most(USUAL_ELEMENTS_MAX, &body, context.version) {
        Ok(request) => request,
        Err(DecodeError::Shape { source: GuardError::TooManyElements { .. }, .. }) => {
            return Starting::Ordering(start_long(context, body).boxed_local());
        }
        Err(error) => return Starting::Ordered(future::ready(unreadable(&context, &error)).boxed_local()),
    };
    let elements = request.topics.iter().map(|topic| 1 + topic.partitions.len()).sum();
    if !context.try_pay_for_queued(elements) {
        return Starting::Ordering(start_long(context, body).boxed_local());
    }

    let mut plan = Plan::new(&request, body.len());
    for topic in request.topics {
        plan.add_topic(topic.name, topic.id, topic.partitions.len());
        plan.add_partitions(&context, topic.partitions.into_iter());
    }
    send(context, body, plan)
}

/// Like [`start`], for a request with many partitions, or one that waits for memory. It pays for them, and plans them in steps.
async fn start_long(context: Context, body: Bytes) -> Pending {
    match plan_long(&context, &body).await {
        Ok(plan) => await_order(send(context, body, plan)).await,
        Err(close) => future::ready(close).boxed_local(),
    }
}

async fn plan_long(context: &Context, body: &Bytes) -> Result<Plan, Answer> {
    let checked = CheckedBody::<ProduceRequest>::new(body.clone(), context.version);
    let elements = checked.map_err(|error| unreadable(context, &error))?.elements();
    // The response repeats only names, and the frame's memory covers those.
    context.pay_for_request(elements, 0).await?;
    context.pay_for_queued(elements).await?;
    yield_if_due().await;

    let request = ProduceBody::read(body, context.version).map_err(|error| unreadable(context, &error))?;
    let mut plan = Plan::new(&request, body.len());
    let mut pace = Pace::default();
    for topic in request.topics {
        plan.add_topic(topic.name, topic.id, topic.partitions.len());
        pace.advance().await;
        let mut partitions = topic.partitions.into_iter();
        while partitions.len() > 0 {
            plan.add_partitions(context, partitions.by_ref().take(USUAL_ELEMENTS_MAX));
            pace.advance().await;
        }
    }
    yield_if_due().await;
    Ok(plan)
}

#[cold]
fn unreadable(context: &Context, error: &DecodeError) -> Answer {
    context.note_error(ErrorCode::InvalidRequest);
    Answer::Close(format!("unreadable ProduceRequest of version {}: {error}", context.version))
}

fn send(context: Context, body: Bytes, plan: Plan) -> Starting {
    let Plan {
        transactional_id,
        acks,
        timeout,
        mut response,
        mut items,
        is_transactional,
        recompression,
        validation,
        ..
    } = plan;
    if let Some(group) = context.core.replicas.migrations.under_way()
        && items.iter().flat_map(|(_, items)| items).any(|item| item.group == group)
    {
        return Starting::Ordering(start_after_migration(context, body).boxed_local());
    }
    let refused = if (-1..=1).contains(&acks) {
        transactional::check(&context, transactional_id.as_ref(), is_transactional, &items).err()
    } else {
        Some(ErrorCode::InvalidRequiredAcks)
    };
    if let Some(code) = refused {
        refuse_all(&mut response, code);
        let none: Vec<future::Ready<Result<Part, Stopping>>> = Vec::new();
        return Starting::Ordered(finish(context, acks, response, none, Explained::new()).boxed_local());
    }
    context.client.asks(items.iter().map(|(owner, _)| *owner));
    if context.core.tracer.is_some() && context.core.view.config.borrow().monitoring.traces_headers_enable {
        let batches = items.iter().flat_map(|(_, items)| items).map(|item| &item.records);
        context.timeline.set_parents(find_parents(batches));
    }
    let transaction = transactional::Transaction::of(transactional_id, &items);
    if transaction.is_none() && recompression.is_empty() && validation.is_empty() {
        return Starting::Ordered(append(context, acks, timeout, response, items, Explained::new()));
    }
    // The ordering phase ends when the batches have gone to their owners. It does not wait for the response.
    let prepared = async move {
        if let Some(transaction) = transaction {
            transaction.vouch(&context, &mut response, &mut items).await;
        }
        let mut errors = RecordErrors::default();
        let growth = recompression.run(&context.core, &mut items, &mut errors).await;
        let explained = validation.run(&context, &mut items, &mut errors).await;
        (context, response, items, explained, errors.take_charge(), growth)
    };
    let ordering = prepared.map(move |(context, response, items, explained, charge, growth)| {
        let answer = append(context, acks, timeout, response, items, explained);
        if charge.is_empty() && growth.is_none() {
            return answer;
        }
        // The results may wait for their owners' admission.
        answer.inspect(move |_| drop((charge, growth))).boxed_local()
    });
    Starting::Ordering(ordering.boxed_local())
}

/// Restarts the request after one of its partitions has migrated to another core.
async fn start_after_migration(context: Context, body: Bytes) -> Pending {
    context.core.replicas.migrations.await_end().await;
    await_order(start(context, body)).await
}

async fn await_order(starting: Starting) -> Pending {
    match starting {
        Starting::Ordered(answer) => answer,
        Starting::Ordering(ordering) => ordering.await,
    }
}

/// Hands each owner its part before returning.
fn append(
    context: Context,
    acks: i16,
    timeout: Duration,
    response: ProduceResponse,
    items: Items,
    explained: Explained,
) -> Pending {
    let parts: Vec<_> = items
        .into_iter()
        .map(|(owner, mut items)| {
            let is_service = context.client.is_service_itself();
            let condition = is_service.then(|| take_condition(&mut items)).flatten();
            let admitted = condition.map_or(Admitted::FromClient, Admitted::OnlyAt);
            context.core.on(owner, move |core| {
                if !is_service {
                    core.replicas.pace.note_producer();
                }
                execute(core, items, acks, timeout, admitted)
            })
        })
        .collect();
    finish(context, acks, response, parts, explained).boxed_local()
}

/// The offset that the only batch asks for. The batch becomes an ordinary one.
fn take_condition(items: &mut [Item]) -> Option<KafkaOffset> {
    let [item] = items else { return None };
    let header = BatchHeader::parse(&item.records).ok()?;
    let condition = thalweg_service::condition_of(header.base_offset)?;
    let mut records = BytesMut::from(&*item.records);
    stamp(&mut records, KafkaOffset::ZERO, header.leader_epoch);
    // Another thread may have refused the batch for its base offset.
    (item.records, item.checked) = (records.freeze(), None);
    Some(condition)
}

/// Puts the owners' outcomes into the response, on the connection's core.
async fn finish(
    context: Context,
    acks: i16,
    mut response: ProduceResponse,
    parts: Vec<impl Future<Output = Result<Part, Stopping>>>,
    explained: Explained,
) -> Answer {
    // The parts of other cores proceed without being polled, and this core's has its own deadline.
    let mut done = Few::new();
    for part in parts {
        // Its partitions have no error yet, and nobody knows whether it has appended their batches.
        let Ok(part) = part.await else { return Answer::Close("a partition's core has stopped".to_owned()) };
        done.push(part);
    }
    if let Some(slowest) = done.iter().max_by_key(|part| part.timing.map(|timing| timing.done)) {
        slowest.group.into_iter().for_each(|group| context.timeline.set_partition(group));
        if let Some(Timing { spent, done }) = slowest.timing {
            context.timeline.add(spent);
            context.timeline.set_ready(|| done);
        }
    }
    let mut pace = Pace::of_partitions();
    for outcome in done.iter_mut().flat_map(|part| part.outcomes.drain(..)) {
        pace.advance().await;
        account(&context, &outcome, &explained);
        let (topic, partition) = outcome.slot;
        let slot = response.responses.get_mut(topic).and_then(|topic| topic.partition_responses.get_mut(partition));
        if let Some(slot) = slot {
            fill(slot, outcome.result);
        }
    }
    if context.memory.is_large() {
        return Box::pin(respond_large(&context, acks, response)).await;
    }
    context.note_errors(&response);
    if let Some(answer) = answer_without_response(acks, &response) {
        return answer;
    }
    name_leader(&context, &mut response).await;
    encode_small(context.correlation_id, context.version, &response)
}

/// A refusal that its producer retries is none for the accounts.
fn account(context: &Context, outcome: &Outcome, explained: &Explained) {
    let Some(client) = context.client.accounted_name() else { return };
    let tallies = &context.core.clients.tallies;
    match &outcome.result {
        Ok(_) => tallies.note_written(client, outcome.sent),
        Err(rejection) if rejection.code.is_retriable() || explained.contains(&outcome.slot) => {}
        Err(rejection) => tallies.note_refused(client, outcome.sent.group, rejection.code, &rejection.message),
    }
}

/// A worker counts the errors and frees the response, also if it is not sent.
async fn respond_large(context: &Context, acks: i16, mut response: ProduceResponse) -> Answer {
    name_leader(context, &mut response).await;
    let checking = unblock(move || (answer_without_response(acks, &response), response));
    let (instead, response) = checking.await;
    let answer = context.respond_apart(response).await;
    instead.unwrap_or(answer)
}

/// The answer, if the response is not sent.
fn answer_without_response(acks: i16, response: &ProduceResponse) -> Option<Answer> {
    if let Some(reason) = transactional::reason_to_close(response) {
        return Some(Answer::Close(reason));
    }
    (acks == 0).then(|| finish_unacknowledged(response))
}

/// acks=0 has no response to carry an error. Closing the connection makes the client refresh its metadata, as in Kafka.
fn finish_unacknowledged(response: &ProduceResponse) -> Answer {
    let mut slots = response.responses.iter().flat_map(|topic| &topic.partition_responses);
    let Some(failed) = slots.find(|slot| slot.error_code != 0) else { return Answer::Nothing };
    let code = ErrorCode::from_code(failed.error_code).unwrap_or(ErrorCode::UnknownServerError);
    let message = failed.error_message.as_deref().unwrap_or_default();
    Answer::Close(format!("an unacknowledged produce request failed: {code:?} {message}"))
}

fn fill(slot: &mut PartitionProduceResponse, result: Result<Appended, ProduceRejection>) {
    match result {
        Ok(appended) => {
            slot.base_offset = appended.base_offset.0;
            slot.log_append_time_ms = appended.log_append_time.0;
            slot.log_start_offset = appended.log_start_offset.0;
        }
        Err(rejection) => {
            slot.error_code = rejection.code.code();
            slot.log_append_time_ms = -1;
            slot.log_start_offset = -1;
            slot.error_message = Some(StrBytes::from_string(rejection.message));
            slot.record_errors = rejection
                .record_errors
                .into_iter()
                .map(|(index, message)| {
                    BatchIndexAndErrorMessage::default()
                        .with_batch_index(index)
                        .with_batch_index_error_message(Some(StrBytes::from_string(message)))
                })
                .collect();
        }
    }
}

/// Adds the current leader and the brokers' addresses to NOT_LEADER_OR_FOLLOWER errors (KIP-951).
async fn name_leader(context: &Context, response: &mut ProduceResponse) {
    if context.version < 10 {
        return;
    }
    let mut moved = false;
    let mut pace = Pace::of_partitions();
    for topic in &mut response.responses {
        pace.advance().await;
        let (name, id) = (&topic.name, topic.topic_id);
        for slot in &mut topic.partition_responses {
            pace.advance().await;
            if slot.error_code != ErrorCode::NotLeaderOrFollower.code() {
                continue;
            }
            let leader = topics::leader(context, name, id, slot.index);
            slot.current_leader = LeaderIdAndEpoch::default()
                .with_leader_id(BrokerId(leader.node.map_or(-1, |node| node.0)))
                .with_leader_epoch(leader.epoch.0);
            moved = true;
        }
    }
    if moved {
        response.node_endpoints = topics::endpoints(context).map(Into::into).collect();
    }
}

fn refuse_all(response: &mut ProduceResponse, code: ErrorCode) {
    for slot in response.responses.iter_mut().flat_map(|topic| &mut topic.partition_responses) {
        slot.error_code = code.code();
    }
}
