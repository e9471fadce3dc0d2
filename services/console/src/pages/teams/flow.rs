//! Draws the way of records from the users who write them through topics to the groups that read them.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use thalweg_admin::usage;
use thalweg_messages::usage::{TOPICS_PER_REQUEST_MAX, TopicAccount};

use super::{caveats, page};
use crate::http::Reply;
use crate::pages::{groups, topics};
use crate::problem::Result;
use crate::ui::format::{bytes, count};
use crate::ui::{Field, Flow, Notice, Stop, Tone, query_form};
use crate::visit::{On, Visit};

/// The boxes in one column.
const ROWS_MAX: usize = 25;

/// A user's bytes in a topic, or a group's position in it.
struct Edge<'a> {
    outer: &'a str,
    topic: &'a str,
    bytes: u64,
}

/// The names in one column with their weights, from the top.
struct Column<'a> {
    shown: Vec<(&'a str, u64)>,
    omitted: usize,
}

impl<'a> Column<'a> {
    /// Keeps the heaviest names.
    fn of(weights: impl IntoIterator<Item = (&'a str, u64)>) -> Self {
        let mut sums = BTreeMap::<&str, u64>::new();
        weights.into_iter().for_each(|(name, weight)| *sums.entry(name).or_default() += weight);

        let mut shown = Vec::from_iter(sums);
        shown.sort_by_key(|(_, weight)| Reverse(*weight));
        let omitted = shown.len().saturating_sub(ROWS_MAX);
        shown.truncate(ROWS_MAX);
        Self { shown, omitted }
    }

    fn row_of(&self, name: &str) -> Option<usize> {
        self.shown.iter().position(|(other, _)| *other == name)
    }

    /// Puts each name beside the first of its topics, so that few curves cross.
    fn beside(mut self, topics: &Self, edges: &[Edge<'_>]) -> Self {
        let first_row = |name: &str| {
            edges.iter().filter(|edge| edge.outer == name).filter_map(|edge| topics.row_of(edge.topic)).min()
        };
        self.shown.sort_by_cached_key(|(name, _)| first_row(name));
        self
    }

    fn stops(&self, describe: impl Fn(&str, u64) -> (String, Option<String>)) -> Vec<Stop> {
        let stops = self.shown.iter().map(|(name, weight)| {
            let (note, href) = describe(name, *weight);
            Stop { label: (*name).to_owned(), note, href }
        });
        stops.collect()
    }
}

pub(crate) async fn flow(visit: &Visit) -> Result<Reply> {
    let prefix = visit.query.get("topics").unwrap_or_default();
    let visible = topics::visible(visit, false);
    let mut names: Vec<&str> =
        visible.iter().map(|topic| &*topic.name).filter(|name| name.starts_with(prefix)).collect();
    let unasked = names.len().saturating_sub(TOPICS_PER_REQUEST_MAX);
    names.truncate(TOPICS_PER_REQUEST_MAX);

    let mut client = visit.client();
    let (reply, figures) = tokio::join!(usage::accounts(&mut client, &names), visit.console.figures.groups.latest());
    let reply = reply?;
    let reads = figures.rows().map(|row| Edge { outer: row.label("group"), topic: row.label("topic"), bytes: 0 });
    let reads = reads.filter(|edge| names.binary_search(&edge.topic).is_ok() && visit.may_see(On::Group(edge.outer)));
    let (drawing, omitted) = draw(&names, &reply.accounts, reads.collect());

    let omitted = omitted + unasked;
    let note = match () {
        () if names.is_empty() => Some("No topic that you may see has this prefix.".to_owned()),
        () if omitted > 0 => {
            Some(format!("{omitted} further users, topics and groups are left out. A longer prefix shows them."))
        }
        () => None,
    };
    let page = page()
        .notices(caveats(&reply).into_iter().chain(figures.gaps()))
        .block(query_form(visit, "Show", [Field::text("topics", "Topics that begin with")]))
        .notices(note.map(|note| Notice::new(Tone::Plain, &note)))
        .blocks((!names.is_empty()).then(|| drawing.html()));
    // Each look asks all nodes, so the page loads again only while the groups are being measured.
    Ok(if figures.is_pending() { page.live(false) } else { page }.reply(visit))
}

/// Also returns the number of boxes for which there is no room.
fn draw(names: &[&str], accounts: &[TopicAccount], mut reads: Vec<Edge<'_>>) -> (Flow, usize) {
    let writers = accounts.iter().filter(|entry| entry.account.written_bytes > 0);
    let mut writes: Vec<Edge<'_>> = writers
        .map(|entry| Edge { outer: &entry.user, topic: &entry.topic, bytes: entry.account.written_bytes })
        .collect();
    let middle =
        Column::of(names.iter().map(|name| (*name, 0)).chain(writes.iter().map(|edge| (edge.topic, edge.bytes))));
    writes.retain(|edge| middle.row_of(edge.topic).is_some());
    reads.retain(|edge| middle.row_of(edge.topic).is_some());
    let left = Column::of(writes.iter().map(|edge| (edge.outer, edge.bytes))).beside(&middle, &writes);
    let right = Column::of(reads.iter().map(|edge| (edge.outer, 1))).beside(&middle, &reads);

    let written = |size: u64| format!("{} written", bytes(size));
    let mut flow = Flow::default();
    flow.columns = vec![
        ("Users who write", left.stops(|_, size| (written(size), None))),
        ("Topics", middle.stops(|name, size| (written(size), Some(topics::path(name, "/users"))))),
        (
            "Groups",
            right.stops(|name, topics| (format!("reads {}", count(topics, "topic")), Some(groups::path(name, "")))),
        ),
    ];
    for edge in &writes {
        if let Some(rows) = left.row_of(edge.outer).zip(middle.row_of(edge.topic)) {
            flow.join(
                0,
                rows,
                edge.bytes,
                format!("{} has written {} to {}", edge.outer, bytes(edge.bytes), edge.topic),
            );
        }
    }
    for edge in &reads {
        if let Some(rows) = middle.row_of(edge.topic).zip(right.row_of(edge.outer)) {
            flow.join(1, rows, 0, format!("{} reads {}", edge.outer, edge.topic));
        }
    }
    (flow, left.omitted + middle.omitted + right.omitted)
}
