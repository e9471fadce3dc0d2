//! The parts of a row that no schema describes.

use std::borrow::Cow;

use thalweg_schema::typed::{DataType, Member, Scalar, Value};

use crate::Layout;

/// The name of the column with a record's [`Envelope`].
pub(crate) const ENVELOPE: &str = "kafka";
/// The name of the column for a value that has no fields.
pub(crate) const WHOLE_VALUE: &str = "value";

/// The envelope is every layout's first column, so its members have the same ids in all files.
pub(crate) const PARTITION_ID: i32 = 2;
pub(crate) const OFFSET_ID: i32 = 3;
pub(crate) const KEY_ID: i32 = 5;

/// All of a record but its value.
pub struct Envelope<'a> {
    pub partition: i32,
    pub offset: i64,
    /// Negative if the record has none.
    pub timestamp_ms: i64,
    pub key: Option<&'a [u8]>,
    pub headers: &'a [(&'a [u8], Option<&'a [u8]>)],
    pub is_tombstone: bool,
}

impl<'a> Envelope<'a> {
    pub(crate) fn data_type() -> DataType {
        let header = DataType::Struct(vec![Member::new("key", Scalar::String), Member::new("value", Scalar::Binary)]);
        DataType::Struct(vec![
            Member::new("partition", Scalar::Int),
            Member::new("offset", Scalar::Long),
            Member::new("timestamp", Scalar::TimestampTz),
            Member::new("key", Scalar::Binary),
            Member::new("headers", DataType::List(header.into())),
            Member::new("is_tombstone", Scalar::Boolean),
        ])
    }

    pub(crate) fn value(&self) -> Value<'a> {
        let header = |(name, value): &(&'a [u8], Option<&'a [u8]>)| {
            let name = match String::from_utf8_lossy(name) {
                Cow::Borrowed(name) => name.as_bytes().into(),
                Cow::Owned(name) => name.into_bytes().into(),
            };
            Value::Struct(vec![Value::Bytes(name), binary(*value)])
        };
        let micros = self.timestamp_ms.checked_mul(1_000).filter(|micros| *micros >= 0);
        Value::Struct(vec![
            Value::Int(self.partition),
            Value::Long(self.offset),
            micros.map_or(Value::Null, Value::Long),
            binary(self.key),
            Value::List(self.headers.iter().map(header).collect()),
            Value::Boolean(self.is_tombstone),
        ])
    }
}

fn binary(bytes: Option<&[u8]>) -> Value<'_> {
    bytes.map_or(Value::Null, |bytes| Value::Bytes(bytes.into()))
}

/// The type of the rows for records that cannot be decoded.
pub fn error_type() -> DataType {
    DataType::Struct(vec![Member::new(WHOLE_VALUE, Scalar::Binary), Member::new("reason", Scalar::String)])
}

pub fn error_layout() -> Layout {
    let mut layout = Layout::default();
    layout.adopt(&error_type()).expect("it has few columns");
    layout
}

pub fn error_value<'a>(value: &'a [u8], reason: &'a str) -> Value<'a> {
    Value::Struct(vec![Value::Bytes(value.into()), Value::Bytes(reason.as_bytes().into())])
}
