//! How a record names its schema: an id before the payload, or a GUID in a header.

use std::fmt;

use prost::encoding::{decode_varint, encode_varint};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::error::misfit;
use crate::limits::PROTOBUF_DEPTH_MAX;
use crate::{Format, Result};

pub const KEY_HEADER: &str = "__key_schema_id";
pub const VALUE_HEADER: &str = "__value_schema_id";

const MAGIC_ID: u8 = 0;
const MAGIC_GUID: u8 = 1;

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Side {
    Key,
    Value,
}

impl Side {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Key => "key",
            Self::Value => "value",
        }
    }

    /// The header that can name its schema.
    pub const fn header(self) -> &'static str {
        match self {
            Self::Key => KEY_HEADER,
            Self::Value => VALUE_HEADER,
        }
    }
}

impl fmt::Display for Side {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.name())
    }
}

/// Whether the schemas of a subject can be those of a topic's keys, under any strategy for the names of subjects.
pub fn is_key_subject(subject: &str, topic: &str) -> bool {
    let without_context = subject.rsplit(':').next().unwrap_or(subject);
    match without_context.strip_suffix("-key") {
        Some(owner) => owner == topic,
        None => !subject.ends_with("-value"),
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum SchemaKey {
    Id(i32),
    Guid(Uuid),
}

impl SchemaKey {
    #[inline]
    fn split(bytes: &[u8]) -> Option<(Self, &[u8])> {
        match bytes.split_first()? {
            (&MAGIC_ID, rest) => rest.split_first_chunk().map(|(id, rest)| (Self::Id(i32::from_be_bytes(*id)), rest)),
            (&MAGIC_GUID, rest) => rest.split_first_chunk().map(|(id, rest)| (Self::Guid(Uuid::from_bytes(*id)), rest)),
            _ => None,
        }
    }

    pub fn put(self, out: &mut Vec<u8>) {
        match self {
            Self::Id(id) => out.extend([MAGIC_ID].into_iter().chain(id.to_be_bytes())),
            Self::Guid(guid) => out.extend([MAGIC_GUID].into_iter().chain(guid.into_bytes())),
        }
    }
}

impl fmt::Display for SchemaKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Id(id) => write!(formatter, "id {id}"),
            Self::Guid(guid) => write!(formatter, "GUID {guid}"),
        }
    }
}

/// A key or value with the name of its schema.
#[derive(Clone, Copy, Debug)]
pub struct Framed<'a> {
    pub key: SchemaKey,
    /// The bytes after the id. For Protobuf they begin with the message's path.
    rest: &'a [u8],
    /// The payload, if the id came in a header.
    apart: Option<&'a [u8]>,
}

impl<'a> Framed<'a> {
    /// `header` is the record's last [`KEY_HEADER`] or [`VALUE_HEADER`]. `None` means that no schema is named.
    #[inline]
    pub fn of(bytes: &'a [u8], header: Option<&'a [u8]>) -> Option<Self> {
        let (key, rest) = SchemaKey::split(header.unwrap_or(bytes))?;
        Some(Self { key, rest, apart: header.map(|_| bytes) })
    }

    /// `body` is what follows an id.
    pub const fn from_body(key: SchemaKey, body: &'a [u8]) -> Self {
        Self { key, rest: body, apart: None }
    }

    /// The inverse of [`Self::from_body`], also for a record whose header has the id.
    pub fn put_body(&self, format: Format, out: &mut Vec<u8>) {
        if format == Format::Protobuf && self.apart.is_some() {
            let mut rest = self.rest;
            match MessagePath::read(&mut rest) {
                Ok(_) => out.extend_from_slice(self.rest.split_at(self.rest.len() - rest.len()).0),
                Err(_) if self.rest.is_empty() => MessagePath::put(&[0], out),
                // An empty body is as broken as this path.
                Err(_) => return,
            }
        }
        out.extend_from_slice(self.payload());
    }

    /// Kafka's `LongSerializer` writes eight bytes, of which the first is nearly always that of an id.
    pub const fn may_be_integer(&self) -> bool {
        matches!(self.key, SchemaKey::Id(_)) && self.apart.is_none() && self.rest.len() == 3
    }

    pub(crate) fn payload(&self) -> &'a [u8] {
        self.apart.unwrap_or(self.rest)
    }

    /// The path and the payload of a Protobuf message.
    pub fn message(&self) -> Result<(MessagePath<'a>, &'a [u8])> {
        if self.apart.is_some() && self.rest.is_empty() {
            return Ok((MessagePath::FIRST, self.payload()));
        }
        let mut rest = self.rest;
        let path = MessagePath::read(&mut rest)?;
        Ok((path, self.apart.unwrap_or(rest)))
    }
}

/// The index of a message in its file, then of each nested message in its parent, as zigzag varints.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MessagePath<'a>(&'a [u8]);

impl<'a> MessagePath<'a> {
    pub(crate) const FIRST: Self = Self(&[0]);

    fn read(bytes: &mut &'a [u8]) -> Result<Self> {
        let broken = || misfit!("the path of its Protobuf message is missing or broken");
        let count = read_index(bytes).filter(|&count| count <= PROTOBUF_DEPTH_MAX).ok_or_else(broken)?;
        let start = *bytes;
        for _ in 0..count {
            read_index(bytes).ok_or_else(broken)?;
        }
        Ok(if count == 0 { Self::FIRST } else { Self(start.split_at(start.len() - bytes.len()).0) })
    }

    pub(crate) const fn as_bytes(self) -> &'a [u8] {
        self.0
    }

    pub(crate) fn indexes(mut self) -> impl Iterator<Item = usize> + 'a {
        std::iter::from_fn(move || read_index(&mut self.0))
    }

    pub(crate) fn put(indexes: &[usize], out: &mut Vec<u8>) {
        let indexes = if indexes == [0] { &[] } else { indexes };
        for number in [indexes.len()].iter().chain(indexes) {
            encode_varint(*number as u64 * 2, out);
        }
    }
}

fn read_index(bytes: &mut &[u8]) -> Option<usize> {
    decode_varint(bytes).ok().filter(|zigzag| zigzag % 2 == 0).and_then(|zigzag| usize::try_from(zigzag / 2).ok())
}
