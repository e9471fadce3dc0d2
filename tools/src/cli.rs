//! The command-line grammar. Each command defines its arguments in its own module.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Parser, Subcommand};

use crate::commands::{audit, cluster, completion, config, consume, debug, group, log, node, produce, top, topic, txn};
use crate::output::Output;

/// Command-line client for Thalweg and other Kafka-protocol clusters.
#[derive(Debug, Parser)]
#[command(name = "thalweg", version, arg_required_else_help = true, subcommand_required = true)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) global: Global,
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// Options that all commands accept.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Global options")]
pub(crate) struct Global {
    /// Bootstrap brokers: HOST:PORT, separated by commas
    #[arg(
        short,
        long,
        global = true,
        value_name = "HOST:PORT",
        env = "THALWEG_BOOTSTRAP",
        default_value = "127.0.0.1:9092"
    )]
    pub(crate) bootstrap: String,
    /// A client properties file with TLS and SASL settings, as for Kafka's tools
    #[arg(long, global = true, value_name = "FILE", env = "THALWEG_COMMAND_CONFIG")]
    pub(crate) command_config: Option<PathBuf>,
    /// Print JSON
    #[arg(long, global = true)]
    pub(crate) json: bool,
    /// Seconds to wait for a broker
    #[arg(long, global = true, value_name = "SECONDS", default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=3600))]
    pub(crate) timeout: u64,
}

impl Global {
    pub(crate) fn timeout(&self) -> Duration {
        Duration::from_secs(self.timeout)
    }

    /// The timeout as Kafka's requests carry it.
    pub(crate) fn timeout_ms(&self) -> i32 {
        i32::try_from(self.timeout().as_millis()).unwrap_or(i32::MAX)
    }

    pub(crate) fn output(&self) -> Output {
        Output { json: self.json }
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Topics: create, list, describe, alter, delete, add partitions
    #[command(subcommand)]
    Topic(topic::Command),
    /// Write records to a topic
    Produce(produce::Arguments),
    /// Read records from a topic
    Consume(consume::Arguments),
    /// Groups: list, describe, lag, reset offsets, delete
    #[command(subcommand)]
    Group(group::Command),
    /// Transactions: list, describe, abort, find hanging ones
    #[command(subcommand)]
    Txn(txn::Command),
    /// Cluster: info, health, members, balance, recovery
    #[command(subcommand)]
    Cluster(cluster::Command),
    /// Nodes: decommission, forget, maintenance, controller voters
    #[command(subcommand)]
    Node(node::Command),
    /// Live activity: nodes, requests, topics, groups, clients, drives
    Top(top::Arguments),
    /// Settings of topics and brokers
    #[command(subcommand)]
    Config(config::Command),
    /// Show the audit log: who changed what, logins and denials
    Audit(audit::Arguments),
    /// Log levels of nodes; data files without a broker
    #[command(subcommand)]
    Log(log::Command),
    /// Collect diagnostics for a bug report
    #[command(subcommand)]
    Debug(debug::Command),
    /// Print a completion script for a shell
    Completion(completion::Arguments),
}
