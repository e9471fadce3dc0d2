//! The server's side of services (ADR 0037).

mod host;
pub(crate) mod jobs;
mod login;

use std::sync::Arc;

use thalweg_service::Broker;

use crate::cores::Shared;

/// The handle through which a service reaches this node.
pub fn broker(shared: &Arc<Shared>) -> Broker {
    Broker::new(Arc::clone(shared) as _, shared.services.requests.clone(), Arc::clone(&shared.services.jobs))
}
