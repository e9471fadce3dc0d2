//! ListGroups
//!
//! Version notes:
//! - v4 filters by state (KIP-518), v5 by type (KIP-848)

use thalweg_coordinator::group::GroupShard;
use thalweg_model::security::acl::{Operation, ResourceType};
use thalweg_protocol::VersionRange;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::list_groups_response::ListedGroup;
use thalweg_protocol::messages::{ListGroupsRequest, ListGroupsResponse};
use thalweg_raft_types::GroupId;
use thalweg_reactor::join_all;

use crate::coordination::locate;
use crate::cores::Core;
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 5 };

pub(crate) async fn handle(context: Context, request: ListGroupsRequest) -> ListGroupsResponse {
    let parts = locate::all_shards(&context.core, thalweg_coordinator::group::OFFSETS_TOPIC).into_iter().map(
        |(owner, shards)| {
            let request = request.clone();
            context.core.on(owner, move |core| list(core, shards, request))
        },
    );
    let mut listed = Vec::new();
    for part in join_all(parts).await {
        match part.unwrap_or(Err(ErrorCode::NotCoordinator)) {
            Ok(groups) => listed.extend(groups),
            Err(code) => return ListGroupsResponse::default().with_error_code(code.code()),
        }
    }
    if !context.is_allowed_to_cluster(Operation::Describe) {
        listed.retain(|group| context.is_allowed(Operation::Describe, ResourceType::Group, &group.group_id));
    }
    ListGroupsResponse::default().with_groups(listed)
}

async fn list(core: Core, shards: Vec<GroupId>, request: ListGroupsRequest) -> Result<Vec<ListedGroup>, ErrorCode> {
    let mut listed = Vec::new();
    for hosted in core.shards::<GroupShard>(&shards).await? {
        listed.extend(hosted.shard.borrow().list(&request)?);
    }
    Ok(listed)
}
