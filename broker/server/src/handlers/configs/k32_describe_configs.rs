//! DescribeConfigs
//!
//! Behaviour: the resources that do not fit the response's budget get an error.
//!
//! Version notes:
//! - v1 synonyms (KIP-226), v3 types and documentation (KIP-569)

use thalweg_model::config::describe::{Described, Wanted};
use thalweg_model::security::acl::Operation;
use thalweg_protocol::configs_response::{ConfigsResponse, EncodedResult};
use thalweg_protocol::messages::DescribeConfigsRequest;
use thalweg_protocol::messages::describe_configs_request::DescribeConfigsResource;
use thalweg_protocol::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult, DescribeConfigsSynonym,
};
use thalweg_protocol::{StrBytes, VersionRange};

use crate::handlers::configs;
use crate::refused::Refused;
use crate::request::{Context, OverBudget, View};

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 1, max: 4 };

/// About those of a topic.
const SETTINGS_PER_RESOURCE: usize = 64;

pub(crate) async fn handle(context: Context, request: DescribeConfigsRequest) -> ConfigsResponse {
    let items = request.resources.len() * SETTINGS_PER_RESOURCE;
    let describing = move |view: &View| {
        let results = request.resources.iter().map(|resource| {
            describe(view, &request, resource)
                .unwrap_or_else(|why| EncodedResult::new(&refused(resource, view.brief(why)), view.version))
        });
        ConfigsResponse { results: results.collect() }
    };
    context.compute(items, describing).await
}

fn describe(
    view: &View,
    request: &DescribeConfigsRequest,
    resource: &DescribeConfigsResource,
) -> Result<EncodedResult, Refused> {
    if view.allowance.is_exhausted() {
        return Err(OverBudget.into());
    }
    let found = configs::find(view, Operation::DescribeConfigs, resource.resource_type, &resource.resource_name)?;

    let keys: Option<Vec<String>> =
        resource.configuration_keys.as_ref().map(|keys| keys.iter().map(StrBytes::to_string).collect());
    let wanted = Wanted {
        keys: keys.as_deref(),
        synonyms: request.include_synonyms,
        documentation: request.include_documentation,
    };
    let entries = configs::describe(view, &found, wanted).into_iter().map(entry).collect();

    let encoded = EncodedResult::new(&result(resource).with_configs(entries), view.version);
    // The response's frame gets a copy.
    view.allowance.pay(2 * encoded.size_bytes())?;
    Ok(encoded)
}

fn result(of: &DescribeConfigsResource) -> DescribeConfigsResult {
    DescribeConfigsResult::default().with_resource_type(of.resource_type).with_resource_name(of.resource_name.clone())
}

fn refused(resource: &DescribeConfigsResource, why: Refused) -> DescribeConfigsResult {
    result(resource).with_error_code(why.code.code()).with_error_message(Some(StrBytes::from_string(why.message)))
}

fn entry(described: Described) -> DescribeConfigsResourceResult {
    let synonyms = described.synonyms.into_iter().map(|synonym| {
        DescribeConfigsSynonym::default()
            .with_name(StrBytes::from_string(synonym.name))
            .with_value(synonym.value.map(StrBytes::from_string))
            .with_source(synonym.source as i8)
    });
    DescribeConfigsResourceResult::default()
        .with_synonyms(synonyms.collect())
        .with_name(StrBytes::from_string(described.name))
        .with_value(described.value.map(StrBytes::from_string))
        .with_read_only(described.read_only)
        .with_config_source(described.source as i8)
        .with_is_sensitive(described.sensitive)
        .with_config_type(described.config_type)
        .with_documentation(described.documentation.map(StrBytes::from_static_str))
}
