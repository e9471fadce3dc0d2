//! The table of all settings of `thalwegd`.

#[cfg(test)]
mod tests;

use thalweg_console::ConsoleSettings;
use thalweg_model::config::{BrokerTable, ServiceTable};
use thalweg_proxy::ProxySettings;
use thalweg_registry::RegistrySettings;
use thalweg_remote::RemoteSettings;
use thalweg_tables::TablesSettings;

const SERVICE_TABLES: &[ServiceTable] = &[
    ServiceTable::of::<RegistrySettings>(),
    ServiceTable::of::<RemoteSettings>(),
    ServiceTable::of::<ConsoleSettings>(),
    ServiceTable::of::<ProxySettings>(),
    ServiceTable::of::<TablesSettings>(),
];

/// The model's keys, and those that the services declare.
pub(crate) const TABLE: BrokerTable = BrokerTable::with(SERVICE_TABLES);
