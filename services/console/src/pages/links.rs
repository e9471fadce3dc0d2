//! The links of this cluster, and their mirrors.

use thalweg_admin::nodes::call_admin;
use thalweg_messages::admin::{AdminReply, AdminRequest};
use thalweg_messages::link::{
    LinkReply, LinkRequest, LinkStatus, MirrorStatus, PartitionStatus, Problem as LinkProblem, Stage,
};
use thalweg_model::security::acl::Operation;

use super::topics;
use crate::http::Reply;
use crate::params;
use crate::problem::{Problem, Result};
use crate::ui::{Cell, Link, Notice, Page, Table, Tone, facts};
use crate::visit::{On, Visit};

const NOTICES_MAX: usize = 10;

async fn all(visit: &Visit) -> Result<Vec<LinkStatus>> {
    visit.require(Operation::Describe, On::Cluster)?;
    if visit.image().links.is_empty() {
        return Ok(Vec::new());
    }
    let request = AdminRequest::Link(Box::new(LinkRequest::Status { name: None }));
    if let Some(AdminReply::Link(reply)) = call_admin(&mut visit.client().fork(), &request).await?
        && let LinkReply::Status(all) = *reply
    {
        return Ok(all);
    }
    Err(Problem::invalid("The node's reply does not fit the request."))
}

fn state(link: &LinkStatus) -> Cell {
    if link.mirrors.iter().any(MirrorStatus::is_stopped) {
        return Cell::badge("partly stopped", Tone::Bad);
    }
    if link.problems.iter().any(|line| LinkProblem::is_among(line, &[LinkProblem::Unfenced])) {
        return Cell::badge("old site not fenced", Tone::Bad);
    }
    Cell::badge(link.state_name(), if link.all_problems().is_empty() { Tone::Good } else { Tone::Warn })
}

fn age(ms: Option<u64>) -> Cell {
    Cell::seconds(ms.map(|ms| ms as f64 / 1000.0))
}

/// The partitions that are being copied.
fn copying(mirrors: &[MirrorStatus]) -> impl Iterator<Item = &PartitionStatus> {
    let mirrors = mirrors.iter().filter(|mirror| mirror.stage.is_copying());
    mirrors.flat_map(|mirror| &mirror.partitions).filter(|partition| partition.stop.is_none())
}

fn with_lag<'a, T>(table: Table<'a, T>, mirrors: fn(&T) -> &[MirrorStatus]) -> Table<'a, T> {
    let lag = move |it: &T| copying(mirrors(it)).filter_map(PartitionStatus::lag).reduce(|a, b| a + b);
    let bytes = move |it: &T| copying(mirrors(it)).map(|it| it.lag_bytes as f64).reduce(|a, b| a + b);
    table
        .number("Lag", move |it| lag(it).map_or_else(Cell::none, Cell::count))
        .number("Lag in bytes", move |it| Cell::bytes(bytes(it)))
        .number("Lag in time", move |it| age(copying(mirrors(it)).map(|it| it.lag_ms).max()))
}

pub(crate) async fn list(visit: &Visit) -> Result<Reply> {
    let links = all(visit).await?;
    let table = Table::new("Links", &links)
        .text("Link", |it| Cell::link(&it.spec.name, params::path("links", &it.spec.name)).note(&it.spec.from))
        .text("State", state)
        .number("Mirrors", |it| Cell::count(it.mirrors.len()));
    let table = with_lag(table, |it| &it.mirrors).number("Source last heard", |it| age(it.silent_ms)).empty(
        "This cluster has no links",
        "`thalweg link create` mirrors the topics of another cluster, for a migration or a second site.",
    );
    Ok(Page::new("Links").block(table.html(visit)).live(true).reply(visit))
}

pub(crate) async fn show(visit: &Visit) -> Result<Reply> {
    let found = all(visit).await?.into_iter().find(|link| link.spec.name == visit.name());
    let mut link = found.ok_or_else(|| Problem::missing(format!("No link is named `{}`.", visit.name())))?;
    let (badge, count) = (state(&link), link.mirrors.len());
    link.mirrors.retain(|mirror| visit.may_see(On::Topic(&mirror.name)));
    if link.mirrors.len() < count {
        // They may name topics.
        link.problems.clear();
    }
    let problems = link.all_problems();
    let notices =
        problems.iter().take(NOTICES_MAX).map(|text| Notice::new(Tone::Warn, "The link has a problem").says(text));
    let bandwidth = link.spec.bandwidth.map_or(Cell::text("unlimited"), |rate| Cell::byte_rate(Some(rate as f64)));
    let cut = if link.has_cuts { age(link.cut_age_ms) } else { Cell::text("none from this source") };
    let summary = facts([
        ("Source", Cell::text(&link.spec.from)),
        ("Topics", Cell::code(&link.spec.topics)),
        ("Last heard", age(link.silent_ms)),
        ("Age of the cut", cut),
        ("Bandwidth", bandwidth),
    ]);
    let table = Table::new("Mirrors", &link.mirrors)
        .text("Topic", |it| Cell::link(&it.name, topics::path(&it.name, "")))
        .text("State", |it| match it.stage {
            _ if it.is_stopped() => Cell::badge("stopped", Tone::Bad),
            Stage::Following | Stage::Promoted => Cell::badge(it.stage.name(), Tone::Good),
            _ => Cell::badge(it.stage.name(), Tone::Warn),
        })
        .number("Partitions", |it| Cell::count(it.partitions.len()));
    let table = with_lag(table, std::slice::from_ref).section().searchable();
    let table = table.empty("The link has no mirrors", "No topic of the source matches its expression.");
    let page = Page::new(&link.spec.name).under(Link::new("Links", "links")).badge(Some(badge)).notices(notices);
    Ok(page.block(summary).block(table.html(visit)).live(true).reply(visit))
}
