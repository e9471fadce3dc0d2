//! DescribeConfigs
//!
//! Version notes:
//! - v1 synonyms (KIP-226), v3 types and documentation (KIP-569)

use thalweg_model::config::describe::{Described, Wanted};
use thalweg_model::limits::SETTINGS_PER_ANSWER_MAX;
use thalweg_model::security::acl::Operation;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::describe_configs_request::DescribeConfigsResource;
use thalweg_protocol::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult, DescribeConfigsSynonym,
};
use thalweg_protocol::messages::{DescribeConfigsRequest, DescribeConfigsResponse};
use thalweg_protocol::{StrBytes, VersionRange};
use thalweg_reactor::yield_now;

use crate::handlers::configs;
use crate::refused::Refused;
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 1, max: 4 };

pub(crate) async fn handle(context: Context, request: DescribeConfigsRequest) -> DescribeConfigsResponse {
    let (mut results, mut count) = (Vec::with_capacity(request.resources.len()), 0);
    for resource in &request.resources {
        if count > SETTINGS_PER_ANSWER_MAX {
            let message = format!("The response exceeds {SETTINGS_PER_ANSWER_MAX} settings: request fewer resources.");
            results.push(refused(resource, Refused::new(ErrorCode::InvalidRequest, &message)));
            continue;
        }
        let keys: Option<Vec<String>> =
            resource.configuration_keys.as_ref().map(|keys| keys.iter().map(StrBytes::to_string).collect());
        let wanted = Wanted {
            keys: keys.as_deref(),
            synonyms: request.include_synonyms,
            documentation: request.include_documentation,
        };
        let described = describe(&context, resource, wanted);
        count += described.configs.len();
        results.push(described);
        yield_now().await;
    }
    DescribeConfigsResponse::default().with_results(results)
}

fn describe(context: &Context, resource: &DescribeConfigsResource, wanted: Wanted<'_>) -> DescribeConfigsResult {
    match configs::find(context, Operation::DescribeConfigs, resource.resource_type, &resource.resource_name) {
        Ok(found) => {
            let described = configs::describe(context, &found, wanted);
            result(resource).with_configs(described.into_iter().map(entry).collect())
        }
        Err(why) => refused(resource, why),
    }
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
