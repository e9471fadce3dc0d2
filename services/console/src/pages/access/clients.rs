//! The busiest and the failing clients, as in `thalweg top clients`.

use std::collections::HashMap;

use thalweg_model::security::acl::Operation;

use super::page;
use crate::figures::Row;
use crate::http::Reply;
use crate::problem::Result;
use crate::ui::{Cell, Table, Tone};
use crate::visit::{On, Visit};

pub(crate) async fn list(visit: &Visit) -> Result<Reply> {
    visit.require(Operation::DescribeConfigs, On::Cluster)?;
    let figures = visit.console.figures.clients.latest().await;
    let (mut all, errors): (Vec<_>, Vec<_>) = figures.rows().partition(|row| row.label("error").is_empty());
    let errors: HashMap<_, _> =
        errors.iter().map(|row| ((row.label("client_id"), row.label("address")), row.label("error"))).collect();
    let error =
        |row: &Row<'_>| errors.get(&(row.label("client_id"), row.label("address"))).map(|error| (*error).to_owned());
    all.sort_by_key(|row| (row.label("client_id"), row.label("user"), row.label("address")));
    let is_positive = |row: &Row<'_>, metric| row.get(metric) > Some(0.0);
    all.retain(|row| is_positive(row, "clients_connections") || is_positive(row, "clients_requests_total"));
    let failing: Vec<_> = all.iter().copied().filter(|row| is_positive(row, "clients_failed_requests_total")).collect();
    let named = |title, rows| {
        Table::<Row<'_>>::new(title, rows)
            .text("Client", |row| Cell::text(row.label("client_id")))
            .text("User", |row| Cell::text(row.label("user")))
            .text("Address", |row| Cell::text(row.label("address")))
    };
    let failing = named("Failing clients", &failing)
        .text("Last error", |row| error(row).map_or_else(Cell::none, |error| Cell::badge(error, Tone::Bad)))
        .number("Errors/s", |row| Cell::count(row.figure("clients_failed_requests_total")))
        .sorted("-errors-s")
        .section()
        .empty("No client fails", "Clients whose requests get errors appear here.")
        .whole(figures.is_whole());
    let busiest = named("Busiest clients", &all)
        .number("Requests/s", |row| Cell::count(row.figure("clients_requests_total")))
        .number("In", |row| Cell::byte_rate(row.figure("clients_request_bytes_total")))
        .number("Out", |row| Cell::byte_rate(row.figure("clients_response_bytes_total")))
        .number("Throttled", |row| Cell::share(row.figure("clients_throttled_seconds_total")))
        .number("Connections", |row| Cell::count(row.figure("clients_connections")))
        .sorted("-requests-s")
        .section()
        .searchable()
        .empty("No client is connected", "Producers and consumers appear here while they run.")
        .whole(figures.is_whole());
    let page = page(visit).notices(figures.gaps()).blocks([failing.html(visit), busiest.html(visit)]);
    Ok(page.live(figures.is_complete()).reply(visit))
}
