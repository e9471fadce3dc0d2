//! Records on stdout.

use std::borrow::Cow;
use std::io::{self, IsTerminal as _};

use serde::Serialize;
use serde::ser::{SerializeMap, Serializer};
use thalweg_protocol::{TimestampMs, records};

use crate::encoding::{Encoding, base64, hex};
use crate::escape::{printable_json, printable_lines};

use super::Arguments;
use super::format::{self, Format};

/// A record with its origin.
pub(super) struct Message<'a> {
    pub(super) topic: &'a str,
    pub(super) partition: i32,
    pub(super) record: &'a records::Record,
}

pub(super) struct Show {
    style: Style,
    appearance: Appearance,
}

/// The form of keys, values and headers.
#[derive(Clone, Copy)]
pub(super) struct Appearance {
    pub(super) encoding: Encoding,
    /// A pipe gets the bytes as they are.
    is_terminal: bool,
}

impl Appearance {
    pub(super) fn put(self, bytes: &[u8], out: &mut Vec<u8>) {
        if self.is_terminal {
            out.extend_from_slice(printable_lines(&String::from_utf8_lossy(bytes)).as_bytes());
        } else {
            out.extend_from_slice(bytes);
        }
    }
}

enum Style {
    Value,
    KeyAndValue,
    Template(Format),
    Json,
}

impl Show {
    pub(super) fn new(json: bool, arguments: &Arguments) -> Self {
        let style = match &arguments.format {
            _ if json => Style::Json,
            Some(format) => Style::Template(format.clone()),
            None if arguments.key => Style::KeyAndValue,
            None => Style::Value,
        };
        Self { style, appearance: Appearance { encoding: arguments.bytes, is_terminal: io::stdout().is_terminal() } }
    }

    /// Appends one record to the output buffer.
    pub(super) fn render(&self, message: &Message<'_>, out: &mut Vec<u8>) {
        match &self.style {
            Style::Template(format) => return format.render(message, self.appearance, out),
            Style::Json => self.json(message, out),
            Style::Value => format::bytes(message.record.value.as_deref(), self.appearance, out),
            Style::KeyAndValue => {
                format::bytes(message.record.key.as_deref(), self.appearance, out);
                out.push(b'\t');
                format::bytes(message.record.value.as_deref(), self.appearance, out);
            }
        }
        out.push(b'\n');
    }

    /// One record on one line, in the shape that `produce --json-lines` reads.
    fn json(&self, message: &Message<'_>, out: &mut Vec<u8>) {
        let headers = message.record.headers.iter();
        let record = Record {
            topic: message.topic,
            partition: message.partition,
            offset: message.record.offset.0,
            timestamp: Some(message.record.timestamp.0).filter(|ms| *ms != TimestampMs::NONE.0),
            key: Field { name: "key", bytes: message.record.key.as_deref(), encoding: self.appearance.encoding },
            value: Field { name: "value", bytes: message.record.value.as_deref(), encoding: self.appearance.encoding },
            headers: headers
                .map(|(key, value)| RecordHeader {
                    key: String::from_utf8_lossy(key),
                    key_base64: std::str::from_utf8(key).is_err().then(|| base64(key)),
                    value: Field { name: "value", bytes: value.as_deref(), encoding: self.appearance.encoding },
                })
                .collect(),
        };
        // Neither step of writing strings and numbers to memory can fail.
        if let Ok(line) = serde_json::to_string(&record) {
            let line = if self.appearance.is_terminal { printable_json(&line) } else { line };
            out.extend_from_slice(line.as_bytes());
        }
    }
}

#[derive(Serialize)]
struct Record<'a> {
    topic: &'a str,
    partition: i32,
    offset: i64,
    timestamp: Option<i64>,
    #[serde(flatten)]
    key: Field<'a>,
    #[serde(flatten)]
    value: Field<'a>,
    headers: Vec<RecordHeader<'a>>,
}

#[derive(Serialize)]
struct RecordHeader<'a> {
    key: Cow<'a, str>,
    /// The exact name, if it is not UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    key_base64: Option<String>,
    #[serde(flatten)]
    value: Field<'a>,
}

/// Bytes under their name. Those that are not UTF-8 cannot be a JSON string, so they go under `name_base64`.
struct Field<'a> {
    name: &'static str,
    bytes: Option<&'a [u8]>,
    encoding: Encoding,
}

impl Serialize for Field<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(Some(1))?;
        match (self.bytes, self.encoding) {
            (None, _) => map.serialize_entry(self.name, &None::<&str>)?,
            (Some(bytes), Encoding::Hex) => map.serialize_entry(&format!("{}_hex", self.name), &hex(bytes))?,
            (Some(bytes), encoding) => match std::str::from_utf8(bytes) {
                Ok(text) if encoding == Encoding::Text => map.serialize_entry(self.name, text)?,
                _ => map.serialize_entry(&format!("{}_base64", self.name), &base64(bytes))?,
            },
        }
        map.end()
    }
}

#[cfg(test)]
mod tests {
    use super::Field;
    use crate::encoding::Encoding;
    use serde_json::json;

    #[test]
    fn bytes_become_json_without_loss() {
        for (bytes, encoding, expected) in [
            (Some(&b"a"[..]), Encoding::Text, json!({"v": "a"})),
            (Some(&[0xff][..]), Encoding::Text, json!({"v_base64": "/w=="})),
            (Some(&b"a"[..]), Encoding::Base64, json!({"v_base64": "YQ=="})),
            (Some(&b"a"[..]), Encoding::Hex, json!({"v_hex": "61"})),
            (None, Encoding::Base64, json!({"v": null})),
        ] {
            assert_eq!(json!(Field { name: "v", bytes, encoding }), expected);
        }
    }
}
