//! Example plans for small clusters, and properties of all plans.

#![expect(clippy::indexing_slicing, reason = "tests")]

use std::collections::BTreeSet;

use proptest::prelude::*;

use super::*;

const GIB: u64 = 1024 * 1024 * 1024;
const AIMS: Aims =
    Aims { replicas: true, leaders: true, spread: 0.2, moves_max: 10, leader_moves_max: 10, tidying_moves_max: 10 };

fn host(rack: &str) -> Host {
    let rack = (!rack.is_empty()).then(|| rack.to_owned());
    Host { rack, is_up: true, capacity_bytes: 1000 * GIB, free_bytes: 900 * GIB, ..Host::default() }
}

fn hosts(racks: &[&str]) -> BTreeMap<i32, Host> {
    (1..).zip(racks).map(|(node, rack)| (node, host(rack))).collect()
}

fn placed(group: u64, replicas: &[i32]) -> Placed {
    Placed { group: GroupId(group), topic: group as usize, replicas: replicas.to_vec(), work: 1, ..Placed::default() }
}

/// `group: from>to reason`, in order.
fn short(moves: &[Move]) -> Vec<String> {
    moves.iter().map(|one| format!("{}: {}>{} {:?}", one.group, one.from, one.to, one.reason)).collect()
}

/// As if the moves were done.
fn arrive(situation: &mut Situation, moves: &[Move]) {
    let mut targets: BTreeMap<_, _> = moves.iter().map(|one| (one.group, &one.replicas)).collect();
    for placed in &mut situation.partitions {
        if let Some(replicas) = targets.remove(&placed.group) {
            placed.replicas.clone_from(replicas);
        }
    }
    assert!(targets.is_empty(), "{targets:?}");
}

/// Plans and carries out until there is nothing left to do; all moves.
pub(super) fn settle(situation: &mut Situation, aims: Aims) -> Vec<Move> {
    let mut all = Vec::new();
    for _ in 0..1000 {
        let moves = plan(situation.clone(), aims);
        if moves.is_empty() {
            return all;
        }
        arrive(situation, &moves);
        all.extend(moves);
    }
    panic!("it does not come to an end: {:?}", short(&all[all.len() - 20..]));
}

fn hosted(situation: &Situation, node: i32) -> usize {
    situation.partitions.iter().filter(|placed| placed.replicas.contains(&node)).count()
}

fn led(situation: &Situation, node: i32) -> u64 {
    let led = situation.partitions.iter().filter(|placed| placed.replicas.first() == Some(&node));
    led.map(|placed| placed.work).sum()
}

#[test]
fn a_new_node_gets_its_share_of_replicas_and_leaders() {
    let replicas = [[1, 2, 3], [2, 3, 1], [3, 1, 2]];
    let partitions = (0..12).map(|group| placed(group, &replicas[group as usize % 3])).collect();
    let mut situation = Situation { nodes: hosts(&["", "", "", ""]), partitions };
    let first = plan(situation.clone(), Aims { moves_max: 4, leaders: false, ..AIMS });
    assert_eq!(first.len(), 4, "no more at once than is said");
    assert!(first.iter().all(|one| one.to == 4 && one.reason == MoveReason::Space));
    settle(&mut situation, AIMS);
    assert_eq!([1, 2, 3, 4].map(|node| hosted(&situation, node)), [9; 4]);
    assert_eq!([1, 2, 3, 4].map(|node| led(&situation, node)), [3; 4]);
}

/// The replicas and leaders of a topic on each node.
fn counts(situation: &Situation, topic: usize) -> [Vec<usize>; 2] {
    let partitions = || situation.partitions.iter().filter(|placed| placed.topic == topic);
    let on = |node: &i32, first: usize| {
        partitions().filter(|it| it.replicas.iter().take(first).any(|id| id == node)).count()
    };
    [usize::MAX, 1].map(|first| situation.nodes.keys().map(|node| on(node, first)).collect())
}

/// Sums of squares, for two of the planner's goals.
#[derive(Clone, Copy)]
struct Unevenness {
    topics_leaders: usize,
    nodes_load: u64,
}

