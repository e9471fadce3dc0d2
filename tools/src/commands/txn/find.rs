//! The transactions of a cluster: every broker lists those that it coordinates.

use thalweg_admin::transactions;
use thalweg_client::Brokers as _;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::ListTransactionsRequest;
use thalweg_protocol::messages::describe_transactions_response::TransactionState;

use crate::cluster::{Cluster, wait, wait_all};
use crate::failure::Failure;

/// A transactional id as its coordinator lists it.
#[derive(Debug, Clone)]
pub(crate) struct Listed {
    pub(crate) id: String,
    pub(crate) producer_id: i64,
    pub(crate) state: String,
    pub(crate) coordinator: i32,
}

/// Every transactional id that passes the request's filters, by name.
pub(crate) fn all(cluster: &mut Cluster, request: &ListTransactionsRequest) -> Result<Vec<Listed>, Failure> {
    let mut listed = Vec::new();
    for broker in cluster.running_nodes()? {
        let answer = wait(cluster.brokers().call_loaded(broker, request, |answer| answer.error_code))?;
        Failure::check(format_args!("broker {broker} cannot list its transactions"), answer.error_code, None)?;
        if let Some(unknown) = answer.unknown_state_filters.first() {
            return Err(Failure::usage(format!("there is no state `{unknown}`")).hint(STATES_HINT));
        }
        listed.extend(answer.transaction_states.into_iter().map(|state| Listed {
            id: state.transactional_id.0.to_string(),
            producer_id: state.producer_id.0,
            state: state.transaction_state.to_string(),
            coordinator: broker,
        }));
    }
    listed.sort_by(|a, b| a.id.cmp(&b.id));
    Ok(listed)
}

/// Fails if [`all`] would omit the ids of a coordinator that is offline.
pub(crate) fn check_whole(cluster: &mut Cluster) -> Result<(), Failure> {
    cluster.check_coordinators("__transaction_state", "transactions")
}

const STATES_HINT: &str = "states are Empty, Ongoing, PrepareCommit, PrepareAbort, CompleteCommit and CompleteAbort";

/// Transactional ids, as their coordinators describe them.
pub(crate) fn describe(cluster: &mut Cluster, ids: &[&str]) -> Result<Vec<TransactionState>, Failure> {
    wait_all(transactions::describe_all(cluster.brokers(), ids)).map_err(|failure| match failure.code() {
        Some(ErrorCode::TransactionalIdNotFound) => {
            failure.hint("`thalweg txn list` shows all ids; by default, an unused id expires after a week")
        }
        _ => failure,
    })
}
