//! The flags and defaults with which all commands use `thalweg-client`.

use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use bytes::Bytes;
use thalweg_client::metadata::address;
use thalweg_client::security::{Properties, Security};
use thalweg_client::{Connection, Connector, check};
use thalweg_protocol::messages::{ApiKey, MetadataResponse};
use thalweg_protocol::{Request, StrBytes};

const CLIENT_ID: &str = "thalweg-bench";
const METADATA_VERSIONS: RangeInclusive<i16> = 4..=9;
const PRODUCE_VERSIONS: RangeInclusive<i16> = 3..=9;

/// The broker and topic that a command uses.
#[derive(clap::Args, Clone, Debug)]
pub(crate) struct Target {
    /// host:port of a broker
    #[arg(long)]
    pub(crate) bootstrap: String,
    #[arg(long)]
    pub(crate) topic: String,
    #[command(flatten)]
    pub(crate) access: Access,
}

/// The security settings of all connections. The default is plain TCP.
#[derive(clap::Args, Clone, PartialEq, Debug, Default)]
pub struct Access {
    /// A client properties file with TLS and SASL settings, as for `thalweg`
    #[arg(long, value_name = "FILE", value_parser = load)]
    command_config: Option<ConfigFile>,
}

#[derive(Clone, Debug)]
struct ConfigFile {
    path: PathBuf,
    security: Security,
}

impl PartialEq for ConfigFile {
    fn eq(&self, other: &Self) -> bool {
        self.path == other.path
    }
}

fn load(path: &str) -> thalweg_client::Result<ConfigFile> {
    let security = Security::read(&Properties::load(Path::new(path))?)?;
    for unused in security.unused() {
        eprintln!("thalweg-bench: warning: {path}: {unused}");
    }
    Ok(ConfigFile { path: path.into(), security })
}

impl Access {
    /// Connects to `host:port`. `timeout` also limits every later read and write.
    pub fn open(&self, peer: &str, timeout: Duration) -> Result<Connection> {
        Ok(self.connector().open(peer, timeout)?)
    }

    pub(crate) fn connector(&self) -> Connector {
        Connector::new(CLIENT_ID, self.command_config.as_ref().map(|file| file.security.clone()).unwrap_or_default())
    }
}

/// A request with its size and header, ready to send.
pub(crate) fn frame<Q: Request>(request: &Q, version: i16, correlation_id: i32) -> Result<Bytes> {
    Ok(thalweg_client::frame::encode(request, version, correlation_id, &StrBytes::from_static_str(CLIENT_ID))?)
}

/// The version for Produce requests that name their topics and have no transaction.
pub fn produce_version(connection: &mut Connection) -> Result<i16> {
    Ok(connection.versions()?.pick(ApiKey::Produce, PRODUCE_VERSIONS)?)
}

/// Fetches the brokers, and the topic if one is named.
pub fn metadata(connection: &mut Connection, topic: Option<&str>) -> Result<MetadataResponse> {
    Ok(connection.call_within(&thalweg_client::metadata::request(Some(topic.as_slice())), METADATA_VERSIONS)?)
}

/// The topic's partition count and its leader's `host:port`. Fails unless one broker leads all partitions.
pub fn single_leader(answer: &MetadataResponse) -> Result<(i32, String)> {
    let topic = answer.topics.first().context("the broker's response omits the topic")?;
    check("the topic", topic.error_code)?;
    let leader = topic.partitions.first().context("the topic has no partitions")?.leader_id;
    if topic.partitions.iter().any(|partition| partition.leader_id != leader || partition.error_code != 0) {
        bail!("the partitions must all have the same leader: this command measures a single connection");
    }
    let broker = answer.brokers.iter().find(|broker| broker.node_id == leader).context("the leader is not known")?;
    Ok((i32::try_from(topic.partitions.len())?, address(broker)))
}
