//! The controller's voters (KIP-853). They change one at a time, and only while a majority of the resulting ones is up.

use thalweg_client::{Brokers, To, check};
use thalweg_messages::admin::NodeState;
use thalweg_protocol::messages::describe_quorum_response::{PartitionData, ReplicaState};
use thalweg_protocol::messages::{AddRaftVoterRequest, RemoveRaftVoterRequest};

use crate::{Error, Result, nodes};

pub async fn quorum(brokers: &mut impl Brokers) -> Result<PartitionData> {
    nodes::quorum(brokers).await?.ok_or(Error::NoQuorum)
}

pub fn voter(quorum: &PartitionData, node: i32) -> Option<&ReplicaState> {
    quorum.current_voters.iter().find(|voter| voter.replica_id.0 == node)
}

pub fn ids(quorum: &PartitionData) -> Vec<i32> {
    quorum.current_voters.iter().map(|voter| voter.replica_id.0).collect()
}

pub async fn add(brokers: &mut impl Brokers, node: &ReplicaState) -> Result<()> {
    let request = AddRaftVoterRequest::default()
        .with_cluster_id(None)
        .with_voter_id(node.replica_id.0)
        .with_voter_directory_id(node.replica_directory_id);
    let code = brokers.call(To::Any, &request).await?.error_code;
    check(&format!("cannot add node {} to the voters", node.replica_id.0), code).map_err(Error::VotersUnchanged)
}

pub async fn remove(brokers: &mut impl Brokers, node: &ReplicaState) -> Result<()> {
    let request = RemoveRaftVoterRequest::default()
        .with_cluster_id(None)
        .with_voter_id(node.replica_id.0)
        .with_voter_directory_id(node.replica_directory_id);
    let code = brokers.call(To::Any, &request).await?.error_code;
    check(&format!("cannot remove node {} from the voters", node.replica_id.0), code).map_err(Error::VotersUnchanged)
}

/// Removes a leaving node's vote, and returns its successor. There is none if the number of voters is even, as after an
/// interrupted run: an even number tolerates no more failures than one less.
pub async fn hand_over(brokers: &mut impl Brokers, node: i32) -> Result<Option<i32>> {
    let quorum = quorum(brokers).await?;
    let Some(leaving) = voter(&quorum, node) else { return Ok(None) };
    let successor = if quorum.current_voters.len() % 2 == 1 { successor(brokers, &quorum, node).await? } else { None };
    if let Some(successor) = successor {
        add(brokers, successor).await?;
    }
    remove(brokers, leaving).await?;
    Ok(successor.map(|successor| successor.replica_id.0))
}

/// A running, active node, preferably in a rack without a voter.
async fn successor<'a>(
    brokers: &mut impl Brokers,
    quorum: &'a PartitionData,
    leaving: i32,
) -> Result<Option<&'a ReplicaState>> {
    let (states, (_, all)) = (nodes::states(brokers).await?, nodes::all(brokers).await?);
    let broker = |of: &ReplicaState| all.iter().find(|broker| broker.broker_id == of.replica_id);
    let rack = |of: &ReplicaState| broker(of).and_then(|broker| broker.rack.as_ref());
    let staying = quorum.current_voters.iter().filter(|voter| voter.replica_id.0 != leaving);
    let racks: Vec<_> = staying.filter_map(rack).collect();
    let could = quorum.observers.iter().filter(|observer| {
        broker(observer).is_some_and(|broker| !broker.is_fenced)
            && states.get(&observer.replica_id.0) == Some(&NodeState::Active)
    });
    Ok(could.min_by_key(|observer| (rack(observer).is_some_and(|rack| racks.contains(&rack)), observer.replica_id)))
}
