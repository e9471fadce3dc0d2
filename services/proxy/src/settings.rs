//! The settings of the HTTP proxy. Those of its listener are in the model.

use std::time::Duration;

use thalweg_model::config::schema::Check::{AtLeast, Between};
use thalweg_model::config::schema::DefaultValue::Is;
use thalweg_model::config::schema::Use::Used;
use thalweg_model::config::schema::{ConfigKey, keys};
use thalweg_model::config::tables::Area;
use thalweg_model::config::{Config, InvalidValue, Reader, ServiceSettings};

const KEYS: &[ConfigKey] = keys! {
    "thalweg.proxy.memory.bytes": Long = Is("268435456"), Between(134_217_728, 17_179_869_184), Medium, ReadOnly, Used;
        "Memory budget of the proxy. Requests, responses, unwritten records and fetched records each get a quarter."
    "thalweg.proxy.consumers.max": Long = Is("1000"), AtLeast(0), Medium, ReadOnly, Used;
        "Maximum number of consumer instances and event streams on this node."
    "thalweg.proxy.instance.timeout.ms": Long = Is("300000"), AtLeast(1000), Medium, ReadOnly, Used;
        "Time without a request after which a consumer instance ends."
};

/// `thalweg.proxy.*`
#[derive(Clone, PartialEq, Debug)]
pub struct ProxySettings {
    pub(crate) memory_bytes: usize,
    pub(crate) consumers_max: usize,
    pub(crate) instance_timeout: Duration,
}

impl ServiceSettings for ProxySettings {
    const AREA: Area = Area { title: "HTTP proxy", keys: KEYS };

    fn read(from: &Reader<'_>, _: &Config) -> Result<Self, InvalidValue> {
        Ok(Self {
            memory_bytes: from.size("thalweg.proxy.memory.bytes")?,
            consumers_max: from.size("thalweg.proxy.consumers.max")?,
            instance_timeout: from.millis("thalweg.proxy.instance.timeout.ms")?,
        })
    }
}