impl Unevenness {
    fn of(situation: &Situation) -> Self {
        let mut leaders = BTreeMap::new();
        for placed in &situation.partitions {
            *leaders.entry((placed.topic, placed.replicas[0])).or_insert(0_usize) += 1;
        }

        Self {
            topics_leaders: leaders.values().map(|count| count.pow(2)).sum(),
            nodes_load: situation.nodes.keys().map(|node| led(situation, *node).pow(2)).sum(),
        }
    }

    /// A topic is spread even at the cost of the nodes' load.
    fn gains_on(self, earlier: Self) -> bool {
        self.topics_leaders < earlier.topics_leaders || self.nodes_load < earlier.nodes_load
    }
}

fn range(counts: &[usize]) -> usize {
    counts.iter().max().unwrap_or(&0) - counts.iter().min().unwrap_or(&0)
}

#[test]
fn a_new_node_gets_a_part_of_the_only_busy_topic() {
    let replicas = [[1, 2, 3], [2, 3, 1], [3, 1, 2]];
    let of = |group: u64| {
        let (is_busy, placed) = (group < 6, placed(group, &replicas[group as usize % 3]));
        Placed {
            topic: usize::from(is_busy),
            size_bytes: u64::from(is_busy) << 21,
            work: 1 + 999 * u64::from(is_busy),
            ..placed
        }
    };
    let mut situation = Situation { nodes: hosts(&["", "", "", ""]), partitions: (0..56).map(of).collect() };
    settle(&mut situation, AIMS);
    assert_eq!(counts(&situation, 1).map(|counts| range(&counts)), [1, 1]);
}

#[test]
fn the_hot_partitions_of_an_even_topic_are_exchanged_with_cold_ones() {
    let of = |group, replicas, work| Placed { topic: 0, work, ..placed(group, replicas) };
    let partitions = vec![of(1, &[1, 2], 100), of(2, &[1, 2], 100), of(3, &[2, 1], 1), of(4, &[2, 1], 1)];
    let mut situation = Situation { nodes: hosts(&["", ""]), partitions };
    assert_eq!(settle(&mut situation, AIMS).len(), 2);
    assert_eq!([1, 2].map(|node| led(&situation, node)), [101, 101]);
}

/// Each partition begins on the first three nodes, with a size in proportion to its work.
fn on_three_nodes(nodes: BTreeMap<i32, Host>, topics: &[Vec<u64>]) -> Situation {
    let all = topics.iter().enumerate().flat_map(|(topic, works)| works.iter().map(move |work| (topic, *work)));
    let partitions = (0..).zip(all).map(|(group, (topic, work))| {
        let replicas = [0, 1, 2].map(|step| 1 + (group as i32 + step) % 3);
        Placed { topic, work, size_bytes: work << 18, ..placed(group, &replicas) }
    });
    Situation { nodes, partitions: partitions.collect() }
}

#[test]
fn a_topic_at_exactly_the_tolerated_spread_comes_to_rest() {
    let mut situation = on_three_nodes(hosts(&[""; 6]), &[vec![1; 20], vec![4000, 9000, 9000]]);
    settle(&mut situation, AIMS);
    assert!(range(&counts(&situation, 0)[0]) <= 2);
}

fn drives(capacities: &[u64]) -> BTreeMap<i32, Host> {
    (1..).zip(capacities).map(|(node, size)| (node, Host { capacity_bytes: size * 1000 * GIB, ..host("") })).collect()
}

#[test]
fn no_move_for_space_takes_a_topic_beyond_the_tolerated_spread() {
    let topics = [vec![9, 1, 1, 10, 9, 1, 1, 3, 1, 5, 9, 4, 10, 1, 8], vec![100_000, 90_000]];
    let mut situation = on_three_nodes(drives(&[1, 3, 2, 1, 3, 1, 1]), &topics);
    let moves = settle(&mut situation, Aims { spread: 0.45, ..AIMS });
    assert!(moves.len() < 51, "more moves than replicas: {:?}", short(&moves));
}

#[test]
fn a_node_that_leaves_is_emptied_whatever_else_is_wanted() {
    let mut nodes = hosts(&["a", "a", "b", "b"]);
    nodes.entry(1).and_modify(|host| host.state = NodeState::Decommissioning);
    let partitions = vec![placed(1, &[1, 3]), placed(2, &[2, 1]), placed(3, &[2, 4]), placed(4, &[1, 2])];
    let only = Aims { replicas: false, leaders: false, ..AIMS };
    let situation = Situation { nodes, partitions };
    let moves = plan(situation.clone(), only);
    // In the same place, and in a rack that the partition is not in.
    assert_eq!(short(&moves), ["1: 1>2 Decommissioning", "2: 1>3 Decommissioning", "4: 1>4 Decommissioning"]);
    assert_eq!(moves[1].replicas, [2, 3]);
    assert_eq!(plan(situation, Aims { moves_max: 0, ..only }), []);
}

