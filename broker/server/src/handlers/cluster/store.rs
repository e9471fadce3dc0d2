//! The admin API's requests for the remote store.

use thalweg_messages::remote::{StoreReply, StoreRequest, StoreStatus, UnknownOffsets, UnknownTopics};
use thalweg_model::internal_topics::{OFFSETS_TOPIC, SHARE_STATE_TOPIC};
use thalweg_model::security::acl::Operation;
use thalweg_protocol::PartitionIndex;
use thalweg_protocol::error::ErrorCode;

use crate::refused::Refused;
use crate::request::Context;

/// The right on the cluster that a request needs.
pub(crate) const fn operation(request: &StoreRequest) -> Operation {
    match request {
        StoreRequest::Status { .. }
        | StoreRequest::Clusters
        | StoreRequest::Backups { .. }
        | StoreRequest::Cuts { .. }
        | StoreRequest::Stored { with_offsets: false, .. }
        | StoreRequest::UnknownTopics { .. }
        | StoreRequest::Jobs => Operation::Describe,
        StoreRequest::Node(_) => Operation::ClusterAction,
        StoreRequest::Check
        | StoreRequest::Stored { with_offsets: true, .. }
        | StoreRequest::UnknownOffsets { .. }
        | StoreRequest::Start(_)
        | StoreRequest::Poll { .. }
        | StoreRequest::Cancel { .. } => Operation::Alter,
    }
}

pub(crate) async fn answer(context: &Context, request: StoreRequest) -> Result<StoreReply, Refused> {
    // On a node that waits for the controller, only the cores have an image. They compare it with the store.
    match request {
        StoreRequest::UnknownTopics { .. } => unknown_topics(context).await,
        StoreRequest::UnknownOffsets { .. } => unknown_offsets(context).await.map(StoreReply::UnknownOffsets),
        _ => ask_store(context, request).await,
    }
}

async fn unknown_topics(context: &Context) -> Result<StoreReply, Refused> {
    let image = context.core.image();
    let folder = image.remote.owner;
    if folder.is_none() {
        return Ok(StoreReply::UnknownTopics(UnknownTopics::default()));
    }
    let mut reply = ask_store(context, StoreRequest::UnknownTopics { folder }).await?;
    if let StoreReply::UnknownTopics(unknown) = &mut reply {
        for stored in &mut unknown.topics {
            stored.known_partitions = image.topic_by_id(stored.id).map_or(0, |topic| topic.partitions.len());
            stored.is_name_taken = stored.name.as_ref().is_some_and(|name| image.topic(name).is_some());
        }
        unknown.topics.retain(|stored| stored.known_partitions < stored.partitions);
    }
    Ok(reply)
}

async fn unknown_offsets(context: &Context) -> Result<UnknownOffsets, Refused> {
    let image = context.core.image();
    let folder = image.remote.owner;
    let lacks_groups = image.topic(OFFSETS_TOPIC).is_none();
    let lacks_share_groups = lacks_groups || image.topic(SHARE_STATE_TOPIC).is_none();

    let mut offsets = Vec::new();
    if folder.is_some()
        && lacks_share_groups
        && let StoreReply::UnknownOffsets(stored) = ask_store(context, StoreRequest::UnknownOffsets { folder }).await?
    {
        offsets = stored.offsets;
    }
    offsets.retain(|stored| lacks_groups || stored.offset.is_share);
    // `topic restore` sets the offsets in a partition that the node lacks. They would skip records of its namesake.
    offsets.retain(|stored| {
        let topic = image.topic_by_id(stored.topic_id);
        topic.is_some_and(|topic| topic.partition(PartitionIndex(stored.offset.partition)).is_some())
    });

    let shared = &context.core.shared;
    let has_store = folder.is_some() || shared.services.hooks.store.get().is_some();
    Ok(UnknownOffsets { node: shared.config.node_id.0, lacks_groups, has_store, offsets })
}

async fn ask_store(context: &Context, request: StoreRequest) -> Result<StoreReply, Refused> {
    let core = &context.core;
    if matches!(request, StoreRequest::Node(_)) && !context.client.is_service_itself() {
        return Err(Refused::new(ErrorCode::ClusterAuthorizationFailed, "only the cluster's nodes send this request"));
    }
    let Some(store) = core.shared.services.hooks.store.get() else {
        if let StoreRequest::Status { topic } = &request {
            // A mirror has the pause of its restored source.
            return Ok(StoreReply::Status(StoreStatus {
                paused: core.image().paused_topics(topic.as_deref()),
                ..StoreStatus::default()
            }));
        }
        if matches!(request, StoreRequest::Stored { .. }) && core.image().remote.owner.is_none() {
            return Ok(StoreReply::Stored(Vec::new()));
        }
        let hint = "set remote.log.storage.system.enable=true and thalweg.remote.url on all nodes";
        let message = format!("node {} has no remote store: {hint}", core.shared.config.node_id);
        return Err(Refused::new(ErrorCode::InvalidRequest, message));
    };
    store.ask(request).await.map_err(|refused| Refused::new(refused.code, refused.message))
}
