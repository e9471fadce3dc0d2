//! AddOffsetsToTxn
//!
//! Behaviour: adds the group's partition of `__consumer_offsets` to the transaction, so that the marker reaches the
//! offsets that TxnOffsetCommit writes there. With transactions V2, TxnOffsetCommit adds the partition and clients skip
//! this request.
//!
//! Version notes:
//! - v2 PRODUCER_FENCED (KIP-588), v4 TRANSACTION_ABORTABLE (KIP-890)

use thalweg_coordinator::group::OFFSETS_TOPIC;
use thalweg_coordinator::transaction::{Producer, TopicPartition, TransactionVersion};
use thalweg_model::security::acl::Operation;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::{AddOffsetsToTxnRequest, AddOffsetsToTxnResponse};
use thalweg_protocol::{ProducerEpoch, ProducerId, StrBytes, VersionRange};

use crate::coordination::{locate, transaction_routes};
use crate::creation;
use crate::handlers::transactions;
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 4 };

pub(crate) async fn handle(context: Context, request: AddOffsetsToTxnRequest) -> AddOffsetsToTxnResponse {
    let code = add(&context, &request).await;
    let code = transactions::fenced_as_known(code, context.version >= 2);
    AddOffsetsToTxnResponse::default().with_error_code(code.code())
}

async fn add(context: &Context, request: &AddOffsetsToTxnRequest) -> ErrorCode {
    let checked = context.check_transactional_id(Operation::Write, &request.transactional_id);
    if let Err(code) = checked.and_then(|()| context.check_group(Operation::Read, &request.group_id)) {
        return code;
    }
    // The client looks up the group's coordinator only after this request, so the topic may not exist yet.
    if let Err(code) = creation::ensure_internal(&context.core, OFFSETS_TOPIC).await {
        return code;
    }
    let Some((index, _)) = locate::partition_of(&context.core, OFFSETS_TOPIC, &request.group_id.0) else {
        return ErrorCode::CoordinatorNotAvailable;
    };
    let producer = Producer { id: ProducerId(request.producer_id.0), epoch: ProducerEpoch(request.producer_epoch) };
    let partition = TopicPartition { topic: StrBytes::from_static_str(OFFSETS_TOPIC), index };
    let id = request.transactional_id.0.as_str();
    let version = TransactionVersion::V0;
    let connection = super::delayed::checked_connection(context, version);
    let added = transaction_routes::add_partitions(&context.core, id, producer, vec![partition], version, connection);
    super::delayed::close_if_superseded(context, added.await)
}