#[test]
fn a_node_that_is_gone_is_done_without_where_a_majority_can_say_so() {
    let mut nodes = hosts(&["a", "b", "c", "d"]);
    nodes.entry(2).and_modify(|host| (host.is_up, host.is_gone) = (false, true));
    let partitions = vec![placed(1, &[1, 2, 3]), placed(2, &[2]), placed(3, &[1, 2]), placed(4, &[1, 2, 3, 4])];
    let situation = Situation { nodes, partitions };
    let only = Aims { replicas: false, leaders: false, ..AIMS };
    let moves = plan(situation.clone(), only);
    assert_eq!(short(&moves), ["1: 2>4 Down"], "two have no majority, and one is everywhere already");
    assert_eq!(moves[0].replicas, [1, 4, 3]);
    let resting = |(node, host): (i32, Host)| (node, Host { is_gone: false, ..host });
    let nodes = situation.nodes.into_iter().map(resting).collect();
    assert_eq!(plan(Situation { nodes, ..situation }, only), []);
}

#[test]
fn nodes_that_are_down_resting_or_full_get_nothing() {
    let mut nodes = hosts(&["", "", "", "", ""]);
    nodes.entry(2).and_modify(|host| host.is_up = false);
    nodes.entry(3).and_modify(|host| host.state = NodeState::Maintenance);
    nodes.entry(4).and_modify(|host| host.free_bytes = 6 * GIB);
    let large = |group| Placed { size_bytes: 5 * GIB, ..placed(group, &[1]) };
    let mut situation = Situation { nodes, partitions: (0..6).map(large).collect() };
    let moves = settle(&mut situation, AIMS);
    assert!(!moves.is_empty() && moves.iter().all(|one| one.to == 5), "{:?}", short(&moves));
}

#[test]
fn a_full_node_gives_its_largest_replicas_away_although_their_topic_is_even() {
    let moves = |free_gib: [u64; 2], leaving_gib: u64| {
        let mut nodes = hosts(&["", ""]);
        for (host, free_gib) in nodes.values_mut().zip(free_gib) {
            host.free_bytes = free_gib * GIB;
            host.leaving_bytes = leaving_gib * GIB;
        }
        let sized = |(group, gib): (u64, u64)| Placed {
            topic: 0,
            size_bytes: gib * GIB,
            ..placed(group, &[1 + group as i32 / 3])
        };
        let partitions = (0..).zip([80, 100, 90, 90, 90, 90]).map(sized).collect();
        short(&plan(Situation { nodes, partitions }, AIMS))
    };

    assert_eq!(moves([50, 700], 0), ["1: 1>2 Space", "2: 1>2 Space"]);
    assert_eq!(moves([50, 700], 190), [""; 0], "earlier moves make room");
    assert_eq!(moves([50, 200], 0), [""; 0], "the other node would be short next");
}

/// Node 1 has a topic of ten replicas of 10 GiB.
fn with_free_gib(racks: &[&str], free_gib: &[u64]) -> Situation {
    let mut nodes = hosts(racks);
    nodes.values_mut().zip(free_gib).for_each(|(host, gib)| host.free_bytes = gib * GIB);
    let partitions = (0..10).map(|group| Placed { topic: 0, size_bytes: 10 * GIB, ..placed(group, &[1]) });
    Situation { nodes, partitions: partitions.collect() }
}

fn targets(situation: Situation) -> Vec<i32> {
    plan(situation, Aims { leaders: false, ..AIMS }).iter().map(|one| one.to).collect()
}

#[test]
fn a_full_node_shares_the_last_free_space() {
    assert_eq!(targets(with_free_gib(&["", ""], &[0, 140])), [2; 6]);
    assert_eq!(targets(with_free_gib(&["", ""], &[60, 80])), [0; 0]);
}

