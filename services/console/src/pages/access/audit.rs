//! The audit log of all nodes, newest first.

use std::time::{Duration, Instant};

use futures::future::join_all;
use thalweg_admin::nodes;
use thalweg_client::{Brokers as _, To};
use thalweg_messages::admin::{AdminReply, AdminRequest};
use thalweg_messages::audit::{self, Cursor, Event, Filter, Query};
use thalweg_messages::pattern::{Alphabet, NamePattern};
use thalweg_model::security::acl::Operation;

use super::{page, user_of};
use crate::http::Reply;
use crate::problem::{Problem, Result};
use crate::ui::{Cell, Field, Html, Notice, Table, Tone, format, query_form};
use crate::visit::{On, Visit};

const EVENTS_MAX: usize = 1000;
const READ_TIME_MAX: Duration = Duration::from_secs(3);
const PERIODS: [(&str, &str); 4] = [("-15m", "15 minutes"), ("-1h", "hour"), ("-1d", "day"), ("-30d", "30 days")];
const PERIOD_DEFAULT: &str = "-1h";

pub(crate) async fn list(visit: &Visit) -> Result<Reply> {
    visit.require(Operation::Describe, On::Cluster)?;
    let fields = [
        Field::choice("since", "In the last", PERIODS).value(PERIOD_DEFAULT),
        Field::choice(
            "action",
            "Category",
            [("", "any")].into_iter().chain(audit::CATEGORIES.iter().map(|it| (*it, *it))),
        ),
        Field::text("user", "User"),
        Field::text("topic", "Topic"),
        Field::choice("failed", "Result", [("", "any"), ("1", "failed")]),
    ];
    Ok(page(visit).block(query_form(visit, "Show", fields)).attempt(events(visit).await).reply(visit))
}

async fn events(visit: &Visit) -> Result<Html> {
    let text = |name| visit.query.get(name).map(str::to_owned);
    let since_ms = visit
        .query
        .with(&[("since", visit.query.get("since").unwrap_or(PERIOD_DEFAULT))])
        .time_ms("since", crate::now_ms())?;
    let topic = visit.query.get("topic").map(|topic| NamePattern::parse_prefix(topic, Alphabet::Topics));
    let topic = topic.transpose().map_err(|why| Problem::invalid(format!("The topic: {why}.")))?;
    let (user, action, failed) = (text("user"), text("action"), text("failed").is_some());
    let filter = Filter { topic, user, action, failed, since_ms: Some(since_ms), ..Filter::default() };
    let (_, nodes) = nodes::all(&mut visit.client()).await?;
    let read = nodes.iter().map(async |node| {
        let (id, mut events) = (node.broker_id.0, Vec::new());
        let outcome = if node.is_fenced {
            Err(Problem::busy("It is down."))
        } else {
            read_node(visit, id, &filter, &mut events).await
        };
        (
            events,
            outcome.err().map(|why| {
                Notice::new(Tone::Warn, &format!("Events of node {id} are missing.")).says(&why.message).html()
            }),
        )
    });
    let (events, mut gaps): (Vec<_>, Vec<_>) = join_all(read).await.into_iter().unzip();
    let running = nodes.iter().filter(|node| !node.is_fenced).map(|node| node.broker_id.0);
    gaps.push(forgotten(visit, running, since_ms).await.map(|notice| notice.html()));
    let is_whole = gaps.iter().all(Option::is_none);
    let mut events = events.concat();
    keep_newest(&mut events);
    let is_cut = (events.len() == EVENTS_MAX)
        .then(|| Notice::new(Tone::Plain, "These are the newest 1,000 events. `thalweg audit` shows all.").html());
    Ok(Html::joined(gaps.into_iter().flatten().chain(is_cut).chain([table(visit, &events, is_whole)])))
}

/// Names the nodes that have left within the period, and have taken their files with them.
async fn forgotten(visit: &Visit, running: impl Iterator<Item = i32>, since_ms: i64) -> Option<Notice> {
    let filter = Filter { action: Some("node.unregister".to_owned()), since_ms: Some(since_ms), ..Filter::default() };
    let read = running.map(async |node| {
        let mut events = Vec::new();
        // The page reports the same failure for its own events.
        let _ = read_node(visit, node, &filter, &mut events).await;
        events
    });
    let events = join_all(read).await.concat();

    let nodes = format::some(events.iter().filter(|event| event.result == audit::OK).map(|event| &event.resource));
    (!nodes.is_empty()).then(|| {
        Notice::new(Tone::Warn, &format!("Events of node {nodes} are missing."))
            .says("It was forgotten. They are in its own audit files, and in the audit topic if that is on.")
    })
}

fn keep_newest(events: &mut Vec<Event>) {
    events.sort_by_key(|event| std::cmp::Reverse(event.time_ms));
    events.truncate(EVENTS_MAX);
}

/// The files are read from their start, so the events that a failure leaves out are the newest.
async fn read_node(visit: &Visit, node: i32, filter: &Filter, events: &mut Vec<Event>) -> Result<()> {
    let (mut client, began, mut from, mut lost) = (visit.client(), Instant::now(), Cursor::default(), 0);
    while began.elapsed() < READ_TIME_MAX {
        let request = AdminRequest::Audit(Box::new(Query { filter: filter.clone(), from }));
        let page = match client.call_admin(To::Node(node), &request).await? {
            Some(AdminReply::Audit(page)) => page,
            Some(AdminReply::Refused { message, .. }) => return Err(Problem::busy(message)),
            _ => return Err(Problem::busy("It has no audit log.")),
        };
        events.extend(page.events);
        keep_newest(events);
        (from, lost) = (page.next, lost + page.lost);
        match (page.has_more, page.write_error, lost) {
            (true, ..) => {}
            (_, Some(error), _) => return Err(Problem::busy(format!("It cannot write its audit files: {error}"))),
            (_, _, 0) => return Ok(()),
            (_, _, lost) => return Err(Problem::busy(format!("It lost {}.", format::count(lost, "event")))),
        }
    }
    Err(Problem::busy("It has too many to reach the newest. Choose a shorter time, or run `thalweg audit`."))
}

fn table(visit: &Visit, events: &[Event], is_whole: bool) -> Html {
    let details = |event: &Event| {
        event.details.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(" ")
    };
    let times =
        |event: &Event| if event.count > 1 { format!("{} times", format::number(event.count)) } else { String::new() };
    let actor = |event: &Event| match &event.client {
        Some(client) => {
            let facts = [&client.address, &client.id].into_iter().chain(&client.groups).map(String::as_str);
            Cell::text(user_of(&client.principal))
                .note(facts.filter(|fact| !fact.is_empty()).collect::<Vec<_>>().join(" · "))
        }
        None => Cell::text(format!("Node {}", event.node)),
    };
    Table::new("Events", events)
        .sortable("Time (UTC)", |event| Cell::time(event.time_ms))
        .text("User", actor)
        .text("Action", |event| Cell::code(&event.action).note(times(event)))
        .text("Resource", |event| {
            Cell::text(format!("{} {}", event.resource_type, event.resource)).note(details(event))
        })
        .text("Result", |event| {
            Cell::badge(&event.result, if event.result == audit::OK { Tone::Good } else { Tone::Bad })
        })
        .empty("No events", "Choose a longer time or fewer conditions.")
        .whole(is_whole)
        .html(visit)
}
