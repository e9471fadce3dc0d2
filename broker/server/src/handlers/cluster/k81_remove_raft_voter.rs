//! RemoveRaftVoter (KIP-853)
//!
//! Behaviour: demotes a voter of the controller's Raft group to learner. The error is INVALID_REQUEST if the change
//! would leave no majority of voters up, which includes removing the last voter. A leader transfers leadership before
//! its demotion.

use thalweg_cluster::requests::members::{Placing, Standing};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::{RemoveRaftVoterRequest, RemoveRaftVoterResponse};
use thalweg_protocol::{StrBytes, VersionRange};

use super::k80_add_raft_voter::place;
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 0 };

pub(crate) async fn handle(context: Context, request: RemoveRaftVoterRequest) -> RemoveRaftVoterResponse {
    let placing =
        Placing { node: request.voter_id, directory: Some(request.voter_directory_id), standing: Standing::Learner };
    let code = place(&context, request.cluster_id.as_ref(), placing).await;
    let message = (code != ErrorCode::None).then(|| StrBytes::from_static_str(code.name()));
    RemoveRaftVoterResponse::default().with_error_code(code.code()).with_error_message(message)
}
