//! The table of all settings of `thalwegd`.

#[cfg(test)]
mod tests;

use thalweg_model::config::{BrokerTable, ServiceTable};

const SERVICE_TABLES: &[ServiceTable] = &[];

/// The model's keys, and those that the services declare.
pub(crate) const TABLE: BrokerTable = BrokerTable::with(SERVICE_TABLES);
