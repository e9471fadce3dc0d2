//! The list of a topic's records. Each request is one step of a search, and links to the next. A script follows those
//! links for a long search and for the live view.

use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use askama::Template;
use thalweg_model::security::acl::Operation;

use super::cursor;
use super::lens::{Fate, Part, Seen, as_text, format_name};
use super::merge::{self, Bounds, Step};
use super::query::{self, Appearance, Query, Start};
use super::source::Source;
use crate::http::Reply;
use crate::limits::PAGE_ROWS;
use crate::pages::topics;
use crate::params::Params;
use crate::problem::{Problem, Result};
use crate::ui::{Html, Link, Notice, Tone, clipped, format};
use crate::visit::{On, Visit};

/// A page that a person has asked for, and a step of its script.
const FIRST_STEP: Duration = Duration::from_millis(150);
const LATER_STEP: Duration = Duration::from_millis(700);
const STEP_BYTES_MAX: usize = 512 << 20;
/// A busy topic has more records than anyone can watch, so a live view skips the rest.
const LIVE_BYTES_MAX: usize = 4 << 20;

const STARTS: [(&str, &str); 5] = [
    ("newest", "Newest first"),
    ("live", "Live"),
    ("oldest", "Oldest first"),
    ("offset", "From offset"),
    ("time", "From time"),
];
const FORMATS: [(&str, &str); 3] = [("", "Decoded"), ("text", "As text"), ("bytes", "As bytes")];

/// The beginning of a key or a value.
struct Preview {
    text: String,
    /// Its format, or the reason that it has no text.
    label: Option<&'static str>,
}

struct Row {
    partition: i32,
    offset: i64,
    time: String,
    fate: Fate,
    key: Preview,
    value: Preview,
    headers: usize,
}

impl Preview {
    fn of(part: &Part<'_>, appearance: Appearance, characters_max: usize) -> Self {
        let bytes = part.text().unwrap_or_default();
        let start = bytes.get(..4 * characters_max + 4).unwrap_or(&bytes);
        let (is_text, label) = match part {
            Part::Null => (true, Some("null")),
            Part::Hidden => (true, Some("masked")),
            Part::Decoded { schema, .. } => (true, schema.map(|(format, _)| format_name(format))),
            Part::Bytes { bytes: [], .. } => (true, Some("empty")),
            Part::Bytes { flaw: Some(_), .. } => (false, Some("not decoded")),
            Part::Bytes { .. } if appearance == Appearance::Text => (true, None),
            Part::Bytes { bytes, .. } if appearance == Appearance::Decoded && as_text(bytes).is_some() => (true, None),
            Part::Bytes { .. } => (false, Some("bytes")),
        };
        let text = match is_text {
            true => String::from_utf8_lossy(start).replace(['\n', '\r', '\t'], " "),
            false => start.iter().take(characters_max).map(|byte| format!("{byte:02x} ")).collect(),
        };
        // An escape is up to eight times as long as its character.
        Self { text: clipped(&clipped(&text, characters_max), characters_max + 1), label }
    }
}

impl Row {
    fn of(record: &Seen<'_>, appearance: Appearance) -> Self {
        Self {
            partition: record.partition,
            offset: record.offset(),
            time: if record.timestamp_ms < 0 { "–".to_owned() } else { format::time(record.timestamp_ms) },
            fate: record.fate,
            key: Preview::of(record.key(), appearance, 80),
            value: Preview::of(record.value(), appearance, 300),
            headers: record.headers().count(),
        }
    }
}

#[derive(Template)]
#[template(path = "search.html")]
struct SearchForm<'a> {
    visit: &'a Visit,
    starts: [(&'static str, &'static str); 5],
    formats: [(&'static str, &'static str); 3],
    transfers: Vec<Link>,
}

impl SearchForm<'_> {
    fn get(&self, name: &str) -> &str {
        self.visit.query.get(name).unwrap_or_default()
    }
}

#[derive(Template)]
#[template(path = "records.html")]
struct List<'a> {
    path: &'a str,
    /// The query of a record's own page.
    suffix: String,
    rows: Vec<Row>,
    notices: Vec<Html>,
    /// `searching`, `more`, `live` or `finished`.
    state: &'static str,
    next: Option<String>,
    status: String,
    percent: u32,
    /// The offsets that a live view has left out.
    skipped: i64,
    empty: (&'static str, &'static str),
}

pub(crate) async fn list(visit: &Visit) -> Result<Reply> {
    let topic = visit.topic(visit.name())?;
    let (name, may_write) =
        (&*topic.name, !topic.internal && visit.may_change(Operation::Write, On::Topic(&topic.name)));
    let listed = search(visit, name).await;
    let status = listed.as_ref().err().map(|problem| problem.status).unwrap_or_default();
    let form = SearchForm { visit, starts: STARTS, formats: FORMATS, transfers: transfers(visit, name) };
    let page = topics::page(visit, &topic)
        .action(may_write, Link::new("Upload", topics::path(name, "/upload")))
        .action(may_write, Link::new("Produce", topics::path(name, "/produce")).primary())
        .blocks(visit.may(Operation::Read, On::Topic(name)).then(|| Html::of(&form)))
        .attempt(listed);
    Ok(page.reply(visit).status(status))
}

/// The parameters that select records, without a position.
fn selection(params: &Params) -> Params {
    Params::default().with(&query::NAMES.map(|name| (name, params.get(name).unwrap_or_default())))
}

