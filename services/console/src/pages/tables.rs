//! The list of Iceberg tables, and one table with a query to copy.

use thalweg_admin::tables;
use thalweg_messages::table::{TableState, TableStatus};

use crate::http::Reply;
use crate::pages::topics;
use crate::params;
use crate::problem::{Problem, Result};
use crate::ui::{Cell, Code, Figure, Link, Notice, Page, Syntax, Table, Tone, facts, format};
use crate::visit::Visit;

pub(crate) fn path(name: &str) -> String {
    params::path("tables", name)
}

fn state(status: &TableStatus) -> Cell {
    match status.state {
        TableState::Filling => Cell::badge("Filling", Tone::Plain),
        TableState::Following => Cell::badge("Following", Tone::Good),
        TableState::Blocked => Cell::badge("Blocked", Tone::Bad),
        TableState::Paused => Cell::badge("Paused", Tone::Warn),
        TableState::Detached => Cell::badge("Topic deleted", Tone::Warn),
    }
}

fn lag(status: &TableStatus) -> Cell {
    Cell::seconds(status.lag_ms.map_or(Figure::Absent, Figure::of_ms))
}

pub(crate) async fn list(visit: &Visit) -> Result<Reply> {
    let list = tables::list(&mut visit.client()).await?;
    let table = Table::new("Tables", &list.tables)
        .text("Table", |status| Cell::link(&status.name, path(&status.name)))
        .sortable("Mode", |status| Cell::text(status.mode.name()))
        .sortable("State", state)
        .number("Lag", lag)
        .number("Rows", |status| Cell::count(Figure::count(status.size.rows)))
        .number("Errors", |status| Cell::count(Figure::count(status.size.errors)))
        .number("Size", |status| Cell::bytes(Figure::count(status.size.size_bytes)))
        .searchable()
        .sorted("table")
        .empty(
            "No tables yet",
            "Give a topic the setting `thalweg.table.mode=append` or `upsert`, and query it with SQL.",
        )
        .filtered(!visit.sees_all_topics());

    let waiting = (!list.waiting.is_empty()).then(|| {
        Notice::new(Tone::Warn, "Some topics have a mode, and no table yet.").says(&format::some(&list.waiting))
    });
    let page = Page::new("Tables").under(Link::new("Topics", "topics")).notices(waiting);
    Ok(page.block(table.html(visit)).live(true).reply(visit))
}

pub(crate) async fn show(visit: &Visit) -> Result<Reply> {
    let list = tables::list(&mut visit.client()).await?;
    let names = list.tables.iter().map(|status| status.name.as_str());
    let status = list.tables.iter().find(|status| status.name == visit.name());
    let status = status.ok_or_else(|| Problem::unknown("table", visit.name(), names))?;

    let summary = facts([
        ("Topic", topics::cell(visit, &status.name)),
        ("Mode", Cell::text(status.mode.name())),
        ("As of", status.as_of_ms.map_or_else(Cell::none, Cell::time)),
        ("Lag", lag(status)),
        ("Rows", Cell::count(Figure::count(status.size.rows))),
        ("Errors", Cell::count(Figure::count(status.size.errors))),
        ("Size", Cell::bytes(Figure::count(status.size.size_bytes)).note(format::count(status.size.files, "file"))),
    ]);
    let query = list.catalog.as_ref().map(|catalog| tables::sample_query(catalog, &status.name));
    let query = query.map(|query| Code::new("Query for DuckDB", &query, Syntax::Plain).html());
    let events = (!status.events.is_empty()).then(|| {
        let table = Table::new("Gaps and corrections", &status.events).text("Time", |event| Cell::time(event.date_ms));
        table.text("Event", |event| Cell::text(&event.text)).section().html(visit)
    });

    let blocked = Notice::new(Tone::Bad, "The table cannot follow its topic.");
    let page = Page::new(&status.name)
        .under(Link::new("Tables", "tables"))
        .badge(Some(state(status)))
        .notices(status.problem.as_ref().map(|problem| blocked.says(problem)))
        .block(summary)
        .blocks(query)
        .block(Code::new("Location", &status.location, Syntax::Plain).html())
        .blocks(events);
    Ok(page.reply(visit))
}
