//! IncrementalAlterConfigs (KIP-339)
//!
//! Behaviour: sets, deletes, appends to and subtracts from single settings. The changes to one resource are atomic.

use std::collections::HashMap;

use thalweg_model::config::alter::{AlterOp, Alteration};
use thalweg_model::security::acl::Operation;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::incremental_alter_configs_request::AlterConfigsResource;
use thalweg_protocol::messages::{IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse};
use thalweg_protocol::{StrBytes, VersionRange};

use super::{Wish, protect_settings};
use crate::handlers::configs;
use crate::handlers::twins::Altered;
use crate::refused::Refused;
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 1 };

pub(crate) async fn handle(
    context: Context,
    request: IncrementalAlterConfigsRequest,
) -> IncrementalAlterConfigsResponse {
    let mut named: HashMap<(i8, StrBytes), usize> = HashMap::new();
    for resource in &request.resources {
        *named.entry((resource.resource_type, resource.resource_name.clone())).or_default() += 1;
    }
    let mut responses = Vec::with_capacity(request.resources.len());
    for resource in &request.resources {
        let twice =
            named.get(&(resource.resource_type, resource.resource_name.clone())).is_some_and(|count| *count > 1);
        let result = if twice {
            Err(Refused::new(ErrorCode::InvalidRequest, "Each resource must appear at most once."))
        } else {
            alter(&context, resource, request.validate_only).await
        };
        let (resource_type, resource_name) = (resource.resource_type, resource.resource_name.clone());
        responses.push(Altered { resource_type, resource_name, result }.into());
    }
    IncrementalAlterConfigsResponse::default().with_responses(responses)
}

async fn alter(context: &Context, resource: &AlterConfigsResource, validate_only: bool) -> Result<(), Refused> {
    let found = configs::find(context, Operation::AlterConfigs, resource.resource_type, &resource.resource_name)?;
    let mut alterations = Vec::with_capacity(resource.configs.len());
    for config in &resource.configs {
        alterations.push(Alteration {
            name: config.name.to_string(),
            op: AlterOp::from_wire(config.config_operation)?,
            value: config.value.as_ref().map(StrBytes::to_string),
        });
    }
    // Kafka's reassignment tool sets and clears the throttles of every topic that it moves.
    let only_throttles = alterations.iter().all(|it| it.name.ends_with(".replication.throttled.replicas"));
    let found = if only_throttles { found } else { protect_settings(found)? };
    configs::change(context, found, Wish::Alter(alterations), validate_only).await
}
