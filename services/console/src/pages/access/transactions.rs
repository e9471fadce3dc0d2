//! The open transactions, and aborting one.

use futures::future::join_all;
use thalweg_admin::transactions;
use thalweg_client::metadata::known;
use thalweg_client::{Brokers as _, To, check, text};
use thalweg_model::security::acl::Operation;
use thalweg_protocol::messages::describe_transactions_response::TransactionState;
use thalweg_protocol::messages::{DescribeTransactionsRequest, ListTransactionsRequest};

use super::page;
use crate::http::Reply;
use crate::params;
use crate::problem::{Problem, Result};
use crate::ui::{Cell, Command, Done, Figure, Form, Link, Notice, Plan, Table, Tone, format};
use crate::visit::{On, Visit};

const LIST: &str = "access/transactions";
const OPEN: [&str; 3] = ["Ongoing", "PrepareCommit", "PrepareAbort"];
const DESCRIBED_AT_ONCE: usize = 500;

async fn open_on(visit: &Visit, node: i32) -> Result<Vec<TransactionState>> {
    let (mut client, request) =
        (visit.client(), ListTransactionsRequest::default().with_state_filters(OPEN.map(text).into()));
    let listed = client.call_loaded(node, &request, |answer| answer.error_code).await?;
    check(&format!("node {node} cannot list its transactions"), listed.error_code)?;
    let mut open = Vec::new();
    for some in listed.transaction_states.chunks(DESCRIBED_AT_ONCE) {
        let ids = some.iter().map(|it| it.transactional_id.clone()).collect();
        let described =
            client.call(To::Node(node), &DescribeTransactionsRequest::default().with_transactional_ids(ids)).await?;
        open.extend(
            described.transaction_states.into_iter().filter(|it| OPEN.contains(&it.transaction_state.as_str())),
        );
    }
    Ok(open)
}

pub(crate) async fn list(visit: &Visit) -> Result<Reply> {
    let asked = join_all(visit.client().running_nodes().await?.into_iter().map(|node| open_on(visit, node)));
    let (answers, has_coordinators) = visit.console.figures.list_at_coordinators("__transaction_state", asked).await;
    let (open, now_ms): (Vec<_>, _) = (answers.iter().flatten().flatten().collect(), crate::now_ms());
    let may_abort = |id: &str| visit.may_change(Operation::Write, On::Transaction(id));
    let table = Table::new("Open transactions", &open)
        .text("Transactional id", |it| Cell::text(it.transactional_id.as_str()))
        .text("State", |it| Cell::text(it.transaction_state.as_str()))
        .text("Topics", |it| Cell::text(format::some(it.topics.iter().map(|topic| topic.topic.as_str()))))
        .number("Producer", |it| Cell::id(Some(it.producer_id.0)))
        .number("Open for", |it| {
            let open_ms = known(it.transaction_start_time_ms).map(|start| now_ms.abs_diff(start));
            Cell::seconds(open_ms.map_or(Figure::Unknown, Figure::of_ms))
        })
        .number("Timeout", |it| Cell::seconds(Figure::of_ms(it.transaction_timeout_ms.unsigned_abs().into())))
        .actions(|it| {
            [may_abort(&it.transactional_id)
                .then(|| Link::new("Abort", params::path(LIST, &it.transactional_id) + "/abort").danger())]
        })
        .searchable()
        .sorted("-open-for")
        .empty("No transaction is open", "An open one holds up consumers with `read_committed`.")
        .filtered(!visit.sees_all(On::Transaction))
        .whole(has_coordinators && answers.iter().all(Result::is_ok));
    let failures = answers.iter().filter_map(|answer| answer.as_ref().err().map(Notice::from));
    let gap = (!has_coordinators)
        .then(|| Notice::new(Tone::Warn, "Transactions may be missing here.").says("Some have no coordinator."));
    Ok(page(visit).notices(failures).notices(gap).block(table.html(visit)).live(true).reply(visit))
}

pub(crate) async fn abort(visit: &Visit) -> Result<Reply> {
    let id = visit.name();
    let plan = async {
        let mut client = visit.client();
        let described = transactions::describe(&mut client, id).await?;
        if described.transaction_state.as_str() != "Ongoing" {
            return Err(Problem::invalid(format!("`{id}` has no open transaction any more.")));
        }
        visit.review.depends_on(&(
            described.producer_id.0,
            described.producer_epoch,
            described.transaction_start_time_ms,
        ));
        let apply = async move {
            transactions::abort(&mut client, &described).await?.check(&described)?;
            Ok(Done::new("The transaction is aborted."))
        };
        Ok(Plan::new(Command::new("txn abort").operand(id), apply)
            .effect(format!("The open transaction of `{id}` is aborted, so its records never count."))
            .effect("Its producer is fenced, and must start again.")
            .confirms(id))
    };
    Form::new("Abort the transaction", "Abort transaction", Link::new("Transactions", LIST)).run(visit, plan).await
}