fn transfers(visit: &Visit, topic: &str) -> Vec<Link> {
    let (selection, has_masks) = (selection(&visit.query), !visit.console.settings.masked_fields(topic).is_empty());
    let download =
        |label, kind| Link::new(label, selection.with(&[("as", kind)]).at(&topics::path(topic, "/download")));
    let links = [
        (!has_masks).then(|| download("Download as JSON lines", "lines")),
        Some(download("Download as JSON lines, decoded", "decoded")),
        Some(download("Download as CSV", "csv")),
        (!has_masks && !visit.console.settings.is_read_only)
            .then(|| Link::new("Copy to another topic", selection.at(&topics::path(topic, "/copy")))),
    ];
    links.into_iter().flatten().collect()
}

async fn search(visit: &Visit, topic: &str) -> Result<Html> {
    let began = Instant::now();
    let mut query = Query::parse(&visit.query)?;
    let (has_filter, start, appearance) = (query.filter.is_some(), query.start, query.appearance);
    let damaged = || Problem::invalid("The position in this address is damaged.");
    let positions = visit.query.get("cursor").map(|text| cursor::decode(text).ok_or_else(damaged)).transpose()?;
    let source = Source::open(visit, topic, &mut query).await?;
    let whole = start.ranges(&source).await?;
    let position = |lane: usize| positions.as_ref().and_then(|positions| *positions.get(lane)?);
    let ranges = whole.iter().enumerate().map(|(lane, range)| rest(range, position(lane), start));
    let is_script = visit.query.get("step").is_some();
    let bounds = Bounds {
        matches: visit.query.number("step")?.unwrap_or(PAGE_ROWS).clamp(1, PAGE_ROWS),
        deadline: began + if is_script && start != Start::Live { LATER_STEP } else { FIRST_STEP },
        bytes: if start == Start::Live { LIVE_BYTES_MAX } else { STEP_BYTES_MAX },
        may_reorder: positions.is_some() || start == Start::Live,
    };
    let fetch = source.making(Arc::new(move |record| Row::of(record, appearance)));
    let step = merge::step(&fetch, &source.extents, ranges.collect(), start.is_backward(), bounds).await;
    let has_failed = |lane: usize| {
        source.extents.get(lane).is_some_and(|it| step.failures.iter().any(|(failed, _)| *failed == it.partition))
    };
    let next = step.unread.iter().zip(&whole).enumerate().map(|(lane, (unread, whole))| match start {
        _ if has_failed(lane) && (whole.is_empty() || start == Start::Live) => position(lane),
        Start::Live => Some(whole.end),
        Start::Newest => Some(unread.end),
        _ => Some(unread.start),
    });
    let next = selection(&visit.query).with(&[("cursor", &cursor::encode(next))]).at(&visit.path);
    let mut list = List::of(visit, step, &whole, bounds.matches, has_filter);
    if start == Start::Live {
        (list.state, list.status) = ("live", "Waiting for records".to_owned());
        list.skipped *= i64::from(positions.is_some());
        list.empty = ("Nothing yet", "Records appear here as they arrive.");
    }
    list.next = (list.state != "finished").then_some(next);
    list.notices
        .extend(source.has_masks().then(|| Notice::new(Tone::Plain, "Some fields of this topic are masked.").html()));
    Ok(Html::of(&list))
}

/// The part of a range that is left after a position.
fn rest(range: &Range<i64>, position: Option<i64>, start: Start) -> Range<i64> {
    match (position.map(|offset| offset.max(range.start).min(range.end)), start) {
        (None, _) => range.clone(),
        (Some(offset), Start::Newest) => range.start..offset,
        (Some(offset), _) => offset..range.end,
    }
}

impl<'a> List<'a> {
    fn of(visit: &'a Visit, step: Step<Row>, whole: &[Range<i64>], wanted: usize, has_filter: bool) -> Self {
        let size = |ranges: &[Range<i64>]| ranges.iter().map(|range| range.end - range.start).sum::<i64>();
        let (all, unread) = (size(whole), size(&step.unread));
        let percent = if step.is_finished { 100 } else { (100.0 * (all - unread) as f64 / all.max(1) as f64) as u32 };
        let offsets = format::count(all, "offset");
        let (state, status) = match (step.is_finished, step.matches.len() < wanted) {
            (true, _) if has_filter && step.failures.is_empty() => ("finished", format!("Searched all {offsets}")),
            (true, _) => ("finished", "No more records".to_owned()),
            (false, true) => ("searching", format!("Searched {percent} % of {offsets}")),
            (false, false) if has_filter => ("more", format!("Searched {percent} % of {offsets}")),
            (false, false) => ("more", format!("{offsets} in all")),
        };
        let failures = step.failures.first().map(|(_, reason)| {
            let partitions = format::some(step.failures.iter().map(|(partition, _)| partition));
            Notice::new(Tone::Bad, &format!("The records of partition {partitions} are missing here."))
                .says(&format!("They cannot be read now: {reason}."))
                .html()
        });
        Self {
            path: &visit.path,
            suffix: Params::default()
                .with(&[("format", visit.query.get("format").unwrap_or_default())])
                .at("/")
                .split_off(1),
            rows: step.matches,
            notices: failures.into_iter().collect(),
            state,
            next: None,
            status,
            percent,
            skipped: unread,
            empty: match (has_filter, all) {
                (_, 0) if visit.query.get("at").is_some() => {
                    ("No records from there on", "Choose an earlier offset or time.")
                }
                (_, 0) => ("No records yet", "Choose Produce, or point a producer at this topic."),
                (true, _) => ("No record matches", "Searches tell upper from lower case."),
                (false, _) => ("No records here", "Compaction may have removed them."),
            },
        }
    }
}
