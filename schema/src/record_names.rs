//! The names of a schema's records, for a reader that does not have the parsed schema.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};

use crate::error::misfit;
use crate::wire::Framed;
use crate::{Parsed, Result, Schema};

/// A longer title cannot be a subject.
const TITLE_BYTES_MAX: usize = 1024;
/// A name's struct, and the allocator's rounding.
const NAME_OVERHEAD_BYTES: usize = 64;

#[derive(Serialize, Deserialize)]
pub struct RecordNames(Names);

#[derive(Serialize, Deserialize)]
enum Names {
    One(Option<Box<str>>),
    Package(Nested),
}

/// A Protobuf package or message, with the messages in it.
#[derive(Serialize, Deserialize)]
pub(crate) struct Nested {
    pub(crate) name: Box<str>,
    pub(crate) inner: Box<[Self]>,
}

impl Schema {
    pub fn record_names(&self) -> RecordNames {
        RecordNames(match &self.parsed {
            Parsed::Avro(avro) => Names::One(avro.record_name().map(Box::from)),
            Parsed::Protobuf(protobuf) => Names::Package(protobuf.message_names()),
            Parsed::Json(schema) => {
                Names::One(schema.title().filter(|title| title.len() <= TITLE_BYTES_MAX).map(Box::from))
            }
        })
    }

    /// The name of a payload's record, message or document. Of an Avro union it is that of the branch.
    pub fn type_name(&self, framed: &Framed<'_>) -> Option<Cow<'_, str>> {
        match &self.parsed {
            Parsed::Avro(avro) => avro.type_name(framed.payload()).map(Cow::from),
            Parsed::Protobuf(protobuf) => protobuf.message_name(framed.message().ok()?.0.indexes()).ok().map(Cow::from),
            Parsed::Json(schema) => schema.title().map(Cow::from),
        }
    }
}

impl Nested {
    fn size_bytes(&self) -> usize {
        NAME_OVERHEAD_BYTES + self.name.len() + self.inner.iter().map(Self::size_bytes).sum::<usize>()
    }
}

impl RecordNames {
    /// An estimate of their memory.
    pub fn size_bytes(&self) -> usize {
        match &self.0 {
            Names::One(name) => NAME_OVERHEAD_BYTES + name.as_deref().map_or(0, str::len),
            Names::Package(package) => package.size_bytes(),
        }
    }

    /// The name that the subject strategies use: Avro's and Protobuf's full name, or JSON Schema's title.
    pub fn of(&self, framed: &Framed<'_>) -> Result<Option<Cow<'_, str>>> {
        let mut scope = match &self.0 {
            Names::One(name) => return Ok(name.as_deref().map(Cow::from)),
            Names::Package(package) => package,
        };

        let mut name = scope.name.to_string();
        for index in framed.message()?.0.indexes() {
            scope = scope.inner.get(index).ok_or_else(|| misfit!("the schema has no message {index}"))?;
            if !name.is_empty() {
                name.push('.');
            }
            name.push_str(&scope.name);
        }
        Ok(Some(name.into()))
    }
}
