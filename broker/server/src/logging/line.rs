//! One event as one line of text or JSON. Escaping and length limits keep client-supplied names from forging lines.

use std::fmt::{self, Write as _};

use serde_json::Value;
use thalweg_protocol::{NodeId, PartitionIndex, shorten};
use thalweg_raft_types::GroupId;
use tracing::Level;
use tracing::field::{Field, Visit};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{FormatTime as _, SystemTime};

use super::names::logger_of;

const VALUE_SIZE_MAX_BYTES: usize = 2048;
/// Docker splits lines at 16 KiB and journald at 48 KiB. The second piece would look like a line of its own.
const TEXT_SIZE_MAX_BYTES: usize = 15 << 10;

pub(super) struct Line {
    time: String,
    pub(super) level: Level,
    logger: &'static str,
    message: String,
    fields: Vec<(&'static str, FieldValue)>,
}

enum FieldValue {
    /// A number, a boolean or a string. The text format quotes a string.
    Typed(Value),
    /// The output of `Display` or `Debug`.
    Formatted(String),
}

impl Line {
    pub(super) fn new(level: Level, logger: &'static str, message: &str) -> Self {
        let mut time = String::new();
        let _ = SystemTime.format_time(&mut Writer::new(&mut time));
        Self { time, level, logger, message: message.to_owned(), fields: Vec::new() }
    }

    pub(super) fn with(mut self, name: &'static str, value: impl Into<Value>) -> Self {
        self.push(name, value);
        self
    }

    fn push(&mut self, name: &'static str, value: impl Into<Value>) {
        self.fields.push((name, FieldValue::Typed(value.into())));
    }

    fn field(&self, wanted: &str) -> Option<&FieldValue> {
        self.fields.iter().find(|(name, _)| *name == wanted).map(|(_, value)| value)
    }

    pub(super) fn raft_group(&self) -> Option<GroupId> {
        match self.field("group")? {
            FieldValue::Typed(value) => value.as_u64().map(GroupId),
            FieldValue::Formatted(_) => None,
        }
    }

    /// Adds the fields that the call site omitted.
    pub(super) fn name_partition(&mut self, topic: &str, partition: PartitionIndex) {
        if self.field("topic").is_none() {
            self.fields.push(("topic", FieldValue::Formatted(topic.to_owned())));
        }
        if self.field("partition").is_none() {
            self.push("partition", partition.0);
        }
    }

    pub(super) fn text(&self, node: NodeId, colours: bool) -> String {
        let mut body = self.message.clone();
        for (name, value) in &self.fields {
            let _ = match value {
                FieldValue::Typed(Value::String(text)) => write!(body, " {name}={text:?}"),
                FieldValue::Typed(value) => write!(body, " {name}={value}"),
                FieldValue::Formatted(text) => write!(body, " {name}={text}"),
            };
        }
        let (on, off) = if colours { (colour(self.level), "\x1b[0m") } else { ("", "") };
        let body = shorten(&escape(&body), TEXT_SIZE_MAX_BYTES).into_owned();
        format!("{} {on}{:>5}{off} {body} this_node={node}\n", self.time, self.level.as_str())
    }

    pub(super) fn json(&self, node: NodeId) -> String {
        let Self { time, level, .. } = self;
        let logger = logger_of(self.logger);
        let message = Value::from(self.message.as_str());
        let mut object =
            format!(r#"{{"time":"{time}","level":"{level}","node":{node},"logger":"{logger}","message":{message}"#);
        for (name, value) in &self.fields {
            let value = match value {
                FieldValue::Typed(value) => value.clone(),
                FieldValue::Formatted(text) => text.as_str().into(),
            };
            let _ = match *name {
                "node" if value == node.0 => continue,
                "node" => write!(object, r#","peer":{value}"#),
                "group" if value.is_number() => write!(object, r#","raft_group":{value}"#),
                "time" | "level" | "logger" => write!(object, r#","event_{name}":{value}"#),
                _ => write!(object, r#","{name}":{value}"#),
            };
        }
        escape_with(&object, |letter| format!("\\u{:04x}", u32::from(letter))) + "}\n"
    }
}

impl Visit for Line {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        let text = shorten(&format!("{value:?}"), VALUE_SIZE_MAX_BYTES).into_owned();
        match (field.name(), text.parse::<i64>()) {
            ("message", _) => self.message = text,
            (name @ ("group" | "node" | "partition"), Ok(number)) => self.push(name, number),
            (name, _) => self.fields.push((name, FieldValue::Formatted(text))),
        }
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        match (field.name(), shorten(value, VALUE_SIZE_MAX_BYTES).into_owned()) {
            ("message", text) => self.message = text,
            (name, text) => self.push(name, text),
        }
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.push(field.name(), value);
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.push(field.name(), value);
    }

    fn record_f64(&mut self, field: &Field, value: f64) {
        self.push(field.name(), value);
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.push(field.name(), value);
    }
}

fn colour(level: Level) -> &'static str {
    match level {
        Level::ERROR => "\x1b[31m",
        Level::WARN => "\x1b[33m",
        Level::INFO => "\x1b[32m",
        Level::DEBUG => "\x1b[34m",
        Level::TRACE => "\x1b[35m",
    }
}

pub(super) fn escape(text: &str) -> String {
    escape_with(text, |letter| letter.escape_default().to_string())
}

/// Replaces control characters, Unicode's line separators and its overrides of the writing direction.
fn escape_with(text: &str, replacement: fn(char) -> String) -> String {
    let mut escaped = String::with_capacity(text.len());
    for letter in text.chars() {
        if (letter.is_control() && letter != '\t')
            || matches!(letter, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
        {
            escaped.push_str(&replacement(letter));
        } else {
            escaped.push(letter);
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(message: &str) -> Line {
        Line { time: "T".to_owned(), ..Line::new(Level::INFO, "a", message) }
    }

    #[test]
    fn a_name_cannot_begin_a_line() {
        let forged = line("ä\"\nINFO\u{85}\r\u{1b}[2J\u{2028}");
        assert_eq!(forged.text(NodeId(1), false), "T  INFO ä\"\\nINFO\\u{85}\\r\\u{1b}[2J\\u{2028} this_node=1\n");
        assert!(forged.json(NodeId(1)).contains(r#""ä\"\nINFO\u0085\r\u001b[2J\u2028"}"#));
        assert!(line(&"\u{1b}€".repeat(9000)).text(NodeId(1), false).len() < 16 << 10);
    }

    #[test]
    fn a_json_key_has_one_meaning() {
        let json = line("m").with("node", 2).with("group", 7).with("time", "1s").json(NodeId(1));
        let expected = r#"{"time":"T","level":"INFO","node":1,"logger":"a","message":"m","peer":2,"raft_group":7,"event_time":"1s"}"#;
        assert_eq!(json.trim_end(), expected);
        assert_eq!(line("m").with("group", "7").raft_group(), None);
    }
}
