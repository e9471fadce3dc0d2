//! A schema's metadata and rules. They are part of its identity. Clients run the rules; the registry only keeps them.

use std::collections::{BTreeMap, BTreeSet};

use md5::{Digest as _, Md5};
use serde::{Deserialize, Serialize};

use super::lenient::{self, named, or_default};
use super::texts::{TextMap, TextSet};
use crate::error::{Result, refuse};

const VERSION_PROPERTY: &str = "confluent:version";
const RESERVED_PROPERTY: &str = "confluent:reserved";
const RULE_NAME_CHARACTERS_MAX: usize = 256;
/// The memory of a text, beside its characters.
const TEXT_BYTES: usize = 64;
/// The least memory of a B-tree that has entries.
const TREE_BYTES: usize = 512;

#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Contract {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) metadata: Option<Box<Metadata>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) rule_set: Option<Box<RuleSet>>,
}

#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Metadata {
    #[serde(deserialize_with = "or_default", skip_serializing_if = "BTreeMap::is_empty")]
    tags: BTreeMap<String, TextSet>,
    #[serde(deserialize_with = "lenient::texts", skip_serializing_if = "BTreeMap::is_empty")]
    properties: BTreeMap<String, String>,
    #[serde(deserialize_with = "or_default", skip_serializing_if = "BTreeSet::is_empty")]
    sensitive: BTreeSet<String>,
}

#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct RuleSet {
    #[serde(deserialize_with = "or_default", skip_serializing_if = "Vec::is_empty")]
    migration_rules: Vec<Rule>,
    #[serde(deserialize_with = "or_default", skip_serializing_if = "Vec::is_empty")]
    domain_rules: Vec<Rule>,
    #[serde(deserialize_with = "or_default", skip_serializing_if = "Vec::is_empty")]
    encoding_rules: Vec<Rule>,
    #[serde(skip_serializing_if = "Option::is_none")]
    enable_at: Option<String>,
}

#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Rule {
    #[serde(deserialize_with = "or_default")]
    name: String,
    #[serde(deserialize_with = "or_default", skip_serializing_if = "String::is_empty")]
    doc: String,
    #[serde(deserialize_with = "or_default")]
    kind: RuleKind,
    #[serde(deserialize_with = "or_default")]
    mode: RuleMode,
    #[serde(rename = "type", deserialize_with = "or_default")]
    executor: String,
    #[serde(deserialize_with = "or_default", skip_serializing_if = "TextSet::is_empty")]
    tags: TextSet,
    #[serde(skip_serializing_if = "TextMap::is_empty")]
    params: TextMap,
    #[serde(deserialize_with = "or_default", skip_serializing_if = "String::is_empty")]
    expr: String,
    #[serde(deserialize_with = "or_default", skip_serializing_if = "String::is_empty")]
    on_success: String,
    #[serde(deserialize_with = "or_default", skip_serializing_if = "String::is_empty")]
    on_failure: String,
    #[serde(deserialize_with = "or_default")]
    disabled: bool,
}

named!(#[derive(Default)] RuleKind { #[default] Transform = "TRANSFORM", Condition = "CONDITION" });
named!(#[derive(Default)] RuleMode {
    Upgrade = "UPGRADE", Downgrade = "DOWNGRADE", UpDown = "UPDOWN",
    Write = "WRITE", Read = "READ", #[default] WriteRead = "WRITEREAD",
});

impl Contract {
    /// Each part of `self`, or else that of `other`.
    pub(crate) fn or(&self, other: &Self) -> Self {
        Self {
            metadata: self.metadata.as_ref().or(other.metadata.as_ref()).cloned(),
            rule_set: self.rule_set.as_ref().or(other.rule_set.as_ref()).cloned(),
        }
    }

    /// The entries of both. Of two with one name, that of `newer` stays.
    pub(crate) fn merged(mut self, newer: Self) -> Self {
        if let Some(newer) = newer.metadata {
            let metadata = self.metadata.get_or_insert_default();
            metadata.tags.extend(newer.tags);
            metadata.properties.extend(newer.properties);
            metadata.sensitive.extend(newer.sensitive);
        }
        if let Some(newer) = newer.rule_set {
            let rules = self.rule_set.get_or_insert_default();
            merge_rules(&mut rules.migration_rules, newer.migration_rules);
            merge_rules(&mut rules.domain_rules, newer.domain_rules);
            merge_rules(&mut rules.encoding_rules, newer.encoding_rules);
            rules.enable_at = newer.enable_at.or(rules.enable_at.take());
        }
        self
    }

    pub(crate) fn property(&self, name: &str) -> Option<&str> {
        self.metadata.as_ref()?.properties.get(name).map(String::as_str)
    }

    /// The version that the metadata names.
    pub(crate) fn version(&self) -> Option<&str> {
        self.property(VERSION_PROPERTY)
    }

    pub(crate) fn set_version(&mut self, version: i32) {
        self.metadata.get_or_insert_default().properties.insert(VERSION_PROPERTY.to_owned(), version.to_string());
    }

    /// Whether a request with this contract finds `stored`, the contract of `version`. Either may omit the version.
    pub(crate) fn finds(&self, stored: &Self, version: i32) -> bool {
        match (self.version(), stored.version()) {
            (None, Some(_)) => self.equals_without_version(stored),
            (Some(named), None) => named.parse() == Ok(version) && self.equals_without_version(stored),
            _ => self == stored,
        }
    }

