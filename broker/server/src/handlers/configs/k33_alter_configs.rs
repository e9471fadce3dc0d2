//! AlterConfigs
//!
//! Behaviour: replaces all dynamic settings of a resource. IncrementalAlterConfigs supersedes this API (KIP-339).

use thalweg_model::security::acl::Operation;
use thalweg_protocol::messages::{AlterConfigsRequest, AlterConfigsResponse};
use thalweg_protocol::{StrBytes, VersionRange};

use super::{Wish, protect_settings};
use crate::handlers::configs;
use crate::handlers::twins::Altered;
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 2 };

pub(crate) async fn handle(context: Context, request: AlterConfigsRequest) -> AlterConfigsResponse {
    let mut responses = Vec::with_capacity(request.resources.len());
    for resource in &request.resources {
        let entries = resource
            .configs
            .iter()
            .map(|config| (config.name.to_string(), config.value.as_ref().map(StrBytes::to_string)));
        let wish = Wish::Replace(entries.collect());
        let found = configs::find(&context, Operation::AlterConfigs, resource.resource_type, &resource.resource_name);
        let result = match found.and_then(protect_settings) {
            Ok(found) => configs::change(&context, found, wish, request.validate_only).await,
            Err(refused) => Err(refused),
        };
        let (resource_type, resource_name) = (resource.resource_type, resource.resource_name.clone());
        responses.push(Altered { resource_type, resource_name, result }.into());
    }
    AlterConfigsResponse::default().with_responses(responses)
}
