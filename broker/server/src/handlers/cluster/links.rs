//! The admin API's requests for the link service.

use thalweg_messages::link::{LinkReply, LinkRequest, RemoteRequest};
use thalweg_model::security::acl::Operation;
use thalweg_protocol::error::ErrorCode;

use crate::refused::Refused;
use crate::request::Context;

/// The right on the cluster that a request needs.
pub(crate) const fn operation(request: &LinkRequest) -> Operation {
    match request {
        LinkRequest::Status { .. }
        | LinkRequest::Remote(RemoteRequest::Level | RemoteRequest::Roles { .. } | RemoteRequest::Fenced { .. }) => {
            Operation::Describe
        }
        LinkRequest::Remote(
            RemoteRequest::Offer(_)
            | RemoteRequest::Cut { .. }
            | RemoteRequest::CopiedOffsets { .. }
            | RemoteRequest::Fork { .. }
            | RemoteRequest::CopiedEntries { .. }
            | RemoteRequest::Announce { .. },
        )
        | LinkRequest::Node(_) => Operation::ClusterAction,
        _ => Operation::Alter,
    }
}

pub(crate) async fn answer(context: &Context, request: LinkRequest) -> Result<LinkReply, Refused> {
    if matches!(request, LinkRequest::Node(_)) && !context.client.is_service_itself() {
        return Err(Refused::new(ErrorCode::ClusterAuthorizationFailed, "only the cluster's nodes send this request"));
    }

    let starting = || Refused::new(ErrorCode::BrokerNotAvailable, "this node is starting");
    let links = context.core.shared.services.hooks.links.get().ok_or_else(starting)?;
    links.ask(request).await.map_err(|refused| Refused::new(refused.code, refused.message))
}
