//! The topics of the file, with their partitions, replicas and settings.

use std::collections::BTreeMap;

use thalweg_client::metadata;
use thalweg_messages::topics::{DELETION_PROTECTION, is_mark};
use thalweg_protocol::ErrorCode;

use super::settings::{self, Owner};
use super::topic_requests::{self as requests, Mode, Named, Update, UpdateKind};
use super::{Action, Batch, Plan, Pruning, Result, Site};
use crate::commands::config::{self, Entry};
use crate::failure::Failure;
use crate::output::count;

pub(super) fn plan(plan: &mut Plan<'_>, site: &mut Site, existing: &BTreeMap<String, metadata::Topic>) -> Result<()> {
    let Some(wanted) = &plan.file.topics else { return Ok(()) };
    let with_settings = wanted.iter().filter(|(name, topic)| topic.config.is_some() && existing.contains_key(*name));
    let mut settings = site.own_settings(&with_settings.map(|(name, _)| name.clone()).collect::<Vec<_>>())?;

    let mut missing = Batch::new();
    let mut updates = Batch::new();
    let mut resets = Batch::new();
    for (name, topic) in wanted {
        let named = Named { name, topic };
        match existing.get(name) {
            None if plan.linked.awaits(name) => {
                let advice = "`thalweg topic create` makes a local topic";
                plan.warnings
                    .push(format!("{}: topic `{name}` is left to the link that selects it; {advice}", topic.location));
            }
            None => missing.push(vec![Action::Create.of("topic", name, summary(named))], named),
            Some(_) if plan.linked.mirrors.contains(name) => {
                plan.warnings.push(format!("{}: topic `{name}` is a mirror, and is left to its link", topic.location));
            }
            Some(has) => {
                if let Some(offline) = has.partitions.iter().find(|partition| partition.leader.is_none()) {
                    plan.warnings.push(format!(
                        "{}: partition {} of topic `{name}` has no leader",
                        topic.location, offline.index
                    ));
                }
                plan_partitions(&mut updates, named, has)?;
                plan_replicas(&mut updates, named, has);
                let mut own = settings.remove(name).unwrap_or_default();
                if plan.linked.is_reserved(has) {
                    // Its service relies on the others, such as `cleanup.policy`.
                    own.retain(|entry| topic.config.as_ref().is_some_and(|wanted| wanted.contains_key(&entry.key)));
                }
                let is_named = |key: &str| topic.config.as_ref().is_some_and(|wanted| wanted.contains_key(key));
                own.retain(|entry| {
                    is_named(&entry.key) || !is_mark(&entry.key) && !plan.spared.keeps_topic_setting(name, &entry.key)
                });
                own.retain(|entry| is_named(&entry.key) || !outlasts_pruning(plan, name, &entry.key));
                plan_settings(plan, &mut updates, &mut resets, named, &own);
            }
        }
    }

    for batch in [&updates, &resets] {
        check_valid(plan, requests::update(site, batch.items(), Mode::Validate))?;
    }
    check_valid(plan, requests::create(site, missing.items(), Mode::Validate))?;
    plan.add_all(updates, |site, updates| requests::update(site, updates, Mode::Execute));
    plan.add_all(missing, |site, missing| requests::create(site, missing, Mode::Execute));
    plan.prune_all(resets, |site, resets| requests::update(site, resets, Mode::Execute));

    let mut pruned: Vec<&str> = Vec::new();
    for (name, topic) in existing {
        let is_extra = !wanted.contains_key(name) && !plan.linked.is_reserved(topic) && !plan.belongs_to_a_team(name);
        if is_extra
            && !plan.file.keep.topics.have(name)
            && !plan.spared.keeps_topic(name)
            && !plan.is_protected("topic", name)
        {
            pruned.push(name);
        }
    }
    if plan.pruning == Pruning::On {
        leave_protected(plan, site, &mut pruned);
    }

    let mut deletions = Batch::new();
    for (name, topic) in pruned.iter().filter_map(|name| existing.get_key_value(*name)) {
        let detail = format!("{}, with all records", count(topic.partitions.len() as u64, "partition"));
        deletions.push(vec![Action::Delete.of("topic", name, detail)], topic.clone());
    }
    plan.prune_all(deletions, requests::delete);
    plan.check_kept(&plan.file.keep.topics, &existing.keys().map(String::as_str).collect::<Vec<_>>(), &pruned)
}

