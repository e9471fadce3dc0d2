//! The records of `_schemas`, in Confluent's format. Compaction compares bytes, so the order in a key matters.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Serialize};
use serde_json::{Error, json};
use thalweg_schema::Format;
use thalweg_service::http::json::check_values;
use uuid::Uuid;

use super::{
    Association, AssociationKey, Config, Contract, Definition, Metadata, Mode, Reference, RuleSet, Subject, Version,
    VersionKey, lenient,
};
use crate::limits::JSON_VALUES_MAX;

const TENANT: &str = "default";

/// A change of the state. `None` is a tombstone.
#[derive(Clone)]
pub(crate) enum Record {
    Version(Subject, Version),
    HardDelete(VersionKey),
    /// Soft-deletes the versions up to this one.
    DeleteSubject(VersionKey),
    /// Drops the soft-deleted versions of a subject or context. Only Confluent writes it.
    ClearSubject(Subject),
    Config(Subject, Option<Config>),
    Mode(Subject, Option<Mode>),
    /// Whether the context exists.
    Context(Subject, bool),
    Association(AssociationKey, Option<Association>),
    /// The highest ids of contexts, where they were hard-deleted. It is the value of a NOOP record, which other
    /// registries do not read.
    HighestIds(BTreeMap<Subject, i32>),
}

pub(crate) struct Encoded {
    pub(crate) key: Vec<u8>,
    pub(crate) value: Option<Vec<u8>>,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Key<'a> {
    #[serde(borrow)]
    keytype: Cow<'a, str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    tenant: Option<Cow<'a, str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    context: Option<Cow<'a, str>>,
    #[serde(skip_deserializing, flatten)]
    association: Option<&'a AssociationKey>,
    #[serde(skip_serializing_if = "Option::is_none")]
    subject: Option<Subject>,
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<i32>,
    #[serde(skip_deserializing)]
    magic: u8,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct SchemaValue<'a> {
    #[serde(skip_deserializing)]
    subject: &'a str,
    #[serde(skip_deserializing)]
    version: i32,
    id: i32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    md5: Option<String>,
    #[serde(default)]
    schema_type: Option<Cow<'a, str>>,
    #[serde(default, deserialize_with = "lenient::or_default", skip_serializing_if = "<[_]>::is_empty")]
    references: Cow<'a, [Reference]>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    metadata: Option<Box<Metadata>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    rule_set: Option<Box<RuleSet>>,
    schema: Cow<'a, str>,
    #[serde(default, deserialize_with = "lenient::or_default")]
    deleted: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct NoopValue {
    highest_ids: BTreeMap<Subject, i32>,
}

impl Record {
    /// `None` for a record without an effect.
    pub(crate) fn decode(key_bytes: &[u8], value: Option<&[u8]>, written_ms: i64) -> Result<Option<Self>, Error> {
        check_values(key_bytes, JSON_VALUES_MAX).map_err(Error::custom)?;
        let key: Key<'_> = serde_json::from_slice(key_bytes)?;
        if key.keytype == "NOOP" {
            // It has a value for each context, and takes little more memory than its text.
            let noop = value.and_then(|value| serde_json::from_slice::<NoopValue>(value).ok());
            return Ok(noop.map(|noop| Self::HighestIds(noop.highest_ids)));
        }
        check_values(value.unwrap_or_default(), JSON_VALUES_MAX).map_err(Error::custom)?;

        let subject = key.subject.unwrap_or_default();
        Ok(match &*key.keytype {
            "SCHEMA" => {
                let number = key.version.filter(|number| *number > 0).ok_or_else(|| Error::missing_field("version"))?;
                Some(match value {
                    Some(value) => Self::Version(subject, decode_version(number, value, written_ms)?),
                    None => Self::HardDelete((subject, number)),
                })
            }
            "DELETE_SUBJECT" => member(value, "version")?.map(|version| Self::DeleteSubject((subject, version))),
            "CLEAR_SUBJECT" => value.map(|_| Self::ClearSubject(subject)),
            "CONFIG" => Some(Self::Config(subject, value.map(serde_json::from_slice).transpose()?)),
            "MODE" => Some(Self::Mode(subject, member(value, "mode")?)),
            "CONTEXT" => key.context.map(|name| Self::Context(Subject::new(&format!(":{name}:")), value.is_some())),
            "ASSOC" => {
                let association: Option<Association> = value.map(serde_json::from_slice).transpose()?;
                let association = association.map(|it| Association { update_ts: Some(written_ms), ..it });
                Some(Self::Association(serde_json::from_slice(key_bytes)?, association))
            }
            other => return Err(Error::custom(format_args!("unknown keytype {other:.40}"))),
        })
    }

