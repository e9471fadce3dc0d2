//! The way by which a connection came: through a listener, or from a service.

use std::borrow::Cow;
use std::sync::Arc;

use thalweg_model::config::Config;
use thalweg_model::metadata::{Broker, Endpoint};
use tokio::sync::OwnedSemaphorePermit;

#[derive(Clone, Debug)]
pub enum Origin {
    /// By its index in `listeners`.
    Listener(usize),
    /// Of this node or another. The service has authenticated the user.
    Service { name: Arc<str>, _place: Arc<OwnedSemaphorePermit> },
}

impl Origin {
    /// `place` counts the connection against the limit for services.
    pub(crate) fn service(name: &str, place: OwnedSemaphorePermit) -> Self {
        Self::Service { name: name.into(), _place: Arc::new(place) }
    }

    pub const fn listener(&self) -> Option<usize> {
        match self {
            Self::Listener(index) => Some(*index),
            Self::Service { .. } => None,
        }
    }

    /// The listener's name, or `service:NAME`.
    pub fn name<'a>(&self, config: &'a Config) -> Cow<'a, str> {
        match self {
            Self::Listener(index) => config.listener_name(*index).into(),
            Self::Service { name, .. } => format!("service:{name}").into(),
        }
    }
}

/// A broker's address for the clients of a listener. A service has none and reaches every broker, so it is told the
/// first address.
pub fn endpoint<'a>(config: &Config, broker: &'a Broker, listener: Option<usize>) -> Option<&'a Endpoint> {
    listener.map_or(broker.endpoints.first(), |index| broker.endpoint(config.listener_name(index)))
}
