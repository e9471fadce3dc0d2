//! One record, whole.

use std::io::Write as _;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use thalweg_model::security::acl::{Operation, ResourceType};
use thalweg_protocol::ProducerId;
use thalweg_schema::json::Json;
use thalweg_text::encoding::hex;

use super::copy::Stored;
use super::lens::{Decoding, Fate, Part, Seen, as_protobuf, as_text};
use super::query::{Appearance, Query};
use super::sift::View;
use super::sweep::Sweep;
use super::topic_reader::TopicReader;
use crate::http::Reply;
use crate::limits::CODE_BYTES_MAX;
use crate::pages::{teams, topics};
use crate::params::{Params, address};
use crate::problem::{Problem, Result};
use crate::ui::{Cell, Code, Html, Link, Notice, Page, Syntax, Table, Tone, clipped, facts, format};
use crate::visit::Visit;

const HEADERS_MAX: usize = 100;
const HEADER_BYTES_MAX: usize = 1100;

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Whole;

#[derive(Serialize, Deserialize)]
pub(super) struct Shown {
    timestamp_ms: i64,
    producer_id: i64,
    fate: Fate,
    key: ShownPart,
    value: ShownPart,
    /// The fields of a binary value that can be a Protobuf message.
    guess: Option<String>,
    headers: Vec<(String, Option<String>)>,
    header_count: usize,
    has_masks: bool,
    has_value: bool,
}

#[derive(Serialize, Deserialize)]
struct ShownPart {
    content: Content,
    remark: String,
    /// The reason that it is not decoded.
    flaw: Option<String>,
}

#[derive(Serialize, Deserialize)]
enum Content {
    Json(String),
    Text(String),
    Bytes(#[serde(with = "serde_bytes")] Vec<u8>),
}

/// The record that the path names, with its partition and offset.
pub(super) async fn read<V: View>(visit: &Visit, view: V) -> Result<(i32, i64, V::Item)> {
    let [topic, partition, offset] = visit.names.as_slice() else {
        return Err(Problem::missing("There is no such page."));
    };
    let place = Params::default().with(&[
        ("partition", partition),
        ("offset", offset),
        ("format", visit.query.get("format").unwrap_or_default()),
    ]);
    let (partition, offset) =
        (place.number::<i32>("partition")?.unwrap_or(-1), place.number::<i64>("offset")?.unwrap_or(-1));
    let query = Query::parse(&place, crate::now_ms())?;
    let reader = TopicReader::open(visit, topic, &query).await?;
    let ranges = reader.extents.iter().map(|it| offset.max(it.start)..offset.saturating_add(1).min(it.end)).collect();
    let found = Sweep::within(reader, ranges, view)?.next().await?.and_then(|mut found| found.pop());
    let missing = Problem::missing(format!("Partition {partition} has no record at offset {offset}."));
    Ok((
        partition,
        offset,
        found.ok_or_else(|| {
            missing.hint("Retention and compaction remove records, and a transaction's marker takes an offset.")
        })?,
    ))
}

/// It ends early, because the indentation of deep values can take hundreds of times their size.
fn indented(json: &Json) -> String {
    let mut text = vec![0; 2 * CODE_BYTES_MAX];
    let mut rest = text.as_mut_slice();
    write!(rest, "{json:#}").ok();
    let length = 2 * CODE_BYTES_MAX - rest.len();
    String::from_utf8_lossy(text.get(..length).unwrap_or_default()).into_owned()
}

impl ShownPart {
    fn of(part: &Part<'_>, appearance: Appearance) -> Self {
        let shown = |content, remark: String| Self { content, remark, flaw: None };
        match part {
            Part::Null => shown(Content::Text(String::new()), "null".to_owned()),
            Part::Hidden => shown(Content::Text(String::new()), "masked".to_owned()),
            Part::Decoded { json, by } => {
                let (format, name) = by.names();
                let schema = if let Decoding::Schema(_, framed) = by {
                    format!(", schema {}", framed.key)
                } else {
                    String::new()
                };
                let name = name.map(|name| format!(", {}", clipped(&name, 200))).unwrap_or_default();
                shown(Content::Json(indented(json)), format!("{format}{schema}{name}"))
            }
            Part::Bytes { bytes, flaw } => {
                let text = || (Content::Text(String::from_utf8_lossy(bytes).into_owned()), "text, ");
                let (content, kind) = match appearance {
                    Appearance::Text => text(),
                    Appearance::Decoded | Appearance::Protobuf if as_text(bytes).is_some() => {
                        part.as_json().map_or_else(text, |json| (Content::Json(indented(&json)), "JSON, "))
                    }
                    _ => (Content::Bytes(bytes.to_vec()), ""),
                };
                Self { content, remark: format!("{kind}{}", format::bytes(bytes.len() as u64)), flaw: flaw.clone() }
            }
        }
    }

