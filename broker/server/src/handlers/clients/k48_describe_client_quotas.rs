//! DescribeClientQuotas (KIP-546)
//!
//! Behaviour: returns the quotas whose entity matches every component of the filter. A strict filter excludes entities
//! with further components (`ClientQuotasImage`).

use std::collections::BTreeMap;

use thalweg_model::quota::find::{CLIENT_ID, IP, QuotaEntity, USER};
use thalweg_model::security::acl::Operation;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::describe_client_quotas_request::ComponentData;
use thalweg_protocol::messages::describe_client_quotas_response::{EntityData, EntryData, ValueData};
use thalweg_protocol::messages::{DescribeClientQuotasRequest, DescribeClientQuotasResponse};
use thalweg_protocol::{StrBytes, VersionRange};

use crate::refused::Refused;
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 1 };

const EXACT: i8 = 0;
const DEFAULT: i8 = 1;
const SPECIFIED: i8 = 2;

pub(crate) async fn handle(context: Context, request: DescribeClientQuotasRequest) -> DescribeClientQuotasResponse {
    match describe(&context, &request) {
        Ok(entries) => DescribeClientQuotasResponse::default().with_entries(Some(entries)),
        Err(refused) => DescribeClientQuotasResponse::default()
            .with_error_code(refused.code.code())
            .with_error_message(Some(StrBytes::from_string(refused.message)))
            .with_entries(None),
    }
}

fn describe(context: &Context, request: &DescribeClientQuotasRequest) -> Result<Vec<EntryData>, Refused> {
    if context.check_cluster(Operation::DescribeConfigs).is_err() {
        return Err(Refused::new(ErrorCode::ClusterAuthorizationFailed, "Cluster authorization failed."));
    }
    let wanted = filter(&request.components)?;
    let image = context.core.image();
    let matching = image.security.quotas.iter().filter(|(entity, _)| matches(entity, &wanted, request.strict));
    Ok(matching.map(|(entity, quotas)| entry(entity, quotas)).collect())
}

/// The filter for one component of an entity.
enum Wanted {
    Anything,
    Name(Option<String>),
}

fn filter(components: &[ComponentData]) -> Result<BTreeMap<&str, Wanted>, Refused> {
    let invalid = |message: String| Err(Refused::new(ErrorCode::InvalidRequest, message));
    let mut wanted = BTreeMap::new();
    for component in components {
        let kind = component.entity_type.as_str();
        if kind.is_empty() {
            return invalid("Invalid empty entity type.".to_owned());
        }
        if wanted.contains_key(kind) {
            return invalid(format!("Entity type {kind} cannot appear more than once in the filter."));
        }
        if ![USER, CLIENT_ID, IP].contains(&kind) {
            return Err(Refused::new(ErrorCode::UnsupportedVersion, format!("Unsupported entity type {kind}")));
        }
        let name = component._match.as_ref().map(StrBytes::to_string);
        let named = |kind| format!("Request specified {kind}, but also specified a match string.");
        wanted.insert(
            kind,
            match (component.match_type, name) {
                (EXACT, Some(name)) => Wanted::Name(Some(name)),
                (EXACT, None) => {
                    return invalid("Request specified MATCH_TYPE_EXACT, but set match string to null.".to_owned());
                }
                (DEFAULT, None) => Wanted::Name(None),
                (SPECIFIED, None) => Wanted::Anything,
                (DEFAULT, Some(_)) => return invalid(named("MATCH_TYPE_DEFAULT")),
                (SPECIFIED, Some(_)) => return invalid(named("MATCH_TYPE_SPECIFIED")),
                (other, _) => return invalid(format!("Unknown match type {other}")),
            },
        );
    }
    if wanted.contains_key(IP) && wanted.len() > 1 {
        let message = "Invalid entity filter component combination. IP filter component should not be used with user or \
                       clientId filter component.";
        return invalid(message.to_owned());
    }
    Ok(wanted)
}

fn matches(entity: &QuotaEntity, wanted: &BTreeMap<&str, Wanted>, strict: bool) -> bool {
    let has = |(kind, wanted): (&&str, &Wanted)| match (entity.get(*kind), wanted) {
        (Some(name), Wanted::Name(wanted)) => name == wanted,
        (found, Wanted::Anything) => found.is_some(),
        (None, _) => false,
    };
    (!strict || entity.len() == wanted.len()) && wanted.iter().all(has)
}

fn entry(entity: &QuotaEntity, quotas: &BTreeMap<String, String>) -> EntryData {
    let parts = entity.iter().map(|(kind, name)| {
        EntityData::default()
            .with_entity_type(StrBytes::from_string(kind.clone()))
            .with_entity_name(name.clone().map(StrBytes::from_string))
    });
    let values = quotas.iter().filter_map(|(key, value)| {
        Some(ValueData::default().with_key(StrBytes::from_string(key.clone())).with_value(value.parse().ok()?))
    });
    EntryData::default().with_entity(parts.collect()).with_values(values.collect())
}
