//! The section `quotas`. An entry has the options of `thalweg quota set`.

use std::collections::BTreeMap;

use thalweg_admin::access::quotas::{self, ENTITY_TYPES, Entity, Quota};
use thalweg_admin::access::rules::host;

use super::node::{Fields, Node, Value, without_exponent};
use super::{Map, Placed, Result};
use crate::commands::access::quota::Kind;
use crate::rate;

/// In the order of `quotas::ENTITY_TYPES`.
const ENTITY_KEYS: [&str; 3] = ["user", "client_id", "ip"];
pub(crate) const LIMIT_KEYS: [(&str, Kind); 5] = [
    ("produce", Kind::Produce),
    ("consume", Kind::Consume),
    ("request_percent", Kind::RequestPercent),
    ("mutations", Kind::Mutations),
    ("connections", Kind::Connections),
];

/// The limits are by Kafka's keys.
pub(crate) type Quotas = BTreeMap<Entity, Placed<BTreeMap<&'static str, f64>>>;

pub(super) fn read(node: &Node) -> Result<Quotas> {
    let mut all = Quotas::new();
    for entry in node.list()? {
        let fields = entry.fields(&[&ENTITY_KEYS[..], &LIMIT_KEYS.map(|(key, _)| key), &["pattern"]].concat())?;
        let entity = if fields.is_literal()? { read_literal_entity(&fields)? } else { read_entity(&fields)? };
        let has_ip = entity.contains_key("ip");
        if entity.is_empty() || has_ip && entity.len() > 1 {
            return Err(entry.location.fail("a quota has `user`, `client_id`, both of them, or `ip` alone"));
        }

        let mut limits = BTreeMap::new();
        for (key, kind) in LIMIT_KEYS {
            let Some(node) = fields.get(key) else { continue };
            if matches!(kind, Kind::Connections) != has_ip {
                return Err(node.location.fail("`connections` needs `ip`, and is its only limit"));
            }
            limits.insert(kind.key(), node.parse(|text| limit(kind, text))?);
        }

        if let Some(earlier) = all.insert(entity, Placed { value: limits, location: entry.location.clone() }) {
            return Err(entry.location.fail(format_args!("the same clients have a quota at {}", earlier.location)));
        }
    }
    Ok(all)
}

fn read_entity(fields: &Fields<'_>) -> Result<Entity> {
    let user = fields.optional("user", Node::name)?;
    let client_id = fields.optional("client_id", Node::name)?;
    let ip = fields.optional("ip", |node| node.parse(|text| host(text).map(|_| text.to_owned())))?;

    let entity = quotas::entity([&user, &client_id, &ip].map(Option::as_deref));
    quotas::check_names(&entity).map_err(|why| fields.location.fail(why))?;
    Ok(entity)
}

/// Here `*` is a name, and `null` is the default.
fn read_literal_entity(fields: &Fields<'_>) -> Result<Entity> {
    let mut entity = Entity::new();
    for (key, kind) in ENTITY_KEYS.into_iter().zip(ENTITY_TYPES) {
        let Some(node) = fields.get(key) else { continue };
        let name = if matches!(*node.value, Value::Null) { None } else { Some(node.name()?) };
        entity.insert(kind.to_owned(), name);
    }
    Ok(entity)
}

fn limit(kind: Kind, text: &str) -> Result<f64, &'static str> {
    let text = without_exponent(text);
    let number = match kind {
        Kind::Produce | Kind::Consume => text.parse().or_else(|_| rate::parse(&text))? as f64,
        Kind::Connections => text.parse::<i32>().map_err(|_| "expected a whole number")?.into(),
        Kind::RequestPercent | Kind::Mutations => text.parse().map_err(|_| "expected a number")?,
    };
    if number > 0.0 && number.is_finite() { Ok(number) } else { Err("a limit is above 0") }
}

pub(crate) fn write(quota: &Quota) -> Map {
    let mut entry = Map::default();
    let is_literal = quotas::check_names(&quota.entity).is_err() || quotas::entity(quota.names()) != quota.entity;
    let default = if is_literal { None } else { Some(quotas::DEFAULT) };
    for (key, kind) in ENTITY_KEYS.into_iter().zip(ENTITY_TYPES) {
        if let Some(name) = quota.entity.get(kind) {
            entry.put(key, name.as_deref().or(default));
        }
    }
    if is_literal {
        entry.put_literal();
    }
    for (key, kind) in LIMIT_KEYS {
        match quota.limits.get(kind.key()) {
            Some(&limit) if limit as i64 as f64 == limit => entry.put(key, limit as i64),
            Some(&limit) => entry.put(key, limit),
            None => {}
        }
    }
    entry
}
