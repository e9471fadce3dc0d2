//! EndTxn
//!
//! Behaviour: responds as soon as the decision is durable. The markers are written afterwards.
//!
//! Version notes:
//! - v2 PRODUCER_FENCED (KIP-588), v4 TRANSACTION_ABORTABLE
//! - v5 transactions V2: the response has the producer id and epoch for the next transaction (KIP-890)

use thalweg_coordinator::transaction::{Producer, TransactionVersion};
use thalweg_model::security::acl::Operation;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::{EndTxnRequest, EndTxnResponse, ProducerId as MessageProducerId};
use thalweg_protocol::{ProducerEpoch, ProducerId, VersionRange};

use crate::coordination::transaction_routes;
use crate::handlers::transactions;
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 5 };

/// The default of Java's `transaction.timeout.ms`, for a producer that began in another cluster.
const MOVED_TIMEOUT_MS: i32 = 60_000;

pub(crate) async fn handle(context: Context, request: EndTxnRequest) -> EndTxnResponse {
    match end(&context, &request).await {
        Ok(producer) => EndTxnResponse::default()
            .with_producer_id(MessageProducerId(producer.id.0))
            .with_producer_epoch(producer.epoch.0),
        Err(code) => {
            let code = transactions::fenced_as_known(code, context.version >= 2);
            EndTxnResponse::default()
                .with_error_code(code.code())
                .with_producer_id(MessageProducerId(-1))
                .with_producer_epoch(-1)
        }
    }
}

async fn end(context: &Context, request: &EndTxnRequest) -> Result<Producer, ErrorCode> {
    context.check_transactional_id(Operation::Write, &request.transactional_id)?;
    let version = if context.version > 4 { TransactionVersion::V2 } else { TransactionVersion::V0 };
    let producer = Producer { id: ProducerId(request.producer_id.0), epoch: ProducerEpoch(request.producer_epoch) };
    let (id, commit) = (request.transactional_id.0.as_str(), request.committed);
    let of = id.to_owned();
    let connection = super::delayed::checked_connection(context, version);
    let asked =
        transaction_routes::ask_if_admitted(&context.core, id, producer, connection, move |shard, token, now| {
            shard.end(&of, producer, commit, version, token, now)
        });
    let may_have_moved = !commit && version == TransactionVersion::V2 && context.core.image().has_had_links();
    match asked.await.map_err(|code| super::delayed::close_if_superseded(context, code))? {
        // A promotion has aborted its transaction. The coordinator fences it if another producer has taken its name.
        Err(ErrorCode::InvalidProducerIdMapping) if may_have_moved => {
            let (of, timeout_ms) =
                (id.to_owned(), MOVED_TIMEOUT_MS.min(context.core.shared.config.transactions.timeout_ms_max));
            let asked = transaction_routes::ask_with_ids(&context.core, id, move |shard, token, now| {
                shard.init_producer_id(&of, timeout_ms, Some(producer), token, now)
            });
            asked.await?
        }
        result => result,
    }
}
