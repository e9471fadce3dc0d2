//! Transactions, as their coordinators list, describe and abort them.

use std::time::{Duration, Instant};

use thalweg_client::coordinator::Key;
use thalweg_client::{Brokers, check, text};
use thalweg_protocol::ErrorCode;
use thalweg_protocol::messages::describe_transactions_response::TransactionState;
use thalweg_protocol::messages::{
    DescribeTransactionsRequest, DescribeTransactionsResponse, InitProducerIdRequest, ProducerId, TransactionalId,
};

use crate::coordinators::{ListRequest, ask};
use crate::lists::only;
use crate::{Error, Result};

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

/// The result of [`abort`]. The producer is fenced in any case.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Fenced {
    /// The start of the transaction that was aborted, if one was.
    pub aborted_start_ms: Option<i64>,
}

impl Fenced {
    /// Fails if the description has an open transaction, and that is not known to be aborted.
    pub fn check(self, described: &TransactionState) -> Result<()> {
        let was_open = described.transaction_state.as_str() == "Ongoing";
        if was_open && self.aborted_start_ms != Some(described.transaction_start_time_ms) {
            return Err(Error::TransactionEnded { id: described.transactional_id.to_string() });
        }
        Ok(())
    }
}

/// Initialises a producer with the same id, and never uses it. That would create an unknown id, so this takes one that
/// was described.
pub async fn abort(brokers: &mut impl Brokers, described: &TransactionState) -> Result<Fenced> {
    let id = described.transactional_id.as_str();
    let request = InitProducerIdRequest::default()
        .with_transactional_id(Some(described.transactional_id.clone()))
        .with_transaction_timeout_ms(described.transaction_timeout_ms.max(1))
        .with_producer_id(ProducerId(-1))
        .with_producer_epoch(-1);

    let deadline = Instant::now() + brokers.timeout();
    let mut aborted_start_ms = None;
    loop {
        let code = brokers.call_coordinator(Key::Transaction(id), &request, |it| it.error_code).await?.error_code;
        if code != ErrorCode::ConcurrentTransactions.code() || Instant::now() >= deadline {
            check(&format!("cannot abort the transaction of `{id}`"), code)?;
            return Ok(Fenced { aborted_start_ms });
        }

        // The same code stands for an abort that has begun, and for a commit that came first.
        brokers.sleep(PAUSE).await;
        let ending = describe(brokers, id).await?;
        if matches!(ending.transaction_state.as_str(), "PrepareAbort" | "PrepareEpochFence" | "CompleteAbort") {
            aborted_start_ms = Some(ending.transaction_start_time_ms);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_open_transaction_counts_as_aborted_only_if_that_very_one_was() {
        let passes = |state: &str, aborted_start_ms| {
            let described = TransactionState::default().with_transaction_state(text(state));
            Fenced { aborted_start_ms }.check(&described.with_transaction_start_time_ms(5)).is_ok()
        };
        assert_eq!([Some(5), Some(6), None].map(|aborted| passes("Ongoing", aborted)), [true, false, false]);
        assert!(passes("CompleteCommit", None));
    }
}