    /// It copies nothing, because a request is compared with each version of its subject.
    fn equals_without_version(&self, other: &Self) -> bool {
        let none = Metadata::default();
        let [ours, theirs] = [self, other].map(|contract| contract.metadata.as_deref().unwrap_or(&none));
        let [our_properties, their_properties] =
            [ours, theirs].map(|metadata| metadata.properties.iter().filter(|(name, _)| *name != VERSION_PROPERTY));

        self.rule_set == other.rule_set
            && ours.tags == theirs.tags
            && ours.sensitive == theirs.sensitive
            && our_properties.eq(their_properties)
    }

    /// The names that no field may have.
    pub(crate) fn reserved(&self) -> BTreeSet<&str> {
        let names = self.property(RESERVED_PROPERTY).unwrap_or_default().split(',');
        names.map(str::trim).filter(|name| !name.is_empty()).collect()
    }

    pub(crate) fn has_rule_of_type(&self, executor: &str) -> bool {
        self.rule_set.iter().flat_map(|set| set.rules()).any(|rule| rule.executor == executor)
    }

    /// Adds this part of a GUID.
    pub(super) fn hash(&self, digest: &mut Md5) {
        if let Some(metadata) = &self.metadata {
            digest.update([1]);
            metadata.texts().for_each(|text| digest.update(text));
        }
        if let Some(set) = &self.rule_set {
            digest.update([1]);
            for rule in set.rules() {
                digest.update(format!("{}{}{}{}", rule.name, rule.doc, rule.kind, rule.mode));
                rule.texts().for_each(|text| digest.update(text));
                digest.update(if rule.disabled { &[1_u8][..] } else { &[] });
            }
            digest.update(set.enable_at.as_deref().unwrap_or_default());
        }
    }

    /// An estimate of its memory.
    pub(crate) fn size_bytes(&self) -> usize {
        let rules = self.rule_set.iter().flat_map(|set| set.rules());
        let of_rules = rules.flat_map(|rule| rule.texts().chain([&rule.name, &rule.doc]));
        let of_metadata = self.metadata.iter().flat_map(|metadata| metadata.texts());
        let enable_at = self.rule_set.iter().flat_map(|set| &set.enable_at);
        let texts_bytes: usize = of_metadata.chain(of_rules).chain(enable_at).map(|text| text.len() + TEXT_BYTES).sum();
        texts_bytes + self.metadata.as_ref().map_or(0, |metadata| metadata.trees() * TREE_BYTES)
    }
}

fn merge_rules(rules: &mut Vec<Rule>, newer: Vec<Rule>) {
    let names: BTreeSet<&str> = newer.iter().map(|rule| rule.name.as_str()).collect();
    rules.retain(|rule| !names.contains(rule.name.as_str()));
    rules.extend(newer);
}

impl Metadata {
    /// The collections that have allocated memory.
    fn trees(&self) -> usize {
        [self.tags.len(), self.properties.len(), self.sensitive.len()].into_iter().filter(|len| *len > 0).count()
    }

    /// In the order of the GUID.
    fn texts(&self) -> impl Iterator<Item = &String> {
        let tags = self.tags.iter().flat_map(|(path, tags)| std::iter::once(path).chain(tags.iter()));
        tags.chain(self.properties.iter().flat_map(<[_; 2]>::from)).chain(&self.sensitive)
    }
}

impl RuleSet {
    fn rules(&self) -> impl Iterator<Item = &Rule> {
        self.migration_rules.iter().chain(&self.domain_rules).chain(&self.encoding_rules)
    }

    pub(crate) fn check(&self) -> Result<()> {
        let mut names = BTreeSet::new();
        for (index, rule) in self.rules().enumerate() {
            rule.check(index < self.migration_rules.len())?;
            if !names.insert(&rule.name) {
                refuse!(InvalidRuleSet, "Two rules have the name '{}'.", rule.name);
            }
        }
        Ok(())
    }
}

impl Rule {
    /// The part of the GUID that follows the mode.
    fn texts(&self) -> impl Iterator<Item = &String> {
        let actions = [&self.expr, &self.on_success, &self.on_failure];
        std::iter::once(&self.executor).chain(self.tags.iter()).chain(self.params.names_and_values()).chain(actions)
    }

    fn check(&self, is_migration: bool) -> Result<()> {
        let name = &self.name;
        if !name.starts_with(|first: char| first.is_alphabetic() || first == '_')
            || !name.chars().all(|next| next.is_alphanumeric() || "_-".contains(next))
            || name.chars().count() > RULE_NAME_CHARACTERS_MAX
        {
            refuse!(InvalidRuleSet, "'{name:.300}' is no name of a rule: use a letter, then letters, digits, _ and -.");
        }
        if self.executor.is_empty() {
            refuse!(InvalidRuleSet, "Rule '{name}' has no type.");
        }
        if is_migration != matches!(self.mode, RuleMode::Upgrade | RuleMode::Downgrade | RuleMode::UpDown) {
            let modes = if is_migration { "UPGRADE, DOWNGRADE or UPDOWN" } else { "WRITE, READ or WRITEREAD" };
            refuse!(InvalidRuleSet, "The mode of rule '{name}' must be {modes}.");
        }
        let has_two_actions = self.on_success.contains(',') || self.on_failure.contains(',');
        if has_two_actions && !matches!(self.mode, RuleMode::WriteRead | RuleMode::UpDown) {
            refuse!(InvalidRuleSet, "Rule '{name}' has two actions, which need the mode WRITEREAD or UPDOWN.");
        }
        Ok(())
    }
}
