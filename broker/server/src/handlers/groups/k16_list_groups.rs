//! ListGroups
//!
//! Version notes:
//! - v4 filters by state (KIP-518), v5 by type (KIP-848)

use thalweg_coordinator::group::{GroupShard, OFFSETS_TOPIC};
use thalweg_model::security::acl::{Operation, ResourceType, Rights};
use thalweg_protocol::VersionRange;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::list_groups_response::ListedGroup;
use thalweg_protocol::messages::{ListGroupsRequest, ListGroupsResponse};
use thalweg_raft_types::GroupId;
use thalweg_reactor::join_all;

use crate::coordination::locate;
use crate::cores::Core;
use crate::handlers::listing::Listing;
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 5 };

/// The filters' size, with a byte for each entry. All states and types together take a fifth of it.
const FILTERS_SIZE_MAX_BYTES: usize = 1024;

pub(crate) async fn handle(context: Context, request: ListGroupsRequest) -> ListGroupsResponse {
    let failed = |code: ErrorCode| ListGroupsResponse::default().with_error_code(code.code());
    let filters = request.states_filter.iter().chain(&request.types_filter).take(FILTERS_SIZE_MAX_BYTES + 1);
    if filters.map(|entry| 1 + entry.len()).sum::<usize>() > FILTERS_SIZE_MAX_BYTES {
        context.discard(request).await;
        return failed(ErrorCode::InvalidRequest);
    }

    let sees_all = context.is_allowed_to_cluster(Operation::Describe);
    let listing = Listing::<ListedGroup> {
        rights: if sees_all { Rights::default() } else { context.rights() },
        resource: ResourceType::Group,
        name: |group| &group.group_id.0,
        allowance: context.allowance(),
    };
    let parts = locate::all_shards(&context.core, OFFSETS_TOPIC).into_iter().map(|(owner, shards)| {
        let request = request.clone();
        let listing = listing.clone();
        context.core.on(owner, move |core| list(core, shards, request, listing))
    });
    let mut listed = Vec::new();
    for part in join_all(parts).await {
        match part.unwrap_or(Err(ErrorCode::NotCoordinator)) {
            Ok(groups) => listed.extend(groups),
            Err(code) => return failed(code),
        }
    }
    ListGroupsResponse::default().with_groups(listed)
}

async fn list(
    core: Core,
    shards: Vec<GroupId>,
    request: ListGroupsRequest,
    listing: Listing<ListedGroup>,
) -> Result<Vec<ListedGroup>, ErrorCode> {
    let mut listed = Vec::new();
    for hosted in core.shards::<GroupShard>(&shards).await? {
        let count = hosted.shard.borrow().groups_count();
        let page = async |positions| hosted.shard.borrow().list(&request, positions);
        listed.extend(listing.of_shard(count, page).await?);
    }
    Ok(listed)
}
