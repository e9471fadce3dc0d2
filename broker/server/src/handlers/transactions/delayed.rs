//! Keeps a delayed request of an earlier transaction from the coordinator, for a producer that keeps its epoch
//! (docs/adr/0074-delayed-batches.md).

use std::time::Instant;

use thalweg_coordinator::transaction::TransactionVersion;
use thalweg_protocol::error::ErrorCode;
use thalweg_replica::partition::SUPERSEDED;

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
