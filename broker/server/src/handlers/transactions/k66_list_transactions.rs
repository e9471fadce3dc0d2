//! ListTransactions (KIP-664)
//!
//! Version notes:
//! - v1 filters by how long a transaction runs (KIP-994)
//! - v2 filters by a pattern of the transactional id (KIP-1152), which must match the whole id

use std::sync::Arc;

use regex::{Regex, RegexBuilder};
use thalweg_coordinator::transaction::{Filter, Listed, STATE_TOPIC, State, TransactionShard};
use thalweg_model::limits::{PATTERN_LENGTH_MAX, PATTERN_SIZE_MAX_BYTES};
use thalweg_model::security::acl::ResourceType;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::list_transactions_response::TransactionState;
use thalweg_protocol::messages::{ListTransactionsRequest, ListTransactionsResponse, ProducerId, TransactionalId};
use thalweg_protocol::{ProducerId as Id, StrBytes, VersionRange};
use thalweg_raft_types::GroupId;
use thalweg_reactor::join_all;

use crate::coordination::locate;
use crate::cores::Core;
use crate::handlers::listing::Listing;
use crate::handlers::stepwise;
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 2 };

pub(crate) async fn handle(context: Context, request: ListTransactionsRequest) -> ListTransactionsResponse {
    list(&context, request)
        .await
        .unwrap_or_else(|code| ListTransactionsResponse::default().with_error_code(code.code()))
}

async fn list(context: &Context, request: ListTransactionsRequest) -> Result<ListTransactionsResponse, ErrorCode> {
    let has_pattern = request.transactional_id_pattern.as_deref().is_some_and(|text| !text.is_empty());
    let Filters { filter, unknown_states } = if has_pattern {
        stepwise::with_pattern(&context.core, move || Filters::parse(request)).await?
    } else {
        stepwise::apart(context, move || Filters::parse(request)).await?
    };

    let listing = Listing::<TransactionState> {
        rights: context.rights(),
        resource: ResourceType::TransactionalId,
        name: |state| &state.transactional_id.0,
        allowance: context.allowance(),
    };
    let parts = locate::all_shards(&context.core, STATE_TOPIC).into_iter().map(|(owner, shards)| {
        let filter = Arc::clone(&filter);
        let listing = listing.clone();
        context.core.on(owner, move |core| list_here(core, shards, filter, listing))
    });
    let mut states = Vec::new();
    for part in join_all(parts).await {
        states.extend(part.unwrap_or(Err(ErrorCode::NotCoordinator))?);
    }
    Ok(ListTransactionsResponse::default().with_unknown_state_filters(unknown_states).with_transaction_states(states))
}

async fn list_here(
    core: Core,
    shards: Vec<GroupId>,
    filter: Arc<Filter>,
    listing: Listing<TransactionState>,
) -> Result<Vec<TransactionState>, ErrorCode> {
    let mut states = Vec::new();
    for hosted in core.shards::<TransactionShard>(&shards).await? {
        let count = hosted.shard.borrow().transactions_count();
        let page = async |positions| {
            let listed = hosted.shard.borrow().list(&filter, positions, core.now())?;
            let matching = keep_matching(&core, &filter, listed).await;
            Ok(matching.into_iter().map(state_of).collect())
        };
        states.extend(listing.of_shard(count, page).await?);
    }
    Ok(states)
}

async fn keep_matching(core: &Core, filter: &Arc<Filter>, listed: Vec<Listed>) -> Vec<Listed> {
    if filter.pattern.is_none() || listed.is_empty() {
        return listed;
    }
    let filter = Arc::clone(filter);
    stepwise::with_pattern(core, move || filter.keep_matching(listed)).await
}

fn state_of(listed: Listed) -> TransactionState {
    TransactionState::default()
        .with_transactional_id(TransactionalId(listed.id))
        .with_producer_id(ProducerId(listed.producer_id.0))
        .with_transaction_state(StrBytes::from_static_str(listed.state.name()))
}

/// A request's filters.
struct Filters {
    filter: Arc<Filter>,
    /// The response repeats the names that are no state.
    unknown_states: Vec<StrBytes>,
}

impl Filters {
    fn parse(request: ListTransactionsRequest) -> Result<Self, ErrorCode> {
        let pattern = request.transactional_id_pattern.as_deref().filter(|text| !text.is_empty());
        let states = request.state_filters.iter().filter_map(|name| State::from_name(name));
        let filter = Filter {
            states: (!request.state_filters.is_empty()).then(|| states.collect()),
            producer_ids: request.producer_id_filters.iter().map(|id| Id(id.0)).collect(),
            duration_ms: (request.duration_filter >= 0).then_some(request.duration_filter),
            pattern: pattern.map(compile).transpose()?,
        };

        let mut unknown_states = request.state_filters;
        unknown_states.retain(|name| State::from_name(name).is_none());
        Ok(Self { filter: Arc::new(filter), unknown_states })
    }
}

/// Compiles a pattern that must match the whole transactional id.
fn compile(pattern: &str) -> Result<Regex, ErrorCode> {
    if pattern.len() > PATTERN_LENGTH_MAX {
        return Err(ErrorCode::InvalidRegularExpression);
    }
    // Compile the bare pattern first, because the wrapping group could make an invalid pattern valid.
    let built = |text: &str| RegexBuilder::new(text).size_limit(PATTERN_SIZE_MAX_BYTES).build();
    built(pattern).and_then(|_| built(&format!(r"\A(?:{pattern})\z"))).map_err(|_| ErrorCode::InvalidRegularExpression)
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use super::*;

    #[test]
    fn patterns_match_the_whole_id() {
        let pattern = compile("my-.*|b").unwrap();
        for (id, matches) in [("my-app", true), ("b", true), ("not my-app", false), ("bb", false), ("my-\n", false)] {
            assert_eq!(pattern.is_match(id), matches, "{id:?}");
        }
        for bad in ["(", "a)|(b", "(?:x{1000}){1000}", &"a".repeat(PATTERN_LENGTH_MAX + 1)] {
            assert_eq!(compile(bad).unwrap_err(), ErrorCode::InvalidRegularExpression, "{bad}");
        }
    }
}
