//! The users who write and read a topic.

use thalweg_admin::usage;
use thalweg_messages::usage::{Account, Refusal, TopicAccount};
use thalweg_model::security::acl::Operation;
use thalweg_protocol::ProducerId;

use super::caveats;
use crate::http::Reply;
use crate::pages::topics;
use crate::params::address;
use crate::problem::Result;
use crate::ui::{Cell, Figure, Html, Link, Table, Tone, format};
use crate::visit::{On, Visit};

fn time(unix_ms: Option<i64>) -> Cell {
    unix_ms.map_or_else(Cell::none, Cell::time)
}

fn clients(account: &Account) -> Cell {
    let names = account.clients.iter().map(|client| format!("{}@{}", client.id, client.address));
    let producers =
        (!account.producer_ids.is_empty()).then(|| format!("producer ids {}", format::some(&account.producer_ids)));
    Cell::text(format::some(names)).note(producers.unwrap_or_default())
}

pub(crate) async fn accounts(visit: &Visit) -> Result<Reply> {
    let topic = visit.topic(visit.name())?;
    let reply = usage::accounts(&mut visit.client(), &[&topic.name]).await?;
    let is_whole = reply.silent_nodes.is_empty();
    let size = |size: u64| Cell::bytes(Figure::count(size).at_least_unless(is_whole));
    let table = Table::new("Users", &reply.accounts)
        .text("User", |entry| Cell::text(&entry.user))
        .number("Written", |entry| size(entry.account.written_bytes))
        .sortable("Last write (UTC)", |entry| time(entry.account.last_write_ms))
        .number("Read", |entry| size(entry.account.read_bytes))
        .sortable("Last read (UTC)", |entry| time(entry.account.last_read_ms))
        .text("Recent clients", |entry| clients(&entry.account))
        .searchable()
        .sorted("-written")
        .link(Some(Link::new("Show the flow", address("flow", &[("topics", &topic.name)]))))
        .empty("No writers or readers", "A user appears here a few seconds after its first write or read.")
        .filtered(!visit.may(Operation::DescribeConfigs, On::Topic(&topic.name)))
        .whole(is_whole);
    let page = topics::page(visit, &topic).notices(caveats(&reply)).block(table.html(visit));
    Ok(page.blocks(refusals(visit, &reply.accounts)).reply(visit))
}

fn refusals(visit: &Visit, accounts: &[TopicAccount]) -> Option<Html> {
    let rows: Vec<(&String, &Refusal)> =
        accounts.iter().filter_map(|entry| Some((&entry.user, entry.account.last_refusal.as_deref()?))).collect();
    let error = |refusal: &Refusal| match refusal.is_only_reported {
        true => Cell::badge(&refusal.error, Tone::Warn).note("only reported"),
        false => Cell::badge(&refusal.error, Tone::Bad),
    };
    let table = Table::new("Last refusals", &rows)
        .text("User", |(user, _)| Cell::text(*user))
        .sortable("Time (UTC)", |(_, refusal)| Cell::time(refusal.at_ms))
        .text("Error", |(_, refusal)| error(refusal))
        .text("Reason", |(_, refusal)| Cell::text(&refusal.reason))
        .sorted("-time-utc")
        .section();
    (!rows.is_empty()).then(|| table.html(visit))
}

/// The user who wrote a batch, as far as the accounts know its producer id.
pub(crate) async fn writer_cell(visit: &Visit, topic: &str, producer: ProducerId) -> Cell {
    if producer.0 < 0 {
        return Cell::none().note("no producer id");
    }
    let accounts = usage::accounts(&mut visit.client(), &[topic]).await.unwrap_or_default().accounts;
    let cell = match usage::writers_with(&accounts, producer.0).join(" or ") {
        users if users.is_empty() => Cell::unknown(),
        users => Cell::link(&users, topics::path(topic, "/users")),
    };
    cell.note(format!("producer id {}", producer.0))
}
