//! Keeps a delayed request of an earlier transaction from the coordinator, for a producer that keeps its epoch
//! (docs/adr/0074-delayed-batches.md).

use std::time::Instant;

use thalweg_coordinator::transaction::Producer;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::ApiKey;
use thalweg_replica::partition::SUPERSEDED;

use crate::coordination::transaction_routes;
use crate::request::Context;

/// Closes a connection that has a successor. A request that may have been meant for an earlier coordinator gets an
/// error that clients retry at once.
pub(super) async fn refuse(context: &Context, api: ApiKey, id: &str, producer: Producer) -> Result<(), ErrorCode> {
    let client = &context.client;
    let admitted = transaction_routes::admit_connection(&context.core, id, producer, client.opened).await;
    if admitted == Err(SUPERSEDED) {
        client.abort.abort();
        return Err(ErrorCode::CoordinatorNotAvailable);
    }
    let Some(elected_at) = admitted? else { return Ok(()) };

    let mut liveness = client.liveness.get();
    let is_recent = liveness.is_sent_after(api, elected_at, Instant::now());
    client.liveness.set(liveness);
    if is_recent { Ok(()) } else { Err(ErrorCode::ConcurrentTransactions) }
}
