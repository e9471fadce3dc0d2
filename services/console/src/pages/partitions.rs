//! All partitions in trouble, of which the overview names only the first.

use thalweg_admin::health::Health;
use thalweg_model::security::acl::Operation;

use super::topics;
use crate::http::Reply;
use crate::params::address;
use crate::problem::Result;
use crate::ui::{Cell, Link, Notice, Page, Table, Tone};
use crate::visit::{On, Visit};

#[derive(Clone, Copy)]
pub(super) enum Trouble {
    Leaderless,
    Refusing,
    UnderReplicated,
    SingleCopy,
    SharingRack,
}

struct Row<'a> {
    topic: &'a str,
    /// `None` for all of the topic's.
    partition: Option<i32>,
    trouble: Trouble,
    reason: &'a str,
}

impl Trouble {
    pub(super) const fn words(self) -> &'static str {
        match self {
            Self::Leaderless => "without leader",
            Self::Refusing => "refusing writes",
            Self::UnderReplicated => "under-replicated",
            Self::SingleCopy => "with a single copy",
            Self::SharingRack => "with replicas that share a rack",
        }
    }

    pub(super) const fn tone(self) -> Tone {
        match self {
            Self::Leaderless | Self::Refusing => Tone::Bad,
            Self::UnderReplicated | Self::SingleCopy | Self::SharingRack => Tone::Warn,
        }
    }

    pub(super) fn link(self) -> Link {
        Link::new("Show all", address("partitions", &[("q", self.words())]))
    }
}

/// Splits `topic-partition`.
pub(super) fn split(name: &str) -> (&str, Option<i32>) {
    name.rsplit_once('-').map_or((name, None), |(topic, index)| (topic, index.parse().ok()))
}

fn rows(health: &Health) -> Vec<Row<'_>> {
    let mut rows = Vec::new();
    for (trouble, names) in [
        (Trouble::Leaderless, &health.without_leader),
        (Trouble::UnderReplicated, &health.under_replicated),
        (Trouble::SharingRack, &health.redundancy.sharing_racks),
    ] {
        let places = names.iter().map(|name| split(name));
        rows.extend(places.map(|(topic, partition)| Row { topic, partition, trouble, reason: "" }));
    }
    for it in &health.refusing_writes {
        rows.push(Row {
            topic: &it.topic,
            partition: Some(it.partition),
            trouble: Trouble::Refusing,
            reason: &it.reason,
        });
    }
    for topic in &health.redundancy.single_copy {
        rows.push(Row { topic, partition: None, trouble: Trouble::SingleCopy, reason: "" });
    }
    rows
}

pub(crate) async fn list(visit: &Visit) -> Result<Reply> {
    visit.require(Operation::Describe, On::Cluster)?;
    let health = visit.console.figures.health.latest().await;
    let mut rows = health.value.as_deref().map(rows).unwrap_or_default();
    rows.retain(|row| visit.may_see(On::Topic(row.topic)));

    let table = Table::new("Partitions", &rows)
        .text("Topic", |row| Cell::link(row.topic, topics::path(row.topic, "")))
        .number("Partition", |row| row.partition.map_or_else(|| Cell::text("all"), |index| Cell::id(Some(index))))
        .text("Trouble", |row| Cell::badge(row.trouble.words(), row.trouble.tone()).note(row.reason))
        .searchable()
        .empty("No partition is in trouble", "")
        .whole(health.value.is_some())
        .filtered(!visit.sees_all_topics());
    let page = Page::new("Partitions in trouble")
        .under(Link::new("Overview", "./"))
        .notices(health.problem.iter().map(Notice::from))
        .block(table.html(visit));
    Ok(page.live(!health.is_pending()).reply(visit))
}
