//! A cluster that a release has placed and balanced stays as it is during an upgrade, and after it.

use std::collections::BTreeSet;
use std::path::PathBuf;

use thalweg_testkit::{Broker, Cluster, Options};

use super::{Release, is_previous, newest_level_line, releases, upgrade, upgrade_all};

/// The partitions and the replication factor of each topic.
const TOPICS: [(usize, usize); 7] = [(1, 3), (1, 3), (2, 2), (3, 3), (5, 1), (12, 2), (16, 3)];

/// Of the partitions. The balancers before 0.3.0 did not spread each topic, which leaves some work.
const MOVED_PERCENT_MAX: usize = 10;

#[derive(Default, Debug)]
struct Moves {
    between_nodes: usize,
    of_leaders: usize,
    between_cores: usize,
}

impl Moves {
    fn count(&mut self, log: &str) {
        for line in log.lines() {
            if line.contains(" balancing ") && line.contains("reason=\"leader\"") {
                self.of_leaders += 1;
            } else if line.contains(" balancing ") {
                self.between_nodes += 1;
            } else if line.contains("migrated to another core") || line.contains("to its new core") {
                self.between_cores += 1;
            }
        }
    }
}

fn replica_directories(cluster: &Cluster) -> BTreeSet<PathBuf> {
    let entries = cluster.nodes.iter().flat_map(Broker::log_dirs).flat_map(|dir| dir.read_dir().unwrap().flatten());
    let is_replica = |name: &str| name.starts_with("placed") && !name.ends_with("-delete");
    let replicas = entries.filter(|entry| is_replica(&entry.file_name().to_string_lossy()));
    replicas.map(|entry| entry.path()).collect()
}

/// Waits until the balancer knows all loads, and has nothing left to do.
fn await_balance(commands: &Release, cluster: &Cluster) {
    commands.await_ok(cluster.get(1), "thalweg cluster health && thalweg cluster balance");
}

fn balanced_cluster(release: &Release) -> Cluster {
    let options = Options { log_dirs: 3, ..release.options() };
    let cluster = Cluster::start::<4>(options.property("thalweg.balance.interval.ms", 200));
    for (number, (partitions, factor)) in TOPICS.iter().enumerate() {
        release.ok(cluster.get(1), &format!("thalweg topic create placed{number} -p {partitions} -r {factor}"));
    }
    release.ok(cluster.get(1), "seq 100 | sed 's/.*/&:&/' | thalweg produce placed6 -K :");
    await_balance(release, &cluster);
    cluster
}

fn upgrades_in_place(release: &Release) {
    let current = Release::current();
    let mut cluster = balanced_cluster(release);
    let before = replica_directories(&cluster);
    assert!(before.len() >= TOPICS.iter().map(|(partitions, factor)| partitions * factor).sum());
    let log_starts: Vec<usize> = cluster.nodes.iter().map(|node| node.log().len()).collect();

    for node in &mut cluster.nodes {
        node.options_mut().properties.push(("thalweg.migration.interval.ms".to_owned(), "200".to_owned()));
    }
    if is_previous(release) {
        for id in 1..=cluster.nodes.len() {
            cluster.node(id).stop();
            upgrade(cluster.node(id));
            await_balance(&current, &cluster);
        }
    } else {
        cluster.nodes.iter_mut().for_each(Broker::stop);
        upgrade_all(&mut cluster);
    }
    cluster.get(1).await_log(&newest_level_line());
    await_balance(&current, &cluster);

    let mut moves = Moves::default();
    for (node, start) in cluster.nodes.iter().zip(log_starts) {
        moves.count(&node.log()[start..]);
    }
    let created = &replica_directories(&cluster) - &before;
    eprintln!("release {}: {moves:?}, new directories: {created:?}", release.version);

    let moves_max = TOPICS.iter().map(|(partitions, _)| partitions).sum::<usize>() * MOVED_PERCENT_MAX / 100;
    assert!(moves.between_nodes <= moves_max && moves.of_leaders <= moves_max, "{moves:?}");
    assert_eq!(moves.between_cores, 0);
    assert!(created.len() <= moves.between_nodes, "replicas moved between drives");
}

#[test]
#[ignore = "long form: .ci/full upgrades"]
fn an_upgrade_causes_no_storm_of_moves() {
    // The clusters mostly wait.
    std::thread::scope(|scope| {
        for release in releases() {
            scope.spawn(|| upgrades_in_place(release));
        }
    });
}
