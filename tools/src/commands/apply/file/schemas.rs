//! The section `schemas`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use clap::ValueEnum as _;
use serde_json::Value;
use thalweg_messages::pattern::check_name;
use thalweg_schema::Format;

use super::node::{Member, Node};
use super::{FileLine, Map, Result, Tree, by_name};
use crate::commands::schema::LEVELS;
use crate::commands::schema::file::{self, Kind};
use crate::registry::{self, Definition, context_of, qualified};

/// In the place of a subject: the whole registry.
pub(crate) const REGISTRY: &str = "*";

/// The numbers that labelled versions have in a registry, by subject and label.
pub(crate) type Numbers = BTreeMap<(String, String), i32>;

pub(crate) struct Subject {
    pub(crate) location: FileLine,
    pub(crate) compatibility: Option<&'static str>,
    /// The oldest first.
    pub(crate) versions: Vec<Version>,
}

pub(crate) struct Version {
    pub(crate) location: FileLine,
    /// The name by which the file's other versions refer to this one.
    pub(crate) label: Option<String>,
    /// False for a version that is registered although the subject's checks refuse it.
    pub(crate) is_checked: bool,
    text: SchemaText,
    kind: Option<Kind>,
    references: Vec<Reference>,
    metadata: Option<Value>,
    rule_set: Option<Value>,
}

enum SchemaText {
    Inline(String),
    File(PathBuf),
}

struct Reference {
    name: String,
    subject: String,
    target: Target,
}

enum Target {
    Number(i32),
    Label(String),
}

/// A version to write.
pub(crate) struct Exported<'a> {
    pub(crate) definition: Definition,
    pub(crate) label: Option<&'a str>,
    /// One for each reference. A version that the file lacks has none.
    pub(crate) labels_of_references: Vec<Option<&'a str>>,
    pub(crate) is_checked: bool,
}

pub(super) fn read(node: &Node, folder: &Path) -> Result<BTreeMap<String, Subject>> {
    let subjects = by_name(node, |subject| read_subject(subject, folder))?;
    let count = |subject: &str, label: &str| {
        let versions = subjects.get(subject).into_iter().flat_map(|subject| &subject.versions);
        versions.filter(|version| version.label.as_deref() == Some(label)).count()
    };
    for (name, subject) in &subjects {
        for version in &subject.versions {
            for Reference { subject, target, .. } in &version.references {
                if let Target::Label(label) = target
                    && count(&qualified(subject, name), label) != 1
                {
                    let problem =
                        format!("exactly one version of `{subject}` in this file must have the label `{label}`");
                    return Err(version.location.fail(problem));
                }
            }
        }
    }
    Ok(subjects)
}

fn read_subject(Member { key: name, location, node }: &Member, folder: &Path) -> Result<Subject> {
    if context_of(name) == ":.:" {
        return Err(location.fail("write a subject of the default context without `:.:`"));
    }
    let is_subject = name != REGISTRY && name != context_of(name);
    let known: &[&str] =
        if is_subject { &["compatibility", "versions", "pattern"] } else { &["compatibility", "pattern"] };
    let fields = node.fields(known)?;
    if !fields.is_literal()? && name != REGISTRY {
        check_name(name).map_err(|why| location.fail(why))?;
    }
    Ok(Subject {
        location: location.clone(),
        compatibility: fields.optional("compatibility", |node| node.one_of(&LEVELS, |level| level))?,
        versions: fields.each("versions", |node| read_version(node, folder))?,
    })
}

