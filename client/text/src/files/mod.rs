//! Records from files as spreadsheets, editors and shells save them.

pub mod cells;
pub mod csv;
pub mod intake;
pub mod json;
pub mod key_order;
mod rows;
pub mod unicode;

use std::{fmt, io};

use serde::{Deserialize, Serialize};
use thalweg_schema::wire::Side;
use thalweg_schema::{Notation, Origin};

pub type Header = (Vec<u8>, Option<Vec<u8>>);

/// A record or the reason why there is none, with the number of its line or row.
pub type Numbered<T = Record> = (u64, Result<T, Flaw>);

#[derive(Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Record {
    #[serde(with = "serde_bytes")]
    pub key: Option<Vec<u8>>,
    #[serde(with = "serde_bytes")]
    pub value: Option<Vec<u8>>,
    pub headers: Vec<Header>,
    pub partition: Option<i32>,
    /// The number of partitions of the topic that it was read from.
    pub topic_partitions: Option<usize>,
    pub timestamp: Option<i64>,
    #[serde(skip)]
    pub written: Written,
}

/// The way in which a file has a record. It matters only if a schema encodes the record.
#[derive(Debug, Default, PartialEq, Eq, Hash)]
pub enum Written {
    #[default]
    AsText,
    /// Encoded already.
    AsStored,
    /// A part was decoded, and no schema encodes it again. The key may still be encoded.
    AsJsonOnly {
        key_schema: Option<String>,
    },
    AsRow {
        has_semicolons: bool,
    },
    /// With `key_schema` and `value_schema`, for the parts that were decoded and will be encoded.
    AsLine {
        key_schema: Option<String>,
        value_schema: Option<String>,
    },
}

impl Written {
    pub fn notation(&self, side: Side) -> Notation<'_> {
        match (self, side) {
            (Self::AsRow { has_semicolons }, _) => Notation::Cells { may_group_digits: *has_semicolons },
            (
                Self::AsLine { key_schema: Some(origin), .. } | Self::AsJsonOnly { key_schema: Some(origin) },
                Side::Key,
            )
            | (Self::AsLine { value_schema: Some(origin), .. }, Side::Value) => Notation::Decoded { origin },
            _ => Notation::Text,
        }
    }

    /// The schema with which the key was decoded.
    pub fn key_schema(&self) -> Result<Option<Origin>, Flaw> {
        let Notation::Decoded { origin } = self.notation(Side::Key) else { return Ok(None) };
        origin.parse::<Origin>().map(Some).map_err(|error| Flaw::new(format!("the key: {error}")))
    }
}

/// The options of `thalweg produce` that decide how a file is read.
#[derive(Clone, Copy, Debug, Default)]
pub struct Options<'a> {
    pub delimiter: Option<u8>,
    pub skip_lines: usize,
    /// The column or field that is the key.
    pub key_field: Option<&'a str>,
    /// Each JSON object is a value, and not a whole record.
    pub json_values: bool,
    pub ignore_unknown_fields: bool,
    /// A schema will encode them, so they stay JSON, which tells "1" from 1.
    pub encodes_keys: bool,
    pub encodes_values: bool,
    /// A line whose value still names its schema is [`Written::AsStored`].
    pub keeps_stored_values: bool,
}

/// A mistake in a file. The hint names options of `thalweg produce`.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Flaw {
    pub problem: String,
    pub hint: Option<String>,
}

impl Flaw {
    pub fn new(problem: impl Into<String>) -> Self {
        Self { problem: problem.into(), hint: None }
    }

    pub fn hint(self, hint: impl Into<String>) -> Self {
        Self { hint: Some(hint.into()), ..self }
    }

    pub fn context(self, context: impl fmt::Display) -> Self {
        Self { problem: format!("{context}: {}", self.problem), ..self }
    }
}

pub fn unreadable(error: io::Error) -> Flaw {
    let flaw = Flaw::new(format!("cannot be read: {}", thalweg_client::io_reason(&error)));
    flaw.hint("--whole sends any file as one record, and --raw sends its lines byte for byte")
}

impl Record {
    pub fn size_bytes(&self) -> u64 {
        let length = |bytes: &Option<Vec<u8>>| bytes.as_ref().map_or(0, |bytes| bytes.len() as u64);
        length(&self.key) + length(&self.value)
    }

    /// A record whose value is a JSON object. The key field selects its key from `fields`.
    fn from_object<'a>(
        json: String,
        fields: impl Iterator<Item = (&'a str, Option<Vec<u8>>)> + Clone,
        options: &Options<'_>,
    ) -> Result<Self, Flaw> {
        let key = match options.key_field {
            None => None,
            Some(wanted) => fields.clone().find(|(name, _)| *name == wanted).map(|(_, key)| key).ok_or_else(|| {
                let names: Vec<_> = fields.map(|(name, _)| name).collect();
                Flaw::new(format!("there is no field `{wanted}`")).hint(format!("it has: {}", names.join(", ")))
            })?,
        };
        Ok(Self { key, value: Some(json.into_bytes()), ..Self::default() })
    }
}
