//! A share group's dead letters: their list, and sending them back to their topics.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use thalweg_admin::groups::retry::{Choice, Letter, Origin, Queue, Receipt, State, memory_of};
use thalweg_messages::dead_letters::is_description;
use thalweg_messages::loss::ACCEPT_OPTION;
use thalweg_model::security::acl::Operation;
use thalweg_protocol::ErrorCode;
use thalweg_text::files::Record;
use thalweg_text::files::intake::{Placement, Timestamps};
use thalweg_text::filter::Filter;

use super::lens::{Fate, Seen};
use super::masks::Masks;
use super::query::{Query, Start};
use super::search::Search;
use super::sift::View;
use super::sweep::Sweep;
use super::target::Target;
use super::topic_reader::TopicReader;
use super::write::{Writer, take_transfer};
use crate::http::Reply;
use crate::pages::{groups, topics};
use crate::params::{Params, address};
use crate::problem::{Problem, Result};
use crate::ui::format::{self, count};
use crate::ui::{Cell, Command, Done, Field, Form, Html, Link, Notice, Page, Plan, Table, Tone, clipped, query_form};
use crate::visit::{On, Visit};

/// A list and a retry end at the first of these limits.
const LETTERS_MAX: usize = 10_000;
const COPIED_BYTES_MAX: u64 = 16 << 20;
const READ_TIME_MAX: Duration = Duration::from_secs(10);
const KEY_CHARACTERS_MAX: usize = 60;

/// Describes every letter, because the memory of sent ones depends on those that a filter leaves out.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Letters {
    group: String,
    search: Option<Search>,
    with_records: bool,
    #[serde(skip)]
    filter: OnceLock<Filter>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Found {
    letter: Letter,
    is_match: bool,
    timestamp_ms: i64,
    /// As the visitor may see it.
    key: String,
    /// The record to write, for a match of a retry.
    record: Option<Record>,
}

impl View for Letters {
    const NAME: &'static str = "dead letters";
    /// `None` for any other record.
    type Item = Option<Found>;

    fn make(&self, seen: &Seen<'_>) -> Self::Item {
        let stored = seen.unmasked();
        let origin =
            Origin::of(stored.headers()).filter(|origin| origin.group == self.group && seen.fate == Fate::Committed)?;
        let has_copy = stored.key.is_some() || stored.value.is_some();
        let is_match =
            self.search.as_ref().is_none_or(|search| self.filter.get_or_init(|| search.filter()).matches(seen));

        let owned = |bytes: Option<&[u8]>| bytes.map(<[u8]>::to_vec);
        let own_headers = stored.headers().filter(|(name, _)| !is_description(name));
        let record = (self.with_records && is_match).then(|| Record {
            key: owned(stored.key),
            value: owned(stored.value),
            headers: own_headers.map(|(name, value)| (name.to_vec(), owned(value))).collect(),
            ..Record::default()
        });
        Some(Found {
            letter: Letter { partition: seen.partition, offset: seen.offset(), origin, has_copy },
            is_match,
            timestamp_ms: seen.timestamp_ms,
            key: clipped(&String::from_utf8_lossy(&seen.key().text().unwrap_or_default()), KEY_CHARACTERS_MAX),
            record,
        })
    }

    fn size_bytes(item: &Self::Item) -> usize {
        item.as_ref().and_then(|found| found.record.as_ref()).map_or(0, |record| size_bytes(record) as usize)
    }
}

fn size_bytes(record: &Record) -> u64 {
    let headers = record.headers.iter().map(|(name, value)| name.len() + value.as_ref().map_or(0, Vec::len));
    record.size_bytes() + headers.sum::<usize>() as u64
}

/// The oldest letter first, one partition after the other.
async fn open(visit: &Visit, queue: &Queue, params: &Params, with_records: bool) -> Result<Sweep<Letters>> {
    let search = params.get("filter").map(|text| Search::new(text, visit.review.now_ms())).transpose()?;
    let reader = TopicReader::open(visit, &queue.topic.name, &Query::parse(&Params::default(), 0)?).await?;
    let view = Letters { group: visit.name().to_owned(), search, with_records, filter: OnceLock::new() };
    Sweep::new(reader, Start::Oldest, view).await
}

fn back(group: &str) -> Link {
    Link::new("Dead letters", groups::path(group, "/letters"))
}

