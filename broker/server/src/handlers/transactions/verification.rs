//! Requests to the transaction coordinator that verify or add partitions (KIP-890).

use std::time::{Duration, Instant};

use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::{TopicName, TransactionalId};
use thalweg_protocol::{ProducerEpoch, ProducerId};
use thalweg_reactor::sleep;

use crate::handlers::transactions;
use crate::request::Context;

/// The capabilities of the client's API version.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Abilities {
    /// The client understands TRANSACTION_ABORTABLE.
    pub knows_abortable: bool,
    /// Partitions are added to the transaction implicitly.
    pub adds: bool,
}

/// A transaction, as a client names it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Named {
    pub id: TransactionalId,
    pub producer: ProducerId,
    pub epoch: ProducerEpoch,
}

/// The coordinator's result for each partition, mapped to codes that the client understands.
pub async fn ask(
    context: &Context,
    named: &Named,
    partitions: &[(TopicName, i32)],
    abilities: Abilities,
) -> Vec<ErrorCode> {
    let id = named.id.0.as_str();
    let answers =
        transactions::verify_or_add(context, id, named.producer.0, named.epoch.0, partitions, abilities.adds).await;
    answers.into_iter().map(|code| told(code, abilities)).collect()
}

/// Retries briefly while the previous transaction is completing. Each attempt needs fresh guards, because the previous
/// transaction's marker invalidates the guards issued before it.
pub struct Patience {
    began: Instant,
    deadline: Instant,
}

impl Patience {
    const PAUSE_MIN: Duration = Duration::from_micros(500);

    pub fn new(context: &Context) -> Self {
        let began = Instant::now();
        Self { began, deadline: began + context.core.config().add_partitions_retry_backoff_max }
    }

    /// Whether to retry after these results. Sleeps for the backoff before it returns true.
    pub async fn again(&self, context: &Context, answers: &[ErrorCode], abilities: Abilities) -> bool {
        let is_busy = abilities.adds && answers.contains(&ErrorCode::ConcurrentTransactions);
        if !is_busy || Instant::now() >= self.deadline || context.core.shared.is_stopping() {
            return false;
        }
        // The previous transaction's markers take about two writes. Kafka's fixed backoff allows a producer only 50
        // transactions per second, so the pause starts small and grows with the wait.
        let pause = (self.began.elapsed() / 2).max(Self::PAUSE_MIN);
        sleep(pause.min(context.core.config().add_partitions_retry_backoff)).await;
        true
    }
}

/// Maps inter-broker errors to codes that the client understands (`AddPartitionsToTxnManager`).
fn told(code: ErrorCode, abilities: Abilities) -> ErrorCode {
    match code {
        ErrorCode::ProducerFenced => ErrorCode::InvalidProducerEpoch,
        ErrorCode::TransactionAbortable if !abilities.knows_abortable => ErrorCode::InvalidTxnState,
        other => other,
    }
}

/// Whether a request to the coordinator is needed.
pub fn is_asked(context: &Context, abilities: Abilities) -> bool {
    abilities.adds || context.core.config().transaction_partition_verification_enable
}
