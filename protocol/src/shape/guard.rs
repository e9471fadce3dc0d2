//! Walks a body before it is decoded.
//!
//! The decoder of the message types allocates as many elements as an array's length claims, so four bytes could ask for
//! terabytes. The walk allocates nothing. A body that passes holds all the elements that it claims.

use thiserror::Error;

use super::requests::REQUESTS;
use super::responses::RESPONSES;
use super::{Field, Kind, Schema};
use crate::wire::{Reader, WireError};

/// The limit on the items in a request's arrays, and its tagged fields. An element takes a few bytes on the wire, and
/// several hundred in memory with its result.
pub const ELEMENTS_MAX: usize = 1 << 18;
/// The limit on a request's string. Kafka has it in the compact encoding too.
pub const STRING_MAX_BYTES: usize = i16::MAX as usize;

#[derive(Clone, Copy)]
struct Limits {
    elements: usize,
    string_bytes: usize,
}

const REQUEST_LIMITS: Limits = Limits { elements: ELEMENTS_MAX, string_bytes: STRING_MAX_BYTES };
/// Enough for the metadata of a million partitions with three replicas.
const RESPONSE_LIMITS: Limits = Limits { elements: 1 << 23, string_bytes: usize::MAX };

/// The reason why a body does not have its message's shape.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Error)]
pub enum GuardError {
    #[error(transparent)]
    Wire(#[from] WireError),
    #[error("unknown API key {api_key}")]
    UnknownApi { api_key: i16 },
    #[error("it holds more than {limit} elements")]
    TooManyElements { limit: usize },
    #[error("a string has {size_bytes} bytes, and at most {STRING_MAX_BYTES} are allowed")]
    LongString { size_bytes: usize },
    #[error("the tagged field {tag} announces {announced} bytes and has {found}")]
    TaggedFieldSize { tag: u32, announced: usize, found: usize },
    #[error("invalid struct presence marker {value}")]
    BadPresence { value: u8 },
    #[error("a name is not UTF-8")]
    NotText,
}

/// Checks that `body` begins with a request of this API and version, and returns the number of trailing bytes. Kafka
/// ignores those: librdkafka 2.16 sends some after Metadata v13.
///
/// # Errors
/// With the first violation.
pub fn check_body(api_key: i16, version: i16, body: &[u8]) -> Result<usize, GuardError> {
    Ok(measure_body(api_key, version, body)?.trailing_bytes)
}

/// The findings of [`check_body`].
pub(crate) struct Measures {
    pub(crate) trailing_bytes: usize,
    /// As [`ELEMENTS_MAX`] counts them.
    pub(crate) elements: usize,
}

pub(crate) fn measure_body(api_key: i16, version: i16, body: &[u8]) -> Result<Measures, GuardError> {
    let walk = walk(REQUESTS, REQUEST_LIMITS, api_key, version, body)?;
    Ok(Measures { trailing_bytes: walk.reader.remaining(), elements: ELEMENTS_MAX - walk.elements_left })
}

/// As [`check_body`], for a response.
pub(crate) fn check_response(api_key: i16, version: i16, body: &[u8]) -> Result<usize, GuardError> {
    Ok(walk(RESPONSES, RESPONSE_LIMITS, api_key, version, body)?.reader.remaining())
}

fn walk<'a>(
    schemas: &'static [Schema],
    limits: Limits,
    api_key: i16,
    version: i16,
    body: &'a [u8],
) -> Result<Walk<'a>, GuardError> {
    let index = schemas.binary_search_by_key(&api_key, |schema| schema.api_key).ok();
    let schema = index.and_then(|index| schemas.get(index)).ok_or(GuardError::UnknownApi { api_key })?;
    let flexible = version >= schema.flexible_from;
    let mut walk = Walk { reader: Reader::new(body), version, flexible, limits, elements_left: limits.elements };
    walk.fields(schema.fields)?;
    Ok(walk)
}

struct Walk<'a> {
    reader: Reader<'a>,
    version: i16,
    flexible: bool,
    limits: Limits,
    elements_left: usize,
}

