//! The facts about a payload that its JSON lacks. With them, decoding and encoding give the same bytes.
//!
//! They are the members `key_schema` and `value_schema` of a record's line (docs/cli/schemas.md).

use std::fmt;
use std::str::FromStr;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use indexmap::IndexMap;

use crate::error::misfit;
use crate::json::Json;
use crate::limits::DecodeBudget;
use crate::wire::{Framed, MessagePath, SchemaKey};
use crate::{Error, Parsed, Result, Schema, avro};

/// The names of the branches of Avro's unions, by JSON Pointer.
pub(crate) type Branches = IndexMap<String, String>;

#[derive(Clone, PartialEq, Debug)]
pub struct Origin {
    pub key: SchemaKey,
    /// Tells whether the id means the same schema in another registry.
    checksum: Option<u32>,
    /// The schema's Avro record, or its first Protobuf message.
    record: Option<String>,
    /// A Protobuf message other than the first.
    message: Option<String>,
    /// A JSON Schema's title or `$id`, and empty if it has neither. Unlike a name, it has no namespace.
    title: Option<String>,
    branches: Branches,
    /// What follows the id, if encoding would give other bytes: for unknown fields, another order, or spaces in JSON.
    body: Option<Vec<u8>>,
    /// Tells a payload that decodes as null from a value that was edited into a tombstone.
    is_null: bool,
}

impl Origin {
    /// Names only the schema.
    pub fn of(key: SchemaKey) -> Self {
        Self {
            key,
            checksum: None,
            record: None,
            message: None,
            title: None,
            branches: Branches::new(),
            body: None,
            is_null: false,
        }
    }

    pub const fn is_null(&self) -> bool {
        self.is_null
    }

    pub fn may_be_from(&self, schema: &Schema) -> bool {
        self.checksum.is_none_or(|checksum| checksum == schema.checksum)
    }

    pub(crate) fn type_name(&self) -> Option<&str> {
        self.message.as_ref().or(self.record.as_ref()).or(self.branches.get("")).map(String::as_str)
    }

    /// The name of the value's type without its namespace or package.
    pub(crate) fn kind(&self) -> Option<&str> {
        self.title.as_deref().or_else(|| self.type_name().map(unqualified))
    }

    /// The Protobuf message that the value becomes in this schema. `None` for the first.
    pub(crate) fn message_in(&self, schema: &Schema) -> Option<&str> {
        let Parsed::Protobuf(protobuf) = &schema.parsed else { return None };
        protobuf.counterpart(self.type_name()?).or(self.message.as_deref())
    }

    fn from_json(json: &Json) -> Option<Self> {
        let given = |name| json.get(name).filter(|member| **member != Json::Null);
        let mut origin = Self::of(match given("guid") {
            Some(guid) => SchemaKey::Guid(guid.as_str()?.parse().ok()?),
            None => SchemaKey::Id(given("id")?.as_i64()?.try_into().ok()?),
        });

        if let Some(checksum) = given("checksum") {
            origin.checksum = Some(checksum.as_i64()?.try_into().ok()?);
        }
        if let Some(record) = given("record") {
            origin.record = Some(record.as_str()?.to_owned());
        }
        if let Some(message) = given("message") {
            origin.message = Some(message.as_str()?.to_owned());
        }
        if let Some(title) = given("title") {
            origin.title = Some(title.as_str()?.to_owned());
        }
        if let Some(branches) = given("branches") {
            for (place, name) in branches.as_object()? {
                origin.branches.insert(place.clone(), name.as_str()?.to_owned());
            }
        }
        if let Some(body) = given("bytes") {
            origin.body = Some(BASE64_STANDARD.decode(body.as_str()?).ok()?);
        }
        origin.is_null = given("null") == Some(&Json::Bool(true));
        Some(origin)
    }
}

pub(crate) fn unqualified(name: &str) -> &str {
    name.rsplit('.').next().unwrap_or(name)
}

