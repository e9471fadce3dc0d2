//! The levels and versions of the section `schemas`. Its deletions are soft, so their ids still decode records.

mod compare;
mod register;

use std::collections::{BTreeMap, BTreeSet};

use thalweg_schema::Rigor;

use self::compare::{Comparison, Missing};
use self::register::Checks;
use super::{Action, Plan, Result, Site};
use crate::commands::apply::file::schemas::{REGISTRY, Subject};
use crate::commands::apply::versions::{self, Key, Versions, has_references, imports, versions_of};
use crate::registry::{Config, Optional as _, Registry, Selector, Version, context_of, without_context};

pub(super) fn plan(plan: &mut Plan<'_>, site: &mut Site) -> Result<()> {
    let Some(wanted) = &plan.file.schemas else { return Ok(()) };
    if plan.linked.has_schemas {
        plan.warnings.push("a link copies the schemas to this cluster, so they are left to it".to_owned());
        return Ok(());
    }
    site.require_own_registry()?;
    let registry = &site.registry;
    let existing = versions::fetch(registry)?;
    let changed_levels = plan_levels(plan, registry, wanted)?;

    let is_extra = |(subject, _): &&Key| !wanted.contains_key(subject) && site.has(subject);
    let mut extra: BTreeSet<Key> = existing.keys().filter(is_extra).cloned().collect();
    let mut missing = Vec::new();
    for Comparison { name, last_found, missing: lacking, .. } in compare::all(registry, wanted, &existing)? {
        let keeps_level = [REGISTRY, context_of(name), name].iter().all(|scope| !changed_levels.contains(scope));
        match (lacking.first(), last_found) {
            (Some(next), _) if keeps_level => check_compatibility(registry, next, &existing)?,
            (None, Some(last)) => {
                extra.extend(versions_of(&existing, name).filter(|later| later.version > last).map(Version::key))
            }
            _ => {}
        }
        missing.extend(lacking);
    }

    let keep = &plan.file.keep.schemas;
    extra.retain(|key| !keep.have(&key.0) && existing.get(key).is_some_and(|version| !version.deleted));
    extra.retain(|(subject, version)| !plan.spared.keeps_schema(subject, *version));
    extra.retain(|(subject, _)| !plan.belongs_to_a_team(without_context(subject)));
    extra.retain(|(subject, _)| !plan.is_protected("subject", without_context(subject)));
    let subjects: Vec<&str> = existing.keys().map(|(subject, _)| subject.as_str()).collect();
    plan.check_kept(keep, &subjects, &extra.iter().map(|(subject, _)| subject.as_str()).collect::<Vec<_>>())?;

    let mut all = existing;
    plan_registrations(plan, missing, &mut all)?;
    plan_deletions(plan, extra, all);
    Ok(())
}

/// Returns the names whose level changes.
fn plan_levels<'a>(
    plan: &mut Plan<'a>,
    registry: &Registry,
    wanted: &'a BTreeMap<String, Subject>,
) -> Result<BTreeSet<&'a str>> {
    let scope_of = |name: &'a String| if name == REGISTRY { "" } else { name.as_str() };
    let with_levels = wanted.iter().filter_map(|(name, subject)| Some((name, subject, subject.compatibility?)));
    let with_levels: Vec<_> = with_levels.collect();
    let scopes: Vec<&str> = with_levels.iter().map(|(name, ..)| scope_of(name)).collect();
    let configs = registry.each(&scopes, |registry, scope| registry.config(scope).map_err(|error| (*scope, error)));
    let configs = configs.map_err(|(scope, error)| {
        let name = if scope.is_empty() { REGISTRY } else { scope };
        wanted[name].location.blame()(error)
    })?;

    let mut changed = BTreeSet::new();
    for ((name, subject, level), config) in with_levels.into_iter().zip(configs) {
        let scope = scope_of(name);
        let before = config.as_ref().and_then(Config::level).unwrap_or("(default)");
        if before != level {
            changed.insert(name.as_str());
            plan.add(
                vec![Action::Alter.of("schema", name, format!("compatibility: {before} -> {level}"))],
                move |site| {
                    site.registry.set_config(scope, &Config::with_level(level)).map_err(subject.location.blame())
                },
            );
        }
    }
    Ok(changed)
}

