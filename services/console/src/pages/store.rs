//! The remote store: its newest cut, each node's uploads, and the backups.

use thalweg_messages::remote::{Backup, NodeStatus, PartitionStatus, StoreStatus};
use thalweg_model::security::acl::Operation;

use crate::figures::services::{self, Store};
use crate::http::Reply;
use crate::problem::Result;
use crate::ui::{Cell, Figure, Html, Notice, Page, Table, Tone, facts, format};
use crate::visit::{On, Visit};

const NOTICES_MAX: usize = 10;

/// Empty unless some of the topic's records are in the store.
pub(super) async fn partitions(visit: &Visit, topic: &str) -> Vec<PartitionStatus> {
    if visit.image().remote.owner.is_none() {
        return Vec::new();
    }
    let status = services::store_status(visit.client().fork(), Some(topic)).await;
    let all: Vec<_> = status.into_iter().flat_map(|it| it.nodes).flat_map(|node| node.partitions).collect();
    if all.iter().any(|it| it.remote_bytes > 0) { all } else { Vec::new() }
}

/// The signs that records or cuts may not reach the store.
pub(super) fn troubles(visit: &Visit, store: &Store) -> Vec<Notice> {
    let away = store.backups.as_ref().err();
    let away = away.map(|problem| Notice::new(Tone::Bad, "The remote store cannot be read").says(&problem.message));
    let problems = store.status.nodes.iter().flat_map(|it| it.problems.iter().map(|text| (it.node, text)));
    let problems = problems.map(|(node, text)| {
        let text = if visit.sees_all_topics() { text } else { "Its description may name topics that you may not see." };
        Notice::new(Tone::Warn, &format!("Node {node} has a problem with the remote store")).says(text)
    });
    away.into_iter().chain(problems.take(NOTICES_MAX)).collect()
}

fn remarks(status: &StoreStatus) -> impl Iterator<Item = Notice> {
    let partial = status
        .is_partial
        .then(|| Notice::new(Tone::Warn, "The sizes lack some partitions").says("Those have no leader that answers."));
    let paused = (!status.paused.is_empty()).then(|| {
        Notice::new(Tone::Warn, &format!("Retention is paused for {}", format::count(status.paused.len(), "topic")))
            .says("`thalweg remote resume-retention` lets their old records expire. Its `--dry-run` shows which.")
    });
    let unnamed_objects: u64 = status.nodes.iter().map(|node| node.unnamed_objects).sum();
    let unnamed = (unnamed_objects > 0).then(|| {
        Notice::new(Tone::Warn, &format!("The store has {} that nothing names", format::count(unnamed_objects, "object")))
            .says("Interrupted uploads and recoveries leave such objects. They go after `thalweg.remote.unnamed.retention.ms`, but after a recovery only with `thalweg remote expire-unnamed`.")
    });
    [partial, paused, unnamed].into_iter().flatten()
}

pub(crate) async fn show(visit: &Visit) -> Result<Reply> {
    visit.require(Operation::Describe, On::Cluster)?;
    let store = services::store(visit.client().fork()).await?;
    if !store.status.is_enabled {
        let notice = Notice::new(Tone::Plain, "This cluster uses no remote store").says(
            "`thalweg.remote.url` and `remote.log.storage.system.enable=true` keep old records and backups in one.",
        );
        return Ok(Page::new("Store").notices([notice]).reply(visit));
    }

    // Listings are billed, so the page is not live.
    let page = Page::new("Store")
        .notices(troubles(visit, &store))
        .notices(remarks(&store.status))
        .block(summary(visit, &store))
        .block(uploads(visit, &store))
        .block(backups(visit, store.backups.as_deref().ok()));
    Ok(page.reply(visit))
}

/// A node counts what it has uploaded. That says nothing of a store that is away.
fn stored(store: &Store, amount: u64) -> Figure {
    match store.backups {
        Ok(_) => Figure::count(amount).at_least_unless(!store.status.is_partial),
        Err(_) => Figure::Unknown,
    }
}

fn summary(visit: &Visit, store: &Store) -> Html {
    let status = &store.status;
    let without_cut = if status.is_partial { Figure::Unknown } else { Figure::Absent };
    let interval = status.cut_interval_ms.map(|ms| format!("one every {}", format::duration(ms as f64 / 1000.0)));
    let cut = Cell::seconds(status.cut_age_ms.map_or(without_cut, Figure::of_ms));
    let whole_cut = match visit.image().remote.cut.filter(|cut| cut.stale_partitions > 0) {
        Some(partial) => Cell::time(partial.oldest_ms).note("all later cuts are partial"),
        None if status.cut_age_ms.is_some() => Cell::text("the newest cut"),
        None => Cell::seconds(without_cut),
    };
    facts([
        ("Address", Cell::code(&status.url)),
        ("Age of the newest cut", cut.note(interval.as_deref().unwrap_or("cuts are off"))),
        ("Newest whole cut", whole_cut),
        ("In the store", Cell::bytes(stored(store, status.nodes.iter().map(|it| it.remote_bytes).sum()))),
    ])
}

fn uploads(visit: &Visit, store: &Store) -> Html {
    let is_whole = !store.status.is_partial;
    // A store that is lost needs everything again.
    let waiting = |bytes: u64| Figure::count(bytes).at_least_unless(is_whole && store.backups.is_ok());
    Table::<NodeStatus>::new("Uploads", &store.status.nodes)
        .text("Node", |it| Cell::id(Some(it.node)))
        .number("In the store", |it| Cell::bytes(stored(store, it.remote_bytes)))
        .number("Segments", |it| Cell::count(stored(store, it.segments)))
        .number("Waiting", |it| Cell::bytes(waiting(it.waiting_bytes)))
        .whole(is_whole)
        .section()
        .html(visit)
}

/// `None` if they cannot be listed.
fn backups(visit: &Visit, all: Option<&[Backup]>) -> Html {
    Table::new("Backups", all.unwrap_or_default())
        .text("Backup", |it| Cell::text(&it.name))
        .text("Taken", |it| Cell::time(it.taken_ms))
        .sorted("-taken")
        .section()
        .empty("No backups yet", "`thalweg backup create` keeps the cluster as it is now.")
        .whole(all.is_some())
        .html(visit)
}
