//! The command-line grammar. Each command defines its arguments in its own module.

use clap::error::{ContextKind, ContextValue};
use clap::parser::ValueSource;
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
pub(crate) use thalweg_tools_base::global::{Global, OptionSource, OptionSources};

use crate::commands::access::{acl, quota, role, token, user};
use crate::commands::{
    apply, audit, cert, cluster, completion, config, consume, debug, drive, elect, group, host, kubernetes, link, log,
    manual, node, produce, profile, quarantine, reassign, remote, schema, space, table, top, topic, txn, usage,
};

/// Command-line client for Thalweg and other Kafka-protocol clusters.
#[derive(Debug, Parser)]
#[command(name = "thalweg", version, arg_required_else_help = true, subcommand_required = true)]
#[command(after_help = "To begin:
  thalweg topic create greetings      uses the broker on this host
  thalweg cluster init --help         sets up a cluster with TLS
  thalweg profile create --help       saves the address of another cluster")]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) global: Global,
    #[command(subcommand)]
    pub(crate) command: Command,
}

impl Cli {
    /// Parses the process's arguments, or exits. Also returns the command's words, such as `thalweg topic list`.
    pub(crate) fn read(commit: &str) -> (Self, String) {
        let version: &str = format!("{} ({commit})", env!("CARGO_PKG_VERSION")).leak();
        let grammar = Self::command().version(version);
        let matches = grammar.try_get_matches().unwrap_or_else(|error| without_harmful_tip(error).exit());
        let mut cli = Self::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
        let source = |name| match matches.value_source(name) {
            Some(ValueSource::CommandLine) => OptionSource::Flag,
            Some(ValueSource::EnvVariable) => OptionSource::Environment,
            _ => OptionSource::Default,
        };
        cli.global.sources = OptionSources {
            bootstrap: source("bootstrap"),
            command_config: source("command_config"),
            profile: source("profile"),
        };
        let words = std::iter::successors(Some(("thalweg", &matches)), |(_, matches)| matches.subcommand());
        (cli, words.map(|(word, _)| word).collect::<Vec<_>>().join(" "))
    }
}

/// Commands that destroy something, with their aliases.
const HARMFUL: [&str; 16] = [
    "abort",
    "decommission",
    "delete",
    "delete-offsets",
    "failback",
    "failover",
    "forget",
    "offset-delete",
    "promote",
    "recover",
    "revoke",
    "rm",
    "skip",
    "trim",
    "trim-prefix",
    "unassign",
];

/// A word that clap does not know may mean anything, so its nearest command must be harmless to try.
fn without_harmful_tip(mut error: clap::Error) -> clap::Error {
    let mut similar = match error.remove(ContextKind::SuggestedSubcommand) {
        Some(ContextValue::Strings(names)) => names,
        Some(ContextValue::String(name)) => vec![name],
        _ => Vec::new(),
    };
    similar.retain(|name| !HARMFUL.contains(&name.as_str()));
    if !similar.is_empty() {
        error.insert(ContextKind::SuggestedSubcommand, ContextValue::Strings(similar));
    }
    error
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Topics: create, list, describe, alter, delete, add partitions, trim
    #[command(subcommand)]
    Topic(topic::Command),
    /// Write records to a topic
    Produce(Box<produce::Arguments>),
    /// Read records from topics
    Consume(consume::Arguments),
    /// Schemas: list, show, register, check, compare, delete, export, import
    Schema(schema::Arguments),
    /// Groups: list, describe, lag, reset offsets, skip a record, retry dead letters, delete
    #[command(subcommand)]
    Group(group::Command),
    /// Transactions: list, describe, abort, find hanging ones
    #[command(subcommand)]
    Txn(txn::Command),
    /// Cluster: set up, info, health, members, connections, features, balance, recovery
    #[command(subcommand)]
    Cluster(cluster::Command),
    /// Nodes: decommission, forget, maintenance, controller voters
    #[command(subcommand)]
    Node(node::Command),
    /// Links to other clusters: mirror, promote, fail over, fail back
    #[command(subcommand)]
    Link(link::Command),
    /// The object store for old records and backups: status, check, clusters
    #[command(subcommand)]
    Remote(remote::Command),
    /// Backups in the remote store: create, list, verify, delete
    #[command(subcommand)]
    Backup(remote::backup::Command),
    /// Move replicas between nodes: plan, start, throttle, cancel
    #[command(subcommand)]
    Reassign(reassign::Command),
    /// Data directories: list them and their replicas, move replicas between them
    #[command(subcommand)]
    Drive(drive::Command),
    /// Records that recoveries gave up: list, read, offer to a recovery, delete
    #[command(subcommand)]
    Quarantine(quarantine::Command),
    /// Transfer leadership to the preferred replicas, or to a chosen node
    Elect(elect::Arguments),
    /// Users and their passwords
    #[command(subcommand)]
    User(user::Command),
    /// Access rules: grant, deny, revoke, list
    #[command(subcommand)]
    Acl(acl::Command),
    /// Roles: named sets of access rules for several users
    #[command(subcommand)]
    Role(role::Command),
    /// Rate limits of users, clients and addresses
    #[command(subcommand)]
    Quota(quota::Command),
    /// Topics as Iceberg tables
    #[command(subcommand)]
    Table(table::Command),
    /// Spaces: a team's prefix, with its owner, bounds and budgets
    #[command(subcommand)]
    Space(space::Command),
    /// Bytes written, read and stored by each space and user; unused topics
    Usage(usage::Arguments),
    /// Bring spaces, topics, users, rules, quotas and schemas to what a file says
    Apply(apply::Arguments),
    /// Print the cluster's file for `apply`
    Export(apply::export::Arguments),
    /// Delegation tokens
    #[command(subcommand)]
    Token(token::Command),
    /// TLS certificates: issue, show, check their expiry
    #[command(subcommand)]
    Cert(cert::Command),
    /// Live activity: nodes, requests, topics, groups, clients, drives
    Top(top::Arguments),
    /// Settings of topics, brokers and groups: get, set, compare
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
    /// This machine: check and tune it for a broker
    #[command(subcommand)]
    Host(host::Command),
    /// The steps that the Helm chart runs in its pods
    #[command(subcommand)]
    Kubernetes(kubernetes::Command),
    /// Saved addresses and logins, for several clusters
    #[command(subcommand)]
    Profile(profile::Command),
    /// Write the man pages into a directory
    Manual(manual::Arguments),
    /// Print a completion script for a shell
    Completion(completion::Arguments),
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    #[test]
    fn the_grammar_is_consistent() {
        super::Cli::command().debug_assert();
    }
}
