//! AlterClientQuotas (KIP-546)
//!
//! Behaviour: each entity is validated separately, with the order of checks and the messages of
//! `ClientQuotaControlManager`. Valid changes take effect at once on every core. The response has one entry per entity.

use std::collections::BTreeMap;
use std::net::IpAddr;

use thalweg_model::limits::{QUOTA_CHANGES_MAX, QUOTA_ENTITIES_MAX, QUOTA_NAME_MAX_BYTES};
use thalweg_model::metadata::{Command, SecurityChange, SecurityImage};
use thalweg_model::quota::find::{CLIENT_ID, IP, QuotaEntity, USER};
use thalweg_model::quota::{Kind, Unit, connections};
use thalweg_model::security::acl::Operation;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::alter_client_quotas_request::{EntryData, OpData};
use thalweg_protocol::messages::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, alter_client_quotas_response as response,
};
use thalweg_protocol::{Quoted, StrBytes, VersionRange};

use crate::handlers::audited::quota_entry;
use crate::handlers::capacity::MetadataCapacity;
use crate::handlers::changes;
use crate::refused::Refused;
use crate::request::{Context, View};

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 1 };

/// The quota values to set for an entity. `None` removes a quota.
type Changes = BTreeMap<String, Option<f64>>;

/// The error for each entity, if any.
type Results = BTreeMap<QuotaEntity, Option<Refused>>;

/// The valid entries of a request.
#[derive(Default)]
struct Checked {
    wanted: Vec<(QuotaEntity, Changes)>,
    /// The errors of the other entries.
    results: Results,
    /// The errors of the valid ones.
    failures: Results,
    /// The entity of each command.
    changed: Vec<QuotaEntity>,
}

pub(crate) async fn handle(context: Context, request: AlterClientQuotasRequest) -> AlterClientQuotasResponse {
    let entries = context.run_to_end(|context| alter(context, request)).await;
    AlterClientQuotasResponse::default().with_entries(entries)
}

/// Records its own audit events, because the response reports only the error for a duplicate entity.
async fn alter(context: Context, request: AlterClientQuotasRequest) -> Vec<response::EntryData> {
    let count = request.entries.len();
    let validate_only = request.validate_only;
    let checking = move |view: &View| match check_request(view, &request) {
        Ok(()) => Ok(check_entries(view, &request)),
        Err(refused) => Err(refuse_all(view, &request, &refused)),
    };
    let (mut checked, commands) = match context.compute(count, checking).await {
        Ok(planned) => planned,
        Err(refusals) => return refusals,
    };

    let fail = |slot: usize, refused: Refused| {
        checked.failures.extend(checked.changed.get(slot).map(|entity| (entity.clone(), Some(refused))));
    };
    commands.commit(&context.core, fail).await;
    context.compute(count, move |view| finish(view, checked, validate_only)).await
}

fn check_request(view: &View, request: &AlterClientQuotasRequest) -> Result<(), Refused> {
    view.check_cluster(Operation::AlterConfigs)?;
    if request.entries.iter().map(|entry| entry.ops.len().max(1)).sum::<usize>() > QUOTA_CHANGES_MAX {
        let message = format!("One request can change at most {QUOTA_CHANGES_MAX} quotas.");
        return Err(Refused::new(ErrorCode::PolicyViolation, message));
    }
    Ok(())
}

/// Keeps no table of the entities, because their number has no limit here.
fn refuse_all(view: &View, request: &AlterClientQuotasRequest, refused: &Refused) -> Vec<response::EntryData> {
    let refuse = |entry: &EntryData| {
        let entity = entity(entry);
        if !request.validate_only {
            view.audit(quota_entry(&entity, &Changes::new()).result(refused.code));
        }
        answer(&entity, Some(refused.clone()))
    };
    request.entries.iter().map(refuse).collect()
}

