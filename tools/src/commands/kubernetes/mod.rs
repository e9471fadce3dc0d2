//! `thalweg kubernetes`: the steps that the Helm chart runs in its pods. The image has no shell (ADR 0045).

mod api;
mod install;
mod patience;
mod prepare;
mod roll;
mod shrink;

use clap::{Args, Subcommand};

use crate::cli::Global;
use crate::failure::Failure;

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Write a pod's settings files from templates
    Prepare(prepare::Arguments),
    /// Before an upgrade: decommission the nodes that it removes
    Shrink(Release),
    /// After an upgrade: forget the removed nodes, and restart the outdated pods one at a time
    Roll(Release),
    /// Copy a seccomp profile to the host, and wait for SIGTERM
    InstallProfile(install::Arguments),
}

#[derive(Debug, Args)]
pub(crate) struct Release {
    /// The name of the StatefulSet, in this pod's namespace
    stateful_set: String,
    /// The number of nodes after the upgrade
    #[arg(long, value_parser = clap::value_parser!(i32).range(1..))]
    replicas: i32,
    /// Seconds to wait for each step
    #[arg(long, value_name = "SECONDS", default_value_t = 1800)]
    patience: u64,
}

impl Release {
    /// A node's id is its pod's ordinal.
    fn pod_name(&self, node: i32) -> String {
        format!("{}-{node}", self.stateful_set)
    }
}

pub(crate) fn run(global: &Global, command: &Command) -> Result<(), Failure> {
    match command {
        Command::Prepare(arguments) => prepare::run(global, arguments),
        Command::Shrink(release) => shrink::run(global, release),
        Command::Roll(release) => roll::run(global, release),
        Command::InstallProfile(arguments) => install::run(arguments),
    }
}
