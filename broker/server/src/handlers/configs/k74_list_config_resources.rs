//! ListConfigResources
//!
//! Behaviour: lists the names of the resources of the requested types. An empty type list selects all types.
//!
//! Version notes:
//! - v0 is KIP-1000's ListClientMetricsResources and lists only client metrics subscriptions
//! - v1 all types (KIP-1142)

use std::collections::BTreeSet;

use thalweg_model::metadata::ClusterImage;
use thalweg_model::security::acl::Operation;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::list_config_resources_response::ConfigResource;
use thalweg_protocol::messages::{ListConfigResourcesRequest, ListConfigResourcesResponse};
use thalweg_protocol::{StrBytes, VersionRange};

use super::{BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP, TOPIC};
use crate::request::{Context, View};

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 1 };

pub(crate) async fn handle(context: Context, request: ListConfigResourcesRequest) -> ListConfigResourcesResponse {
    let image = context.core.image();
    let items = image.topics.len() + image.group_configs.len() + image.client_metrics.len();
    let listing = move |view: &View| match list(view, request.resource_types) {
        Ok(resources) => ListConfigResourcesResponse::default().with_config_resources(resources),
        Err(code) => ListConfigResourcesResponse::default().with_error_code(code.code()),
    };
    context.compute(items, listing).await
}

fn list(view: &View, kinds: Vec<i8>) -> Result<Vec<ConfigResource>, ErrorCode> {
    view.check_cluster(Operation::DescribeConfigs)?;
    let wanted: BTreeSet<i8> = match (view.version, kinds.is_empty()) {
        (0, _) => [CLIENT_METRICS].into_iter().collect(),
        (_, true) => [TOPIC, BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP].into_iter().collect(),
        (_, false) => kinds.into_iter().collect(),
    };

    let mut resources = Vec::new();
    for kind in wanted {
        for name in names(&view.image, kind).ok_or(ErrorCode::UnsupportedVersion)? {
            let resource =
                ConfigResource::default().with_resource_name(StrBytes::from_string(name)).with_resource_type(kind);
            view.allowance.pay_for(&resource)?;
            resources.push(resource);
        }
    }
    Ok(resources)
}

/// `None` for types that have no resources to list.
fn names(image: &ClusterImage, kind: i8) -> Option<Box<dyn Iterator<Item = String> + '_>> {
    Some(match kind {
        TOPIC => Box::new(image.topics.keys().map(|name| name.to_string())),
        BROKER | BROKER_LOGGER => Box::new(image.brokers.keys().map(i32::to_string)),
        CLIENT_METRICS => Box::new(image.client_metrics.keys().map(|name| name.to_string())),
        GROUP => Box::new(image.group_configs.keys().map(|name| name.to_string())),
        _ => return None,
    })
}