impl Walk<'_> {
    /// A struct's regular fields, then its tagged ones.
    fn fields(&mut self, fields: &'static [Field]) -> Result<(), GuardError> {
        for field in fields {
            if field.tag.is_none() && field.is_in(self.version) {
                self.value(&field.kind)?;
            }
        }
        self.tagged_fields(fields)
    }

    fn tagged_fields(&mut self, fields: &'static [Field]) -> Result<(), GuardError> {
        if self.flexible {
            for _ in 0..self.reader.unsigned_varint()? {
                self.spend(1)?;
                self.tagged_field(fields)?;
            }
        }
        Ok(())
    }

    /// The announced size must match, because the decoder reads a known field regardless of it.
    fn tagged_field(&mut self, fields: &'static [Field]) -> Result<(), GuardError> {
        let tag = self.reader.unsigned_varint()?;
        let announced = self.reader.unsigned_varint()? as usize;
        let known = fields.iter().find(|field| field.tag == Some(tag) && field.is_in(self.version));
        let Some(field) = known else {
            self.reader.take(announced)?;
            return Ok(());
        };
        let before = self.reader.remaining();
        self.value(&field.kind)?;
        let found = before - self.reader.remaining();
        if found != announced {
            return Err(GuardError::TaggedFieldSize { tag, announced, found });
        }
        Ok(())
    }

    fn value(&mut self, kind: &'static Kind) -> Result<(), GuardError> {
        match kind {
            Kind::Fixed(size) => self.skip(Some(*size)),
            Kind::String => match self.string_len()? {
                Some(size_bytes) if size_bytes > self.limits.string_bytes => Err(GuardError::LongString { size_bytes }),
                size => self.skip(size),
            },
            Kind::Bytes => {
                let size = self.long_len()?;
                self.skip(size)
            }
            Kind::Array(element) => self.array(element),
            Kind::Struct(fields) => self.fields(fields),
            Kind::NullableStruct(fields) => match self.reader.u8()? {
                1 => self.fields(fields),
                0xff => Ok(()),
                value => Err(GuardError::BadPresence { value }),
            },
        }
    }

    fn array(&mut self, element: &'static Kind) -> Result<(), GuardError> {
        let count = self.long_len()?.unwrap_or(0);
        if let Kind::Fixed(size) = element {
            // Arrays of single bytes, such as acknowledgements, take no more memory than on the wire.
            self.spend(if *size > 1 { count } else { 0 })?;
            return self.skip(Some(count.saturating_mul(*size)));
        }
        self.spend(count)?;
        // A shortcut for many structs of one size, such as the partitions of a fetch.
        if let Kind::Struct(fields) = element
            && let Some(size) = self.fixed_len(fields)
        {
            return (0..count).try_for_each(|_| {
                self.skip(Some(size))?;
                self.tagged_fields(fields)
            });
        }
        (0..count).try_for_each(|_| self.value(element))
    }

    /// The size of a struct's regular fields, if it is constant.
    fn fixed_len(&self, fields: &'static [Field]) -> Option<usize> {
        let in_place = fields.iter().filter(|field| field.tag.is_none() && field.is_in(self.version));
        in_place.map(|field| if let Kind::Fixed(size) = field.kind { Some(size) } else { None }).sum()
    }

    fn spend(&mut self, elements: usize) -> Result<(), GuardError> {
        let left = self.elements_left.checked_sub(elements);
        self.elements_left = left.ok_or(GuardError::TooManyElements { limit: self.limits.elements })?;
        Ok(())
    }

    fn skip(&mut self, size: Option<usize>) -> Result<(), GuardError> {
        self.reader.take(size.unwrap_or(0))?;
        Ok(())
    }

    /// The length of a string; `None` for null. The decoder checks whether null is allowed.
    fn string_len(&mut self) -> Result<Option<usize>, WireError> {
        if self.flexible { self.compact_len() } else { plain_len(i64::from(self.reader.i16()?)) }
    }

    /// The length of bytes or of an array.
    fn long_len(&mut self) -> Result<Option<usize>, WireError> {
        if self.flexible { self.compact_len() } else { plain_len(i64::from(self.reader.i32()?)) }
    }

    fn compact_len(&mut self) -> Result<Option<usize>, WireError> {
        Ok((self.reader.unsigned_varint()? as usize).checked_sub(1))
    }
}

/// A length that is not compact: -1 is null, and less is invalid.
pub(crate) fn plain_len(length: i64) -> Result<Option<usize>, WireError> {
    match usize::try_from(length) {
        Ok(size) => Ok(Some(size)),
        Err(_) if length == -1 => Ok(None),
        Err(_) => Err(WireError::NegativeLength { length }),
    }
}
