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
    /// The reason that ids may be missing.
    pub(crate) failure: Option<Failure>,
}

/// The transactional ids that pass the filters of any request.
pub(crate) fn list(cluster: &mut Cluster, requests: &[ListTransactionsRequest]) -> Result<Listing, Failure> {
    let ask_all = |cluster: &mut Cluster| ask_brokers(cluster, requests);
    let (listing, coordinators) = cluster.list_at_coordinators("__transaction_state", "transactions", ask_all)?;
    Ok(Listing { ids: listing.ids, failure: coordinators.err().or(listing.failure) })
}

fn ask_brokers(cluster: &mut Cluster, requests: &[ListTransactionsRequest]) -> Result<Listing, Failure> {
    let mut listing = Listing::default();
    let brokers = cluster.running_nodes()?;
    for (&broker, request) in brokers.iter().flat_map(|broker| requests.iter().map(move |request| (broker, request))) {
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