#[test]
fn a_relief_goes_on_in_later_plans() {
    let mut situation = with_free_gib(&["", ""], &[120, 900]);
    assert_eq!(targets(situation.clone()), [2; 5], "only the topic is spread");
    situation.nodes.entry(1).or_default().was_short = true;
    assert_eq!(targets(situation), [2; 8]);
}

#[test]
fn a_relieved_node_is_filled_again_only_for_its_rack() {
    assert_eq!(targets(with_free_gib(&["", ""], &[900, 205])), [0; 0]);

    let mut crowded = with_free_gib(&["a", "a", "b"], &[900, 900, 170]);
    crowded.partitions.iter_mut().for_each(|placed| placed.replicas.push(2));
    crowded.nodes.entry(3).or_default().was_short = true;
    assert_eq!(targets(crowded), [3; 7]);
}

#[test]
fn a_full_rack_does_not_keep_replicas_from_one_with_room() {
    let mut situation = with_free_gib(&["a", "a", "a", "b", "b", "c"], &[900, 900, 900, 900, 140, 105]);
    situation.partitions.truncate(1);
    situation.partitions[0].replicas = vec![1, 2, 3, 4];
    assert_eq!(targets(situation), [5]);
}

#[test]
fn neither_a_drain_nor_a_rack_fills_a_node_that_is_short_of_space() {
    let mut situation = with_free_gib(&["a", "a", "b"], &[900, 900, 105]);
    let mut crowded = situation.clone();
    crowded.partitions.iter_mut().for_each(|placed| placed.replicas.push(2));
    assert_eq!(targets(crowded), [0; 0]);

    situation.nodes.entry(1).or_default().state = NodeState::Decommissioning;
    assert_eq!(targets(situation), [2; 10]);
}

#[test]
fn the_last_replica_in_the_preferred_rack_stays_there() {
    let mut situation = with_free_gib(&["a", "b", "a"], &[]);
    situation.partitions.iter_mut().for_each(|placed| placed.is_alone_in_preferred_rack = true);
    assert_eq!(targets(situation.clone()), [3; 5]);

    situation.nodes.entry(1).or_default().state = NodeState::Decommissioning;
    assert_eq!(targets(situation), [3; 10]);
}

#[test]
fn busy_leaders_are_found_among_thousands_of_idle_ones() {
    let idle = (0..4000).map(|group| placed(group, if group % 2 == 0 { &[1, 2] } else { &[2, 1] }));
    let busy = (4000..4004).map(|group| Placed { work: 1000, ..placed(group, &[1, 2]) });
    let mut situation = Situation { nodes: hosts(&["", ""]), partitions: idle.chain(busy).collect() };
    assert_eq!(settle(&mut situation, AIMS).len(), 2);
}

#[test]
fn topics_on_even_nodes_are_spread_at_a_trickle() {
    // Each node has a whole topic, as the balancers before 0.3.0 left them.
    let of = |group| Placed { topic: group as usize / 20, ..placed(group, &[1 + group as i32 / 20]) };
    let mut situation = Situation { nodes: hosts(&["", ""]), partitions: (0..40).map(of).collect() };
    assert_eq!(plan(situation.clone(), Aims { tidying_moves_max: 0, ..AIMS }), []);

    let trickle = Aims { tidying_moves_max: 1, ..AIMS };
    assert_eq!(plan(situation.clone(), trickle).len(), 2, "the second makes the nodes even again");
    settle(&mut situation, trickle);
    assert_eq!(counts(&situation, 0)[0], [11, 9]);
}

#[test]
fn leaders_stay_in_their_topics_preferred_rack() {
    let partitions = (0..12).map(|group| Placed { topic: 0, unpreferred: vec![3], ..placed(group, &[1, 2, 3]) });
    let mut situation = Situation { nodes: hosts(&["a", "a", "b"]), partitions: partitions.collect() };
    settle(&mut situation, AIMS);
    assert_eq!([1, 2, 3].map(|node| led(&situation, node)), [6, 6, 0]);
}

#[test]
fn leaders_are_spread_by_work_and_not_by_count() {
    let busy = |group, work| Placed { work, ..placed(group, &[1, 2]) };
    let partitions =
        vec![busy(1, 100), busy(2, 10), busy(3, 10), busy(4, 10), Placed { work: 10, ..placed(5, &[2, 1]) }];
    let mut situation = Situation { nodes: hosts(&["", ""]), partitions };
    settle(&mut situation, AIMS);
    assert_eq!([led(&situation, 1), led(&situation, 2)], [100, 40]);
    // One that cannot be had more evenly stays as it is.
    assert_eq!(plan(situation, AIMS), []);
}