fn check_entries(view: &View, request: &AlterClientQuotasRequest) -> (Checked, changes::Changes) {
    let mut checked = Checked::default();
    for entry in &request.entries {
        let entity = entity(entry);
        // The entity's first entry is still applied, as in Kafka.
        let changes = if checked.results.contains_key(&entity) {
            Err(invalid(format!("Ignoring duplicate entity {}", describe(&entity))))
        } else {
            check(entry, &entity)
        };
        let refused = changes.map(|changes| checked.wanted.push((entity.clone(), changes))).err();
        if let Some(refused) = refused.as_ref().filter(|_| !request.validate_only) {
            view.audit(quota_entry(&entity, &Changes::new()).result(refused.code));
        }
        checked.results.insert(entity, refused);
    }
    if request.validate_only {
        return (checked, changes::Changes::default());
    }

    let (changed, changes) = plan(&view.image.security, &checked.wanted, &mut checked.failures);
    (Checked { changed, ..checked }, changes.into_iter().map(Command::from).collect())
}

fn finish(view: &View, checked: Checked, validate_only: bool) -> Vec<response::EntryData> {
    let Checked { wanted, mut results, failures, .. } = checked;
    if !validate_only {
        for (entity, changes) in &wanted {
            let code = failures.get(entity).and_then(Option::as_ref).map_or(ErrorCode::None, |refused| refused.code);
            view.audit(quota_entry(entity, changes).result(code));
        }
    }
    results.extend(failures);
    results.into_iter().map(|(entity, refused)| answer(&entity, refused.map(|refused| view.brief(refused)))).collect()
}

fn invalid(message: impl Into<String>) -> Refused {
    Refused::new(ErrorCode::InvalidRequest, message)
}

fn entity(entry: &EntryData) -> QuotaEntity {
    let parts = entry.entity.iter();
    parts.map(|part| (part.entity_type.to_string(), part.entity_name.as_ref().map(StrBytes::to_string))).collect()
}

/// Formats an entity as Kafka's messages do.
fn describe(entity: &QuotaEntity) -> String {
    let parts =
        entity.iter().map(|(kind, name)| format!("{}={}", Quoted(kind), Quoted(name.as_deref().unwrap_or("null"))));
    format!("ClientQuotaEntity(entries={{{}}})", parts.collect::<Vec<_>>().join(", "))
}

fn check(entry: &EntryData, entity: &QuotaEntity) -> Result<Changes, Refused> {
    let mut changes = Changes::new();
    for OpData { key, value, remove, .. } in &entry.ops {
        if changes.insert(key.to_string(), (!remove).then_some(*value)).is_some() {
            let key = Quoted(key.as_str());
            let entity = describe(entity);
            return Err(invalid(format!("Duplicate quota key {key} not updating quota for this entity {entity}")));
        }
    }
    check_entity(entity)?;
    for (key, value) in &changes {
        if let Some(value) = value {
            check_value(entity.contains_key(IP), key, *value)?;
        }
    }
    Ok(changes)
}

fn check_entity(entity: &QuotaEntity) -> Result<(), Refused> {
    if entity.is_empty() {
        return Err(invalid("Invalid empty client quota entity"));
    }
    for (kind, name) in entity {
        if ![USER, CLIENT_ID, IP].contains(&kind.as_str()) {
            return Err(invalid(format!("Unhandled client quota entity type: {}", Quoted(kind))));
        }
        match name.as_ref().map(String::len) {
            Some(0) => return Err(invalid(format!("Empty {kind} not supported"))),
            Some(length) if length > QUOTA_NAME_MAX_BYTES => {
                return Err(invalid(format!("A {kind} can have at most {QUOTA_NAME_MAX_BYTES} bytes")));
            }
            _ => {}
        }
    }
    match entity.get(IP) {
        Some(_) if entity.len() > 1 => {
            Err(invalid("Invalid quota entity combination, IP entity shouldnot be combined with User or ClientId"))
        }
        Some(Some(address)) if address.parse::<IpAddr>().is_err() => {
            Err(invalid(format!("{} is not a valid IP or resolvable host.", Quoted(address))))
        }
        _ => Ok(()),
    }
}

