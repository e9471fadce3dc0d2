//! Finds the topics and partitions that one failure would take out needlessly. Sans-IO.

use std::collections::BTreeMap;

use thalweg_messages::admin::Redundancy;
use thalweg_model::config::Config;
use thalweg_model::metadata::{ClusterImage, Topic};

/// A number of nodes for each rack.
type RackCounts<'a> = BTreeMap<&'a str, usize>;

/// Visits every partition, so it belongs on a worker.
pub fn survey(image: &ClusterImage, config: &Config) -> Redundancy {
    let staying: Vec<i32> = image.staying_nodes().map(|broker| broker.node_id).collect();
    let racks = count_by_rack(image, &staying);

    let mut found = Redundancy::default();
    for topic in image.topics.values() {
        if config.replication_factor_of(&topic.name).among(staying.len()) > 1 && has_unchosen_single_copy(image, topic)
        {
            found.single_copy.push(topic.name.to_string());
        }
        for (index, info) in topic.partitions.iter().enumerate() {
            if racks.len() > 1 && could_spread(&count_by_rack(image, &info.target()), &racks) {
                found.sharing_racks.push(format!("{}-{index}", topic.name));
            }
        }
    }
    found
}

fn has_unchosen_single_copy(image: &ClusterImage, topic: &Topic) -> bool {
    let link = topic.mirror.as_ref().and_then(|mirror| image.links.get(mirror.link.as_str()));
    let is_chosen = topic.is_factor_chosen || link.is_some_and(|link| link.spec.replication_factor.is_some());
    !is_chosen && topic.partitions.iter().any(|info| info.replication_factor() == 1)
}

fn count_by_rack<'a>(image: &'a ClusterImage, nodes: &[i32]) -> RackCounts<'a> {
    let mut counts = RackCounts::new();
    for rack in nodes.iter().filter_map(|node| image.brokers.get(node)?.rack.as_deref()) {
        *counts.entry(rack).or_default() += 1;
    }
    counts
}

/// Whether a move from the partition's fullest rack to a further node of another would make its racks more even.
fn could_spread(replicas: &RackCounts<'_>, nodes: &RackCounts<'_>) -> bool {
    let most = replicas.values().copied().max().unwrap_or(0);
    nodes.iter().any(|(rack, nodes_there)| {
        let replicas_there = replicas.get(rack).copied().unwrap_or(0);
        replicas_there + 1 < most && replicas_there < *nodes_there
    })
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use thalweg_model::metadata::Command;

    use super::*;
    use crate::balance::growth::tests::{config, create, move_by_hand};
    use crate::test_images::cluster;

    #[test]
    fn a_single_copy_is_named_unless_it_was_chosen_or_is_the_default() {
        for (nodes, settings, named) in
            [(3, "", vec!["early"]), (2, "", Vec::new()), (3, "default.replication.factor=1", Vec::new())]
        {
            let mut image = cluster(&vec!["a"; nodes]);
            create(&mut image, "early", vec![vec![1]]);
            create(&mut image, "double", vec![vec![1, 2]]);
            let id = create(&mut image, "scratch", vec![vec![1]]);
            image.apply(Command::ChooseFactor { id }).unwrap();

            assert_eq!(survey(&image, &config(settings)).single_copy, named);
        }
    }

    #[test]
    fn a_reassignment_chooses_a_single_copy_only_by_lowering_the_factor() {
        let mut image = cluster(&["a"; 3]);
        for (name, replicas) in [("moved", vec![1]), ("lowered", vec![1, 2, 3])] {
            let id = create(&mut image, name, vec![replicas]);
            move_by_hand(&mut image, id, vec![2]);
        }
        assert_eq!(survey(&image, &config("")).single_copy, ["moved"]);
    }

    #[test]
    fn a_shared_rack_is_named_only_if_another_could_take_a_replica() {
        let mut image = cluster(&["a", "a", "a", "b"]);
        create(&mut image, "t", vec![vec![1, 2, 4], vec![1, 2, 3], vec![1, 2], vec![1, 4], vec![1, 2, 3, 4]]);
        assert_eq!(survey(&image, &config("")).sharing_racks, ["t-1", "t-2"]);
    }
}
