//! One record, whole.

use std::io::Write as _;
use std::sync::Arc;

use bytes::Bytes;
use thalweg_text::encoding::hex;

use super::lens::{Fate, Part, Seen, as_text, format_name};
use super::query::{Appearance, Query};
use super::source::{Make, Source};
use super::sweep::Sweep;
use crate::http::Reply;
use crate::limits::CODE_BYTES_MAX;
use crate::pages::topics;
use crate::params::{Params, address};
use crate::problem::{Problem, Result};
use crate::ui::{Cell, Code, Html, Link, Notice, Page, Syntax, Table, Tone, facts, format};
use crate::visit::Visit;

const HEADERS_MAX: usize = 100;
const HEADER_BYTES_MAX: usize = 1100;

struct Shown {
    timestamp_ms: i64,
    fate: Fate,
    key: (Code, Option<String>),
    value: (Code, Option<String>),
    headers: Vec<(String, Option<String>)>,
    header_count: usize,
    has_bytes: bool,
}

/// The record that the path names.
async fn read<T: Send + 'static>(visit: &Visit, make: impl FnOnce(Appearance) -> Make<T>) -> Result<(i32, i64, T)> {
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
    let mut query = Query::parse(&place)?;
    let source = Source::open(visit, topic, &mut query).await?;
    let ranges = source.extents.iter().map(|it| offset.max(it.start)..offset.saturating_add(1).min(it.end)).collect();
    let found = Sweep::within(source, ranges, make(query.appearance))?.next().await?.and_then(|mut found| found.pop());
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
fn indented(json: &thalweg_schema::json::Json) -> String {
    let mut text = vec![0; 2 * CODE_BYTES_MAX];
    let mut rest = text.as_mut_slice();
    write!(rest, "{json:#}").ok();
    let length = 2 * CODE_BYTES_MAX - rest.len();
    String::from_utf8_lossy(text.get(..length).unwrap_or_default()).into_owned()
}

/// The box, and the reason that it is not decoded.
fn code(title: &str, part: &Part<'_>, appearance: Appearance) -> (Code, Option<String>) {
    let plain = |text: &str, remark: &str| Code::new(title, text, Syntax::Plain).remark(remark);
    let json = |json: &thalweg_schema::json::Json, remark: String| {
        Code::new(title, &indented(json), Syntax::Json).remark(remark)
    };
    match part {
        Part::Null => (plain("", "null"), None),
        Part::Hidden => (plain("", "masked"), None),
        Part::Decoded { json: decoded, schema: Some((format, key)) } => {
            (json(decoded, format!("{}, schema {key}", format_name(*format))), None)
        }
        Part::Decoded { json: decoded, schema: None } => (json(decoded, "JSON".to_owned()), None),
        Part::Bytes { bytes, flaw } => {
            let size = format::bytes(bytes.len() as u64);
            let code = match (appearance, as_text(bytes)) {
                (Appearance::Text, _) => plain(&String::from_utf8_lossy(bytes), &format!("text, {size}")),
                (Appearance::Decoded, Some(text)) => part
                    .as_json()
                    .map_or_else(|| plain(text, &format!("text, {size}")), |it| json(&it, format!("JSON, {size}"))),
                _ => Code::dump(title, bytes).remark(size),
            };
            (code, flaw.clone())
        }
    }
}

fn header_text(bytes: &[u8]) -> String {
    let start = bytes.get(..HEADER_BYTES_MAX).unwrap_or(bytes);
    if as_text(bytes).is_some() { String::from_utf8_lossy(start).into_owned() } else { format!("0x{}", hex(start)) }
}

impl Shown {
    fn of(record: &Seen<'_>, appearance: Appearance) -> Self {
        Self {
            timestamp_ms: record.timestamp_ms,
            fate: record.fate,
            key: code("Key", record.key(), appearance),
            value: code("Value", record.value(), appearance),
            headers: record
                .headers()
                .take(HEADERS_MAX)
                .map(|(name, value)| (header_text(name), value.map(header_text)))
                .collect(),
            header_count: record.headers().count(),
            has_bytes: record.stored().is_some_and(|stored| stored.value.is_some()),
        }
    }
}

pub(crate) async fn show(visit: &Visit) -> Result<Reply> {
    let (partition, offset, record) =
        read(visit, |appearance| Arc::new(move |record| Shown::of(record, appearance))).await?;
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
    let flaws = [("key", &record.key.1), ("value", &record.value.1)].into_iter();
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
    let parts = [record.key.0.html(), record.value.0.links(links.into_iter().filter(|_| record.has_bytes)).html()];
    let time = if record.timestamp_ms < 0 { Cell::none() } else { Cell::time(record.timestamp_ms) };
    let page = Page::new(&format!("Partition {partition}, offset {offset}"))
        .under(Link::new("Topics", "topics"))
        .under(Link::new(topic, topics::path(topic, "/records")))
        .block(facts([
            ("Time (UTC)", time),
            ("Partition", Cell::id(Some(partition))),
            ("Offset", Cell::id(Some(offset))),
        ]))
        .block(Html::named("record", notices.into_iter().chain(parts).chain(headers)));
    Ok(page.reply(visit))
}

pub(crate) async fn download_value(visit: &Visit) -> Result<Reply> {
    let stored =
        |record: &Seen<'_>| record.stored().map(|stored| Bytes::copy_from_slice(stored.value.unwrap_or_default()));
    let (partition, offset, value) = read(visit, |_| Arc::new(stored)).await?;
    let value =
        value.ok_or_else(|| Problem::forbidden("Some fields of this topic are masked, so its bytes are not shown."))?;
    let name = format!("{}-{partition}-{offset}.bin", visit.name());
    Ok(Reply::download(&name, "application/octet-stream", futures::stream::iter([Ok(value)])))
}
