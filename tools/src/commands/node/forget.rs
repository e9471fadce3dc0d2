//! `thalweg node forget`: removes a node permanently with Kafka's UnregisterBroker.

use clap::Args;
use serde::Serialize;
use thalweg_admin::nodes;

use crate::cli::Global;
use crate::cluster::{Cluster, wait};
use crate::failure::Failure;
use crate::progress;

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The node's id
    id: i32,
}

#[derive(Serialize)]
struct Forgotten {
    node: i32,
}

pub(crate) fn run(global: &Global, arguments: &Arguments) -> Result<(), Failure> {
    let node = arguments.id;
    unregister(&mut Cluster::connect(global)?, node)?;
    progress::note("note: its audit events are now only in its own files, and in the audit topic if that is on");
    global.output().emit(&Forgotten { node }, |done| format!("node {} is no longer in the cluster\n", done.node))
}

pub(crate) fn unregister(cluster: &mut Cluster, node: i32) -> Result<(), Failure> {
    wait(nodes::forget(cluster.brokers(), node))
}
