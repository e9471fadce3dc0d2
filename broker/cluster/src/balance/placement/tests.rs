//! Placement in generated clusters. The image assigns the group ids, as in a real one.

#![expect(clippy::unwrap_used, reason = "tests")]

use thalweg_model::metadata::{ClusterLevel, Command};
use uuid::Uuid;

use super::*;

struct Cluster {
    image: ClusterImage,
    census: Census,
    cores: usize,
    reluctant: Option<i32>,
}

impl Cluster {
    fn new(racks: &[&str], cores: usize) -> Self {
        let mut cluster = Self { image: ClusterImage::default(), census: Census::default(), cores, reluctant: None };
        cluster.image.level = ClusterLevel::IDENTITIES;
        racks.iter().for_each(|rack| cluster.join(rack));
        cluster
    }

    fn join(&mut self, rack: &str) {
        let node_id = self.image.brokers.len() as i32 + 1;
        let rack = (!rack.is_empty()).then(|| rack.to_owned());
        self.apply(Command::RegisterBroker {
            node_id,
            endpoints: Vec::new(),
            rack,
            rpc: None,
            directory_id: Uuid::nil(),
        });
    }

    fn apply(&mut self, command: Command) {
        self.image.apply(command).unwrap();
        self.census.update(&self.image, &|_| Some(self.cores));
    }

    fn create(&mut self, partitions: usize, factor: usize) -> Vec<Vec<i32>> {
        let reluctance = |broker: &Broker| usize::from(Some(broker.node_id) == self.reluctant);
        let assignments = Placer::of(&self.image, &self.census, &reluctance).place(None, partitions, factor);

        let id = Uuid::from_u128(self.image.version.into());
        self.apply(Command::CreateTopic {
            name: id.to_string(),
            id,
            internal: false,
            assignments: assignments.clone(),
            configs: BTreeMap::new(),
        });
        assignments
    }

    /// The largest excess over the mean, in percent: of the nodes' replicas and leaders, and of the cores'.
    fn excess(&self) -> [i64; 4] {
        let percent = |counts: &[Count], of: fn(&Count) -> i64| {
            100 * counts.iter().map(of).max().unwrap() * counts.len() as i64 / counts.iter().map(of).sum::<i64>() - 100
        };
        let nodes: Vec<Count> = self.census.nodes.values().map(|holdings| holdings.all).collect();
        let cores: Vec<Count> = self.census.nodes.values().flat_map(|holdings| holdings.by_core.clone()).collect();
        [
            percent(&nodes, |count| count.replicas),
            percent(&nodes, |count| count.leaders),
            percent(&cores, |count| count.replicas),
            percent(&cores, |count| count.leaders),
        ]
    }

    fn assert_even(&self) {
        println!("{} partitions: {:?} % above the mean", self.image.partition_count(), self.excess());
        assert!(self.excess().iter().all(|percent| *percent <= 15));
    }
}

#[test]
fn each_topics_replicas_and_leaders_differ_by_at_most_one_between_nodes() {
    for nodes in 1..=7 {
        let mut cluster = Cluster::new(&vec![""; nodes], 2);
        for (partitions, factor) in (1..=16).flat_map(|count| (1..=nodes.min(3)).map(move |factor| (count, factor))) {
            let placed = cluster.create(partitions, factor);
            assert!(placed.len() == partitions && placed.iter().all(|replicas| replicas.len() == factor));
            for first in [1, factor] {
                let on =
                    |node| placed.iter().filter(|replicas| replicas.iter().take(first).any(|id| *id == node)).count();
                let counts = (1..=nodes as i32).map(on);
                assert!(counts.clone().max().unwrap() - counts.min().unwrap() <= 1, "{nodes} nodes: {placed:?}");
            }
        }
    }
}

#[test]
fn an_empty_node_gets_no_more_of_a_new_topic_than_others() {
    let mut cluster = Cluster::new(&["", ""], 1);
    cluster.create(50, 2);
    cluster.join("");

    let placed = cluster.create(6, 1);
    assert_eq!([1, 2, 3].map(|node| placed.iter().filter(|replicas| replicas[..] == [node]).count()), [2, 2, 2]);
    assert_eq!(cluster.create(1, 1), [[3]]);
}

#[test]
fn racks_come_first_and_reluctant_nodes_last() {
    for replicas in Cluster::new(&["a", "a", "a", "b"], 1).create(8, 2) {
        assert!(replicas.contains(&4), "{replicas:?}");
    }

    let mut cluster = Cluster { reluctant: Some(1), ..Cluster::new(&[""; 3], 1) };
    assert!(cluster.create(4, 2).iter().all(|replicas| !replicas.contains(&1)));
    assert!(cluster.create(2, 3).iter().all(|replicas| replicas.last() == Some(&1)));
}

#[test]
fn topics_of_any_size_use_all_cores() {
    for partitions in [1, 2, 4, 6, 8, 160] {
        let mut cluster = Cluster::new(&[""; 4], 4);
        for _ in 0..480 / partitions {
            cluster.create(partitions, 3);
        }
        cluster.assert_even();
    }
}

#[test]
fn a_leaders_followers_are_on_all_other_nodes() {
    let mut cluster = Cluster::new(&[""; 12], 4);
    cluster.create(12 * 48, 3);
    for holdings in cluster.census.nodes.values() {
        assert!(holdings.following.values().all(|count| *count <= 14), "{holdings:?}");
    }
}

#[test]
fn the_census_follows_deletions_and_added_partitions() {
    let mut cluster = Cluster::new(&[""; 3], 2);
    cluster.create(5, 2);
    cluster.create(6, 3);
    let id_of = |size| cluster.image.topics.values().find(|topic| topic.partitions.len() == size).unwrap().id;
    let [deleted, extended] = [5, 6].map(id_of);
    cluster.apply(Command::DeleteTopic { id: deleted });
    cluster.apply(Command::AddPartitions { id: extended, existing: 6, assignments: vec![vec![3, 2, 1]] });

    let mut fresh = Census::default();
    fresh.update(&cluster.image, &|_| Some(2));
    assert_eq!(cluster.census.nodes, fresh.nodes);
}

/// Its topics have 1 to 688 partitions, with three replicas each.
pub(in crate::balance) fn three_racks(nodes: usize, cores: usize, partitions: usize) -> ClusterImage {
    let mut cluster = Cluster::new(&["a", "b", "c"].repeat(nodes / 3), cores);
    for partitions in [1, 1, 1, 3, 6, 12, 12, 24, 60, 64, 128, 688].repeat(partitions / 1000) {
        cluster.create(partitions, 3);
    }
    cluster.assert_even();
    cluster.image
}
