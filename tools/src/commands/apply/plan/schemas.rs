//! The levels and versions of the section `schemas`. Its deletions are soft, so their ids still decode records.

use std::collections::{BTreeMap, BTreeSet};

use thalweg_schema::Rigor;

use super::{Action, Plan, Result, Site};
use crate::commands::apply::file::Place;
use crate::commands::apply::file::schemas::{REGISTRY, Subject};
use crate::registry::{Among, Config, EVERYTHING, Imports, Optional as _, Registry, Selector, Version, context_of};

/// A subject and a version's number.
type Key = (String, i32);
type Versions = BTreeMap<Key, Version>;

/// A version that the registry lacks, with the number that it will get.
struct Missing<'a> {
    version: Version,
    place: &'a Place,
}

pub(super) fn plan(plan: &mut Plan<'_>, site: &mut Site) -> Result<()> {
    let Some(wanted) = &plan.file.schemas else { return Ok(()) };
    if plan.linked.has_schemas {
        plan.warnings.push("a link copies the schemas to this cluster, so they are left to it".to_owned());
        return Ok(());
    }
    site.require_own_registry()?;
    let registry = &site.registry;
    let listed = registry.schemas(EVERYTHING, "deleted=false")?;
    let existing: Versions = listed.into_iter().map(|version| (version.key(), version)).collect();
    let changed_levels = plan_levels(plan, registry, wanted)?;

    let is_extra = |(subject, _): &&Key| !wanted.contains_key(subject);
    let mut extra: BTreeSet<Key> = existing.keys().filter(is_extra).cloned().collect();
    let mut missing = Vec::new();
    for (name, subject) in wanted {
        let (last_found, lacking) = compare(registry, name, subject, &existing)?;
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

    let mut all = existing;
    plan_registrations(plan, missing, &mut all)?;
    extra.retain(|(subject, _)| !plan.file.keep.schemas.have(subject));
    plan_deletions(plan, extra, all);
    Ok(())
}

fn versions_of<'a>(all: &'a Versions, subject: &str) -> impl Iterator<Item = &'a Version> {
    all.range((subject.to_owned(), 0)..=(subject.to_owned(), i32::MAX)).map(|(_, version)| version)
}

fn has_references(all: &Versions, version: &Version) -> bool {
    version.needs().all(|key| all.contains_key(&key))
}

/// Returns the names whose level changes.
fn plan_levels<'a>(
    plan: &mut Plan<'a>,
    registry: &Registry,
    wanted: &'a BTreeMap<String, Subject>,
) -> Result<BTreeSet<&'a str>> {
    let mut changed = BTreeSet::new();
    for (name, subject) in wanted {
        let Some(level) = subject.compatibility else { continue };
        let scope = if name == REGISTRY { "" } else { name };
        let config = registry.config(scope).map_err(subject.place.blame())?;
        let before = config.as_ref().and_then(Config::level).unwrap_or("(default)");
        if before != level {
            changed.insert(name.as_str());
            plan.add(
                vec![Action::Alter.of("schema", name, format!("compatibility: {before} -> {level}"))],
                move |site| site.registry.set_config(scope, &Config::with_level(level)).map_err(subject.place.blame()),
            );
        }
    }
    Ok(changed)
}

/// The highest number among the file's versions that the registry has, and the versions that it lacks.
fn compare<'a>(
    registry: &Registry,
    name: &str,
    subject: &'a Subject,
    existing: &Versions,
) -> Result<(Option<i32>, Vec<Missing<'a>>)> {
    let mut last_found = None;
    let mut missing: Vec<Missing<'_>> = Vec::new();
    for entry in &subject.versions {
        let version = Version { subject: name.to_owned(), definition: entry.definition()?, ..Version::default() };
        match (find(registry, &version, existing).map_err(entry.place.blame())?, missing.first()) {
            (None, _) if missing.iter().any(|earlier| earlier.version.definition == version.definition) => {
                return Err(entry.place.fail("this schema is listed twice"));
            }
            (Some(number), None) if Some(number) < last_found => {
                return Err(entry
                    .place
                    .fail(format_args!("this schema is {name}:{number}, but follows a later version"))
                    .hint("list the oldest first"));
            }
            (None, _) => missing.push(Missing { version, place: &entry.place }),
            (found, None) => last_found = found,
            (Some(number), Some(earlier)) => {
                let problem =
                    format!("this schema is not registered, and would become later than {name}:{number} below it");
                return Err(earlier.place.fail(problem).hint("remove it, or move it to the end of `versions`"));
            }
        }
    }

    if !missing.is_empty() {
        let taken = registry.numbers(name, Among::All).optional()?.unwrap_or_default();
        for (next, number) in missing.iter_mut().zip(taken.last().map_or(1, |last| last.saturating_add(1))..=i32::MAX) {
            next.version.version = number;
        }
    }
    Ok((last_found, missing))
}

