//! Client quotas (KIP-546).

use std::collections::BTreeMap;

use serde::Serialize;
use thalweg_client::{Brokers, To, check_with_message, text};
use thalweg_messages::pattern::{MisleadingName, check_name};
use thalweg_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use thalweg_protocol::messages::describe_client_quotas_request::ComponentData;
use thalweg_protocol::messages::{AlterClientQuotasRequest, DescribeClientQuotasRequest};

use crate::Result;
use crate::lists::{Limits, Pieces, omitted, only};

const MATCH_NAME: i8 = 0;
const MATCH_DEFAULT: i8 = 1;

/// Each changed limit has a weight of 1.
const LIMITS: Limits = Limits { weight_max: 1000, ..Limits::of_items(1000) };

/// The name that stands for every user, client id or address without a quota of its own.
pub const DEFAULT: &str = "*";
pub const ENTITY_TYPES: [&str; 3] = ["user", "client-id", "ip"];

/// Names by Kafka's entity type. `None` is the default.
pub type Entity = BTreeMap<String, Option<String>>;

#[derive(Serialize)]
pub struct Quota {
    pub entity: Entity,
    /// By Kafka's keys.
    pub limits: BTreeMap<String, f64>,
}

impl Quota {
    /// In the order of [`ENTITY_TYPES`].
    pub fn names(&self) -> [Option<&str>; 3] {
        ENTITY_TYPES.map(|kind| Some(self.entity.get(kind)?.as_deref().unwrap_or(DEFAULT)))
    }
}

/// The inverse of [`Quota::names`].
pub fn entity([user, client_id, ip]: [Option<&str>; 3]) -> Entity {
    let user = user.map(|user| user.strip_prefix("User:").unwrap_or(user));
    let part = |kind: &str, name: &str| (kind.to_owned(), (name != DEFAULT).then(|| name.to_owned()));
    ENTITY_TYPES.into_iter().zip([user, client_id, ip]).filter_map(|(kind, name)| Some(part(kind, name?))).collect()
}

