//! The remote store: its newest cut, each node's uploads, and the backups.

use thalweg_admin::nodes::call_admin;
use thalweg_messages::admin::{AdminReply, AdminRequest};
use thalweg_messages::remote::{PartitionStatus, StoreReply, StoreRequest, StoreStatus};
use thalweg_model::security::acl::Operation;

use crate::http::Reply;
use crate::problem::{Problem, Result};
use crate::ui::{Cell, Html, Notice, Page, Table, Tone, facts, format};
use crate::visit::{On, Visit};

const NOTICES_MAX: usize = 10;

fn unexpected() -> Problem {
    Problem::invalid("The node's reply does not fit the request.")
}

async fn ask(visit: &Visit, request: StoreRequest) -> Result<StoreReply> {
    match call_admin(&mut visit.client().fork(), &AdminRequest::Store(Box::new(request))).await? {
        Some(AdminReply::Store(reply)) => Ok(*reply),
        _ => Err(unexpected()),
    }
}

async fn status(visit: &Visit, topic: Option<&str>) -> Result<StoreStatus> {
    match ask(visit, StoreRequest::Status { topic: topic.map(str::to_owned) }).await? {
        StoreReply::Status(status) => Ok(status),
        _ => Err(unexpected()),
    }
}

/// Empty unless some of the topic's records are in the store.
pub(super) async fn partitions(visit: &Visit, topic: &str) -> Vec<PartitionStatus> {
    let status = if visit.image().remote.owner.is_some() { status(visit, Some(topic)).await.ok() } else { None };
    let all: Vec<_> = status.into_iter().flat_map(|it| it.nodes).flat_map(|node| node.partitions).collect();
    if all.iter().any(|it| it.remote_bytes > 0) { all } else { Vec::new() }
}

fn notices(status: &StoreStatus) -> Vec<Notice> {
    let problems = status.nodes.iter().flat_map(|it| it.problems.iter().map(|text| (it.node, text))).take(NOTICES_MAX);
    let problems =
        problems.map(|(node, text)| Notice::new(Tone::Warn, &format!("Node {node} has a problem")).says(text));
    let paused = (!status.paused.is_empty()).then(|| {
        Notice::new(Tone::Warn, &format!("Retention is paused for {}", format::count(status.paused.len(), "topic")))
            .says("`thalweg remote resume-retention` lets their old records expire. Its `--dry-run` shows which.")
    });
    let unnamed_objects: u64 = status.nodes.iter().map(|node| node.unnamed_objects).sum();
    let unnamed = (unnamed_objects > 0).then(|| {
        Notice::new(Tone::Warn, &format!("The store has {} that nothing names", format::count(unnamed_objects as usize, "object")))
            .says("Interrupted uploads and recoveries leave such objects. They go after `thalweg.remote.unnamed.retention.ms`, but after a recovery only with `thalweg remote expire-unnamed`.")
    });
    problems.chain(paused).chain(unnamed).collect()
}

async fn backups(visit: &Visit) -> Result<Html> {
    let StoreReply::Backups(mut all) = ask(visit, StoreRequest::Backups { cluster: None }).await? else {
        return Err(unexpected());
    };
    all.sort_by_key(|it| std::cmp::Reverse(it.taken_ms));
    let table = Table::new("Backups", &all).text("Backup", |it| Cell::text(&it.name));
    let table = table.text("Taken", |it| Cell::time(it.taken_ms)).section();
    Ok(table.empty("No backups yet", "`thalweg backup create` keeps the cluster as it is now.").html(visit))
}

pub(crate) async fn show(visit: &Visit) -> Result<Reply> {
    visit.require(Operation::Describe, On::Cluster)?;
    let status = status(visit, None).await?;
    let nodes = if status.is_enabled { &status.nodes[..] } else { &[] };
    let table = Table::new("Uploads", nodes)
        .text("Node", |it| Cell::id(Some(it.node)))
        .number("In the store", |it| Cell::bytes(Some(it.remote_bytes as f64)))
        .number("Segments", |it| Cell::count(it.segments))
        .number("Waiting", |it| Cell::bytes(Some(it.waiting_bytes as f64)))
        .empty(
            "This cluster uses no remote store",
            "`thalweg.remote.url` and `remote.log.storage.system.enable=true` keep old records and backups in one.",
        );
    if !status.is_enabled {
        return Ok(Page::new("Store").block(table.html(visit)).reply(visit));
    }
    let seconds = |ms: u64| ms as f64 / 1000.0;
    let interval = status.cut_interval_ms.map(|ms| format!("one every {}", format::duration(seconds(ms))));
    let cut = Cell::seconds(status.cut_age_ms.map(seconds)).note(interval.as_deref().unwrap_or("cuts are off"));
    let whole_cut = match visit.image().remote.cut.filter(|cut| cut.stale_partitions > 0) {
        Some(partial) => Cell::time(partial.oldest_ms).note("all later cuts are partial"),
        None if status.cut_age_ms.is_some() => Cell::text("the newest cut"),
        None => Cell::text("none"),
    };
    let summary = facts([
        ("Address", Cell::code(&status.url)),
        ("Age of the newest cut", cut),
        ("Newest whole cut", whole_cut),
        ("In the store", Cell::bytes(Some(nodes.iter().map(|it| it.remote_bytes as f64).sum()))),
    ]);
    let page = Page::new("Store").notices(notices(&status)).block(summary).block(table.section().html(visit));
    // A store that is away would hold the page up. Listings are billed, so the page is not live either.
    let is_well = nodes.iter().all(|it| it.problems.is_empty());
    Ok(if is_well { page.attempt(backups(visit).await) } else { page }.reply(visit))
}
