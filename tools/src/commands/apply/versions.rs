//! The versions of a registry, as `apply` and `export` both see them.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::Result;
use crate::registry::{Definition, EVERYTHING, Imports, Registry, Version};

/// A registry overwrites this property of the metadata with the version's number.
const NUMBER_PROPERTY: &str = "confluent:version";

/// A subject and a version's number.
pub(super) type Key = (String, i32);
pub(super) type Versions = BTreeMap<Key, Version>;

/// The live versions, and the soft-deleted ones that those still refer to.
///
/// Their definitions lack what differs between registries: the number in the metadata, and empty metadata or rules.
pub(super) fn fetch(registry: &Registry) -> Result<Versions> {
    let list = |query: &str| -> Result<Versions> {
        let mut listed = registry.schemas(EVERYTHING, query)?;
        for version in &mut listed {
            remove_number(&mut version.definition);
            remove_empty_parts(&mut version.definition);
        }
        Ok(listed.into_iter().map(|version| (version.key(), version)).collect())
    };
    let mut all = list("deleted=false")?;
    let mut needed: Vec<Key> = all.values().flat_map(Version::needs).filter(|key| !all.contains_key(key)).collect();
    if needed.is_empty() {
        return Ok(all);
    }

    let mut with_deleted = list("deleted=true")?;
    while let Some(key) = needed.pop() {
        if let Some(version) = with_deleted.remove(&key) {
            needed.extend(version.needs());
            all.entry(key).or_insert(Version { deleted: true, ..version });
        }
    }
    Ok(all)
}

fn remove_number(definition: &mut Definition) {
    let Some(Value::Object(metadata)) = &mut definition.metadata else { return };
    let Some(Value::Object(properties)) = metadata.get_mut("properties") else { return };
    properties.retain(|name, _| name != NUMBER_PROPERTY);
    if properties.is_empty() {
        metadata.retain(|name, _| name != "properties");
    }
}

pub(super) fn remove_empty_parts(definition: &mut Definition) {
    for part in [&mut definition.metadata, &mut definition.rule_set] {
        part.take_if(|json| json.as_object().is_some_and(|members| members.is_empty()));
    }
}

/// An import can give a subject one schema twice, and a file cannot. Here all references name the last of equal versions.
pub(super) fn with_merged_references(all: &Versions) -> Versions {
    let mut merged = all.clone();
    // Merging can make further versions equal.
    loop {
        let before = merged.clone();
        let mut has_changed = false;
        for version in merged.values_mut() {
            let needs: Vec<Key> = version.needs().collect();
            for (reference, key) in version.definition.references.iter_mut().zip(needs) {
                let Some(needed) = before.get(&key) else { continue };
                let equal = versions_of(&before, &needed.subject).filter(|other| other.definition == needed.definition);
                let last = equal.last().unwrap_or(needed);
                has_changed |= reference.version != last.version;
                reference.version = last.version;
            }
        }
        if !has_changed {
            return merged;
        }
    }
}

/// The oldest first.
pub(super) fn versions_of<'a>(all: &'a Versions, subject: &str) -> impl Iterator<Item = &'a Version> + use<'a> {
    all.range((subject.to_owned(), 0)..=(subject.to_owned(), i32::MAX)).map(|(_, version)| version)
}

pub(super) fn has_references(all: &Versions, version: &Version) -> bool {
    version.needs().all(|key| all.contains_key(&key))
}

/// The texts that a version refers to, each after its own references.
pub(super) fn imports(version: &Version, all: &Versions) -> Imports {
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
