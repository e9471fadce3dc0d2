//! AlterConfigs
//!
//! Behaviour: replaces all dynamic settings of a resource. IncrementalAlterConfigs supersedes this API (KIP-339).

use thalweg_protocol::messages::alter_configs_request::AlterConfigsResource;
use thalweg_protocol::messages::{AlterConfigsRequest, AlterConfigsResponse};
use thalweg_protocol::{StrBytes, VersionRange};

use super::Wish;
use super::alterations::{Asked, ResourceId, alter_all};
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 2 };

pub(crate) async fn handle(context: Context, request: AlterConfigsRequest) -> AlterConfigsResponse {
    let resources = request.resources;
    let read_all = move || resources.into_iter().map(read).collect();
    AlterConfigsResponse::default().with_responses(alter_all(&context, request.validate_only, read_all).await)
}

fn read(resource: AlterConfigsResource) -> Asked {
    let entries =
        resource.configs.iter().map(|config| (config.name.to_string(), config.value.as_ref().map(StrBytes::to_string)));
    let wish = Ok(Wish::Replace(entries.collect()));
    Asked { id: ResourceId { kind: resource.resource_type, name: resource.resource_name }, is_duplicate: false, wish }
}
