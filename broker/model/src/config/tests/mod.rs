#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

mod altering;
mod describing;
mod environment;
mod groups;
mod ignored;
mod kafka_tables;
mod loading;
mod peer_port;
mod property_syntax;
mod sizes;
mod topics;

use std::sync::Arc;

use thalweg_resources::{Allowance, Resources};

use super::{BrokerLayers, Config, ConfigError, Loaded, Machine, Overrides};

fn machine() -> Machine {
    machine_with(4, 32 << 30)
}

fn machine_with(cpus: usize, memory_bytes: usize) -> Machine {
    let [cpus, memory_bytes] = [cpus, memory_bytes].map(|amount| Allowance { amount, set_by: "host" });
    let (resources, host_name) = (Resources { cpus, memory_bytes }, "tide.example".to_owned());
    Machine { resources, host_name, wal_writes_in_flight: None, open_files: None }
}

/// Reads `text` as `server.properties`.
fn load(text: &str) -> Result<Loaded, ConfigError> {
    Config::from_text("server.properties", text, &[], machine())
}

fn config(text: &str) -> Config {
    load(text).unwrap().config
}

/// `key=value` between spaces.
fn overrides(text: &str) -> Overrides {
    let pair = |pair: &str| pair.split_once('=').map(|(key, value)| (key.to_owned(), value.to_owned())).unwrap();
    text.split_whitespace().map(pair).collect()
}

fn layers(fixed: &str, dynamic_default: &str, dynamic_broker: &str) -> BrokerLayers {
    BrokerLayers {
        fixed: Arc::new(overrides(fixed)),
        dynamic_default: Arc::new(overrides(dynamic_default)),
        dynamic_broker: Arc::new(overrides(dynamic_broker)),
        ..BrokerLayers::default()
    }
}