    fn code(&self, title: &str) -> Code {
        let code = match &self.content {
            Content::Json(text) => Code::new(title, text, Syntax::Json),
            Content::Text(text) => Code::new(title, text, Syntax::Plain),
            Content::Bytes(bytes) => Code::dump(title, bytes),
        };
        code.remark(&self.remark)
    }
}

fn header_text(bytes: &[u8]) -> String {
    let start = bytes.get(..HEADER_BYTES_MAX).unwrap_or(bytes);
    if as_text(bytes).is_some() { String::from_utf8_lossy(start).into_owned() } else { format!("0x{}", hex(start)) }
}

impl View for Whole {
    const NAME: &'static str = "whole record";
    type Item = Shown;

    fn make(&self, record: &Seen<'_>) -> Shown {
        let appearance = record.rules().appearance;
        let guess = match record.value() {
            Part::Bytes { bytes, .. } if appearance == Appearance::Decoded && as_text(bytes).is_none() => {
                as_protobuf(bytes)
            }
            _ => None,
        };
        let headers = record.headers().take(HEADERS_MAX);
        Shown {
            timestamp_ms: record.timestamp_ms,
            producer_id: record.producer.0,
            fate: record.fate,
            key: ShownPart::of(record.key(), appearance),
            value: ShownPart::of(record.value(), appearance),
            guess: guess.as_ref().map(indented),
            headers: headers.map(|(name, value)| (header_text(name), value.as_deref().map(header_text))).collect(),
            header_count: record.header_count(),
            has_masks: record.stored().is_none(),
            has_value: !matches!(record.value(), Part::Null),
        }
    }
}

pub(crate) async fn show(visit: &Visit) -> Result<Reply> {
    let (partition, offset, record) = read(visit, Whole).await?;
    let (topic, form) = (visit.name(), |label, format| Link::new(label, address(&visit.path, &[("format", format)])));
    let links = [
        form("Decoded", ""),
        form("Text", "text"),
        form("Bytes", "bytes"),
        Link::new("Download", format!("{}/value", visit.path)),
    ];
    let fate = match record.fate {
        Fate::Committed => None,
        Fate::Aborted => Some(
            Notice::new(Tone::Warn, "Its transaction was aborted.")
                .says("Consumers with `read_committed` skip this record."),
        ),
        Fate::Undecided => Some(
            Notice::new(Tone::Warn, "Its transaction, or an earlier one, is still open.")
                .says("Consumers with `read_committed` wait before this record."),
        ),
    };
    let flaws = [("key", &record.key.flaw), ("value", &record.value.flaw)].into_iter();
    let flaws = flaws.filter_map(|(side, flaw)| {
        Some(Notice::new(Tone::Warn, &format!("The {side} is not decoded.")).says(flaw.as_ref()?))
    });
    let notices: Vec<_> = fate.into_iter().chain(flaws).map(|notice| notice.html()).collect();
    let title = if record.header_count > HEADERS_MAX { "First headers" } else { "Headers" };
    let headers = Table::new(title, &record.headers)
        .text("Name", |(name, _)| Cell::code(name))
        .text("Value", |(_, value)| value.as_ref().map_or_else(|| Cell::badge("null", Tone::Plain), Cell::code))
        .top(HEADERS_MAX);
    let headers = (!record.headers.is_empty()).then(|| headers.html(visit));

    let may_send = !record.has_masks
        && !visit.console.settings.is_read_only
        && visit.rights.allow_some(Operation::Write, ResourceType::Topic);
    let again = may_send.then(|| Link::new("Send again", format!("{}/send", visit.path)));
    let links = links.into_iter().filter(|_| record.has_value && !record.has_masks).chain(again);
    let guess = record
        .guess
        .as_ref()
        .map(|fields| Code::new("As Protobuf", fields, Syntax::Json).remark("by field number; the types are guesses"));
    let parts = [record.key.code("Key"), record.value.code("Value").links(links)]
        .into_iter()
        .chain(guess)
        .map(|code| code.html());
    let time = if record.timestamp_ms < 0 { Cell::none() } else { Cell::time(record.timestamp_ms) };
    let page = Page::new(&format!("Partition {partition}, offset {offset}"))
        .under(Link::new("Topics", "topics"))
        .under(Link::new(topic, topics::path(topic, "/records")))
        .block(facts([
            ("Time (UTC)", time),
            ("Partition", Cell::id(Some(partition))),
            ("Offset", Cell::id(Some(offset))),
            ("Written by", teams::writer_cell(visit, topic, ProducerId(record.producer_id)).await),
        ]))
        .block(Html::named("record", notices.into_iter().chain(parts).chain(headers)));
    Ok(page.reply(visit))
}

pub(crate) async fn download_value(visit: &Visit) -> Result<Reply> {
    let (partition, offset, stored) = read(visit, Stored).await?;
    let masked = || Problem::forbidden("Some fields of this topic are masked, so its bytes are not shown.");
    let value = Bytes::from(stored.record.ok_or_else(masked)?.value.unwrap_or_default());
    let name = format!("{}-{partition}-{offset}.bin", visit.name());
    Ok(Reply::download(&name, "application/octet-stream", futures::stream::iter([Ok(value)])))
}
