//! The broker process. See `ARCHITECTURE.md` for the map.

pub mod admin;
pub mod audit;
pub mod cluster;
pub mod controller;
pub mod coordination;
pub mod cores;
pub mod debug;
pub mod dispatch;
pub mod drives;
pub mod errors;
pub mod handlers;
mod http_client;
pub mod logging;
pub mod metrics;
pub mod net;
pub mod partition;
pub mod peer;
pub mod preflight;
pub mod probe;
pub mod quota;
pub mod replicas;
pub mod security;
pub mod settings;
pub mod shards;
pub mod telemetry;
pub mod timeline;
mod traces;
