//! The links of this cluster, and their mirrors.

use thalweg_messages::link::{Lag, LinkStatus, MirrorStatus, Problem as LinkProblem, Stage};
use thalweg_model::security::acl::Operation;

use super::topics;
use crate::figures::services;
use crate::http::Reply;
use crate::params;
use crate::problem::{Problem, Result};
use crate::ui::{Cell, Figure, Link, Notice, Page, Table, Tone, facts};
use crate::visit::{On, Visit};

const NOTICES_MAX: usize = 10;

async fn all(visit: &Visit) -> Result<Vec<LinkStatus>> {
    visit.require(Operation::Describe, On::Cluster)?;
    if visit.image().links.is_empty() {
        return Ok(Vec::new());
    }
    services::links(visit.client().fork()).await
}

fn problems(link: &LinkStatus) -> Vec<String> {
    [link.doubts(), link.all_problems()].concat()
}

/// For the overview. The problems themselves may name topics.
pub(super) fn trouble(link: &LinkStatus) -> Option<Notice> {
    if problems(link).is_empty() {
        return None;
    }
    let name = &link.spec.name;
    let notice = Notice::new(Tone::Warn, &format!("Link `{name}` has a problem")).says(&link.doubts().join("\n"));
    Some(notice.link(Link::new("Show the link", params::path("links", name))))
}

fn state(link: &LinkStatus) -> Cell {
    if link.mirrors.iter().any(MirrorStatus::is_stopped) {
        return Cell::badge("partly stopped", Tone::Bad);
    }
    if link.problems.iter().any(|line| LinkProblem::is_among(line, &[LinkProblem::Unfenced])) {
        return Cell::badge("old site not fenced", Tone::Bad);
    }
    if !link.doubts().is_empty() {
        return Cell::badge("unknown", Tone::Warn);
    }
    Cell::badge(link.state_name(), if link.all_problems().is_empty() { Tone::Good } else { Tone::Warn })
}

fn age(ms: Option<u64>) -> Cell {
    Cell::seconds(ms.map_or(Figure::Unknown, Figure::of_ms))
}

/// A part of the lag of the mirrors that are being copied. That of a stopped partition is unknown.
fn lag(link: &LinkStatus, mirrors: &[MirrorStatus], part: fn(Lag) -> Figure) -> Figure {
    let copied = mirrors.iter().filter(|mirror| mirror.stage.is_copying()).flat_map(|mirror| &mirror.partitions);
    let lag = link.lag_of(copied.filter(|partition| partition.stop.is_none()));
    lag.map_or(Figure::Absent, part).at_least_unless(!mirrors.iter().any(MirrorStatus::is_stopped))
}

fn with_lag<'a, T>(table: Table<'a, T>, lag: impl Fn(&T, fn(Lag) -> Figure) -> Figure + Copy + 'a) -> Table<'a, T> {
    let offsets = |lag: Lag| Figure::count(lag.offsets).at_least_unless(lag.is_current);
    let bytes = |lag: Lag| Figure::count(lag.bytes).at_least_unless(lag.is_current);
    let time = |lag: Lag| Figure::of_ms(lag.ms).at_least_unless(lag.has_all_leaders);
    table
        .number("Lag", move |it| Cell::count(lag(it, offsets)))
        .number("Lag in bytes", move |it| Cell::bytes(lag(it, bytes)))
        .number("Lag in time", move |it| Cell::seconds(lag(it, time)))
}

pub(crate) async fn list(visit: &Visit) -> Result<Reply> {
    let links = all(visit).await?;
    let table = Table::new("Links", &links)
        .text("Link", |it| Cell::link(&it.spec.name, params::path("links", &it.spec.name)).note(&it.spec.from))
        .text("State", state)
        .number("Mirrors", |it| Cell::count(Figure::count(it.mirrors.len())));
    let table = with_lag(table, |it, part| lag(it, &it.mirrors, part))
        .number("Source last heard", |it| age(it.silent_ms))
        .empty(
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
    if !visit.sees_all_topics() && !link.problems.is_empty() {
        link.problems = vec!["Its description may name topics that you may not see.".to_owned()];
    }
    let problems = problems(&link);
    let is_sure = link.doubts().is_empty();
    let notices =
        problems.iter().take(NOTICES_MAX).map(|text| Notice::new(Tone::Warn, "The link has a problem").says(text));
    let bandwidth = link.spec.bandwidth.map_or(Cell::text("unlimited"), |rate| Cell::byte_rate(Figure::count(rate)));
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
            Stage::Following if !is_sure => Cell::unknown(),
            _ if it.partitions.iter().any(|part| part.problem.is_some()) => Cell::badge(it.stage.name(), Tone::Warn),
            Stage::Following | Stage::Promoted => Cell::badge(it.stage.name(), Tone::Good),
            _ => Cell::badge(it.stage.name(), Tone::Warn),
        })
        .number("Partitions", |it| Cell::count(Figure::count(it.partitions.len())));
    let table = with_lag(table, |it, part| lag(&link, std::slice::from_ref(it), part)).section().searchable();
    let table = table
        .empty("The link has no mirrors", "No topic of the source matches its expression.")
        .filtered(link.mirrors.len() < count);
    let page = Page::new(&link.spec.name).under(Link::new("Links", "links")).badge(Some(badge)).notices(notices);
    Ok(page.block(summary).block(table.html(visit)).live(true).reply(visit))
}
