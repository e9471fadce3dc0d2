//! AddRaftVoter (KIP-853)
//!
//! Behaviour: promotes a learner of the controller's Raft group to voter, once it has all committed entries. Every node
//! of the cluster replicates that log. The error is INVALID_REQUEST for an unknown node, for a wrong directory id, or
//! if the change would leave no majority of voters up. The request's listeners are ignored, because nodes announce
//! their own peer addresses.
//!
//! Version notes:
//! - v1 allows a response before the change is committed (KIP-1186); Thalweg always waits for the commit

use thalweg_cluster::membership::voters::ask_to_place;
use thalweg_cluster::requests::members::{Placing, Standing};
use thalweg_model::security::acl::Operation;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::{AddRaftVoterRequest, AddRaftVoterResponse};
use thalweg_protocol::{StrBytes, VersionRange};

use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 1 };

pub(crate) async fn handle(context: Context, request: AddRaftVoterRequest) -> AddRaftVoterResponse {
    let placing =
        Placing { node: request.voter_id, directory: Some(request.voter_directory_id), standing: Standing::Voter };
    let code = place(&context, request.cluster_id.as_ref(), placing).await;
    let message = (code != ErrorCode::None).then(|| StrBytes::from_static_str(code.name()));
    AddRaftVoterResponse::default().with_error_code(code.code()).with_error_message(message)
}

/// Checks the client's permission and the cluster id, then forwards the change to the controller's leader.
pub(super) async fn place(context: &Context, cluster: Option<&StrBytes>, placing: Placing) -> ErrorCode {
    if let Err(code) = context.check_cluster(Operation::Alter) {
        return code;
    }
    if cluster.is_some_and(|cluster| cluster.as_str() != context.core.shared.cluster_id()) {
        return ErrorCode::InconsistentClusterId;
    }
    if placing.node < 0 {
        return ErrorCode::InvalidRequest;
    }
    ask_to_place(&context.core, placing).await
}
