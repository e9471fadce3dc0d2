//! The transactions of a cluster: every broker lists those that it coordinates.

use thalweg_admin::transactions;
use thalweg_client::Brokers as _;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::describe_transactions_response::TransactionState;
use thalweg_protocol::messages::{ListTransactionsRequest, ListTransactionsResponse};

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

/// The ids of the brokers that have answered.
#[derive(Default)]
pub(crate) struct Listing {
    /// By name.
    pub(crate) ids: Vec<Listed>,
    /// The first broker's failure. A node that has just died still counts as running.
    pub(crate) failure: Option<Failure>,
}

/// Asks each broker for the transactional ids that pass the request's filters.
pub(crate) fn list(cluster: &mut Cluster, request: &ListTransactionsRequest) -> Result<Listing, Failure> {
    let mut listing = Listing::default();
    for broker in cluster.running_nodes()? {
        let answer = match ask(cluster, broker, request) {
            Ok(answer) => answer,
            Err(failure) => {
                listing.failure.get_or_insert(failure.context("transactions may be missing"));
                continue;
            }
        };
        if let Some(unknown) = answer.unknown_state_filters.first() {
            return Err(Failure::usage(format!("there is no state `{unknown}`")).hint(STATES_HINT));
        }

        listing.ids.extend(answer.transaction_states.into_iter().map(|state| Listed {
            id: state.transactional_id.0.to_string(),
            producer_id: state.producer_id.0,
            state: state.transaction_state.to_string(),
            coordinator: broker,
        }));
    }

    listing.ids.sort_by(|a, b| a.id.cmp(&b.id));
    Ok(listing)
}

fn ask(
    cluster: &mut Cluster,
    broker: i32,
    request: &ListTransactionsRequest,
) -> Result<ListTransactionsResponse, Failure> {
    let answer = wait(cluster.brokers().call_loaded(broker, request, |answer| answer.error_code))?;
    Failure::check(format_args!("broker {broker} cannot list its transactions"), answer.error_code, None)?;
    Ok(answer)
}

/// Like [`list`], but fails unless all brokers answer.
pub(crate) fn all(cluster: &mut Cluster, request: &ListTransactionsRequest) -> Result<Vec<Listed>, Failure> {
    let Listing { ids, failure } = list(cluster, request)?;
    failure.map_or(Ok(ids), Err)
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
