//! A release's schemas, remote store and backups go on after an upgrade.

use thalweg_testkit::{Broker, Cluster, eventually, scratch_dir};

use super::{Release, for_each_release_with_services, previous_release, upgrade};
use crate::links::becomes;
use crate::remote::{NO_CUTS, stored};

const SET_UP: [&str; 7] = [
    r#"echo '{"type":"record","name":"Order","fields":[{"name":"id","type":"int"}]}' > order.avsc"#,
    "thalweg schema register $REGISTRY orders-value order.avsc",
    "thalweg schema level $REGISTRY orders-value --set FULL",
    "thalweg topic create orders",
    r#"seq 50 | sed 's/.*/{"id":&}/' | thalweg produce orders --schema orders-value $REGISTRY"#,
    "thalweg consume orders -g billing -n 20",
    "thalweg topic create tiered -c remote.storage.enable=true -c segment.bytes=1048576",
];
const FILL_TIERED: &str = "head -c 2400000 /dev/urandom | base64 -w 200000 | thalweg produce tiered";

const READS: [&str; 5] = [
    "thalweg schema show $REGISTRY orders-value --json",
    "thalweg schema level $REGISTRY orders-value",
    "thalweg consume orders -e --decode $REGISTRY --json",
    "thalweg consume tiered -n 16 --json | sha256sum",
    "thalweg group reset-offsets billing --all-topics --to-current --export",
];

fn read(broker: &Broker) -> [String; READS.len()] {
    READS.map(|line| Release::current().ok(broker, line))
}

/// Waits until the first records of `tiered` are only in the store.
fn await_tiering(broker: &Broker) {
    let first = broker.data_dir().join("tiered-0/00000000000000000000.log");
    assert!(first.parent().unwrap().exists());
    eventually(|| if first.exists() { Err(format!("{} is still there", first.display())) } else { Ok(()) });
}

#[test]
#[ignore = "long form: .ci/full upgrades"]
fn schemas_tiered_records_and_backups_open_whole() {
    for_each_release_with_services(|release| {
        let store = scratch_dir();
        let mut broker = Broker::start(release.options_with_services(store.path()));
        for line in SET_UP.iter().chain(&[FILL_TIERED, "thalweg backup create before"]) {
            release.ok(&broker, line);
        }
        // 0.3.0 can crash in a read from the store, so it reads while the records are local.
        let before = read(&broker);
        release.ok(&broker, "thalweg topic alter tiered --set local.retention.bytes=1");
        await_tiering(&broker);
        broker.kill9();

        let current = Release::current();
        upgrade(&mut broker);
        assert_eq!(read(&broker), before);
        current
            .ok(&broker, r#"echo '"string"' > text.avsc && thalweg schema register $REGISTRY texts-value text.avsc"#);
        assert_eq!(current.ok(&broker, "thalweg schema show $REGISTRY --id 2").trim(), r#""string""#);
        current.ok(&broker, FILL_TIERED);
        current.ok(&broker, "thalweg backup create after && thalweg backup verify after");
        current.ok(&broker, "thalweg backup verify before");
        broker.stop();

        let restored = Broker::start(current.options_with_services(store.path()));
        current.ok(&restored, "thalweg cluster restore --backup before");
        assert_eq!(read(&restored), before);
    });
}

/// With two nodes upgraded, the cluster still writes what the release can restore.
#[test]
#[ignore = "long form: .ci/full upgrades"]
fn backups_go_on_during_a_rolling_upgrade() {
    let release = previous_release();
    let store = scratch_dir();
    let current = Release::current();
    let options = || release.options_with_services(store.path()).cores(1);
    let mut cluster = Cluster::start::<3>(options().property("default.replication.factor", 3));
    release.ok(cluster.get(1), "thalweg topic create clicks -p 3 -c remote.storage.enable=true");

    for node in 1..=3 {
        cluster.node(node).stop();
        upgrade(cluster.node(node));
        eventually(|| thalweg_testkit::try_operate(&cluster.bootstrap(), "cluster health"));
        for partition in 0..3 {
            current.ok(cluster.get(node), &format!("echo {node}{partition} | thalweg produce clicks -p {partition}"));
        }

        let name = format!("upgraded-{node}");
        current.ok(cluster.get(node), &format!("thalweg backup create {name} && thalweg backup verify {name}"));
        if node == 2 {
            let older = Broker::start(options().settings(&[NO_CUTS]));
            release.ok(&older, &format!("thalweg cluster restore --backup {name}"));
        }
    }

    for node in 1..=3 {
        current.ok(cluster.get(1), &format!("thalweg topic restore clicks --backup upgraded-{node} --as c{node}"));
        let restored = current.ok(cluster.get(1), &format!("thalweg consume c{node} -e"));
        assert_eq!(restored.lines().count(), 3 * node, "{restored}");
    }
}

#[test]
#[ignore = "long form: .ci/full upgrades"]
fn the_newest_cuts_stay_until_every_node_of_either_release_wants_none() {
    let release = previous_release();
    let store = scratch_dir();
    let count_cuts = || stored(store.path(), "cuts").len();
    let mut cluster = Cluster::start::<3>(release.options_with_services(store.path()).cores(1));
    release.ok(cluster.get(1), "thalweg topic create clicks -r 3 && thalweg backup create before");

    let expiry = [NO_CUTS, "thalweg.remote.cut.retention.ms=0", "remote.log.manager.task.interval.ms=500"];
    let upgrade_without_cuts = |node: &mut Broker| {
        *node.options_mut() = node.options_mut().clone().settings(&expiry);
        node.options_mut().program = None;
        node.spawn();
    };
    // Each backup takes a cut, so only a collection brings their number back to two.
    let assert_two_stay = |node: &Broker, backup: &str| {
        Release::current().ok(node, &format!("thalweg backup create {backup}"));
        eventually(|| if count_cuts() > 2 { Err("no cut expires".to_owned()) } else { Ok(()) });
        assert!(count_cuts() >= 2);
    };

    for node in &mut cluster.nodes {
        node.stop();
    }
    cluster.nodes[..2].iter_mut().for_each(upgrade_without_cuts);
    eventually(|| thalweg_testkit::try_operate(cluster.get(1).bootstrap(), "topic create late -r 2"));
    assert_two_stay(cluster.get(1), "without-node-3");

    cluster.node(3).restart();
    eventually(|| thalweg_testkit::try_operate(&cluster.bootstrap(), "cluster health"));
    assert_two_stay(cluster.get(1), "with-node-3");
    assert_two_stay(cluster.get(1), "with-node-3-again");

    cluster.node(3).stop();
    upgrade_without_cuts(cluster.node(3));
    becomes(0, count_cuts);
}