fn read_version(node: &Node, folder: &Path) -> Result<Version> {
    let fields = node.fields(&["file", "schema", "type", "references", "metadata", "rule_set", "label", "checked"])?;
    let text = match (fields.get("file"), fields.get("schema")) {
        (Some(path), None) => SchemaText::File(folder.join(path.name()?)),
        (None, Some(text)) => {
            SchemaText::Inline(text.name().map_err(|failure| failure.hint("write the schema below `schema: |`"))?)
        }
        _ => return Err(node.location.fail("a version has either `file` or `schema`")),
    };
    let kind = |node: &Node| node.one_of(Kind::value_variants(), |kind| Format::from(kind).name());
    Ok(Version {
        location: node.location.clone(),
        label: fields.optional("label", Node::name)?,
        is_checked: fields.optional("checked", |node| node.parse(str::parse))?.unwrap_or(true),
        text,
        kind: fields.optional("type", kind)?,
        references: fields.each("references", read_reference)?,
        metadata: fields.optional("metadata", |node| node.parse(str::parse))?,
        rule_set: fields.optional("rule_set", |node| node.parse(str::parse))?,
    })
}

fn read_reference(node: &Node) -> Result<Reference> {
    let fields = node.fields(&["name", "subject", "version", "label"])?;
    let target = match (fields.get("version"), fields.get("label")) {
        (Some(number), None) => Target::Number(number.count()?),
        (None, Some(label)) => Target::Label(label.name()?),
        _ => return Err(node.location.fail("a reference has either `version` or `label`")),
    };
    Ok(Reference { name: fields.required("name")?.name()?, subject: fields.required("subject")?.name()?, target })
}

impl Version {
    /// Reads the schema's file, if it has one. Returns `None` while `numbers` lacks the label of a reference.
    pub(crate) fn definition(&self, own_subject: &str, numbers: &Numbers) -> Result<Option<Definition>> {
        let mut references = Vec::new();
        for Reference { name, subject, target } in &self.references {
            let number = match target {
                Target::Number(number) => Some(number),
                Target::Label(label) => numbers.get(&(qualified(subject, own_subject), label.clone())),
            };
            let Some(&version) = number else { return Ok(None) };
            references.push(registry::Reference { name: name.clone(), subject: subject.clone(), version });
        }

        let mut definition = match &self.text {
            SchemaText::File(path) => file::read(path, self.kind).map_err(self.location.blame())?,
            SchemaText::Inline(text) => {
                let kind = self.kind.map_or(Format::Avro, Format::from).name().to_owned();
                Definition { kind, schema: text.clone(), ..Definition::default() }
            }
        };
        definition.references.extend(references);
        definition.metadata = self.metadata.clone().or(definition.metadata);
        definition.rule_set = self.rule_set.clone().or(definition.rule_set);
        Ok(Some(definition))
    }
}

pub(crate) fn write(name: &str, level: Option<&str>, versions: &[Exported<'_>]) -> Tree {
    let mut fields = Map::default();
    if name != REGISTRY && check_name(name).is_err() {
        fields.put_literal();
    }
    if let Some(level) = level {
        fields.put("compatibility", level.to_ascii_lowercase());
    }
    if !versions.is_empty() {
        fields.nest("versions", Tree::List(versions.iter().map(write_version).collect()));
    }
    Tree::Map(fields)
}

fn write_version(version: &Exported<'_>) -> Map {
    let definition = &version.definition;
    let mut fields = Map::default();
    if let Some(label) = version.label {
        fields.put("label", label);
    }
    if !version.is_checked {
        fields.put("checked", false);
    }
    fields.put("type", definition.kind.to_ascii_lowercase());
    fields.put("schema", definition.schema.as_str());
    if !definition.references.is_empty() {
        let references = definition.references.iter().zip(&version.labels_of_references);
        let written = references.map(|(reference, label)| write_reference(reference, *label));
        fields.nest("references", Tree::List(written.collect()));
    }
    for (key, json) in [("metadata", &definition.metadata), ("rule_set", &definition.rule_set)] {
        if let Some(json) = json {
            fields.put(key, json.to_string());
        }
    }
    fields
}

fn write_reference(reference: &registry::Reference, label: Option<&str>) -> Map {
    let mut fields = Map::default();
    fields.put("name", reference.name.as_str());
    fields.put("subject", reference.subject.as_str());
    match label {
        Some(label) => fields.put("label", label),
        None => fields.put("version", reference.version),
    }
    fields
}