pub(crate) async fn letters(visit: &Visit) -> Result<Reply> {
    let group = visit.name();
    let queue = Queue::open(&mut visit.client(), group, None).await?;
    let mut sweep = open(visit, &queue, &visit.query, false).await?;
    let with_sent = visit.query.get("sent").is_some();

    let began = Instant::now();
    let mut rows = Vec::new();
    let mut is_whole = true;
    while let Some(round) = sweep.next().await? {
        let matches = round.into_iter().flatten().filter(|found| found.is_match);
        let states = matches.filter_map(|found| Some((queue.state_of(&found.letter)?, found)));
        rows.extend(states.filter(|(state, _)| with_sent || *state != State::Sent));
        if rows.len() > LETTERS_MAX || began.elapsed() > READ_TIME_MAX {
            is_whole = false;
            break;
        }
    }

    let may_send = visit.may_change(Operation::Read, On::Group(&memory_of(group)));
    let retry = groups::path(group, "/retry");
    let filter = visit.query.get("filter").unwrap_or_default();
    let fields = [Field::text("filter", "Filter"), Field::check("sent", "Also those that were sent")];
    let page = Page::new("Dead letters")
        .under(Link::new("Groups", "groups"))
        .under(Link::new(group, groups::path(group, "")))
        .action(true, Link::new("Open the queue", topics::landing(visit, &queue.topic.name)))
        .action(may_send, Link::new("Send back", address(&retry, &[("filter", filter)])).primary())
        .notices((!is_whole).then(|| {
            Notice::new(Tone::Warn, "These are only the first letters.")
                .says("`thalweg group retry` reads the whole queue.")
        }))
        .block(query_form(visit, "Show", fields))
        .block(table(visit, &queue, &rows, may_send));
    Ok(page.reply(visit))
}

fn table(visit: &Visit, queue: &Queue, rows: &[(State, Found)], may_send: bool) -> Html {
    let place = |letter: &Letter| format!("{}:{}", letter.partition, letter.offset);
    let link =
        |letter: &Letter| topics::path(&queue.topic.name, &format!("/records/{}/{}", letter.partition, letter.offset));
    let state = |state: State| match state {
        State::Unsent => Cell::badge("Not sent", Tone::Warn),
        State::Sent => Cell::badge("Sent", Tone::Good),
        State::NoCopy => Cell::badge("No copy", Tone::Plain),
        State::ForeignTopic => Cell::badge("Foreign topic", Tone::Plain),
    };
    let send = |(state, found): &(State, Found)| {
        let again = if *state == State::Sent { "1" } else { "" };
        let href =
            address(&groups::path(visit.name(), "/retry"), &[("letters", &place(&found.letter)), ("again", again)]);
        [(may_send && queue.can_send(&found.letter)).then(|| Link::new("Send back", href))]
    };
    Table::new("Letters", rows)
        .extra("Letter", |(_, found)| Cell::link(&place(&found.letter), link(&found.letter)))
        .sortable("Time (UTC)", |(_, found)| Cell::time(found.timestamp_ms))
        .text("From", |(_, Found { letter: Letter { origin, .. }, .. })| {
            Cell::text(&origin.topic).note(format!("partition {}, offset {}", origin.partition, origin.offset))
        })
        .text("Key", |(_, found)| Cell::code(&found.key))
        .text("Reason", |(_, found)| Cell::text(&found.letter.origin.reason))
        .sortable("State", |(found, _)| state(*found))
        .actions(send)
        .sorted("-time-utc")
        .empty("No letters", "None that waits to be sent matches.")
        .html(visit)
}

/// The letters that one retry sends.
#[derive(Default)]
struct Chosen {
    /// In the order of the queue, by their topic.
    by_topic: BTreeMap<String, Vec<(Record, Receipt)>>,
    count: usize,
    size_bytes: u64,
    unsendable: usize,
    may_be_aborted: bool,
    /// A limit has ended the choice.
    has_more: bool,
}

pub(crate) async fn retry(visit: &Visit) -> Result<Reply> {
    Form::new("Send dead letters back", "Send", back(visit.name()))
        .field(
            Field::text("letters", "Letters")
                .hint("Such as `0:17 1:20-25`, by the queue's partition and offset. Empty for all."),
        )
        .field(Field::text("filter", "Filter").hint("Such as `key = k-17 and value.amount > 100`."))
        .field(Field::check("again", "Also those that were sent before"))
        .field(
            Field::check("keep-partition", "To the partition that each came from")
                .hint("Otherwise its key chooses, with the hash of Kafka's Java producer."),
        )
        .run(visit, plan(visit))
        .await
}

