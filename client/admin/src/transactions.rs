//! Transactions, as their coordinators list, describe and abort them.

use std::time::{Duration, Instant};

use thalweg_client::coordinator::Key;
use thalweg_client::{Brokers, check, text};
use thalweg_protocol::ErrorCode;
use thalweg_protocol::messages::describe_transactions_response::TransactionState;
use thalweg_protocol::messages::{
    DescribeTransactionsRequest, DescribeTransactionsResponse, InitProducerIdRequest, ProducerId, TransactionalId,
};

use crate::Result;
use crate::coordinators::{ListRequest, ask};
use crate::lists::only;

/// The pause before a retry. The coordinator answers CONCURRENT_TRANSACTIONS while it aborts.
const PAUSE: Duration = Duration::from_millis(50);

pub async fn describe_all(brokers: &mut impl Brokers, ids: &[&str]) -> Vec<Result<TransactionState>> {
    let answers = ask::<DescribeTransactionsRequest>(brokers, ids).await;
    let described = ids.iter().map(|id| match answers.get(*id) {
        Some(answer) => answer.clone(),
        None => check_described(id, ErrorCode::UnknownServerError.code()).map(|()| TransactionState::default()),
    });
    described.map(|outcome| outcome.map_err(Into::into)).collect()
}

/// Like [`describe_all`], for one id.
pub async fn describe(brokers: &mut impl Brokers, id: &str) -> Result<TransactionState> {
    only(describe_all(brokers, &[id]).await)
}

impl ListRequest for DescribeTransactionsRequest {
    type Answer = TransactionState;

    fn key(id: &str) -> Key<'_> {
        Key::Transaction(id)
    }

    fn naming(ids: &[&str], _: i16) -> Self {
        Self::default().with_transactional_ids(ids.iter().map(|id| TransactionalId(text(id))).collect())
    }

    fn answers(
        response: DescribeTransactionsResponse,
        _: &[&str],
    ) -> Vec<(String, thalweg_client::Result<TransactionState>)> {
        let answers = response.transaction_states.into_iter().map(|state| {
            let id = state.transactional_id.as_str().to_owned();
            let outcome = check_described(&id, state.error_code).map(|()| state);
            (id, outcome)
        });
        answers.collect()
    }
}

fn check_described(id: &str, code: i16) -> thalweg_client::Result<()> {
    check(&format!("cannot describe transactional id `{id}`"), code)
}

/// Initialises a producer with the same id, and never uses it. That would create an unknown id, so this takes one that
/// was described.
pub async fn abort(brokers: &mut impl Brokers, described: &TransactionState) -> Result<()> {
    let id = described.transactional_id.as_str();
    let request = InitProducerIdRequest::default()
        .with_transactional_id(Some(described.transactional_id.clone()))
        .with_transaction_timeout_ms(described.transaction_timeout_ms.max(1))
        .with_producer_id(ProducerId(-1))
        .with_producer_epoch(-1);
    let deadline = Instant::now() + brokers.timeout();
    loop {
        let code = brokers.call_coordinator(Key::Transaction(id), &request, |it| it.error_code).await?.error_code;
        if code != ErrorCode::ConcurrentTransactions.code() || Instant::now() >= deadline {
            return Ok(check(&format!("cannot abort the transaction of `{id}`"), code)?);
        }
        brokers.sleep(PAUSE).await;
    }
}
