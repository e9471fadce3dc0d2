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

/// The pause before a retry. The coordinator answers CONCURRENT_TRANSACTIONS while it aborts.
const PAUSE: Duration = Duration::from_millis(50);

pub async fn describe(brokers: &mut impl Brokers, id: &str) -> Result<TransactionState> {
    let code_of = |answer: &DescribeTransactionsResponse| {
        answer.transaction_states.first().map_or(ErrorCode::UnknownServerError.code(), |state| state.error_code)
    };
    let request = DescribeTransactionsRequest::default().with_transactional_ids(vec![TransactionalId(text(id))]);
    let answer = brokers.call_coordinator(Key::Transaction(id), &request, code_of).await?;
    check(&format!("cannot describe transactional id `{id}`"), code_of(&answer))?;
    Ok(answer.transaction_states.into_iter().next().unwrap_or_default())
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
