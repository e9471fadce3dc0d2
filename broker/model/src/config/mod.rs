//! Configuration: the tables of broker, topic and group settings, and the code that uses them.
//!
//! - [`tables`] defines each key's type, default, range and meaning.
//! - [`Config::load`] reads Kafka's `server.properties`.
//! - [`Config`] and [`TopicConfig`] hold the typed values that the broker reads.
//! - [`ServiceSettings`] are those that a service declares in its own crate. A [`BrokerTable`] hands them to the loader.
//! - [`describe`] and [`alter`] implement DescribeConfigs and (Incremental)AlterConfigs as pure functions.
//! - [`reference`] generates `docs/reference/configuration.md`, and [`manual`] the man page.

pub mod alter;
pub mod audit;
pub mod balance;
pub mod broker;
mod build;
pub mod client_metrics;
pub mod describe;
mod field;
pub mod group;
pub mod layers;
pub mod listeners;
pub mod load;
pub mod loggers;
mod machine;
pub mod manual;
pub mod monitoring;
mod nearest;
mod reader;
pub mod reference;
mod relations;
mod sasl;
pub mod schema;
mod scope;
mod services;
pub mod tables;
pub mod topic;
pub mod transactions;
pub mod value;

pub use broker::{Config, ReplicationFactor};
pub use layers::{BrokerLayers, ConfigSource, Overrides};
pub use listeners::{HostPort, Listener, invalid};
pub use load::{ConfigError, Environment, Ignored, Loaded, Mistake, ShellSyntax, Warning, ignored_dynamic, properties};
pub use machine::Machine;
pub use reader::Reader;
pub(crate) use scope::is_sensitive;
pub use services::{
    DecoderSettings, HttpListener, HttpSettings, PublicUrl, RemoteUse, SchemaRule, SchemaRules, ServiceSettings,
    ServiceTable, ServiceValues, SubjectStrategy,
};
pub use tables::{BrokerTable, TopicConfig};
pub use topic::CompressionType;
pub use transactions::TransactionSettings;
pub use value::InvalidValue;

#[cfg(test)]
mod tests;
