//! AddRaftVoter (KIP-853)
//!
//! Behaviour: a node that reads the controller's log votes from now on, once it has all that is committed. Every node of the
//! cluster reads it; one that is not in the cluster, or has another data directory, is INVALID_REQUEST, and so
//! is a change after which no majority would be up. The listeners of the request
//! are not needed: nodes say themselves where they listen for each other.
//!
//! Version notes:
//! - v1 may ask to be answered before the change is committed (KIP-1186). It is answered when it is, which promises more

use thalweg_model::security::acl::Operation;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::{AddRaftVoterRequest, AddRaftVoterResponse};
use thalweg_protocol::{StrBytes, VersionRange};

use crate::cluster::{Placing, Standing};
use crate::dispatch::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 1 };

pub(crate) async fn handle(context: Context, request: AddRaftVoterRequest) -> AddRaftVoterResponse {
    let placing =
        Placing { node: request.voter_id, directory: Some(request.voter_directory_id), standing: Standing::Voter };
    let code = place(&context, request.cluster_id.as_ref(), placing).await;
    let message = (code != ErrorCode::None).then(|| StrBytes::from_static_str(code.name()));
    AddRaftVoterResponse::default().with_error_code(code.code()).with_error_message(message)
}

/// As the controller's leader answers, for the cluster that is meant.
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
    context.core.ask_to_place(placing).await
}
