//! IncrementalAlterConfigs (KIP-339)
//!
//! Behaviour: sets, deletes, appends to and subtracts from single settings. The changes to one resource are atomic.

use std::collections::{BTreeMap, VecDeque};

use thalweg_model::config::alter::{AlterOp, Alteration};
use thalweg_protocol::messages::incremental_alter_configs_request::AlterConfigsResource;
use thalweg_protocol::messages::{IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse};
use thalweg_protocol::{StrBytes, VersionRange};

use super::Wish;
use super::alterations::{Asked, ResourceId, alter_all};
use crate::refused::Refused;
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 1 };

pub(crate) async fn handle(
    context: Context,
    request: IncrementalAlterConfigsRequest,
) -> IncrementalAlterConfigsResponse {
    let resources = request.resources;
    let responses = alter_all(&context, request.validate_only, move || read_all(resources)).await;
    IncrementalAlterConfigsResponse::default().with_responses(responses)
}

fn read_all(resources: Vec<AlterConfigsResource>) -> VecDeque<Asked> {
    let id_of = |resource: &AlterConfigsResource| ResourceId {
        kind: resource.resource_type,
        name: resource.resource_name.clone(),
    };
    let mut occurrences: BTreeMap<ResourceId, usize> = BTreeMap::new();
    for resource in &resources {
        *occurrences.entry(id_of(resource)).or_default() += 1;
    }

    let asked = resources.into_iter().map(|resource| {
        let id = id_of(&resource);
        Asked { is_duplicate: occurrences.get(&id) != Some(&1), id, wish: wish(&resource) }
    });
    asked.collect()
}

fn wish(resource: &AlterConfigsResource) -> Result<Wish, Refused> {
    let mut alterations = Vec::with_capacity(resource.configs.len());
    for config in &resource.configs {
        alterations.push(Alteration {
            name: config.name.to_string(),
            op: AlterOp::from_wire(config.config_operation)?,
            value: config.value.as_ref().map(StrBytes::to_string),
        });
    }
    Ok(Wish::Alter(alterations))
}
