//! InitProducerId
//!
//! Behaviour: assigns producer ids from blocks that the controller allocates, so every id is unique. A request with a
//! transactional id goes to its coordinator, which bumps the epoch and so fences the previous producer. An ongoing
//! transaction is aborted first, and the client retries on CONCURRENT_TRANSACTIONS.
//!
//! v6 (two-phase commit, KIP-939) is unstable in Kafka 4.3 and not served.
//!
//! Version notes:
//! - v3 takes the producer's present id and epoch (KIP-360)
//! - v4 PRODUCER_FENCED, v5 transactions V2 (KIP-890)

use futures::channel::oneshot;
use thalweg_coordinator::transaction::{Effect, Producer, State};
use thalweg_model::security::acl::{Operation, ResourceType};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::{InitProducerIdRequest, InitProducerIdResponse, ProducerId as MessageProducerId};
use thalweg_protocol::{ProducerEpoch, ProducerId, VersionRange};

use crate::audit::Entry;
use crate::coordination::transaction_routes;
use crate::handlers::transactions;
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 5 };

pub(crate) async fn handle(context: Context, request: InitProducerIdRequest) -> InitProducerIdResponse {
    let response = InitProducerIdResponse::default();
    match produce_id(&context, &request).await {
        Ok(Producer { id, epoch }) => response.with_producer_id(MessageProducerId(id.0)).with_producer_epoch(epoch.0),
        Err(code) => response
            .with_error_code(transactions::fenced_as_known(code, context.version >= 4).code())
            .with_producer_id(MessageProducerId(-1))
            .with_producer_epoch(-1),
    }
}

/// WRITE permission on any topic also allows idempotent writes (KIP-679).
fn check(context: &Context, request: &InitProducerIdRequest) -> Result<(), ErrorCode> {
    match &request.transactional_id {
        Some(id) => context.check_transactional_id(Operation::Write, id),
        None if context.is_allowed_to_cluster(Operation::IdempotentWrite) => Ok(()),
        None if context.is_allowed_somewhere(Operation::Write, ResourceType::Topic) => Ok(()),
        None => context.check_cluster(Operation::IdempotentWrite),
    }
}

async fn produce_id(context: &Context, request: &InitProducerIdRequest) -> Result<Producer, ErrorCode> {
    check(context, request)?;
    let (id, epoch) = (request.producer_id.0, request.producer_epoch);
    if (id == -1) != (epoch == -1) || id < -1 || epoch < -1 {
        return Err(ErrorCode::InvalidRequest);
    }
    let Some(transactional_id) = &request.transactional_id else {
        // Without a transactional id there is no producer to fence. The client always gets a fresh id, as in Kafka.
        let id = context.core.coordination.producer_ids.next(&context.core).await.map_err(|error| {
            tracing::info!(%error, client = %context.client.address, "cannot allocate a producer id");
            // Clients retry this error. Most other errors are fatal to a producer.
            ErrorCode::CoordinatorLoadInProgress
        })?;
        return Ok(Producer { id, epoch: ProducerEpoch(0) });
    };
    let expected = (id != -1).then_some(Producer { id: ProducerId(id), epoch: ProducerEpoch(epoch) });
    let (id, timeout_ms) = (transactional_id.0.to_string(), request.transaction_timeout_ms);
    context.run_to_end(|context| ask_coordinator(context, id, timeout_ms, expected)).await
}

/// Records the abort of an ongoing transaction in the audit log: tools use this request to force one.
async fn ask_coordinator(
    context: Context,
    id: String,
    timeout_ms: i32,
    expected: Option<Producer>,
) -> Result<Producer, ErrorCode> {
    let (of, (tell_aborted, mut aborted)) = (id.clone(), oneshot::channel());
    let asked = transaction_routes::ask_with_ids(&context.core, &id, move |shard, token, now| {
        let ongoing = shard.describe(&of).ok().filter(|before| before.state == State::Ongoing);
        let effects = shard.init_producer_id(&of, timeout_ms, expected, token, now);
        if let Some(before) = ongoing.filter(|_| effects.iter().any(|effect| matches!(effect, Effect::Append { .. }))) {
            let _ = tell_aborted.send(before.producer.id);
        }
        effects
    });
    let result = asked.await.flatten();
    if let Ok(Some(producer)) = aborted.try_recv() {
        let is_stored = matches!(result, Ok(_) | Err(ErrorCode::ConcurrentTransactions));
        let entry = Entry::new("transaction.abort", "transactional_id", &id).with("producer_id", producer.0);
        context.audit(if is_stored { entry } else { entry.result(ErrorCode::RequestTimedOut) });
    }
    result
}