fn check_value(of_address: bool, key: &str, value: f64) -> Result<(), Refused> {
    let is_known = match key {
        connections::KEY => of_address,
        key => !of_address && Kind::parse(key).is_some(),
    };
    if !is_known {
        return Err(invalid(format!("Invalid configuration key {}", Quoted(key))));
    }
    if value <= 0.0 || value.is_nan() {
        return Err(invalid(format!("Quota {key} must be greater than 0")));
    }
    let (max, name) = match key {
        connections::KEY => (f64::from(i32::MAX), "an INT"),
        key if Kind::parse(key).map(Kind::unit) == Some(Unit::Bytes) => (i64::MAX as f64, "a LONG"),
        _ => return Ok(()),
    };
    if value > max {
        return Err(invalid(format!("Proposed value for {key} is too large for {name}.")));
    }
    if value % 1.0 > 1e-6 {
        return Err(invalid(format!("{key} cannot be a fractional value.")));
    }
    Ok(())
}

/// The affected entities and their changes. A change that matches the local image is still submitted, because the image
/// may be stale.
fn plan(
    security: &SecurityImage,
    wanted: &[(QuotaEntity, Changes)],
    results: &mut Results,
) -> (Vec<QuotaEntity>, Vec<SecurityChange>) {
    let mut capacity =
        MetadataCapacity::new("users, client ids and addresses with quotas", security.quotas.len(), QUOTA_ENTITIES_MAX);
    let mut changed = Vec::new();
    let mut changes = Vec::new();
    for (entity, wanted) in wanted.iter().filter(|(_, wanted)| !wanted.is_empty()) {
        let set = wanted.iter().filter_map(|(key, value)| Some((key.clone(), value.as_ref()?.to_string())));
        let set: BTreeMap<_, _> = set.collect();
        let unset = wanted.iter().filter(|(_, value)| value.is_none()).map(|(key, _)| key.clone()).collect();
        let is_new = !set.is_empty() && !security.quotas.contains_key(entity);
        match if is_new { capacity.take() } else { Ok(()) } {
            Ok(()) => {
                changed.push(entity.clone());
                changes.push(SecurityChange::SetQuotas { entity: entity.clone(), set, unset });
            }
            Err(refused) => drop(results.insert(entity.clone(), Some(refused))),
        }
    }
    (changed, changes)
}

fn answer(entity: &QuotaEntity, refused: Option<Refused>) -> response::EntryData {
    let parts = entity.iter().map(|(kind, name)| {
        response::EntityData::default()
            .with_entity_type(StrBytes::from_string(kind.clone()))
            .with_entity_name(name.clone().map(StrBytes::from_string))
    });
    let code = refused.as_ref().map_or(ErrorCode::None, |refused| refused.code);
    let mut entry = response::EntryData::default()
        .with_error_code(code.code())
        .with_error_message(refused.map(|refused| StrBytes::from_string(refused.message)))
        .with_entity(Vec::with_capacity(entity.len()));
    entry.entity.extend(parts);
    entry
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[test]
    fn only_so_many_have_quotas() {
        let entity = |name: usize| QuotaEntity::from([(USER.to_owned(), Some(name.to_string()))]);
        let rate = |rate: &str| BTreeMap::from([("producer_byte_rate".to_owned(), rate.to_owned())]);
        let quotas = (1..QUOTA_ENTITIES_MAX).map(|name| (entity(name), Arc::new(rate("1")))).collect();
        let security = SecurityImage { quotas, ..SecurityImage::default() };
        let change = |name, rate| (entity(name), Changes::from([("producer_byte_rate".to_owned(), rate)]));
        let (first, last, more) = (1, QUOTA_ENTITIES_MAX, QUOTA_ENTITIES_MAX + 1);
        let wanted =
            [change(first, Some(2.0)), change(last, Some(2.0)), change(more, Some(2.0)), change(first + 1, None)];
        let mut results = Results::new();
        let (changed, changes) = plan(&security, &wanted, &mut results);
        assert_eq!((changed, changes.len()), (vec![entity(first), entity(last), entity(first + 1)], 3));
        let refused: Vec<_> =
            results.into_iter().map(|(of, refused)| (of, refused.map(|refused| refused.code))).collect();
        assert_eq!(refused, [(entity(more), Some(ErrorCode::PolicyViolation))]);
    }
}
