//! UnregisterController (KIP-1312)
//!
//! Behaviour: equivalent to UnregisterBroker, because every node is both controller and broker under one registration.

use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::{UnregisterControllerRequest, UnregisterControllerResponse};
use thalweg_protocol::{StrBytes, VersionRange};

use super::k64_unregister_broker::unregister;
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 0 };

pub(crate) async fn handle(context: Context, request: UnregisterControllerRequest) -> UnregisterControllerResponse {
    let unregistered = unregister(&context, "Controller", ErrorCode::ControllerIdNotRegistered, request.controller_id);
    match unregistered.await {
        Ok(()) => UnregisterControllerResponse::default().with_error_message(None),
        Err(refused) => UnregisterControllerResponse::default()
            .with_error_code(refused.code.code())
            .with_error_message(Some(StrBytes::from_string(refused.message))),
    }
}
