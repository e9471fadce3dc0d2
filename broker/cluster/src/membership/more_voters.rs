//! Raises the controller's voters to three once the cluster has the nodes for them.

use std::time::Duration;

use thalweg_messages::admin::NodeState;
use thalweg_model::limits::FAULT_TOLERANT_COPIES;
use thalweg_model::metadata::{Broker, ClusterImage, ClusterLevel};
use thalweg_protocol::NodeId;
use thalweg_raft::node_id;
use thalweg_reactor::sleep;

use crate::controller::{ClusterHost, GROUP};
use crate::leadership::elections;
use crate::membership::owed_votes::give_vote;

const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// Runs on the first core, and acts while this node leads the controller's group.
pub async fn run_more_voters(host: impl ClusterHost) {
    loop {
        sleep(LOOK_INTERVAL).await;
        // Two voters need each other, so the third follows at once.
        while promote_one(&host).await {}
    }
}

async fn promote_one(host: &impl ClusterHost) -> bool {
    let Some(controller) = host.metadata_controller() else { return false };
    if !host.replicas().serves(GROUP) {
        return false;
    }

    let members = host.replicas().raft.borrow().membership(GROUP).unwrap_or_default();
    let voters: Vec<NodeId> = members.voters.into_iter().filter_map(node_id).collect();
    let is_ready = |node| host.is_node_up(node) && elections::keeps_up(host, GROUP, node);
    let Some(node) = next_voter(&controller.image(), &voters, is_ready) else { return false };
    give_vote(host, node.0).await
}

/// The observer to promote, preferably from a rack without a voter. There is none unless three voters are within reach.
fn next_voter(image: &ClusterImage, voters: &[NodeId], is_ready: impl Fn(NodeId) -> bool) -> Option<NodeId> {
    // An earlier level cannot record an operator's choice.
    if image.level < ClusterLevel::SAFEGUARDS || image.are_voters_chosen {
        return None;
    }

    let votes = |broker: &Broker| voters.contains(&NodeId(broker.node_id));
    let observers = || image.brokers.values().filter(|broker| !votes(broker));
    let seats = voters.len() + observers().filter(|broker| broker.is_owed_vote).count();
    let candidates: Vec<_> = observers()
        .filter(|broker| broker.state == NodeState::Active && !broker.is_owed_vote && !broker.is_full)
        .filter(|broker| is_ready(NodeId(broker.node_id)))
        .collect();
    if seats >= FAULT_TOLERANT_COPIES || seats + candidates.len() < FAULT_TOLERANT_COPIES {
        return None;
    }

    let voters_in_rack = |candidate: &Broker| {
        image.brokers.values().filter(|broker| votes(broker) && broker.rack == candidate.rack).count()
    };
    let best = candidates.into_iter().min_by_key(|candidate| voters_in_rack(candidate))?;
    Some(NodeId(best.node_id))
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use thalweg_model::metadata::Command;

    use super::*;
    use crate::test_images::cluster;

    fn next(image: &ClusterImage, voters: &[i32], down: &[i32]) -> Option<i32> {
        let voters: Vec<NodeId> = voters.iter().copied().map(NodeId).collect();
        next_voter(image, &voters, |node| !down.contains(&node.0)).map(|node| node.0)
    }

    #[test]
    fn voters_go_from_one_to_three_across_racks() {
        assert_eq!(next(&cluster(&["a", "b"]), &[1], &[]), None);

        let image = cluster(&["a", "a", "b", "c"]);
        assert_eq!(next(&image, &[1], &[2, 3]), None);
        assert_eq!(next(&image, &[1], &[]), Some(3));
        assert_eq!(next(&image, &[1, 3], &[]), Some(4));
        assert_eq!(next(&image, &[1, 3, 4], &[]), None);
    }

    #[test]
    fn an_owed_vote_and_an_operators_choice_are_respected() {
        for command in [Command::OweVote { node_id: 3, is_owed: true }, Command::ChooseVoters { are_chosen: true }] {
            let mut image = cluster(&["a"; 4]);
            image.apply(command).unwrap();

            let mut restored = ClusterImage::default();
            image.records().for_each(|record| restored.restore(record));
            assert_eq!(next(&restored, &[1, 2], &[]), None);
        }
    }
}
