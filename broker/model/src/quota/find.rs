//! Quota lookup for a client, in Kafka's order of precedence and separately for each kind.

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::OrdMap;

use super::Kind;

/// The subject of a quota: names by entity type (`user`, `client-id`, `ip`). Null is the type's default.
pub type QuotaEntity = BTreeMap<String, Option<String>>;

/// Quotas as stored in the image.
pub type QuotaTable = OrdMap<QuotaEntity, Arc<BTreeMap<String, String>>>;

pub const USER: &str = "user";
pub const CLIENT_ID: &str = "client-id";
pub const IP: &str = "ip";

/// The user or client id field of a quota entity.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Name {
    /// The quota ignores this field.
    Any,
    /// The quota applies separately to each name without a quota of its own.
    Default,
    Is(String),
}

/// The clients that share an account: a quota's entity, with actual names in place of defaults.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Holder {
    pub kind: Kind,
    pub user: Name,
    pub client_id: Name,
}

/// A quota that applies to a client.
#[derive(Clone, PartialEq, Debug)]
pub struct Found {
    pub per_second: f64,
    pub holder: Holder,
    /// The entity that the quota is set for.
    pub entity: Holder,
}

/// The most specific quota of a kind. User quotas take precedence over client id quotas. Only user quotas apply to a
/// client without an id.
pub fn find(quotas: &QuotaTable, kind: Kind, user: &str, client_id: &str) -> Option<Found> {
    let (is_user, is_client) = (Name::Is(user.to_owned()), Name::Is(client_id.to_owned()));
    let order = [
        (&is_user, &is_client),
        (&is_user, &Name::Default),
        (&is_user, &Name::Any),
        (&Name::Default, &is_client),
        (&Name::Default, &Name::Default),
        (&Name::Default, &Name::Any),
        (&Name::Any, &is_client),
        (&Name::Any, &Name::Default),
    ];
    let known = order.into_iter().filter(|(_, client)| !client_id.is_empty() || **client == Name::Any);
    known.into_iter().find_map(|(user, client)| {
        let set = quotas.get(&entity(user, client))?;
        let per_second = set.get(kind.key())?.parse::<f64>().ok().filter(|rate| *rate > 0.0)?;
        let named = |name: &Name, is: &Name| if *name == Name::Default { is.clone() } else { name.clone() };
        let holder = Holder { kind, user: named(user, &is_user), client_id: named(client, &is_client) };
        Some(Found { per_second, holder, entity: Holder { kind, user: user.clone(), client_id: client.clone() } })
    })
}

fn entity(user: &Name, client_id: &Name) -> QuotaEntity {
    let parts = [(USER, user), (CLIENT_ID, client_id)].into_iter().filter_map(|(kind, name)| match name {
        Name::Any => None,
        Name::Default => Some((kind.to_owned(), None)),
        Name::Is(name) => Some((kind.to_owned(), Some(name.clone()))),
    });
    parts.collect()
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

    use super::*;

    fn table(entities: &[(Name, Name)]) -> QuotaTable {
        let rate = |rate: usize| BTreeMap::from([("producer_byte_rate".to_owned(), rate.to_string())]);
        let rows = entities.iter().enumerate();
        rows.map(|(index, (user, client))| (entity(user, client), Arc::new(rate(index + 1)))).collect()
    }

    fn is(name: &str) -> Name {
        Name::Is(name.to_owned())
    }

    /// Kafka's documented order, in reverse: each more specific quota replaces the previous one.
    #[test]
    fn the_most_specific_quota_counts() {
        let order = [
            (Name::Any, Name::Default),
            (Name::Any, is("c")),
            (Name::Default, Name::Any),
            (Name::Default, Name::Default),
            (Name::Default, is("c")),
            (is("u"), Name::Any),
            (is("u"), Name::Default),
            (is("u"), is("c")),
        ];
        for count in 1..=order.len() {
            let found = find(&table(&order[..count]), Kind::Produce, "u", "c").unwrap();
            assert_eq!(found.per_second, count as f64);
            let (user, client) = &order[count - 1];
            assert_eq!((&found.entity.user, &found.entity.client_id), (user, client));
            let shared = [(user, &found.holder.user, "u"), (client, &found.holder.client_id, "c")];
            for (of_quota, of_holder, name) in shared {
                assert_eq!(*of_holder, if *of_quota == Name::Any { Name::Any } else { is(name) });
            }
        }
        assert_eq!(find(&table(&order), Kind::Fetch, "u", "c"), None);
    }

    #[test]
    fn a_client_without_an_id_has_its_users_quotas_only() {
        let all = table(&[(is("u"), Name::Default), (Name::Default, Name::Any), (Name::Any, Name::Default)]);
        assert_eq!(find(&all, Kind::Produce, "u", "").unwrap().per_second, 2.0);
        assert_eq!(find(&table(&[(Name::Any, Name::Default)]), Kind::Produce, "u", ""), None);
    }
}
