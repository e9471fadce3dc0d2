//! The bytes that each space and user has written, read and stored.

use thalweg_admin::usage;
use thalweg_messages::usage::{DAY_MS, UsageRequest};

use super::{caveats, page, path};
use crate::http::Reply;
use crate::problem::{Problem, Result};
use crate::ui::{Cell, Field, Figure, Table, query_form};
use crate::visit::Visit;

const DAYS_DEFAULT: u16 = 30;
const GIB: f64 = (1_u64 << 30) as f64;

pub(crate) async fn usage(visit: &Visit) -> Result<Reply> {
    let days = visit.query.number::<u16>("days")?.unwrap_or(DAYS_DEFAULT);
    if days == 0 {
        return Err(Problem::invalid("The period has at least one day."));
    }
    let until_ms = crate::now_ms();
    let since_ms = until_ms - i64::from(days - 1) * DAY_MS - until_ms % DAY_MS;
    let mut reply = usage::ask(&mut visit.client(), UsageRequest::Totals { since_ms, until_ms }).await?;
    reply.totals.retain(|total| visit.query.get("space").is_none_or(|space| total.space == space));

    let is_whole = reply.silent_nodes.is_empty();
    let size = |size: u64| Cell::bytes(Figure::count(size).at_least_unless(is_whole));
    let image = visit.image();
    let table = Table::new("Accounts", &reply.totals)
        .text("Space", |total| {
            Cell::text(&total.space).linked(image.spaces.named(&total.space).map(|_| path(&total.space, "")))
        })
        .text("User", |total| Cell::text(&total.user))
        .number("Written", |total| size(total.volume.written_bytes))
        .number("Read", |total| size(total.volume.read_bytes))
        .number("GiB-days", |total| {
            Cell::count(Figure::Known(total.volume.stored_byte_hours / GIB / 24.0).at_least_unless(is_whole))
        })
        .number("Stored now", |total| size(total.stored_bytes))
        .searchable()
        .sorted("-written")
        .empty("No usage in this period", "`thalweg usage` gives other periods, CSV, and the topics that nobody uses.")
        .whole(is_whole);
    let form = query_form(
        visit,
        "Show",
        [Field::number("days", "Days, including today").value(DAYS_DEFAULT), Field::text("space", "Space")],
    );
    Ok(page().notices(caveats(&reply)).block(form).block(table.html(visit)).reply(visit))
}