/// Brokers would store the quota, but it would not limit the clients that it seems to select.
#[derive(Debug, thiserror::Error)]
pub enum MisleadingQuota {
    #[error("a group has no quota: name each user, or `*`")]
    Group,
    #[error(transparent)]
    Name(#[from] MisleadingName),
}

/// For an entity that a person has written.
pub fn check_names(entity: &Entity) -> Result<(), MisleadingQuota> {
    if user_of(entity).is_some_and(|user| user.starts_with("Group:")) {
        return Err(MisleadingQuota::Group);
    }
    Ok(entity.values().flatten().try_for_each(|name| check_name(name))?)
}

/// `None` also for the default user.
pub fn user_of(entity: &Entity) -> Option<&str> {
    entity.get("user")?.as_deref()
}

pub async fn list(brokers: &mut impl Brokers, to: To) -> Result<Vec<Quota>> {
    containing(brokers, to, &Entity::new()).await
}

/// The quotas whose entities have all these parts.
pub async fn containing(brokers: &mut impl Brokers, to: To, parts: &Entity) -> Result<Vec<Quota>> {
    let components = parts.iter().map(|(kind, name)| {
        ComponentData::default()
            .with_entity_type(text(kind))
            .with_match_type(if name.is_some() { MATCH_NAME } else { MATCH_DEFAULT })
            .with_match(name.as_deref().map(text))
    });
    let request = DescribeClientQuotasRequest::default().with_components(components.collect());
    let response = brokers.call(to, &request).await?;
    check_with_message("cannot list the quotas", response.error_code, response.error_message.as_deref())?;
    let quotas = response.entries.into_iter().flatten().map(|entry| {
        let parts =
            entry.entity.iter().map(|it| (it.entity_type.to_string(), it.entity_name.as_deref().map(Into::into)));
        Quota {
            entity: parts.collect(),
            limits: entry.values.iter().map(|it| (it.key.to_string(), it.value)).collect(),
        }
    });
    let mut quotas: Vec<_> = quotas.collect();
    quotas.sort_by(|a, b| a.entity.iter().rev().cmp(b.entity.iter().rev()));
    Ok(quotas)
}

pub async fn limits_of(brokers: &mut impl Brokers, to: To, entity: &Entity) -> Result<BTreeMap<String, f64>> {
    let found = containing(brokers, to, entity).await?.into_iter().find(|quota| quota.entity == *entity);
    Ok(found.map(|quota| quota.limits).unwrap_or_default())
}

/// The changes of one entity's limits, by Kafka's keys. A key without a limit is removed.
pub struct Change {
    pub entity: Entity,
    pub limits: Vec<(String, Option<f64>)>,
}

/// An entity may occur once. Returns when all running nodes enforce the changes that were accepted.
pub async fn alter_all(brokers: &mut impl Brokers, changes: &[Change]) -> Vec<Result<()>> {
    let mut pieces = Pieces::weighted(changes, LIMITS, |change| change.limits.len().max(1));
    while let Some(piece) = pieces.next_piece() {
        pieces.record(alter_piece(brokers, &piece, false).await);
    }
    let outcomes = pieces.into_outcomes();

    if outcomes.iter().any(|outcome| outcome.is_ok()) {
        super::await_all(brokers, async |brokers, node| {
            let listed = list(brokers, node).await?;
            let has: BTreeMap<_, _> = listed.into_iter().map(|quota| (quota.entity, quota.limits)).collect();
            Ok(changes.iter().zip(&outcomes).all(|(change, outcome)| outcome.is_err() || change.is_among(&has)))
        })
        .await;
    }
    outcomes.into_iter().map(|outcome| outcome.map_err(Into::into)).collect()
}

/// Like [`alter_all`], for one entity.
pub async fn alter(brokers: &mut impl Brokers, entity: &Entity, limits: &[(&str, Option<f64>)]) -> Result<()> {
    only(alter_all(brokers, &[Change::of(entity, limits)]).await)
}

/// Fails if the broker would refuse [`alter`]. Changes nothing.
pub async fn validate(brokers: &mut impl Brokers, entity: &Entity, limits: &[(&str, Option<f64>)]) -> Result<()> {
    Ok(only(alter_piece(brokers, &[&Change::of(entity, limits)], true).await?)?)
}

async fn alter_piece(
    brokers: &mut impl Brokers,
    changes: &[&Change],
    only_validates: bool,
) -> thalweg_client::Result<Vec<thalweg_client::Result<()>>> {
    let request = AlterClientQuotasRequest::default()
        .with_entries(changes.iter().map(|change| change.entry()).collect())
        .with_validate_only(only_validates);
    let mut outcomes = BTreeMap::new();
    for result in brokers.call(To::Any, &request).await?.entries {
        let parts =
            result.entity.iter().map(|it| (it.entity_type.to_string(), it.entity_name.as_deref().map(Into::into)));
        let outcome = check_with_message("cannot change the quota", result.error_code, result.error_message.as_deref());
        outcomes.insert(parts.collect::<Entity>(), outcome);
    }
    let missing = || omitted("cannot change the quota".to_owned());
    Ok(changes.iter().map(|change| outcomes.remove(&change.entity).unwrap_or_else(missing)).collect())
}

impl Change {
    fn of(entity: &Entity, limits: &[(&str, Option<f64>)]) -> Self {
        Self { entity: entity.clone(), limits: limits.iter().map(|(key, limit)| ((*key).to_owned(), *limit)).collect() }
    }

    fn entry(&self) -> EntryData {
        let parts = self.entity.iter().map(|(kind, name)| {
            EntityData::default().with_entity_type(text(kind)).with_entity_name(name.as_deref().map(text))
        });
        let operations = self.limits.iter().map(|(key, limit)| {
            OpData::default().with_key(text(key)).with_value(limit.unwrap_or_default()).with_remove(limit.is_none())
        });
        EntryData::default().with_entity(parts.collect()).with_ops(operations.collect())
    }

    fn is_among(&self, quotas: &BTreeMap<Entity, BTreeMap<String, f64>>) -> bool {
        let has = quotas.get(&self.entity);
        self.limits.iter().all(|(key, limit)| has.and_then(|has| has.get(key)).copied() == *limit)
    }
}
