//! ListConfigResources
//!
//! Behaviour: lists the names of the resources of the requested types. An empty type list selects all types.
//!
//! Version notes:
//! - v0 is KIP-1000's ListClientMetricsResources and lists only client metrics subscriptions
//! - v1 all types (KIP-1142)

use std::collections::BTreeSet;

use thalweg_model::security::acl::Operation;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::list_config_resources_response::ConfigResource;
use thalweg_protocol::messages::{ListConfigResourcesRequest, ListConfigResourcesResponse};
use thalweg_protocol::{StrBytes, VersionRange};

use super::{BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP, TOPIC};
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 1 };

pub(crate) async fn handle(context: Context, request: ListConfigResourcesRequest) -> ListConfigResourcesResponse {
    if let Err(code) = context.check_cluster(Operation::DescribeConfigs) {
        return ListConfigResourcesResponse::default().with_error_code(code.code());
    }
    let wanted: BTreeSet<i8> = match (context.version, request.resource_types.is_empty()) {
        (0, _) => [CLIENT_METRICS].into_iter().collect(),
        (_, true) => [TOPIC, BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP].into_iter().collect(),
        (_, false) => request.resource_types.into_iter().collect(),
    };
    let mut resources = Vec::new();
    for kind in wanted {
        let Some(names) = names(&context, kind) else {
            return ListConfigResourcesResponse::default().with_error_code(ErrorCode::UnsupportedVersion.code());
        };
        let named = names.into_iter().map(|name| {
            ConfigResource::default().with_resource_name(StrBytes::from_string(name)).with_resource_type(kind)
        });
        resources.extend(named);
    }
    ListConfigResourcesResponse::default().with_config_resources(resources)
}

/// `None` for types that have no resources to list.
fn names(context: &Context, kind: i8) -> Option<Vec<String>> {
    let image = context.core.image();
    Some(match kind {
        TOPIC => image.topics.keys().map(|name| name.to_string()).collect(),
        BROKER | BROKER_LOGGER => image.brokers.keys().map(i32::to_string).collect(),
        CLIENT_METRICS => image.client_metrics.keys().map(|name| name.to_string()).collect(),
        GROUP => image.group_configs.keys().map(|name| name.to_string()).collect(),
        _ => return None,
    })
}
