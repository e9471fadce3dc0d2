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
use thalweg_protocol::{Quoted, StrBytes, VersionRange};

use crate::refused::Refused;
use crate::request::{Context, View};

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 1 };

const EXACT: i8 = 0;
const DEFAULT: i8 = 1;
const SPECIFIED: i8 = 2;

pub(crate) async fn handle(context: Context, request: DescribeClientQuotasRequest) -> DescribeClientQuotasResponse {
    let describing = move |view: &View| match describe(view, &request) {
        Ok(entries) => DescribeClientQuotasResponse::default().with_entries(Some(entries)),
        Err(refused) => {
            let mut response = DescribeClientQuotasResponse::default().with_entries(None);
            refused.write(&mut response.error_code, &mut response.error_message);
            response
        }
    };
    context.compute(context.core.image().security.quotas.len(), describing).await
}

fn describe(view: &View, request: &DescribeClientQuotasRequest) -> Result<Vec<EntryData>, Refused> {
    view.check_cluster(Operation::DescribeConfigs)?;
    let wanted = filter(&request.components)?;

    let mut entries = Vec::new();
    for (entity, quotas) in
        view.image.security.quotas.iter().filter(|(entity, _)| matches(entity, &wanted, request.strict))
    {
        let entry = entry(entity, quotas);
        view.allowance.pay_for(&entry)?;
        view.allowance.pay(size_of_val(entry.entity.as_slice()) + size_of_val(entry.values.as_slice()))?;
        entries.push(entry);
    }
    Ok(entries)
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
            return Err(Refused::new(
                ErrorCode::UnsupportedVersion,
                format!("Unsupported entity type {}", Quoted(kind)),
            ));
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
    let mut entry = EntryData::default().with_entity(parts.collect()).with_values(values.collect());
    // A collected list has room for four.
    entry.entity.shrink_to_fit();
    entry.values.shrink_to_fit();
    entry
}