/// The number of a registered version. Only the registry can tell whether another spelling is the same schema.
fn find(registry: &Registry, wanted: &Version, existing: &Versions) -> Result<Option<i32>> {
    let known = || versions_of(existing, &wanted.subject);
    if let Some(same) = known().filter(|version| version.definition == wanted.definition).last() {
        return Ok(Some(same.version));
    }
    if known().next().is_none() || !has_references(existing, wanted) {
        return Ok(None);
    }
    Ok(registry.look_up(&wanted.subject, &wanted.definition, false, Among::Live)?.map(|found| found.version))
}

fn check_compatibility(
    registry: &Registry,
    Missing { version, place }: &Missing<'_>,
    existing: &Versions,
) -> Result<()> {
    if versions_of(existing, &version.subject).next().is_none() || !has_references(existing, version) {
        return Ok(());
    }
    let verdict =
        registry.check(&Selector::latest(&version.subject), &version.definition, false).map_err(place.blame())?;
    if verdict.is_compatible {
        return Ok(());
    }
    let reason = verdict.messages.into_iter().flatten().next().unwrap_or_default();
    let failure =
        place.fail(format_args!("the schema is incompatible with subject `{}`: {reason:.500}", version.subject));
    Err(failure.hint("`thalweg schema check` shows all reasons"))
}

/// Each version comes after its subject's earlier ones, and after those that it refers to. `all` gets them too.
fn plan_registrations<'a>(plan: &mut Plan<'a>, mut missing: Vec<Missing<'a>>, all: &mut Versions) -> Result<()> {
    while !missing.is_empty() {
        let before = all.len();
        let mut waiting: Vec<Missing<'_>> = Vec::new();
        for Missing { version, place } in missing {
            let follows_waiting = waiting.last().is_some_and(|earlier| earlier.version.subject == version.subject);
            if follows_waiting || !has_references(all, &version) {
                waiting.push(Missing { version, place });
                continue;
            }

            imports(&version, all).parse(&version.definition, Rigor::New).map_err(place.blame())?;
            all.insert(version.key(), version.clone());
            let detail = format!("version {}, {}", version.version, version.definition.kind);
            plan.add(vec![Action::Create.of("schema", &version.subject, detail)], move |site| {
                site.registry.register(&version.subject, &version.definition, false).map(drop).map_err(place.blame())
            });
        }

        if all.len() == before
            && let Some(Missing { version, place }) = waiting.first()
        {
            let (subject, number) = version.needs().find(|key| !all.contains_key(key)).unwrap_or_default();
            return Err(
                place.fail(format_args!("the schema refers to {subject}:{number}, which does not exist before it"))
            );
        }
        missing = waiting;
    }
    Ok(())
}

/// The texts that a version refers to, each after its own references.
fn imports(version: &Version, all: &Versions) -> Imports {
    fn descend(version: &Version, all: &Versions, seen: &mut BTreeSet<String>, imports: &mut Imports) {
        for (reference, key) in version.definition.references.iter().zip(version.needs()) {
            if let Some(needed) = all.get(&key)
                && seen.insert(reference.name.clone())
            {
                descend(needed, all, seen, imports);
                imports.add(&reference.name, &needed.definition.schema);
            }
        }
    }

    let mut imports = Imports::default();
    descend(version, all, &mut BTreeSet::new(), &mut imports);
    imports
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
