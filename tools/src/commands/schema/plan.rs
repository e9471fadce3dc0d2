//! The differences between an export and a registry, which `schema import` then removes.

use std::collections::{BTreeMap, BTreeSet};

use super::archive::{Archive, Settings, Versions, fetch_versions};
use crate::failure::Failure;
use crate::output::count;
use crate::progress;
use crate::registry::{Among, Config, Registry, Version, context_of};

pub(super) const IMPORT: &str = "IMPORT";

pub(super) struct Plan<'a> {
    /// Each after the versions that it refers to.
    pub(super) additions: Vec<&'a Version>,
    /// Each before the versions that it refers to.
    pub(super) deletions: Vec<&'a Version>,
    pub(super) present: usize,
    /// Subjects come before their contexts and the registry, whose modes could lock them.
    pub(super) scopes: Vec<Scope>,
}

/// A subject, a context or the registry, with its changes.
pub(super) struct Scope {
    pub(super) before: Settings,
    /// The config to set.
    pub(super) config: Option<Config>,
    /// The mode after a complete import.
    pub(super) mode: Option<String>,
}

impl<'a> Plan<'a> {
    pub(super) fn new(registry: &Registry, archive: &'a Archive, has_settings: bool) -> Result<Self, Failure> {
        let existing = fetch_versions(registry)?;
        check_conflicts(registry, archive, &existing)?;
        let ordered = in_order(archive, &existing)?;
        let additions: Vec<_> = ordered.iter().copied().filter(|it| !existing.contains_key(&it.key())).collect();
        let is_live = |version: &Version| existing.get(&version.key()).is_none_or(|found| !found.deleted);
        let deletions = ordered.into_iter().rev().filter(|version| version.deleted && is_live(version)).collect();

        let wanted = archive.settings.iter().filter(|_| has_settings);
        let wanted: BTreeMap<_, _> = wanted.map(|settings| (settings.scope.as_str(), settings)).collect();
        let subjects: BTreeSet<_> = archive.schemas.iter().map(|version| version.subject.as_str()).collect();
        let mut names: Vec<_> = subjects.iter().chain(wanted.keys().filter(|it| !subjects.contains(*it))).collect();
        names.sort_by_key(|name| (name.is_empty(), **name == context_of(name)));
        let mut scopes = Vec::new();
        for name in &names {
            progress::show(format!("read the settings of {} of {} subjects", scopes.len(), names.len()));
            scopes.push(Scope::new(Settings::fetch(registry, name)?, wanted.get(*name).copied()));
        }
        Ok(Self { present: archive.schemas.len() - additions.len(), additions, deletions, scopes })
    }
}

impl Scope {
    fn new(before: Settings, wanted: Option<&Settings>) -> Self {
        let has = |name: &String, value| before.config.as_ref().and_then(|own| own.0.get(name)) == Some(value);
        let config = wanted.and_then(|wanted| wanted.config.as_ref());
        let config = config.filter(|config| config.0.iter().any(|(name, value)| !value.is_null() && !has(name, value)));
        // An import that was killed leaves its subjects in IMPORT.
        let kept = before.mode.clone().filter(|mode| mode != IMPORT || before.scope == context_of(&before.scope));
        Self { config: config.cloned(), mode: wanted.and_then(|wanted| wanted.mode.clone()).or(kept), before }
    }
}

/// In the mode IMPORT a registry overwrites a version without asking.
fn check_conflicts(registry: &Registry, archive: &Archive, existing: &Versions) -> Result<(), Failure> {
    let id_of = |version: &Version| (context_of(&version.subject).to_owned(), version.id);
    let holders: BTreeMap<_, _> = existing.values().map(|version| (id_of(version), version)).collect();
    let mut conflicts = Vec::new();
    for version in &archive.schemas {
        let (name, id) = (version.selector(), version.id);
        if let Some(found) = existing.get(&version.key()).filter(|found| found.id != id) {
            conflicts.push(format!("`{name}` has id {id} in the file, and {} in the registry", found.id));
        } else if let Some(holder) = holders.get(&id_of(version)).filter(|it| it.definition != version.definition) {
            // Another registry may print the same schema differently.
            let found = registry.look_up(&holder.subject, &version.definition, false, Among::All);
            let found = found.or_else(|error| if error.code().is_some() { Ok(None) } else { Err(error) })?;
            if found.is_none_or(|found| found.id != id) {
                conflicts
                    .push(format!("id {id} of `{name}` is another schema in the registry, `{}`", holder.selector()));
            }
        }
    }
    let Some(first) = conflicts.first() else { return Ok(()) };
    Err(Failure::new(format!("{}: {first}", count(conflicts.len() as u64, "conflict")))
        .hint("import into an empty registry, or into an empty context with --context NAME"))
}

/// A version follows its references, and the earlier versions of its subject.
fn in_order<'a>(archive: &'a Archive, existing: &Versions) -> Result<Vec<&'a Version>, Failure> {
    let mut unvisited: BTreeMap<_, _> = archive.schemas.iter().map(|version| (version.key(), version)).collect();
    let known: BTreeSet<_> = unvisited.keys().chain(existing.keys()).cloned().collect();
    let (mut ordered, mut trail) = (Vec::new(), Vec::new());
    while let Some(version) = trail.pop().or_else(|| unvisited.pop_first().map(|(_, version)| version)) {
        if let Some((subject, number)) = version.needs().find(|key| !known.contains(key)) {
            let problem = format!("`{}` refers to `{subject}:{number}`, which is missing", version.selector());
            return Err(Failure::new(problem).hint("export that subject too"));
        }
        let earlier = unvisited.range((version.subject.clone(), 0)..version.key()).next().map(|(key, _)| key.clone());
        match earlier.into_iter().chain(version.needs()).find_map(|key| unvisited.remove(&key)) {
            Some(needed) => trail.extend([version, needed]),
            None => ordered.push(version),
        }
    }
    Ok(ordered)
}
