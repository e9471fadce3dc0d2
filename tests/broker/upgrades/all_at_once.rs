//! A cluster of an older release is upgraded by stopping all nodes. A rolling upgrade is refused, and can be undone.

use thalweg_testkit::{Broker, Cluster};

use super::{Release, newest_level_line, older_releases, upgrade_all};

const READS: &str = "thalweg consume orders -e -f '%p %o %T %k %s\\n' | sort | cksum \
                     && thalweg group reset-offsets billing --all-topics --to-current --export";

/// A part of the refusal of an old peer, which gives the steps of the upgrade.
const REFUSAL: &str = "stop all nodes, install the release of node";

/// Adds records to every partition, and moves a group's offsets.
fn write(release: &Release, node: &Broker) {
    release.ok(node, "seq 100 | sed 's/.*/&:value &/' | thalweg produce orders -K :");
    release.ok(node, "head -c 300000 /dev/urandom | base64 -w 200000 | thalweg produce orders");
    release.ok(node, "thalweg consume orders -g billing -n 50");
}

fn assert_serves_no_client(node: &Broker) {
    let current = Release::current();
    current.refusal(node, "thalweg produce orders refused --timeout 2");
    current.refusal(node, "thalweg consume orders -n 1 --timeout 2");
    assert_eq!(node.admin_get("/ready").unwrap().0, 503);
}

/// Upgrades only the node `id`, and then starts its release again. `end` ends its process both times.
fn upgrade_one_and_go_back(release: &Release, cluster: &mut Cluster, id: usize, end: fn(&mut Broker)) {
    let other = id % 3 + 1;

    let node = cluster.node(id);
    end(node);
    let released_program = node.options_mut().program.take();
    node.spawn();
    node.await_log(&format!("{REFUSAL} {id}"));
    assert_serves_no_client(node);

    // The other two are still a majority.
    write(release, cluster.get(other));
    let expected = release.ok(cluster.get(other), READS);

    let node = cluster.node(id);
    end(node);
    node.options_mut().program = released_program;
    node.restart();
    assert_eq!(release.with_sole_leader(cluster, id, |leader| release.ok(leader, READS)), expected);
}

fn upgrades_only_all_at_once(release: &Release) {
    let mut cluster = Cluster::start::<3>(release.options());
    release.ok(cluster.get(1), "thalweg topic create orders -p 4 -r 3");
    write(release, cluster.get(1));

    upgrade_one_and_go_back(release, &mut cluster, 1, Broker::stop);
    upgrade_one_and_go_back(release, &mut cluster, 2, Broker::kill9);
    let expected = release.ok(cluster.get(1), READS);

    cluster.nodes.iter_mut().for_each(Broker::stop);
    upgrade_all(&mut cluster);
    cluster.nodes.iter().for_each(|node| node.await_log(&newest_level_line()));

    let current = Release::current();
    for id in 1..=3 {
        assert_eq!(current.with_sole_leader(&cluster, id, |leader| current.ok(leader, READS)), expected);
    }
    write(&current, cluster.get(1));
}

/// It has a majority of its own, as in a cluster that grew from one node.
#[test]
#[ignore = "long form: .ci/full upgrades"]
fn the_only_voter_raises_no_level_beside_running_nodes_of_an_older_release() {
    let release = older_releases().last().unwrap();
    let mut cluster = Cluster::start::<1>(release.options());
    for _ in 0..2 {
        cluster.prepare_another().spawn();
    }
    cluster.await_ready();
    release.ok(cluster.get(1), "thalweg topic create orders -p 4 -r 3");
    write(release, cluster.get(1));
    let expected = release.ok(cluster.get(1), READS);

    let node = cluster.node(1);
    node.stop();
    let released_program = node.options_mut().program.take();
    node.spawn();
    // This comes 10 s after the start, when an absent node would no longer hold back the level.
    node.await_log("serving only operators' requests");
    node.await_log("holds back the cluster's level");
    assert_serves_no_client(node);

    node.stop();
    node.options_mut().program = released_program;
    node.restart();
    assert_eq!(release.ok(cluster.get(1), READS), expected);
}

#[test]
#[ignore = "long form: .ci/full upgrades"]
fn a_rolling_upgrade_of_an_older_release_is_refused_and_stopping_all_nodes_upgrades_it() {
    // The clusters mostly wait.
    std::thread::scope(|scope| {
        for release in older_releases() {
            scope.spawn(|| upgrades_only_all_at_once(release));
        }
    });
}
