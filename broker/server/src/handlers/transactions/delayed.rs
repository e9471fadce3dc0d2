//! Keeps a delayed request of an earlier transaction from the coordinator, for a producer that keeps its epoch
//! (docs/adr/0074-delayed-batches.md).

use std::time::Instant;

use thalweg_coordinator::transaction::{Producer, TransactionVersion};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::ApiKey;
use thalweg_replica::partition::SUPERSEDED;

use crate::coordination::transaction_routes;
use crate::request::Context;

/// The opening of the request's connection, if the coordinator must check it. With transactions V2 the epoch suffices.
pub(super) fn connected_at(context: &Context, version: TransactionVersion) -> Option<Instant> {
    (version != TransactionVersion::V2).then_some(context.client.opened)
}

/// Closes the connection if the coordinator has refused it. Returns the code for the client.
pub(super) fn close_if_superseded(context: &Context, code: ErrorCode) -> ErrorCode {
    if code != SUPERSEDED {
        return code;
    }
    context.client.abort.abort();
    ErrorCode::CoordinatorNotAvailable
}

/// Closes a connection that has a successor. A request that may have been meant for an earlier coordinator gets an
/// error that clients retry at once.
pub(super) async fn refuse(context: &Context, api: ApiKey, id: &str, producer: Producer) -> Result<(), ErrorCode> {
    let client = &context.client;
    let admitted = transaction_routes::admit_connection(&context.core, id, producer, client.opened).await;
    let Some(elected_at) = admitted.map_err(|code| close_if_superseded(context, code))? else { return Ok(()) };

    let mut liveness = client.liveness.get();
    let is_recent = liveness.is_sent_after(api, elected_at, Instant::now());
    client.liveness.set(liveness);
    if is_recent { Ok(()) } else { Err(ErrorCode::ConcurrentTransactions) }
}