/// Takes out the topics that their own setting protects. If the settings cannot be read, the broker still refuses.
fn leave_protected(plan: &mut Plan<'_>, site: &mut Site, pruned: &mut Vec<&str>) {
    let names = pruned.iter().map(|name| (*name).to_owned()).collect();
    let keys = [DELETION_PROTECTION.to_owned()];
    let settings = config::describe_topics(&mut site.cluster, &names, &keys).unwrap_or_default();
    let protects = |entry: &Entry| {
        entry.key == DELETION_PROTECTION
            && entry.value.as_deref().is_some_and(|value| value.eq_ignore_ascii_case("true"))
    };
    for name in pruned.extract_if(.., |name| settings.get(*name).is_some_and(|own| own.iter().any(protects))) {
        plan.warnings.push(format!("topic `{name}` is not in the file, and stays because it is protected"));
    }
}

/// A file that lacks such a setting does not remove it. The topic may have got it from its space, when it was created.
fn outlasts_pruning(plan: &Plan<'_>, topic: &str, key: &str) -> bool {
    key == DELETION_PROTECTION
        || plan.belongs_to_a_team(topic)
        || plan.spaces_of(topic).any(|space| space.defaults.contains_key(key))
}

/// The broker validates against the present spaces. If the plan changes those, only the run can tell what they allow.
fn check_valid(plan: &Plan<'_>, outcomes: Vec<Result<()>>) -> Result<()> {
    let mut failures = outcomes.into_iter().filter_map(Result::err);
    let is_final = |failure: &Failure| !plan.changes_spaces || failure.code() != Some(ErrorCode::PolicyViolation);
    failures.find(is_final).map_or(Ok(()), Err)
}

fn summary(Named { topic, .. }: Named<'_>) -> String {
    let mut parts = Vec::new();
    parts.extend(topic.partitions.map(|number| format!("partitions: {number}")));
    parts.extend(topic.replicas.map(|number| format!("replicas: {number}")));
    parts.extend(topic.config.iter().flatten().map(|(key, setting)| format!("{key}: {}", setting.value)));
    parts.join(", ")
}

fn plan_partitions<'a>(updates: &mut Batch<Update<'a>>, named: Named<'a>, has: &metadata::Topic) -> Result<()> {
    let before = i32::try_from(has.partitions.len()).unwrap_or(i32::MAX);
    let Some(after) = named.topic.partitions.filter(|after| *after != before) else { return Ok(()) };
    if after < before {
        let problem = format!("topic `{}` has {before} partitions, and their number cannot fall", named.name);
        return Err(named.topic.location.fail(problem).hint(format!("write partitions: {before}")));
    }

    let difference = Action::Alter.of("topic", named.name, format!("partitions: {before} -> {after}"));
    updates.push(vec![difference], Update { named, kind: UpdateKind::Partitions(before..after) });
    Ok(())
}

fn plan_replicas<'a>(updates: &mut Batch<Update<'a>>, named: Named<'a>, has: &metadata::Topic) {
    let Some(after) = named.topic.replicas.map(i16::unsigned_abs) else { return };
    let mut counts = has.partitions.iter().map(|partition| partition.replicas.len());
    let Some(before) = counts.find(|before| *before != usize::from(after)) else { return };

    let difference = Action::Alter.of("topic", named.name, format!("replicas: {before} -> {after}, in the background"));
    updates.push(vec![difference], Update { named, kind: UpdateKind::Replicas(after) });
}

fn plan_settings<'a>(
    plan: &mut Plan<'a>,
    updates: &mut Batch<Update<'a>>,
    resets: &mut Batch<Update<'a>>,
    named: Named<'a>,
    has: &[Entry],
) {
    let Some(wanted) = &named.topic.config else { return };
    let compared = settings::compare(plan, Owner { kind: "topic", name: named.name, has, wanted });
    plan.topic_changes.push((named.name, compared.changes.clone()));

    let batch = if compared.is_resetting { resets } else { updates };
    batch.push(compared.differences, Update { named, kind: UpdateKind::Settings(compared.changes) });
}
