//! WriteTxnMarkers
//!
//! Behaviour: appends each marker to its partitions, and responds once the markers are committed. In
//! `__consumer_offsets`, a marker makes the transaction's offsets visible or discards them. Tools send this request to
//! abort a hanging transaction (KIP-664). Thalweg's own coordinators send their markers over the peer protocol.
//!
//! Version notes:
//! - v2 carries the transaction version; with V2, a marker has a higher epoch than the records (KIP-1228)

use indexmap::IndexMap;
use thalweg_cluster::requests::transactions::TxnMarker;
use thalweg_model::security::acl::Operation;
use thalweg_protocol::VersionRange;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::write_txn_markers_response::{
    WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult,
};
use thalweg_protocol::messages::{ProducerId, TopicName, WriteTxnMarkersRequest, WriteTxnMarkersResponse};
use thalweg_raft_types::GroupId;

use crate::cores::Core;
use crate::handlers::split::{Asked, ask_owners};
use crate::handlers::stepwise;
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 1, max: 2 };

#[derive(Clone, Copy)]
struct MarkerWrite {
    marker: TxnMarker,
    transaction_version: i8,
}

/// The combined results of all of a request's markers for one producer id.
type Results = IndexMap<TopicName, IndexMap<i32, ErrorCode>>;

pub(crate) async fn handle(context: Context, request: WriteTxnMarkersRequest) -> WriteTxnMarkersResponse {
    let (asked, request) = stepwise::apart(&context, move || (list_partitions(&request), request)).await;
    let answers = match check(&context) {
        Ok(()) => ask_owners(&context, None, &asked, write).await,
        Err(code) => vec![Err(code); asked.len()],
    };
    let responding = stepwise::apart(&context, move || {
        drop(asked);
        respond(request, answers)
    });
    responding.await
}

fn list_partitions(request: &WriteTxnMarkersRequest) -> Vec<Asked<MarkerWrite>> {
    let mut asked = Vec::new();
    for marker in &request.markers {
        let question = MarkerWrite {
            marker: TxnMarker {
                producer_id: marker.producer_id.0,
                producer_epoch: marker.producer_epoch,
                coordinator_epoch: marker.coordinator_epoch,
                commit: marker.transaction_result,
            },
            transaction_version: marker.transaction_version,
        };
        for topic in &marker.topics {
            let asks = |partition: &i32| Asked { topic: topic.name.clone(), partition: *partition, question };
            asked.extend(topic.partition_indexes.iter().map(asks));
        }
    }
    asked
}

/// `answers` has the order of [`list_partitions`].
fn respond(request: WriteTxnMarkersRequest, answers: Vec<Result<(), ErrorCode>>) -> WriteTxnMarkersResponse {
    let mut codes = answers.into_iter().map(|answer| answer.err().unwrap_or(ErrorCode::None));
    let mut results: IndexMap<ProducerId, Results> = IndexMap::new();
    for marker in request.markers {
        let of_producer = results.entry(marker.producer_id).or_default();
        for topic in marker.topics.into_iter().filter(|topic| !topic.partition_indexes.is_empty()) {
            let partitions = topic.partition_indexes.into_iter().zip(codes.by_ref());
            of_producer.entry(topic.name).or_default().extend(partitions);
        }
    }
    WriteTxnMarkersResponse::default().with_markers(results.into_iter().map(of_producer).collect())
}

/// Brokers need CLUSTER_ACTION. Operators who abort a hanging transaction need ALTER.
fn check(context: &Context) -> Result<(), ErrorCode> {
    if context.is_allowed_to_cluster(Operation::Alter) {
        return Ok(());
    }
    context.check_cluster(Operation::ClusterAction)
}

async fn write(core: Core, group: GroupId, asked: MarkerWrite) -> Result<(), ErrorCode> {
    core.end_transaction(group, asked.marker, asked.transaction_version).await
}

fn of_producer((producer, topics): (ProducerId, Results)) -> WritableTxnMarkerResult {
    let topics = topics.into_iter().map(|(name, partitions)| {
        let partitions = partitions.into_iter().map(|(index, code)| {
            WritableTxnMarkerPartitionResult::default().with_partition_index(index).with_error_code(code.code())
        });
        WritableTxnMarkerTopicResult::default().with_name(name).with_partitions(partitions.collect())
    });
    WritableTxnMarkerResult::default().with_producer_id(producer).with_topics(topics.collect())
}