#[test]
fn cores_get_their_share_as_long_as_the_nodes_stay_even() {
    let mut nodes = hosts(&["", ""]);
    nodes.values_mut().for_each(|host| host.cores = 2);
    // Each node leads two hundred, all of them on one core.
    let partitions = (0..400).map(|group| placed(group, if group % 2 == 0 { &[1, 2] } else { &[2, 1] })).collect();
    let mut situation = Situation { nodes, partitions };
    settle(&mut situation, AIMS);
    let led_by = |node: i32, core: u64| {
        let led = situation.partitions.iter().filter(|placed| placed.replicas.first() == Some(&node));
        led.filter(|placed| placed.group.0 % 2 == core).count()
    };
    for (node, core) in [(1, 0), (1, 1), (2, 0), (2, 1)] {
        assert!((75..=125).contains(&led_by(node, core)), "core {core} of node {node} leads {}", led_by(node, core));
    }
    assert!([1, 2].iter().all(|node| (190..=210).contains(&led(&situation, *node))));
}

#[test]
fn two_replicas_in_one_rack_are_parted_and_what_rests_or_moves_is_left_alone() {
    let mut situation = Situation { nodes: hosts(&["a", "a", "b"]), partitions: vec![placed(1, &[1, 2])] };
    assert_eq!(short(&plan(situation.clone(), AIMS)), ["1: 2>3 Rack"]);
    situation.partitions[0].replicas_rest = true;
    assert_eq!(plan(situation.clone(), Aims { leaders: false, ..AIMS }), []);
    situation.partitions[0] = Placed { is_moving: true, ..placed(1, &[1, 2]) };
    assert_eq!(plan(situation, AIMS), []);
}

/// Pairs of replicas of one partition in one rack.
fn crowding(situation: &Situation) -> usize {
    let rack = |node: &i32| situation.nodes[node].rack.as_deref();
    let pairs = situation.partitions.iter().map(|placed| {
        let all = placed.replicas.iter().enumerate();
        all.map(|(at, a)| placed.replicas[..at].iter().filter(|b| rack(a).is_some() && rack(a) == rack(b)).count())
            .sum::<usize>()
    });
    pairs.sum()
}

prop_compose! {
    fn any_host()(rack in 0..4_usize, state in 0..8, is_up in prop::bool::weighted(0.9), capacity in 1..4_u64, cores in 1..5_usize) -> Host {
        let state = match state {
            0 => NodeState::Maintenance,
            1 => NodeState::Decommissioning,
            _ => NodeState::Active,
        };
        let capacity_bytes = capacity * 10_000 * GIB;
        let rack = ["", "a", "b", "c"][rack];
        Host { state, is_up, cores, capacity_bytes, free_bytes: capacity_bytes, ..host(rack) }
    }
}

fn any_situation() -> impl Strategy<Value = Situation> {
    let partition = (any::<prop::sample::Index>(), 1..4_usize, 0..50 * GIB, 1..1000_u64);
    (prop::collection::vec(any_host(), 1..8), prop::collection::vec(partition, 0..40)).prop_map(
        |(hosts, partitions)| {
            let nodes: BTreeMap<i32, Host> = (1..).zip(hosts).collect();
            let ids: Vec<i32> = nodes.keys().copied().collect();
            let place = |(group, (at, factor, size_bytes, work)): (u64, (prop::sample::Index, usize, u64, u64))| {
                let from = at.index(ids.len());
                let replicas: Vec<i32> = ids.iter().cycle().skip(from).take(factor.min(ids.len())).copied().collect();
                Placed { size_bytes, work, topic: (work % 7) as usize, ..placed(group, &replicas) }
            };
            Situation { partitions: (1..).zip(partitions).map(place).collect(), nodes }
        },
    )
}

/// The work of each topic's partitions. Topics differ by orders of magnitude.
fn skewed_topics() -> impl Strategy<Value = Vec<Vec<u64>>> {
    let topic = (0..5_u32, prop::collection::vec(1..=10_u64, 2..25))
        .prop_map(|(power, parts)| parts.iter().map(|part| part * 10_u64.pow(power)).collect());
    prop::collection::vec(topic, 1..6)
}

