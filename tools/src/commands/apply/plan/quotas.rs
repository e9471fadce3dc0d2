//! The limits of the section `quotas`.

use std::collections::BTreeMap;

use thalweg_admin::access::quotas::{self, Change, Entity};
use thalweg_client::To;

use super::{Action, Batch, Plan, Result, Site};
use crate::cluster::{wait, wait_each};
use crate::commands::apply::file::quotas::{LIMIT_KEYS, Quotas};

type Existing = BTreeMap<Entity, BTreeMap<String, f64>>;

pub(super) fn plan(plan: &mut Plan<'_>, site: &mut Site) -> Result<()> {
    let Some(wanted) = &plan.file.quotas else { return Ok(()) };
    let listed = wait(quotas::list(site.cluster.brokers(), To::Any))?;
    let existing: Existing = listed.into_iter().map(|quota| (quota.entity, quota.limits)).collect();

    let mut batch = Batch::new();
    for (entity, limits) in wanted {
        let mut differences = Vec::new();
        let mut changes = Vec::new();
        for (&key, &limit) in &limits.value {
            let (action, detail) = match existing.get(entity).and_then(|has| has.get(key)) {
                Some(old) if *old == limit => continue,
                Some(old) => (Action::Alter, format!("{}: {old} -> {limit}", in_file(key))),
                None => (Action::Create, format!("{}: {limit}", in_file(key))),
            };
            differences.push(action.of("quota", &name(entity), detail));
            changes.push((key.to_owned(), Some(limit)));
        }
        batch.push(differences, Change { entity: entity.clone(), limits: changes });
    }
    plan.add_all(batch, move |site, changes| {
        let outcomes = wait_each(quotas::alter_all(site.cluster.brokers(), changes));
        let blamed = changes.iter().zip(outcomes).map(|(change, outcome)| match wanted.get(&change.entity) {
            Some(limits) => outcome.map_err(limits.location.blame()),
            None => outcome,
        });
        blamed.collect()
    });

    if plan.linked.has_quotas {
        plan.warnings.push("a link copies quotas to this cluster, so none counts as extra".to_owned());
    } else {
        prune(plan, wanted, existing);
    }
    Ok(())
}

fn prune(plan: &mut Plan<'_>, wanted: &Quotas, existing: Existing) {
    let mut batch = Batch::new();
    for (entity, mut extra) in existing {
        let user = quotas::user_of(&entity).map(str::to_owned);
        plan.known_users.extend(user.clone());
        match wanted.get(&entity) {
            Some(limits) => extra.retain(|key, _| !limits.value.contains_key(key.as_str())),
            None if user.as_deref().is_some_and(|user| plan.keeps_user(user)) => continue,
            None => {}
        }
        extra.retain(|key, _| !plan.spared.keeps_quota(&entity, key));
        if !extra.is_empty() && !wanted.contains_key(&entity) {
            plan.pruned_users.extend(user);
        }
        let differences = extra
            .iter()
            .map(|(key, limit)| Action::Delete.of("quota", &name(&entity), format!("{}: {limit}", in_file(key))));
        let differences = differences.collect();
        batch.push(differences, Change { entity, limits: extra.into_keys().map(|key| (key, None)).collect() });
    }
    plan.prune_all(batch, |site, removals| wait_each(quotas::alter_all(site.cluster.brokers(), removals)));
}

pub(super) fn in_file(kafka_key: &str) -> &str {
    LIMIT_KEYS.iter().find(|(_, kind)| kind.key() == kafka_key).map_or(kafka_key, |(key, _)| key)
}

pub(super) fn name(entity: &Entity) -> String {
    let parts =
        entity.iter().rev().map(|(kind, name)| format!("{kind}={}", name.as_deref().unwrap_or(quotas::DEFAULT)));
    parts.collect::<Vec<_>>().join(",")
}
