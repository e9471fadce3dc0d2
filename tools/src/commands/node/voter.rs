//! `thalweg node voter`: adds and removes controller voters (KIP-853).

use clap::Args;
use serde::Serialize;
use thalweg_admin::voters::{add, quorum, remove, voter};
use thalweg_protocol::messages::describe_quorum_response::{PartitionData, ReplicaState};

use super::Switch;
use crate::cli::Global;
use crate::cluster::{Cluster, wait};
use crate::failure::Failure;
use crate::output::commas;

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The node's id
    id: i32,
    /// Turn voting on or off; omit it to show the current state
    switch: Option<Switch>,
}

#[derive(Serialize)]
struct Standing {
    node: i32,
    votes: bool,
    /// All voters.
    voters: Vec<i32>,
}

pub(crate) fn run(global: &Global, arguments: &Arguments) -> Result<(), Failure> {
    let mut cluster = Cluster::connect(global)?;
    let node = arguments.id;
    cluster.state_of(node)?;
    let before = wait(quorum(cluster.brokers()))?;
    match (arguments.switch, voter(&before, node)) {
        (Some(Switch::On), None) => wait(add(cluster.brokers(), observer(&before, node)?))?,
        (Some(Switch::Off), Some(voter)) => wait(remove(cluster.brokers(), voter))?,
        _ => {}
    }
    let voters = voters(&wait(quorum(cluster.brokers()))?);
    global.output().emit(&Standing { node, votes: voters.contains(&node), voters }, text_of)
}

fn voters(quorum: &PartitionData) -> Vec<i32> {
    let mut voters: Vec<i32> = quorum.current_voters.iter().map(|voter| voter.replica_id.0).collect();
    voters.sort();
    voters
}

fn observer(quorum: &PartitionData, node: i32) -> Result<&ReplicaState, Failure> {
    quorum.observers.iter().find(|observer| observer.replica_id.0 == node).ok_or_else(|| {
        Failure::new(format!("node {node} does not replicate the cluster's metadata yet")).hint("try again in a moment")
    })
}

fn text_of(standing: &Standing) -> String {
    let Standing { node, votes, voters } = standing;
    let which = if *votes { "a" } else { "no" };
    format!("node {node} is {which} voter; the voters are {}\n", commas(voters))
}
