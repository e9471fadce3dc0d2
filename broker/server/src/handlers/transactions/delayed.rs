//! Keeps a delayed request of an earlier transaction from the coordinator, for a producer that keeps its epoch
//! (docs/internals/adr/0074-delayed-batches.md).

use thalweg_coordinator::transaction::TransactionVersion;
use thalweg_protocol::error::ErrorCode;
use thalweg_replica::partition::{ProducerConnection, SUPERSEDED};

use crate::request::Context;

pub(super) fn connection(context: &Context) -> ProducerConnection {
    ProducerConnection { opened: context.client.opened, retries: context.client.retries_at_coordinators() }
}

/// The request's connection, if the transaction coordinator must check it. With transactions V2 the epoch suffices.
pub(super) fn checked_connection(context: &Context, version: TransactionVersion) -> Option<ProducerConnection> {
    (version != TransactionVersion::V2).then(|| connection(context))
}

/// Closes the connection if the coordinator has refused it. Returns the code for the client.
pub(super) fn close_if_superseded(context: &Context, code: ErrorCode) -> ErrorCode {
    if code != SUPERSEDED {
        return code;
    }
    context.client.abort.abort();
    ErrorCode::CoordinatorNotAvailable
}