async fn plan(visit: &Visit) -> Result<Plan<'_>> {
    let (group, form) = (visit.name(), &visit.form);
    visit.require(Operation::Read, On::Group(&memory_of(group)))?;
    let place = take_transfer(visit)?;
    let mut queue = Queue::open(&mut visit.client(), group, None).await?;
    let mut chosen = choose(visit, &mut queue).await?;
    if chosen.count == 0 {
        let hint = if chosen.unsendable > 0 {
            "The chosen ones have no copy, or name a foreign topic."
        } else {
            "Those that were sent need the first checkbox, and a filter matches no masked field."
        };
        return Err(Problem::invalid("There is no letter to send.").hint(hint));
    }

    for (topic, letters) in &mut chosen.by_topic {
        let mut target = Target::look_up(visit, topic).await?;
        target.intake.placement = Placement::Keep;
        target.intake.timestamps = Timestamps::Now;
        for (record, _) in letters {
            target.intake.admit(record, crate::now_ms()).map_err(|flaw| flaw.context("A letter is refused"))?;
        }
    }

    let topics: Vec<&str> = chosen.by_topic.keys().map(String::as_str).collect();
    let losses = queue.losses(&mut visit.console.figures.client(), &topics, chosen.may_be_aborted).await?;
    let command = Command::new("group retry")
        .operand(group)
        .option("--letter", form.list("letters")?)
        .option("--filter", form.get("filter"))
        .flag("--again", form.get("again").is_some())
        .flag("--keep-partition", form.get("keep-partition").is_some())
        .option(ACCEPT_OPTION, losses.iter().map(|loss| loss.kind).collect::<BTreeSet<_>>())
        .flag("--execute", true);
    let targets = format::some(chosen.by_topic.keys().map(|topic| format!("`{topic}`")));
    let effects = [
        Some(format!("This writes {} of `{}` to {targets}.", count(chosen.count, "letter"), queue.topic.name)),
        Some("Every group that reads there gets them as new records. They cannot be taken back.".to_owned()),
        (chosen.unsendable > 0).then(|| {
            format!("It leaves out {} without a copy or of a foreign topic.", count(chosen.unsendable, "letter"))
        }),
        chosen.has_more.then(|| "Further letters wait for another round.".to_owned()),
    ];
    let apply = async move {
        let _place = place;
        send(visit, queue, chosen).await
    };
    Ok(Plan::new(command, apply).effects(effects.into_iter().flatten()).losses(losses))
}

async fn choose(visit: &Visit, queue: &mut Queue) -> Result<Chosen> {
    let form = &visit.form;
    let choices = form
        .list("letters")?
        .into_iter()
        .map(str::parse)
        .collect::<Result<Vec<Choice>, _>>()
        .map_err(Problem::invalid)?;
    let mut sweep = open(visit, queue, form, true).await?;
    visit.review.hold(sweep.unread.iter_mut().map(|range| &mut range.end).collect());

    let began = Instant::now();
    let mut chosen = Chosen::default();
    while let Some(round) = sweep.next().await? {
        if began.elapsed() > READ_TIME_MAX {
            return Err(Problem::invalid("The queue is too large for the console.").hint("Use `thalweg group retry`."));
        }
        for Found { letter, record, .. } in round.into_iter().flatten() {
            let is_named = choices.is_empty() || choices.iter().any(|choice| choice.has(&letter));
            let is_due = form.get("again").is_some() || queue.state_of(&letter) != Some(State::Sent);
            let wanted = record.filter(|_| is_named && is_due);
            chosen.unsendable += usize::from(wanted.is_some() && !queue.can_send(&letter));
            let Some(mut record) = wanted.filter(|_| queue.can_send(&letter)) else {
                queue.pass(&letter);
                continue;
            };
            if chosen.count >= LETTERS_MAX || chosen.size_bytes >= COPIED_BYTES_MAX {
                return Ok(Chosen { has_more: true, ..chosen });
            }

            if form.get("keep-partition").is_some() || record.key.is_none() {
                record.partition = queue.original_partition(&letter.origin);
            }
            visit.review.depends_on(&(letter.partition, letter.offset, &letter.origin.topic, letter.origin.offset));
            chosen.count += 1;
            chosen.may_be_aborted |= letter.origin.may_be_aborted;
            chosen.size_bytes += size_bytes(&record);
            let receipt = queue.take(&letter);
            chosen.by_topic.entry(letter.origin.topic).or_default().push((record, receipt));
        }
    }
    Ok(chosen)
}

/// The broker's reason against a record quotes its fields.
fn without_masked(visit: &Visit, queue: &Queue, problem: Problem) -> Problem {
    if problem.code != Some(ErrorCode::InvalidRecord) || Masks::of(visit, &queue.topic.name).is_empty() {
        return problem;
    }
    Problem { message: "A letter is invalid for its topic, whose tab Users has the reason.".to_owned(), ..problem }
}

async fn send(visit: &Visit, mut queue: Queue, chosen: Chosen) -> Result<Done> {
    let mut client = visit.client();
    let all: Vec<Receipt> = chosen.by_topic.values().flatten().map(|(_, receipt)| receipt.clone()).collect();
    queue.prepare(&mut client, &all).await?;

    let mut written = Vec::new();
    let mut outcome = Ok(());
    for (topic, letters) in chosen.by_topic {
        let (records, receipts): (Vec<Record>, Vec<Receipt>) = letters.into_iter().unzip();
        match Writer::new(visit, &topic).write(&records).await {
            Ok(_) => written.extend(receipts),
            Err(problem) => outcome = outcome.and(Err(without_masked(visit, &queue, problem))),
        }
    }

    let unremembered =
        |error| Problem::from(error).hint("The letters were written, and another attempt writes them again.");
    queue.remember(&mut client, &written).await.map_err(unremembered)?;
    outcome.map(|()| Done::new(format!("Sent {} back.", count(written.len(), "letter"))))
}
