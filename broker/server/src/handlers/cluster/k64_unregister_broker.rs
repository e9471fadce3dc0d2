//! UnregisterBroker (KIP-631)
//!
//! Behaviour: removes a broker that is down and has no replicas from the metadata and from the controller's Raft group.
//! The request is rejected for a running broker, which Kafka would fence permanently. It is also rejected until the
//! broker's replicas have been reassigned.

use thalweg_cluster::controller::propose;
use thalweg_cluster::membership::voters::ask_to_place;
use thalweg_cluster::requests::members::{Placing, Standing};
use thalweg_model::metadata::Command;
use thalweg_model::security::acl::Operation;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::{UnregisterBrokerRequest, UnregisterBrokerResponse};
use thalweg_protocol::{NodeId, StrBytes, VersionRange};

use crate::refused::Refused;
use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 0 };

pub(crate) async fn handle(context: Context, request: UnregisterBrokerRequest) -> UnregisterBrokerResponse {
    match unregister(&context, "Broker", ErrorCode::BrokerIdNotRegistered, request.broker_id.0).await {
        Ok(()) => UnregisterBrokerResponse::default(),
        Err(refused) => UnregisterBrokerResponse::default()
            .with_error_code(refused.code.code())
            .with_error_message(Some(StrBytes::from_string(refused.message))),
    }
}

/// `kind` is the API's word for the node, used in error messages.
pub(super) async fn unregister(context: &Context, kind: &str, unknown: ErrorCode, id: i32) -> Result<(), Refused> {
    context.check_cluster(Operation::Alter)?;
    let core = &context.core;
    let image = core.image();
    if !image.brokers.contains_key(&id) {
        let message = format!("{kind} ID {id} is not currently registered");
        return Err(Refused::new(unknown, message));
    }
    let invalid = |message: String| Err(Refused::new(ErrorCode::InvalidRequest, message));
    if core.is_up(NodeId(id)) {
        return invalid(format!("{kind} ID {id} is running: stop it before you unregister it"));
    }
    let hosted = image.replica_count(id);
    if hosted > 0 {
        return invalid(format!("{kind} ID {id} still has {hosted} replicas: move them elsewhere first"));
    }
    let placing = Placing { node: id, directory: None, standing: Standing::Out };
    match ask_to_place(core, placing).await {
        ErrorCode::None => {}
        code => {
            let message = format!("{kind} ID {id} cannot leave the controller's group ({})", code.name());
            return Err(Refused::new(code, message));
        }
    }
    propose::change(core, Command::UnregisterBroker { node_id: id }).await?;
    Ok(())
}
