//! A record as a filter sees it.

use std::borrow::Cow;

use thalweg_schema::Schema;
use thalweg_schema::json::Json;
use thalweg_schema::limits::DecodeBudget;
use thalweg_schema::wire::Framed;

/// A filter asks only for the parts that it names, so an implementation decodes them on demand.
pub trait Searchable {
    fn key(&self) -> Content<'_>;
    fn value(&self) -> Content<'_>;
    /// The value and its schema, for a look that is cheaper than decoding it.
    fn encoded_value(&self) -> Option<Encoded<'_>> {
        None
    }
    fn headers(&self) -> impl Iterator<Item = (&[u8], Option<Cow<'_, [u8]>>)>;
    fn partition(&self) -> i32;
    fn offset(&self) -> i64;
    fn timestamp_ms(&self) -> i64;
}

/// A key or a value.
#[derive(Clone, Copy)]
pub enum Content<'a> {
    Null,
    Bytes(&'a [u8]),
    Decoded(&'a Json),
    /// The viewer may not see it.
    Hidden,
}

pub struct Encoded<'a> {
    pub schema: &'a Schema,
    pub framed: Framed<'a>,
    pub budget: DecodeBudget,
}

impl<'a> Content<'a> {
    /// The bytes, or the decoded JSON. A decoded string has no quotes.
    pub fn text(self) -> Option<Cow<'a, [u8]>> {
        match self {
            Self::Bytes(bytes) => Some(bytes.into()),
            Self::Decoded(Json::String(text)) => Some(text.as_bytes().into()),
            Self::Decoded(json) => Some(json.to_string().into_bytes().into()),
            Self::Null | Self::Hidden => None,
        }
    }
}

/// Bytes that a person can read.
pub fn as_text(bytes: &[u8]) -> Option<&str> {
    str::from_utf8(bytes).ok().filter(|text| !text.bytes().any(|byte| byte < b'\t'))
}

/// A key of Kafka's `IntegerSerializer` or `LongSerializer`, with its label.
pub fn as_integer(bytes: &[u8]) -> Option<(&'static str, Json)> {
    let (label, number) = match bytes.len() {
        4 => ("int32", i32::from_be_bytes(bytes.try_into().ok()?).into()),
        8 => ("int64", i64::from_be_bytes(bytes.try_into().ok()?)),
        _ => return None,
    };
    as_text(bytes).is_none().then(|| (label, number.into()))
}
