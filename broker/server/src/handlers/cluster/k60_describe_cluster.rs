//! DescribeCluster
//!
//! Behaviour: lists the brokers' addresses for the client's listener. Brokers that are down are included only on
//! request. Thalweg has no separate controller nodes, so a request for controller endpoints gets
//! MISMATCHED_ENDPOINT_TYPE, as from a Kafka broker (KIP-919).
//!
//! Version notes:
//! - v2 fenced brokers (KIP-1073)

use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::describe_cluster_response::DescribeClusterBroker;
use thalweg_protocol::messages::{BrokerId, DescribeClusterRequest, DescribeClusterResponse};
use thalweg_protocol::{StrBytes, VersionRange};

use crate::handlers::topics;
use crate::handlers::topics::k03_metadata::cluster_operations;
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 2 };

/// The endpoint type of brokers.
const BROKERS: i8 = 1;
/// The endpoint type of controllers.
const CONTROLLERS: i8 = 2;

pub(crate) async fn handle(context: Context, request: DescribeClusterRequest) -> DescribeClusterResponse {
    if context.version >= 1 && request.endpoint_type != BROKERS {
        let (code, message) = if request.endpoint_type == CONTROLLERS {
            (ErrorCode::MismatchedEndpointType, "The request was sent to an endpoint of the wrong type.")
        } else {
            (ErrorCode::UnsupportedEndpointType, "This endpoint type is not supported yet.")
        };
        return DescribeClusterResponse::default()
            .with_error_code(code.code())
            .with_error_message(Some(StrBytes::from_static_str(message)))
            .with_endpoint_type(BROKERS);
    }
    let wanted = topics::all_endpoints(&context).filter(|broker| request.include_fenced_brokers || !broker.is_fenced);
    let brokers = wanted.map(|topics::BrokerAddress { node, host, port, rack, is_fenced }| {
        DescribeClusterBroker::default()
            .with_broker_id(BrokerId(node))
            .with_host(host)
            .with_port(port)
            .with_rack(rack)
            .with_is_fenced(is_fenced)
    });
    DescribeClusterResponse::default()
        .with_endpoint_type(BROKERS)
        .with_cluster_id(StrBytes::from_string(context.core.shared.cluster_id().to_owned()))
        .with_controller_id(BrokerId(context.core.shared.config.node_id.0))
        .with_brokers(brokers.collect())
        .with_cluster_authorized_operations(cluster_operations(&context, request.include_cluster_authorized_operations))
}
