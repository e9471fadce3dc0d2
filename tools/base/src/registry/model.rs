//! The API's objects, and the names of subjects and versions.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Map, Value, json};
use thalweg_schema::Format;

use crate::failure::Failure;

/// The parts that make a schema's identity. They are read in the API's spelling too.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Definition {
    #[serde(rename = "type", alias = "schemaType", default = "avro", deserialize_with = "or_avro")]
    pub kind: String,
    pub schema: String,
    #[serde(default, deserialize_with = "or_default")]
    pub references: Vec<Reference>,
    pub metadata: Option<Value>,
    #[serde(alias = "ruleSet")]
    pub rule_set: Option<Value>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reference {
    pub name: String,
    pub subject: String,
    pub version: i32,
}

/// A schema under a subject. An answer by id may lack the subject and the number.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Version {
    #[serde(default, deserialize_with = "or_default")]
    pub subject: String,
    #[serde(default, deserialize_with = "or_default")]
    pub version: i32,
    #[serde(default, deserialize_with = "or_default")]
    pub id: i32,
    pub guid: Option<String>,
    #[serde(default, deserialize_with = "or_default")]
    pub deleted: bool,
    #[serde(flatten)]
    pub definition: Definition,
    /// Other names of the subject, if a list was asked for them.
    #[serde(default, deserialize_with = "or_default", skip_serializing)]
    pub aliases: Vec<String>,
}

/// The compatibility level and the other members of `/config`, as the registry spells them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Config(pub Map<String, Value>);

/// `SUBJECT[:VERSION]`
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Selector {
    pub subject: String,
    pub version: Option<i32>,
}

fn avro() -> String {
    Format::Avro.name().to_owned()
}

fn or_avro<'a, D: Deserializer<'a>>(from: D) -> Result<String, D::Error> {
    Ok(Option::deserialize(from)?.unwrap_or_else(avro))
}

fn or_default<'a, D: Deserializer<'a>, T: Deserialize<'a> + Default>(from: D) -> Result<T, D::Error> {
    Ok(Option::deserialize(from)?.unwrap_or_default())
}

impl Definition {
    pub fn format(&self) -> Result<Format, Failure> {
        self.kind.parse().map_err(|error: thalweg_schema::Error| Failure::new(error.to_string()))
    }

    pub(super) fn request(&self) -> Value {
        let mut request = json!({
            "schemaType": self.kind,
            "schema": self.schema,
            "references": self.references,
            "metadata": self.metadata,
            "ruleSet": self.rule_set,
        });
        request.as_object_mut().into_iter().for_each(|members| members.retain(|_, value| !value.is_null()));
        request
    }
}

impl Version {
    pub fn key(&self) -> (String, i32) {
        (self.subject.clone(), self.version)
    }

    pub fn selector(&self) -> Selector {
        Selector { subject: self.subject.clone(), version: Some(self.version) }
    }

    /// The keys of the versions that this one refers to.
    pub fn needs(&self) -> impl Iterator<Item = (String, i32)> {
        let references = self.definition.references.iter();
        references.map(|reference| (qualified(&reference.subject, &self.subject), reference.version))
    }
}

impl Config {
    const LEVEL: &str = "compatibilityLevel";

    pub fn with_level(level: &str) -> Self {
        Self(Map::from_iter([(Self::LEVEL.to_owned(), level.into())]))
    }

    pub fn level(&self) -> Option<&str> {
        self.0.get(Self::LEVEL)?.as_str()
    }

    pub fn without_level(&self) -> Self {
        let others = self.0.iter().filter(|(name, value)| *name != Self::LEVEL && !value.is_null());
        Self(others.map(|(name, value)| (name.clone(), value.clone())).collect())
    }

    /// A request has another name for the level than an answer.
    pub(super) fn request(&self) -> Value {
        let mut members = self.without_level().0;
        members.extend(self.level().map(|level| ("compatibility".to_owned(), level.into())));
        members.into()
    }
}

impl Selector {
    pub const LATEST: i32 = -1;

    pub fn latest(subject: &str) -> Self {
        Self { subject: subject.to_owned(), version: None }
    }
}

impl FromStr for Selector {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let context = context_of(text);
        let name = text.strip_prefix(context).unwrap_or(text);
        let is_number = |word: &str| !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_digit());
        let (name, version) = match name.rsplit_once(':') {
            Some((name, "latest" | "-1")) => (name, Some(Self::LATEST)),
            Some((name, number)) if is_number(number) => {
                (name, Some(number.parse().ok().filter(|number| *number > 0).ok_or("versions count from 1")?))
            }
            _ => (name, None),
        };
        if name.is_empty() {
            return Err("the subject is empty");
        }
        Ok(Self { subject: format!("{context}{name}"), version })
    }
}

impl fmt::Display for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.version {
            None => f.write_str(&self.subject),
            Some(Self::LATEST) => write!(f, "{}:latest", self.subject),
            Some(number) => write!(f, "{}:{number}", self.subject),
        }
    }
}

impl FromStr for Reference {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parts = text.rsplit_once('=').filter(|(name, _)| !name.is_empty());
        let (name, selector) = parts.ok_or("expected NAME=SUBJECT:VERSION")?;
        let Selector { subject, version } = selector.parse()?;
        Ok(Self { name: name.to_owned(), subject, version: version.unwrap_or(Selector::LATEST) })
    }
}

impl fmt::Display for Reference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.name, Selector { subject: self.subject.clone(), version: Some(self.version) })
    }
}

/// The prefix `:.name:` of a subject, or "" in the default context.
pub fn context_of(subject: &str) -> &str {
    let name = subject.strip_prefix(":.").and_then(|rest| rest.split_once(':'));
    name.and_then(|(name, _)| subject.get(..name.len() + ":.:".len())).unwrap_or_default()
}

pub fn without_context(subject: &str) -> &str {
    subject.split_at(context_of(subject).len()).1
}

/// The prefix of a context that is named `test`, `.test` or `:.test:`.
pub fn context_prefix(name: &str) -> Result<String, &'static str> {
    let name = name.trim_matches(':');
    match name.strip_prefix('.').unwrap_or(name) {
        "" => Ok(String::new()),
        name if name.contains(':') => Err("a context's name has no colon"),
        name => Ok(format!(":.{name}:")),
    }
}

/// A reference without a context of its own is in its parent's.
pub fn qualified(subject: &str, parent: &str) -> String {
    let context = if context_of(subject).is_empty() { context_of(parent) } else { "" };
    let whole = format!("{context}{subject}");
    whole.strip_prefix(":.:").unwrap_or(&whole).to_owned()
}

#[cfg(test)]
mod tests {
    use super::{Selector, qualified};

    #[test]
    fn only_a_last_number_is_a_version() {
        for (text, subject, version) in [
            ("a", "a", None),
            ("a:2", "a", Some(2)),
            ("a:b", "a:b", None),
            ("a:2:latest", "a:2", Some(-1)),
            (":.test:1", ":.test:1", None),
            (":.test:a:1", ":.test:a", Some(1)),
        ] {
            assert_eq!(text.parse(), Ok(Selector { subject: subject.to_owned(), version }));
        }
        for text in ["", ":1", "a:0", "a:99999999999", ":.test:"] {
            assert!(text.parse::<Selector>().is_err(), "{text}");
        }
    }

    #[test]
    fn references_stay_in_their_context() {
        let found = ["a", ":.x:a", ":.:a"].map(|subject| qualified(subject, ":.test:b"));
        assert_eq!(found, [":.test:a", ":.x:a", "a"]);
    }
}