    pub(crate) fn encode(&self) -> Encoded {
        Encoded { key: self.key(), value: self.value() }
    }

    pub(crate) fn key(&self) -> Vec<u8> {
        let key = |keytype: &'static str| Key { keytype: keytype.into(), ..Key::default() };
        // The settings of the default context have no subject.
        let of = |keytype, subject: &Subject| Key {
            subject: Some(subject.clone()).filter(|subject| !subject.as_str().is_empty()),
            ..key(keytype)
        };
        let tenant = Some(TENANT.into());
        to_json(&match self {
            Self::Version(subject, Version { number, .. }) | Self::HardDelete((subject, number)) => {
                Key { subject: Some(subject.clone()), version: Some(*number), magic: 1, ..key("SCHEMA") }
            }
            Self::DeleteSubject((subject, _)) => of("DELETE_SUBJECT", subject),
            Self::ClearSubject(subject) => of("CLEAR_SUBJECT", subject),
            Self::Config(subject, _) => of("CONFIG", subject),
            Self::Mode(subject, _) => of("MODE", subject),
            Self::Context(context, _) => Key { tenant, context: Some(context.context_name().into()), ..key("CONTEXT") },
            Self::Association(association, _) => Key { tenant, association: Some(association), ..key("ASSOC") },
            Self::HighestIds(_) => key("NOOP"),
        })
    }

    fn value(&self) -> Option<Vec<u8>> {
        match self {
            Self::Version(subject, version) => Some(encode_version(subject, version)),
            Self::HardDelete(_) => None,
            Self::DeleteSubject((subject, version)) => Some(with_subject(subject, &json!({ "version": version }))),
            Self::ClearSubject(subject) => Some(with_subject(subject, &json!({}))),
            Self::Config(subject, config) => config.as_ref().map(|config| with_subject(subject, config)),
            Self::Mode(subject, mode) => mode.map(|mode| with_subject(subject, &json!({ "mode": mode }))),
            Self::Context(context, exists) => {
                exists.then(|| to_json(&json!({ "tenant": TENANT, "context": context.context_name() })))
            }
            Self::Association(_, association) => association.as_ref().map(|association| {
                let stored = Association { update_ts: None, ..association.clone() };
                to_json(&Extended { subject: "", tenant: TENANT, rest: &stored })
            }),
            Self::HighestIds(ids) => Some(to_json(&json!({ "highestIds": ids }))),
        }
    }
}

#[derive(Serialize)]
struct Extended<'a, T> {
    #[serde(skip_serializing_if = "str::is_empty")]
    subject: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    tenant: &'a str,
    #[serde(flatten)]
    rest: &'a T,
}

fn with_subject(subject: &Subject, rest: &impl Serialize) -> Vec<u8> {
    to_json(&Extended { subject: subject.as_str(), tenant: "", rest })
}

fn to_json(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("the keys of all maps are text")
}

/// One member of a value. `None` for a tombstone.
fn member<T: DeserializeOwned>(value: Option<&[u8]>, name: &'static str) -> Result<Option<T>, Error> {
    let Some(value) = value else { return Ok(None) };
    let mut members: serde_json::Map<_, _> = serde_json::from_slice(value)?;
    serde_json::from_value(members.remove(name).ok_or_else(|| Error::missing_field(name))?).map(Some)
}

fn decode_version(number: i32, value: &[u8], written_ms: i64) -> Result<Version, Error> {
    let value: SchemaValue<'_> = serde_json::from_slice(value)?;
    let format = value.schema_type.map_or(Ok(Format::Avro), |name| name.parse()).map_err(Error::custom)?;
    let contract = Contract { metadata: value.metadata, rule_set: value.rule_set };
    let mut definition = Definition::new(format, &value.schema, value.references.into_owned(), contract);
    if let Some(guid) = value.md5.and_then(|md5| Uuid::from_slice(&STANDARD.decode(md5).ok()?).ok()) {
        definition.guid = guid;
    }
    Ok(Version {
        number,
        id: value.id,
        is_deleted: value.deleted,
        written_ms,
        offset: Version::UNREAD,
        definition: Arc::new(definition),
    })
}

fn encode_version(subject: &Subject, version: &Version) -> Vec<u8> {
    let definition = &version.definition;
    let Contract { metadata, rule_set } = definition.contract.clone();
    to_json(&SchemaValue {
        subject: subject.as_str(),
        version: version.number,
        id: version.id,
        md5: (definition.guid != definition.digest()).then(|| STANDARD.encode(definition.guid)),
        schema_type: Some(definition.format.name().into()),
        references: Cow::Borrowed(&definition.references),
        metadata,
        rule_set,
        schema: Cow::Borrowed(&definition.text),
        deleted: version.is_deleted,
    })
}
