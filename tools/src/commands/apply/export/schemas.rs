//! The section `schemas` of an export.
//!
//! It has no numbers of versions, because another registry gives other numbers: deleted versions leave no gaps there.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;
use thalweg_schema::{Policy, Rigor, Roles, Schema};

use crate::commands::apply::Result;
use crate::commands::apply::file::schemas::{self, Exported, REGISTRY};
use crate::commands::apply::file::{Map, Tree};
use crate::commands::apply::site::Site;
use crate::commands::apply::versions::{self, Key, Versions, imports, versions_of};
use crate::failure::Failure;
use crate::registry::{Config, Definition, Version, context_of};

const DEFAULT_LEVEL: &str = "BACKWARD";

/// The versions that the file lists.
struct Listing<'a> {
    all: &'a Versions,
    /// By subject, the oldest first.
    subjects: BTreeMap<&'a str, Vec<&'a Version>>,
    /// Those of the versions that others refer to.
    labels: BTreeMap<Key, String>,
}

pub(super) fn section(site: &Site) -> Result<Tree> {
    let registry = &site.registry;
    let all = versions::with_merged_references(&versions::fetch(registry)?);
    let listing = Listing::of(&all, site);
    if listing.subjects.contains_key(REGISTRY) {
        let problem = format!("a subject is called `{REGISTRY}`, which in the file means the whole registry");
        return Err(Failure::new(problem).hint("`thalweg schema export` can hold it"));
    }

    let subjects = listing.subjects.keys().copied();
    let scopes: BTreeSet<&str> = subjects.flat_map(|subject| [context_of(subject), subject]).chain([""]).collect();
    let scopes = Vec::from_iter(scopes);
    let configs = registry.each(&scopes, |registry, scope| registry.config(scope))?;
    let mut levels = BTreeMap::new();
    for (scope, config) in scopes.iter().zip(configs) {
        if let Some(level) = config.as_ref().and_then(Config::level) {
            levels.insert(*scope, level.to_owned());
        }
    }

    let mut section = Map::default();
    for scope in scopes {
        let own_level = levels.get(scope).map(String::as_str);
        let inherited_level = levels.get(context_of(scope)).map_or(DEFAULT_LEVEL, String::as_str);
        let versions = listing.export(scope, own_level.unwrap_or(inherited_level));
        if site.has(scope) && (own_level.is_some() || !versions.is_empty()) {
            let name = if scope.is_empty() { REGISTRY } else { scope };
            section.nest(name, schemas::write(name, own_level, &versions));
        }
    }
    Ok(Tree::Map(section))
}

impl<'a> Listing<'a> {
    /// A registry takes a schema only once for each subject, so of equal versions the file has the last.
    fn of(all: &'a Versions, site: &Site) -> Self {
        let needed: BTreeSet<Key> = all.values().flat_map(Version::needs).collect();
        let names: BTreeSet<&str> =
            all.values().map(|version| version.subject.as_str()).filter(|name| site.has(name)).collect();

        let mut listing = Self { all, subjects: BTreeMap::new(), labels: BTreeMap::new() };
        for name in names {
            let mut listed: Vec<&Version> = Vec::new();
            for version in versions_of(all, name) {
                listed.retain(|earlier| earlier.definition != version.definition);
                listed.push(version);
            }
            for (version, position) in listed.iter().zip(1..) {
                if needed.contains(&version.key()) {
                    listing.labels.insert(version.key(), format!("v{position}"));
                }
            }
            listing.subjects.insert(name, listed);
        }
        listing
    }

    /// The subject's versions, each marked if a registry would refuse it under `level`.
    fn export(&self, subject: &str, level: &str) -> Vec<Exported<'_>> {
        let label = |key: Key| self.labels.get(&key).map(String::as_str);
        let mut earlier = Vec::new();
        let mut exported: Vec<Exported<'_>> = Vec::new();
        for version in self.subjects.get(subject).into_iter().flatten() {
            let imports = imports(version, self.all);
            let strict = imports.parse(&version.definition, Rigor::New).ok();
            let previous = exported.last().map(|previous| &previous.definition);
            let definition = without_inheritance(&version.definition, previous);
            exported.push(Exported {
                definition,
                label: label(version.key()),
                labels_of_references: version.needs().map(label).collect(),
                is_checked: strict.as_ref().is_some_and(|schema| is_compatible(schema, &earlier, level)),
            });
            earlier.push(strict.or_else(|| imports.parse(&version.definition, Rigor::Stored).ok()));
        }
        exported
    }
}

/// A version without metadata or rules would get those of the previous one. Empty ones prevent that.
fn without_inheritance(definition: &Definition, previous: Option<&Definition>) -> Definition {
    let mut definition = definition.clone();
    if previous.is_some_and(|previous| previous.metadata.is_some()) {
        definition.metadata.get_or_insert(json!({}));
    }
    if previous.is_some_and(|previous| previous.rule_set.is_some()) {
        definition.rule_set.get_or_insert(json!({}));
    }
    definition
}

/// `earlier` has the oldest first, and `None` for a version that cannot be parsed.
fn is_compatible(schema: &Schema, earlier: &[Option<Schema>], level: &str) -> bool {
    if level == "NONE" {
        return true;
    }
    let reads = |reader: &Schema, writer: &Schema, roles: Roles| {
        reader.cannot_read(writer, Policy::Strict, roles).is_ok_and(|reasons| reasons.is_empty())
    };
    let is_full = level.starts_with("FULL");
    let is_backward = is_full || level.starts_with("BACKWARD");
    let is_forward = is_full || level.starts_with("FORWARD");
    let compared = if level.ends_with("_TRANSITIVE") { earlier.len() } else { 1 };

    earlier.iter().rev().take(compared).all(|old| {
        let Some(old) = old else { return false };
        let fails_backward = is_backward && !reads(schema, old, Roles::BACKWARD);
        let fails_forward = is_forward && !reads(old, schema, Roles::FORWARD);
        !fails_backward && !fails_forward
    })
}
