//! `thalweg cluster …`

mod balance;
mod connections;
mod features;
pub(super) mod health;
mod info;
mod init;
mod join_info;
mod local;
pub(super) mod members;
mod recover;
mod recover_losses;
mod recover_metadata;

use clap::Subcommand;

use crate::cli::Global;
use crate::failure::Failure;
use crate::repeat::Repeat;

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Write the settings and certificates for a cluster with TLS, logins and ACLs
    Init(init::Arguments),
    /// Show the cluster's id, brokers and partition counts
    Info(info::Arguments),
    /// Spread replicas and leaders evenly over the nodes
    Balance(balance::Arguments),
    /// Report down nodes, leaderless partitions and under-replicated partitions
    Health(Repeat),
    /// Show each node's state and its role in the controller
    Members,
    /// Show or recover partitions, or the cluster's metadata, after a lost majority
    Recover(recover::Arguments),
    /// Fill this empty cluster from a lost one's cut or backup in the remote store
    Restore(super::remote::restore::From),
    /// Print the settings that a new node needs to join
    JoinInfo,
    /// List the open connections of clients
    Connections(connections::Arguments),
    /// Show or change the levels of features, such as transaction.version
    Features(features::Arguments),
    /// Run three nodes on this machine, to try failures
    Local(local::Arguments),
}

pub(crate) fn run(global: &Global, command: &Command) -> Result<(), Failure> {
    match command {
        Command::Info(arguments) => info::run(global, arguments),
        Command::Balance(arguments) => balance::run(global, arguments),
        Command::Health(repeat) => health::run(global, *repeat),
        Command::Init(arguments) => init::run(global, arguments),
        Command::Members => members::run(global),
        Command::Recover(arguments) => recover::run(global, arguments),
        Command::Connections(arguments) => connections::run(global, arguments),
        Command::Features(arguments) => features::run(global, arguments),
        Command::Local(arguments) => local::run(global, arguments),
        Command::Restore(from) => super::remote::restore::cluster(global, from),
        Command::JoinInfo => join_info::run(global),
    }
}