/// As JSON.
impl fmt::Display for Origin {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut members = match self.key {
            SchemaKey::Id(id) => vec![("guid", Json::Null), ("id", i64::from(id).into())],
            SchemaKey::Guid(guid) => vec![("guid", guid.to_string().into()), ("id", Json::Null)],
        };
        members.extend(self.checksum.map(|checksum| ("checksum", i64::from(checksum).into())));
        members.extend(self.record.as_deref().map(|record| ("record", record.into())));
        members.extend(self.message.as_deref().map(|message| ("message", message.into())));
        members.extend(self.title.as_deref().map(|title| ("title", title.into())));
        if !self.branches.is_empty() {
            let branches = self.branches.iter().map(|(place, name)| (place.as_str(), name.as_str().into()));
            members.push(("branches", Json::object(branches)));
        }
        members.extend(self.body.as_ref().map(|body| ("bytes", BASE64_STANDARD.encode(body).into())));
        members.extend(self.is_null.then(|| ("null", true.into())));
        Json::object(members).fmt(formatter)
    }
}

impl FromStr for Origin {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        Self::from_json(&text.parse()?)
            .ok_or_else(|| misfit!("its line names a schema as {text:.100}, which `consume` does not write"))
    }
}

impl Schema {
    /// `value` is the decoded payload.
    pub fn origin(&self, framed: &Framed<'_>, value: &Json, budget: DecodeBudget) -> Result<Origin> {
        let origin = self.choices(framed, budget)?;
        let mut body = Vec::new();
        framed.put_body(self.format(), &mut body);

        let comes_back = match &self.parsed {
            Parsed::Avro(avro) => {
                let mut encoded = Vec::with_capacity(body.len());
                avro::encode(avro, value, Some(&origin.branches), &mut encoded).is_ok() && encoded == body
            }
            Parsed::Protobuf(protobuf) => protobuf.always_encodes_as(value, origin.message.as_deref(), &body),
            Parsed::Json(_) => value.to_string().as_bytes() == body,
        };
        Ok(Origin { body: (!comes_back).then_some(body), is_null: *value == Json::Null, ..origin })
    }

    /// Encodes a decoded value, which may have been edited, or have had another schema. `message` overrides its own.
    pub(crate) fn encode_again(&self, value: &Json, origin: &Origin, message: Option<&str>) -> Result<Vec<u8>> {
        let message = message.or(origin.message_in(self));
        if let Some(body) = origin.body.as_ref().filter(|body| self.is_encoding_of(body, value, origin, message)) {
            return Ok(body.clone());
        }

        let mut body = Vec::new();
        let encoded = match &self.parsed {
            Parsed::Avro(avro) => avro::encode(avro, value, Some(&origin.branches), &mut body),
            _ => self.encode(value, message, &mut body),
        };
        encoded.map(|()| body).map_err(|error| self.locate(value, message, &error))
    }

    fn is_encoding_of(&self, body: &[u8], value: &Json, origin: &Origin, message: Option<&str>) -> bool {
        let framed = Framed::from_body(origin.key, body);
        let has_same_choices = match &self.parsed {
            Parsed::Avro(avro) => {
                avro::branches(avro, body, DecodeBudget::UNLIMITED).is_ok_and(|own| own == origin.branches)
            }
            Parsed::Protobuf(protobuf) => framed
                .message()
                .is_ok_and(|(own, _)| protobuf.path_of(message).is_ok_and(|path| own.indexes().eq(path))),
            Parsed::Json(_) => true,
        };
        has_same_choices && self.check(&framed).is_ok() && self.decode(&framed).is_ok_and(|own| own.is_exactly(value))
    }

    fn choices(&self, framed: &Framed<'_>, budget: DecodeBudget) -> Result<Origin> {
        let mut origin = Origin { checksum: Some(self.checksum), ..Origin::of(framed.key) };
        match &self.parsed {
            Parsed::Avro(avro) => {
                origin.record = avro.record_name().map(str::to_owned);
                origin.branches = avro::branches(avro, framed.payload(), budget)?;
            }
            Parsed::Protobuf(protobuf) => {
                let (path, _) = framed.message()?;
                let name = if path == MessagePath::FIRST { &mut origin.record } else { &mut origin.message };
                *name = Some(protobuf.message_name(path.indexes())?);
            }
            Parsed::Json(schema) => origin.title = Some(schema.type_name().to_owned()),
        }
        Ok(origin)
    }
}

/// A place in a value. Its text is a JSON Pointer (RFC 6901).
pub(crate) enum Pointer<'a> {
    Root,
    Member(&'a Self, &'a str),
    Item(&'a Self, usize),
}

impl fmt::Display for Pointer<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Root => Ok(()),
            Self::Member(parent, name) => write!(formatter, "{parent}/{}", name.replace('~', "~0").replace('/', "~1")),
            Self::Item(parent, index) => write!(formatter, "{parent}/{index}"),
        }
    }
}
