//! The table of a broker's keys: the model's own rows, and those of the services.

use super::{Area, BROKER_AREAS, broker_key};
use crate::config::ServiceTable;
use crate::config::schema::ConfigKey;

/// All keys of `server.properties`. The default has no services.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct BrokerTable {
    pub(in crate::config) services: &'static [ServiceTable],
}

impl BrokerTable {
    pub const fn with(services: &'static [ServiceTable]) -> Self {
        Self { services }
    }

    /// The model's areas, and then those of the services.
    pub fn areas(self) -> impl Iterator<Item = &'static Area> {
        BROKER_AREAS.iter().chain(self.service_areas())
    }

    pub fn keys(self) -> impl Iterator<Item = &'static ConfigKey> {
        self.areas().flat_map(|area| area.keys)
    }

    pub fn key(self, name: &str) -> Option<&'static ConfigKey> {
        broker_key(name).or_else(|| self.service_areas().flat_map(|area| area.keys).find(|key| key.name == name))
    }

    fn service_areas(self) -> impl Iterator<Item = &'static Area> {
        self.services.iter().map(|service| &service.area)
    }
}
