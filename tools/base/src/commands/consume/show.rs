//! Records on stdout.

use std::io::{self, IsTerminal as _};

use thalweg_protocol::{TimestampMs, records};
use thalweg_schema::wire::{KEY_HEADER, VALUE_HEADER};
use thalweg_text::json_line::{Decoding, Header, Payload, Record, Side};

use crate::encoding::Encoding;
use crate::escape::{printable_json, printable_lines};

use super::Arguments;
use super::decode::{Decoded, Part};
use super::format::{self, Format};

/// A record with its origin.
pub(super) struct Message<'a> {
    pub(super) topic: &'a str,
    pub(super) partition: i32,
    /// `None` for a topic that was created during the read.
    pub(super) topic_partitions: Option<usize>,
    pub(super) record: &'a records::Record,
    /// `None` without `--decode`.
    pub(super) decoded: Option<Decoded>,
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

    pub(super) fn put_json(self, json: &str, out: &mut Vec<u8>) {
        if self.is_terminal {
            out.extend_from_slice(printable_json(json).as_bytes());
        } else {
            out.extend_from_slice(json.as_bytes());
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

    pub(super) const fn has_origins(&self) -> bool {
        matches!(self.style, Style::Json)
    }

    pub(super) fn has_keys(&self) -> bool {
        if let Style::Template(format) = &self.style { format.has_keys() } else { !matches!(self.style, Style::Value) }
    }

    pub(super) fn has_values(&self) -> bool {
        if let Style::Template(format) = &self.style { format.has_values() } else { true }
    }

    /// Appends one record to the output buffer.
    pub(super) fn render(&self, message: &Message<'_>, out: &mut Vec<u8>) {
        match &self.style {
            Style::Template(format) => return format.render(message, self.appearance, out),
            Style::Json => self.json(message, out),
            Style::Value => format::value(message, self.appearance, out),
            Style::KeyAndValue => {
                format::key(message, self.appearance, out);
                out.push(b'\t');
                format::value(message, self.appearance, out);
            }
        }
        out.push(b'\n');
    }

    /// One record on one line, in the shape that `produce --json-lines` reads.
    fn json(&self, message: &Message<'_>, out: &mut Vec<u8>) {
        let (key, value) = message.decoded.as_ref().map(|decoded| (&decoded.key, &decoded.value)).unzip();
        // A header that names a schema would be wrong for the JSON that replaces the payload.
        let is_spent = |name: &[u8]| {
            let parts = [(KEY_HEADER, key), (VALUE_HEADER, value)];
            parts.iter().any(|(header, part)| name == header.as_bytes() && part.is_some_and(|it| it.json.is_some()))
        };
        let headers = message.record.headers.iter().filter(|(name, _)| !is_spent(name));
        let record = Record {
            topic: message.topic,
            partition: message.partition,
            offset: message.record.offset.0,
            timestamp: Some(message.record.timestamp.0).filter(|ms| *ms != TimestampMs::NONE.0),
            key: self.side(message.record.key.as_deref(), key),
            value: self.side(message.record.value.as_deref(), value),
            headers: headers.map(|(key, value)| Header { key, value: self.payload(value.as_deref()) }).collect(),
            topic_partitions: message.topic_partitions,
        };
        // The decoder's JSON is valid.
        if let Ok(line) = record.to_line() {
            self.appearance.put_json(&line, out);
        }
    }

    fn side<'a>(&self, bytes: Option<&'a [u8]>, decoded: Option<&'a Part>) -> Side<'a> {
        let Some(Part { schema, json, error }) = decoded else {
            return Side { payload: self.payload(bytes), decoding: None };
        };

        let payload = json.as_ref().map_or_else(|| self.payload(bytes), |json| Payload::Json(json.to_string()));
        Side { payload, decoding: Some(Decoding { schema: schema.as_ref(), error: error.as_deref() }) }
    }

    const fn payload<'a>(&self, bytes: Option<&'a [u8]>) -> Payload<'a> {
        match (bytes, self.appearance.encoding) {
            (None, _) => Payload::Null,
            (Some(bytes), Encoding::Text) => Payload::Text(bytes),
            (Some(bytes), Encoding::Base64) => Payload::Base64(bytes),
            (Some(bytes), Encoding::Hex) => Payload::Hex(bytes),
        }
    }
}
