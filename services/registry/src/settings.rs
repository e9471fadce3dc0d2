//! The settings of the schema registry. Those of its listener, its topic and a topic's validation are in the model.

use thalweg_model::config::schema::Check::AtLeast;
use thalweg_model::config::schema::DefaultValue::Is;
use thalweg_model::config::schema::Use::Used;
use thalweg_model::config::schema::{ConfigKey, keys};
use thalweg_model::config::tables::Area;
use thalweg_model::config::{Config, InvalidValue, Reader, ServiceSettings};

const KEYS: &[ConfigKey] = keys! {
    "thalweg.registry.memory.bytes": Long = Is("536870912"), AtLeast(1_048_576), Medium, ReadOnly, Used;
        "Memory limit for stored schemas and their settings. At the limit, registrations are refused. Use the same \
         value on all nodes."
};

/// `thalweg.registry.*`
#[derive(Clone, PartialEq, Debug)]
pub struct RegistrySettings {
    pub(crate) memory_bytes: usize,
}

impl ServiceSettings for RegistrySettings {
    const AREA: Area = Area { title: "Schema registry", keys: KEYS };

    fn read(from: &Reader<'_>, _: &Config) -> Result<Self, InvalidValue> {
        Ok(Self { memory_bytes: from.size("thalweg.registry.memory.bytes")? })
    }
}