proptest! {
    #[test]
    fn plans_come_to_an_end_and_break_nothing_on_the_way(mut situation in any_situation(), moves_max in 1..6_usize) {
        let aims = Aims { moves_max, ..AIMS };
        let factors: Vec<usize> = situation.partitions.iter().map(|placed| placed.replicas.len()).collect();
        for round in 0.. {
            prop_assert!(round < 1000, "it does not come to an end");
            let moves = plan(situation.clone(), aims);
            prop_assert!(moves.iter().filter(|one| one.reason != MoveReason::Leader).count() <= moves_max);
            for one in &moves {
                let to = &situation.nodes[&one.to];
                prop_assert!(to.is_up && to.state == NodeState::Active);
                let before = crowding(&situation);
                arrive(&mut situation, std::slice::from_ref(one));
                prop_assert!(one.reason == MoveReason::Decommissioning || crowding(&situation) <= before);
            }
            for (placed, factor) in situation.partitions.iter().zip(&factors) {
                let distinct: BTreeSet<&i32> = placed.replicas.iter().collect();
                prop_assert_eq!((distinct.len(), placed.replicas.len()), (*factor, *factor));
            }
            if moves.is_empty() {
                break;
            }
        }
        // Whatever could leave has left.
        for placed in &situation.partitions {
            let leaving = |node: &&i32| situation.nodes[node].state == NodeState::Decommissioning;
            let free = situation.nodes.iter().any(|(node, host)| {
                host.is_up && host.state == NodeState::Active && !placed.replicas.contains(node)
            });
            prop_assert!(!(free && placed.replicas.iter().any(|node| leaving(&node))));
        }
    }

    #[test]
    fn skewed_topics_come_to_rest_on_unequal_drives(
        capacities in prop::collection::vec(1..9_u64, 4..8),
        topics in skewed_topics(),
        percent in 1..60_u32,
    ) {
        let mut situation = on_three_nodes(drives(&capacities), &topics);
        settle(&mut situation, Aims { spread: f64::from(percent) / 100.0, ..AIMS });
    }

    #[test]
    fn skewed_topics_are_spread_over_added_nodes(nodes in 4..8_usize, topics in skewed_topics()) {
        let mut situation = on_three_nodes(hosts(&vec![""; nodes]), &topics);
        settle(&mut situation, AIMS);
        for (topic, parts) in topics.iter().enumerate() {
            let [replicas, leaders] = counts(&situation, topic);
            prop_assert!(range(&replicas) <= (3 * parts.len() / nodes / 5).max(1), "{:?}", replicas);
            // A leadership can only go to one of two followers.
            prop_assert!(leaders.iter().all(|led| *led <= parts.len().div_ceil(nodes) + 1), "{:?}", leaders);
        }
        let works = || situation.partitions.iter().map(|placed| placed.work);
        let limit = works().sum::<u64>() / nodes as u64 * 3 / 2 + 2 * works().max().unwrap_or(0);
        prop_assert!(situation.nodes.keys().all(|node| led(&situation, *node) <= limit));
    }

    /// Noise can take a cluster at the limit beyond it. The moves that follow may use a partition twice, on their way to
    /// a cluster whose topics or loads are more even without the noise too.
    #[test]
    fn loads_that_waver_move_nothing_back_in_vain(mut situation in any_situation(), noise in prop::collection::vec(95..=105_u64, 997)) {
        settle(&mut situation, AIMS);
        let (mut calm, mut arrivals) = (situation.clone(), BTreeMap::new());
        for round in 0..30 {
            for (at, placed) in situation.partitions.iter_mut().enumerate() {
                placed.work = (calm.partitions[at].work * 1000 * noise[(round * 41 + at) % noise.len()]) / 100;
            }
            for one in plan(situation.clone(), AIMS) {
                arrive(&mut calm, std::slice::from_ref(&one));
                let unevenness = Unevenness::of(&calm);
                let earlier = arrivals.insert((one.group, one.to), unevenness);
                prop_assert!(earlier.is_none_or(|earlier| unevenness.gains_on(earlier)), "{:?} came back", one);
                arrive(&mut situation, &[one]);
            }
        }
    }
}
