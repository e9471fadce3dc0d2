//! The list of a topic's records. Each request is one step of a search, and links to the next. A script follows those
//! links for a long search and for the live view.

use std::ops::Range;
use std::time::{Duration, Instant};

use askama::Template;
use thalweg_model::security::acl::Operation;
use thalweg_text::filter::Field;

use super::cursor;
use super::lens::Fate;
use super::masks::Masks;
use super::merge::{self, Bounds, Step};
use super::query::{self, Query, Start};
use super::row::{Row, Rows};
use super::search::Search;
use super::topic_reader::TopicReader;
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
/// A live view skips what its step has not read. On a quiet topic, it waits for slow leaders instead.
const QUIET_LIVE_STEP: Duration = Duration::from_secs(10);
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
const FORMATS: [(&str, &str); 4] =
    [("", "Decoded"), ("text", "As text"), ("bytes", "As bytes"), ("protobuf", "As Protobuf")];
const COLUMNS_MAX: usize = 8;

#[derive(Template)]
#[template(path = "search.html")]
struct SearchForm<'a> {
    visit: &'a Visit,
    starts: [(&'static str, &'static str); 5],
    formats: [(&'static str, &'static str); 4],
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
    /// The fields that stand in the place of the value.
    columns: Vec<String>,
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
        (&*topic.name, !topics::is_internal(&topic) && visit.may_change(Operation::Write, On::Topic(&topic.name)));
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
    let (selection, has_masks) = (selection(&visit.query), !Masks::of(visit, topic).is_empty());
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

fn columns(visit: &Visit) -> impl Iterator<Item = &str> {
    visit.query.get("columns").unwrap_or_default().split(',').map(str::trim).filter(|name| !name.is_empty())
}

async fn search(visit: &Visit, topic: &str) -> Result<Html> {
    let began = Instant::now();
    let query = Query::parse(&visit.query, crate::now_ms())?;
    let start = query.start;
    let view = Rows { columns: columns(visit).map(Field::parse).collect::<Result<_, _>>()? };
    if view.columns.len() > COLUMNS_MAX {
        return Err(Problem::invalid(format!("The list has room for {COLUMNS_MAX} columns.")));
    }

    let damaged = || Problem::invalid("The position in this address is damaged.");
    let positions = visit.query.get("cursor").map(|text| cursor::decode(text).ok_or_else(damaged)).transpose()?;
    let reader = TopicReader::open(visit, topic, &query).await?;
    let whole = start.ranges(&reader).await?;
    let id = reader.topic.id.simple().to_string();
    let is_replaced = visit.query.get("id").is_some_and(|earlier| earlier != id);
    let was_replaced = is_replaced || visit.query.get("replaced").is_some();
    // The positions belong to the deleted topic.
    let positions = if is_replaced { Some(Vec::new()) } else { positions };
    let position = |slot: usize| positions.as_ref().and_then(|positions| *positions.get(slot)?);
    let ranges: Vec<_> = whole.iter().enumerate().map(|(slot, range)| rest(range, position(slot), start)).collect();
    let is_script = visit.query.get("step").is_some();
    let time = match start {
        Start::Live if offsets_in(&ranges) <= PAGE_ROWS as i64 => QUIET_LIVE_STEP,
        Start::Live => FIRST_STEP,
        _ if is_script => LATER_STEP,
        _ => FIRST_STEP,
    };
    let bounds = Bounds {
        matches: visit.query.number("step")?.unwrap_or(PAGE_ROWS).clamp(1, PAGE_ROWS),
        deadline: began + time,
        bytes: if start == Start::Live { LIVE_BYTES_MAX } else { STEP_BYTES_MAX },
        may_reorder: positions.is_some() || start == Start::Live,
    };
    let fetch = reader.viewing(&view);
    let step = merge::step(&fetch, &reader.extents, ranges, start.is_backward(), bounds).await;
    let has_failed = |slot: usize| {
        reader.extents.get(slot).is_some_and(|it| step.failures.iter().any(|(failed, _)| *failed == it.partition))
    };
    let next = step.unread.iter().zip(&whole).enumerate().map(|(slot, (unread, whole))| match start {
        _ if has_failed(slot) && (whole.is_empty() || start == Start::Live) => position(slot),
        Start::Live => Some(whole.end),
        Start::Newest => Some(unread.end),
        _ => Some(unread.start),
    });
    let state = [("cursor", &*cursor::encode(next)), ("id", &id), ("replaced", if was_replaced { "1" } else { "" })];
    let next = selection(&visit.query).with(&state).at(&visit.path);
    let mut list = List::of(visit, step, &whole, bounds.matches, query.search.as_ref());
    if start == Start::Live {
        (list.state, list.status) = ("live", "Waiting for records".to_owned());
        list.skipped *= i64::from(positions.is_some());
        list.empty = ("Nothing yet", "Records appear here as they arrive.");
    }
    list.next = (list.state != "finished").then_some(next);
    let masks = reader.has_masks().then(|| Notice::new(Tone::Plain, "Some fields of this topic are masked."));
    let replacement = was_replaced.then(|| {
        Notice::new(Tone::Warn, "The topic was deleted and created again.")
            .says("The list goes on with the new topic, from its start if it can keep up. Its earlier rows are of the old one.")
    });
    let comparison = query.search.as_ref().and_then(|search| taken_as_text(visit, search));
    list.notices.extend([replacement, comparison, masks].iter().flatten().map(Notice::html));
    Ok(Html::of(&list))
}

fn taken_as_text(visit: &Visit, search: &Search) -> Option<Notice> {
    let comparison = search.as_comparison()?;
    let href = selection(&visit.query).with(&[("q", &comparison)]).at(&visit.path);
    let notice =
        Notice::new(Tone::Warn, "This was searched for as text.").says("A comparison begins with `key` or `value`.");
    Some(notice.link(Link::new(&format!("Search for {comparison}"), href)))
}

fn offsets_in(ranges: &[Range<i64>]) -> i64 {
    ranges.iter().map(|range| range.end - range.start).sum()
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
    fn of(visit: &'a Visit, step: Step<Row>, whole: &[Range<i64>], wanted: usize, search: Option<&Search>) -> Self {
        let has_filter = search.is_some();
        let all = offsets_in(whole);
        let unread = offsets_in(&step.unread);
        let percent = if step.is_finished { 100 } else { (100.0 * (all - unread) as f64 / all.max(1) as f64) as u32 };
        let offsets = format::count(all, "offset");
        let (state, status) = match (step.is_finished, step.matches.len() < wanted) {
            (true, _) if has_filter && step.failures.is_empty() => ("finished", format!("Searched all {offsets}")),
            (true, _) if !step.failures.is_empty() => {
                ("finished", "No more in the partitions that can be read".to_owned())
            }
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
            columns: columns(visit).map(|name| clipped(name, 60)).collect(),
            rows: step.matches,
            notices: failures.into_iter().collect(),
            state,
            next: None,
            status,
            percent,
            skipped: unread,
            empty: match (has_filter, all) {
                _ if !step.failures.is_empty() => {
                    ("Records unknown", "The partitions that cannot be read may have some.")
                }
                (_, 0) if visit.query.get("at").is_some() => {
                    ("No records from there on", "Choose an earlier offset or time.")
                }
                (_, 0) => ("No records yet", "Choose Produce, or point a producer at this topic."),
                _ if search.is_some_and(Search::is_text) => {
                    ("No record has this text", "Searches tell upper from lower case.")
                }
                (true, _) => ("No record matches", "Searches tell upper from lower case."),
                (false, _) => ("No records here", "Compaction may have removed them."),
            },
        }
    }
}
