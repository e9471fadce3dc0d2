//! The real placement and the planner, on 60 nodes of 64 cores with 500 000 partitions.

#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

use std::time::Instant;

use super::*;
use crate::balance::placement::tests::large_cluster;

/// The default spread. Large steps keep the number of plans low.
const AIMS: Aims = Aims { replicas: true, leaders: true, spread: 0.2, moves_max: 5000, leader_moves_max: 5000 };
const STEPS_MAX: usize = 50;

fn host(rack: Option<String>) -> Host {
    Host { rack, is_up: true, cores: 64, ..Host::default() }
}

fn placed_cluster() -> Situation {
    let image = large_cluster(500_000);
    let mut partitions = Vec::new();
    for (topic, info) in image.topics.values().enumerate() {
        for info in &info.partitions {
            partitions.push(Placed { group: info.group, topic, replicas: info.target(), work: 1, ..Placed::default() });
        }
    }
    partitions.sort_by_key(|placed| placed.group);
    Situation { nodes: image.brokers.iter().map(|(id, broker)| (*id, host(broker.rack.clone()))).collect(), partitions }
}

/// Returns the number of replicas that have moved.
fn settle(situation: &mut Situation) -> usize {
    let mut moved = 0;
    for _ in 0..STEPS_MAX {
        let began = Instant::now();
        let moves = plan(situation.clone(), AIMS);
        println!("{} moves in {:.1?}", moves.len(), began.elapsed());
        if moves.is_empty() {
            assert_even(situation);
            return moved;
        }

        for one in moves {
            moved += usize::from(one.reason != MoveReason::Leader);
            let at = situation.partitions.binary_search_by_key(&one.group, |placed| placed.group).unwrap();
            situation.partitions[at].replicas = one.replicas;
        }
    }
    panic!("the plans do not end");
}

fn assert_even(situation: &Situation) {
    let nodes = situation.nodes.values().filter(|host| host.is_up).count();
    for (role, first, cores) in [("replicas", 3, 1), ("replicas", 3, 64), ("leaders", 1, 1), ("leaders", 1, 64)] {
        let mut counts = BTreeMap::<_, usize>::new();
        for placed in &situation.partitions {
            for node in &placed.replicas[..first] {
                *counts.entry((node, placed.group.0 as usize % cores)).or_default() += 1;
            }
        }

        let percent = 100 * counts.values().max().unwrap() * nodes * cores / counts.values().sum::<usize>();
        println!("the fullest of {} has {percent} % of its share of {role}", nodes * cores);
        assert!(percent <= 115);
    }
}

#[test]
#[ignore = "long form: .ci/full slow"]
fn no_node_or_core_of_sixty_large_hosts_has_15_percent_above_its_share() {
    let mut situation = placed_cluster();
    let share = 3 * situation.partitions.len() / situation.nodes.len();
    assert_eq!(settle(&mut situation), 0);

    let mut grown = situation.clone();
    grown.nodes.insert(61, host(Some("a".to_owned())));
    let moved = settle(&mut grown);
    assert!((share * 3 / 4..share).contains(&moved), "{moved}");

    situation.nodes.insert(1, Host { is_up: false, is_gone: true, ..situation.nodes[&1].clone() });
    let moved = settle(&mut situation);
    assert!(situation.partitions.iter().all(|placed| !placed.replicas.contains(&1)));
    assert!(moved < share * 11 / 10, "{moved}");
}
