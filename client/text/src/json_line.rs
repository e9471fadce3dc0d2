//! A record as one line of JSON, which `consume --json` and the console's downloads write, and `produce --json-lines` reads.

use serde::ser::{Error as _, Serialize, SerializeMap, Serializer};
use serde_json::value::RawValue;
use thalweg_schema::Origin;

use crate::encoding::{base64, hex};

pub struct Record<'a> {
    pub topic: &'a str,
    pub partition: i32,
    pub offset: i64,
    pub timestamp: Option<i64>,
    pub key: Side<'a>,
    pub value: Side<'a>,
    pub headers: Vec<Header<'a>>,
    /// Tells a copy whether the partition means the same in its target.
    pub topic_partitions: Option<usize>,
}

/// A key or value.
pub struct Side<'a> {
    pub payload: Payload<'a>,
    pub decoding: Option<Decoding<'a>>,
}

pub struct Decoding<'a> {
    pub schema: Option<&'a Origin>,
    /// The reason why the payload stays as bytes.
    pub error: Option<&'a str>,
}

pub struct Header<'a> {
    pub key: &'a [u8],
    pub value: Payload<'a>,
}

pub enum Payload<'a> {
    Null,
    /// Bytes that are not UTF-8 cannot be a JSON string, and are written as base64.
    Text(&'a [u8]),
    Base64(&'a [u8]),
    Hex(&'a [u8]),
    /// Written as it is, so that numbers keep their digits.
    Json(String),
    /// The console hides it.
    Masked,
}

impl Record<'_> {
    /// Fails only if a [`Payload::Json`] is not JSON.
    // Inlined, the serializer would get the caller's opt-level (ADR 0009).
    #[inline(never)]
    pub fn to_line(&self) -> serde_json::Result<String> {
        serde_json::to_string(self)
    }
}

impl Serialize for Record<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("topic", self.topic)?;
        map.serialize_entry("partition", &self.partition)?;
        map.serialize_entry("offset", &self.offset)?;
        map.serialize_entry("timestamp", &self.timestamp)?;
        self.key.put("key", &mut map)?;
        self.value.put("value", &mut map)?;
        map.serialize_entry("headers", &self.headers)?;
        if let Some(count) = self.topic_partitions {
            map.serialize_entry("topic_partitions", &count)?;
        }
        map.end()
    }
}

impl Serialize for Header<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("key", &String::from_utf8_lossy(self.key))?;
        if std::str::from_utf8(self.key).is_err() {
            Payload::Base64(self.key).put("key", &mut map)?;
        }
        self.value.put("value", &mut map)?;
        map.end()
    }
}

impl Side<'_> {
    fn put<M: SerializeMap>(&self, name: &str, map: &mut M) -> Result<(), M::Error> {
        self.payload.put(name, map)?;
        if let Some(Decoding { schema, error }) = &self.decoding {
            let schema = schema.map_or(Payload::Null, |origin| Payload::Json(origin.to_string()));
            schema.put(&format!("{name}_schema"), map)?;
            map.serialize_entry(&format!("{name}_error"), error)?;
        }
        Ok(())
    }
}

impl Payload<'_> {
    fn put<M: SerializeMap>(&self, name: &str, map: &mut M) -> Result<(), M::Error> {
        match self {
            Self::Null => map.serialize_entry(name, &()),
            Self::Text(bytes) => match std::str::from_utf8(bytes) {
                Ok(text) => map.serialize_entry(name, text),
                Err(_) => Self::Base64(bytes).put(name, map),
            },
            Self::Base64(bytes) => map.serialize_entry(&format!("{name}_base64"), &base64(bytes)),
            Self::Hex(bytes) => map.serialize_entry(&format!("{name}_hex"), &hex(bytes)),
            Self::Masked => map.serialize_entry(&format!("{name}_masked"), &true),
            Self::Json(json) => {
                let raw: &RawValue = serde_json::from_str(json).map_err(M::Error::custom)?;
                map.serialize_entry(name, raw)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn bytes_become_json_without_loss() {
        for (value, expected) in [
            (Payload::Text(b"a"), json!({"key": "k", "value": "a"})),
            (Payload::Text(&[0xff]), json!({"key": "k", "value_base64": "/w=="})),
            (Payload::Base64(b"a"), json!({"key": "k", "value_base64": "YQ=="})),
            (Payload::Hex(b"a"), json!({"key": "k", "value_hex": "61"})),
            (Payload::Null, json!({"key": "k", "value": null})),
        ] {
            assert_eq!(json!(Header { key: b"k", value }), expected);
        }
    }
}
