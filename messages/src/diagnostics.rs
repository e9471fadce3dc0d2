//! The admin API's messages for log levels, connections and debug bundles. Each concerns only the node that receives it.

use serde::{Deserialize, Serialize};

/// The longest CPU profile.
pub const PROFILE_SECONDS_MAX: u64 = 300;
/// The limit on one core's part of a list of connections.
pub const CONNECTIONS_PER_CORE_MAX: usize = 5000;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DiagnosticsRequest {
    Loggers,
    SetLogLevel {
        logger: String,
        level: String,
        expires_in_ms: Option<u64>,
    },
    /// Restores the startup level of one logger, or of all.
    ResetLogLevel {
        logger: Option<String>,
    },
    Collect(BundlePart),
    Connections,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum BundlePart {
    /// The recent log lines.
    Log,
    /// The state of each replica.
    Raft,
    /// The process, its drives and the kernel.
    Host,
    /// A CPU profile. The response comes after this time.
    Profile { seconds: u64 },
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DiagnosticsReply {
    /// All loggers, after the requested change.
    Loggers(Vec<Logger>),
    Files(Vec<BundleFile>),
    /// Up to [`CONNECTIONS_PER_CORE_MAX`] of each core, and the number of the others.
    Connections {
        listed: Vec<ClientConnection>,
        omitted: usize,
    },
}

/// An open connection of a client.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ClientConnection {
    pub address: String,
    pub listener: String,
    /// `None` until the login is complete.
    pub principal: Option<String>,
    /// The first client id after the login.
    pub client_id: Option<String>,
    /// The library's name and version (KIP-511).
    pub software: String,
    pub core: usize,
    pub age_ms: u64,
    pub idle_ms: u64,
    pub requests_in_flight: usize,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Logger {
    pub name: String,
    /// The effective level, such as `INFO`.
    pub level: String,
    pub source: LevelSource,
    pub expires_in_ms: Option<u64>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LevelSource {
    /// The nearest parent logger.
    Inherited,
    /// `THALWEG_LOG`, or its default.
    Startup,
    /// A request.
    Dynamic,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct BundleFile {
    /// Relative to the node's folder in the bundle.
    pub path: String,
    pub text: String,
}

impl BundleFile {
    pub fn new(path: impl Into<String>, text: String) -> Self {
        Self { path: path.into(), text }
    }
}