fn check_compatibility(
    registry: &Registry,
    Missing { version, entry }: &Missing<'_>,
    existing: &Versions,
) -> Result<()> {
    let location = &entry.location;
    if !entry.is_checked
        || versions_of(existing, &version.subject).next().is_none()
        || !has_references(existing, version)
    {
        return Ok(());
    }
    let verdict =
        registry.check(&Selector::latest(&version.subject), &version.definition, false).map_err(location.blame())?;
    if verdict.is_compatible {
        return Ok(());
    }
    let reason = verdict.messages.into_iter().flatten().next().unwrap_or_default();
    let failure =
        location.fail(format_args!("the schema is incompatible with subject `{}`: {reason:.500}", version.subject));
    Err(failure.hint("`thalweg schema check` shows all reasons"))
}

/// Each version comes after its subject's earlier ones, and after those that it refers to. `all` gets them too.
fn plan_registrations<'a>(plan: &mut Plan<'a>, mut missing: Vec<Missing<'a>>, all: &mut Versions) -> Result<()> {
    while !missing.is_empty() {
        let before = all.len();
        let mut waiting: Vec<Missing<'_>> = Vec::new();
        for Missing { version, entry } in missing {
            let follows_waiting = waiting.last().is_some_and(|earlier| earlier.version.subject == version.subject);
            if follows_waiting || !has_references(all, &version) {
                waiting.push(Missing { version, entry });
                continue;
            }

            let rigor = if entry.is_checked { Rigor::New } else { Rigor::Stored };
            imports(&version, all).parse(&version.definition, rigor).map_err(entry.location.blame())?;
            all.insert(version.key(), version.clone());

            plan_registration(plan, Missing { version, entry });
        }

        if all.len() == before
            && let Some(Missing { version, entry }) = waiting.first()
        {
            let (subject, number) = version.needs().find(|key| !all.contains_key(key)).unwrap_or_default();
            return Err(entry
                .location
                .fail(format_args!("the schema refers to {subject}:{number}, which does not exist before it")));
        }
        missing = waiting;
    }
    Ok(())
}

fn plan_registration<'a>(plan: &mut Plan<'a>, Missing { version, entry }: Missing<'a>) {
    let (checks, remark) = if entry.is_checked { (Checks::Apply, "") } else { (Checks::Waived, ", unchecked") };
    let detail = format!("version {}, {}{remark}", version.version, version.definition.kind);
    plan.add(vec![Action::Create.of("schema", &version.subject, detail)], move |site| {
        let number = register::version(&site.registry, &version, checks).map_err(entry.location.blame())?;
        // The planned references to this label would name another schema.
        if entry.label.is_some() && number != version.version {
            let problem = format!("this schema has become version {number}, and not {}", version.version);
            return Err(entry.location.fail(problem));
        }
        Ok(())
    });
}

/// A version goes before those that it refers to. One that a staying version needs is not extra.
fn plan_deletions(plan: &mut Plan<'_>, mut extra: BTreeSet<Key>, mut all: Versions) {
    let mut in_order = Vec::new();
    loop {
        let needed: BTreeSet<Key> = all.values().flat_map(Version::needs).collect();
        let free: Vec<_> = extra.difference(&needed).cloned().collect();
        if free.is_empty() {
            break;
        }
        for key in free {
            extra.remove(&key);
            in_order.extend(all.remove(&key));
        }
    }

    for version in in_order.into_iter().rev() {
        let difference = Action::Delete.of("schema", &version.subject, format!("version {}", version.version));
        plan.prune(vec![difference], move |site| {
            Ok(site.registry.delete(&version.selector(), false).optional().map(drop)?)
        });
    }
}
