//! StreamsGroupDescribe (KIP-1071)
//!
//! Version notes:
//! - v1 the assignor (KIP-1357) and the topology description (KIP-1331)

use thalweg_model::security::acl::Operation;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::streams_group_describe_response::DescribedGroup;
use thalweg_protocol::messages::{GroupId, StreamsGroupDescribeRequest, StreamsGroupDescribeResponse};
use thalweg_protocol::{StrBytes, VersionRange};
use thalweg_reactor::join_bounded;

use crate::handlers::stepwise::Pace;
use crate::handlers::{groups, streams};
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 1 };

pub(crate) async fn handle(context: Context, request: StreamsGroupDescribeRequest) -> StreamsGroupDescribeResponse {
    let described = |id| describe(&context, id, request.include_topology_description);
    let described = groups::once(&context, request.group_ids).await.into_iter().map(described);
    let mut described = join_bounded(described).await;
    let mut pace = Pace::default();
    for group in described.iter_mut().filter(|group| group.error_code == 0) {
        pace.advance().await;
        let asked = request.include_authorized_operations;
        group.authorized_operations = groups::operations(&context, asked, &group.group_id);
        let parts = group.topology.iter().flat_map(|topology| topology.subtopologies.iter().flatten());
        let topics = parts.flat_map(|part| {
            let internal = part.repartition_source_topics.iter().chain(&part.state_changelog_topics);
            let named = part.source_topics.iter().chain(&part.repartition_sink_topics);
            named.chain(internal.map(|topic| &topic.name)).map(|name| name.as_str())
        });
        let seen = groups::check_seen(&context, topics).await;
        if let Err(code) = seen {
            let message = "The described group uses topics that the client is not authorized to describe.";
            let hidden = DescribedGroup::default().with_group_id(group.group_id.clone()).with_topology(None);
            *group = hidden.with_error_code(code.code()).with_error_message(Some(StrBytes::from_static_str(message)));
        }
    }
    StreamsGroupDescribeResponse::default().with_groups(described)
}

async fn describe(context: &Context, id: GroupId, with_description: bool) -> DescribedGroup {
    let failed = |code: ErrorCode| DescribedGroup::default().with_group_id(id.clone()).with_error_code(code.code());
    let checked = streams::check_enabled(&context.core).and_then(|()| context.check_group(Operation::Describe, &id));
    if let Err(code) = checked {
        return failed(code);
    }
    let wanted = id.clone();
    // Of this API's types, only a whole response tells its encoded size.
    let described = groups::describe(context, &id, move |shard| {
        StreamsGroupDescribeResponse::default().with_groups(vec![shard.describe_streams(&wanted, with_description)])
    });
    described.await.and_then(|mut only| only.groups.pop().ok_or(ErrorCode::UnknownServerError)).unwrap_or_else(failed)
}
