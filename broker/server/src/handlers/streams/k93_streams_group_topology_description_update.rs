//! StreamsGroupTopologyDescriptionUpdate (KIP-1331)
//!
//! Behaviour: see `broker/coordinator/src/group/streams/topology/description.rs`. Returns UNSUPPORTED_VERSION while
//! `streams.version` is 0.

use thalweg_model::security::acl::Operation;
use thalweg_protocol::VersionRange;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::{
    StreamsGroupTopologyDescriptionUpdateRequest, StreamsGroupTopologyDescriptionUpdateResponse,
};

use crate::handlers::{groups, streams};
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 0 };

pub(crate) async fn handle(
    context: Context,
    request: StreamsGroupTopologyDescriptionUpdateRequest,
) -> StreamsGroupTopologyDescriptionUpdateResponse {
    let failed =
        |code: ErrorCode| StreamsGroupTopologyDescriptionUpdateResponse::default().with_error_code(code.code());
    if let Err(code) = streams::check_enabled(&context.core) {
        return failed(code);
    }
    // The application runs on after this error, as with any description that is too large.
    let Ok(request) = groups::admit(&context, request).await else {
        return failed(ErrorCode::StreamsTopologyDescriptionUpdateFailed);
    };
    let group = request.group_id.0.clone();
    let told = groups::ask(&context, Operation::Read, &group, move |shard, caller, now| {
        shard.streams_description(request, caller, now)
    });
    told.await.unwrap_or_else(failed)
}
