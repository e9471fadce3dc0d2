//! The list of spaces, and one space with its rules and topics.

use std::collections::BTreeSet;

use thalweg_admin::spaces;
use thalweg_messages::space::{Space, SpaceReport, SpaceStatus};
use thalweg_model::security::acl::Operation;

use super::{page, path};
use crate::http::Reply;
use crate::pages::settings::gloss;
use crate::pages::topics;
use crate::params::address;
use crate::problem::Result;
use crate::ui::{Cell, Figure, Html, Link, Notice, Page, Table, Tone, facts, format};
use crate::visit::{On, Visit};

fn state(status: &SpaceStatus) -> Option<Cell> {
    let full = status.is_full.then(|| Cell::badge("Full", Tone::Bad));
    full.or_else(|| status.space.is_protected.then(|| Cell::badge("Protected", Tone::Plain)))
}

fn partitions(status: &SpaceStatus) -> Cell {
    let budget = status.space.max_partitions.map(|max| format!("of {}", format::number(max)));
    Cell::count(Figure::count(status.partitions)).note(budget.unwrap_or_default())
}

pub(crate) async fn list(visit: &Visit) -> Result<Reply> {
    let list = spaces::list(&mut visit.client()).await?;
    let table = Table::new("Spaces", &list.spaces)
        .text("Space", |status| Cell::link(&status.space.name, path(&status.space.name, "")))
        .text("Prefix", |status| Cell::code(&status.space.prefix))
        .text("Owner", |status| Cell::text(&status.space.owner).note(&status.space.contact))
        .sortable("State", |status| state(status).unwrap_or_else(Cell::none))
        .number("Partitions", partitions)
        .number("Budget of bytes", |status| Cell::bytes(status.space.max_bytes.map_or(Figure::Absent, Figure::count)))
        .searchable()
        .sorted("space")
        .empty(
            "No spaces yet",
            "A space gives a team's prefix an owner, bounds and budgets: `thalweg space create shop`.",
        )
        .filtered(list.has_hidden);
    let create = Link::new("Create space", "create-space").primary();
    Ok(page().action(visit.may_change(Operation::Alter, On::Cluster), create).block(table.html(visit)).reply(visit))
}

pub(crate) async fn show(visit: &Visit) -> Result<Reply> {
    let report = spaces::describe(&mut visit.client(), visit.name()).await?;
    let space = &report.status.space;
    let budget = space.max_bytes.map(|max| format!("of {}", format::bytes(max)));
    let summary = facts([
        ("Prefix", Cell::text(&space.prefix)),
        ("Owner", Cell::text(&space.owner).note(&space.contact)),
        ("Partitions", partitions(&report.status)),
        (
            "Stored",
            Cell::bytes(report.stored_bytes.map_or(Figure::Unknown, Figure::count)).note(budget.unwrap_or_default()),
        ),
        ("Deletions", Cell::text(if space.is_protected { "Refused" } else { "Allowed" })),
    ]);
    let labels: Vec<_> = space.labels.iter().collect();
    let labels = (!labels.is_empty()).then(|| {
        let table = Table::new("Labels", &labels).text("Label", |(key, _)| Cell::code(*key));
        table.text("Value", |(_, value)| Cell::text(*value)).section().html(visit)
    });

    let may_change = visit.may_change(Operation::Alter, On::Cluster);
    let page = Page::new(&space.name)
        .under(Link::new("Spaces", "spaces"))
        .badge(state(&report.status))
        .action(true, Link::new("Usage", address("usage", &[("space", &space.name)])))
        .action(true, Link::new("Flow", address("flow", &[("topics", &space.prefix)])))
        .action(may_change, Link::new("Change", path(&space.name, "/alter")))
        .action(may_change, Link::new("Delete", path(&space.name, "/delete")).danger())
        .notices(full(&report).into_iter().chain(misfits(&report)))
        .block(summary)
        .block(rules(visit, space))
        .block(topic_table(visit, space))
        .blocks(labels);
    Ok(page.reply(visit))
}

fn full(report: &SpaceReport) -> Option<Notice> {
    let notice = Notice::new(Tone::Bad, "The space has reached its budget of bytes, so producers are refused.");
    report
        .status
        .is_full
        .then(|| notice.says("Nothing is deleted for that. Trim or delete topics, or raise the budget."))
}

pub(super) fn misfits(report: &SpaceReport) -> Option<Notice> {
    const SHOWN_MAX: usize = 10;
    let mut lines: Vec<String> = report.misfits.iter().take(SHOWN_MAX).cloned().collect();
    let further = report.misfits.len() - lines.len() + report.further_misfits;
    lines.extend((further > 0).then(|| format!("`thalweg space describe` shows more of the {further} others.")));
    (!lines.is_empty())
        .then(|| Notice::new(Tone::Warn, "Some topics do not fit, and stay as they are.").says(&lines.join("\n")))
}

fn rules(visit: &Visit, space: &Space) -> Html {
    let keys: BTreeSet<&String> = space.defaults.keys().chain(space.bounds.keys()).collect();
    let keys = Vec::from_iter(keys);
    let default = |key: &&String| match space.defaults.get(*key) {
        Some(value) => Cell::code(value).note(gloss(key, value)),
        None => Cell::none(),
    };
    Table::new("Rules", &keys)
        .text("Setting", |key| Cell::code(*key))
        .extra("Default", default)
        .extra("Bound", |key| space.bounds.get(*key).map_or_else(Cell::none, Cell::code))
        .section()
        .empty("No defaults and no bounds", "Its topics get the cluster's defaults, and may have any settings.")
        .html(visit)
}

fn topic_table(visit: &Visit, space: &Space) -> Html {
    let image = visit.image();
    let visible: Vec<_> = image.topics_in(space).filter(|topic| visit.may_see(On::Topic(&topic.name))).collect();
    let advice = format!("A topic belongs to the space if its name begins with `{}`.", space.prefix);
    let table = Table::new("Topics", &visible)
        .text("Topic", |topic| topics::cell(visit, &topic.name))
        .number("Partitions", |topic| Cell::count(Figure::count(topic.partitions.len())))
        .number("Replicas", |topic| Cell::count(Figure::count(topics::replication_factor(topic))))
        .sorted("topic")
        .section()
        .empty("No topics yet", &advice);
    table.html(visit)
}
