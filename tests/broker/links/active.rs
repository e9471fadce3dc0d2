//! Groups' positions in active-active, through outages, losses and deletions.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use rdkafka::consumer::{BaseConsumer, Consumer as _};
use thalweg_testkit::Broker;

use super::site::send;
use super::{Site, becomes, numbers, one};

/// Each site has five records in `orders`, and the other's mirror has them too.
fn pair(east: &Site, west: &Site) {
    for (site, name, other) in [(east, "east", west), (west, "west", east)] {
        site.run("topic create orders");
        site.write("orders", &numbers(0..5));
        other.run(&format!("link create {name} --from {} --topics .* --prefix {name}.", site.bootstrap));
    }
    becomes([5, 5], || [east.read("west.orders", 0).len(), west.read("east.orders", 0).len()]);
}

/// Waits until the east has brought positions twice from the west's mirror of `topic`. It has then had a whole round.
fn await_round(east: &Site, west: &Site, topic: &str, group: &str) {
    for offset in [1, 2] {
        west.commit(group, &format!("east.{topic}"), offset);
        becomes(Some(offset), || east.committed(group, topic));
    }
}

/// A copy of a node's data directory.
struct Snapshot(PathBuf);

impl Snapshot {
    fn take(node: &mut Broker) -> Self {
        let path = node.dir().join("snapshot");
        node.stop();
        copy_directory(&node.data_dir(), &path);
        node.restart();
        Self(path)
    }

    fn restore(&self, node: &mut Broker) {
        node.stop();
        std::fs::remove_dir_all(node.data_dir()).unwrap();
        copy_directory(&self.0, &node.data_dir());
        node.restart();
    }
}

fn copy_directory(from: &Path, to: &Path) {
    assert!(Command::new("cp").arg("-a").args([from, to]).status().unwrap().success());
}

#[test]
fn an_outage_sets_back_no_group_that_has_continued() {
    let ((mut east_node, east), (mut west_node, west)) = (one(), one());
    pair(&east, &west);
    let groups = ["continued", "overtaken", "deleted"];
    groups.iter().for_each(|group| east.commit(group, "orders", 2));
    becomes([Some(2); 3], || groups.map(|group| west.committed(group, "east.orders")));
    west.await_cut();

    // The east's last commits arrive only when it is back.
    west_node.stop();
    east.commit("overtaken", "orders", 3);
    east.commit("new", "orders", 3);
    east_node.stop();
    west_node.restart();
    west.commit("continued", "east.orders", 5);
    west.commit("overtaken", "east.orders", 5);
    west.commit("new", "east.orders", 5);
    west.run("group delete deleted");

    west_node.stop();
    west_node.restart();
    west.says("link status", "the cut: ");
    east_node.restart();
    west.await_cut();
    await_round(&east, &west, "orders", "later");
    assert_eq!(groups.map(|group| west.committed(group, "east.orders")), [Some(5), Some(5), None]);
    assert_eq!(groups.map(|group| east.committed(group, "orders")), [Some(5), Some(5), Some(2)]);
    assert_eq!([west.committed("new", "east.orders"), east.committed("new", "orders")], [Some(5); 2]);
}

#[test]
fn no_position_returns_from_a_mirror_with_records_that_its_source_has_lost() {
    let ((mut east_node, east), (_west, west)) = (one(), one());
    east.run("topic create healthy");
    east.write("healthy", &numbers(0..5));
    pair(&east, &west);

    let snapshot = Snapshot::take(&mut east_node);
    east.write("orders", &numbers(5..10));
    becomes(10, || west.read("east.orders", 0).len());
    west.commit("billing", "east.orders", 10);

    snapshot.restore(&mut east_node);
    east.write("orders", &numbers(100..107));
    west.says("link status", "east.orders-0: stopped");
    await_round(&east, &west, "healthy", "later");
    assert_eq!(east.committed("billing", "orders"), None);

    west.run("link follow east --topics east.orders");
    becomes(Some(5), || east.committed("billing", "orders"));
}

#[test]
fn a_refused_position_returns_when_the_members_have_left() {
    let ((_east, east), (_west, west)) = (one(), one());
    pair(&east, &west);
    let settings = [("group.id", "billing"), ("enable.auto.commit", "false")];
    let member: BaseConsumer = east.config(&settings).create().unwrap();
    member.subscribe(&["orders"]).unwrap();
    becomes(1, || {
        let _ = member.poll(Duration::from_millis(100));
        member.assignment().unwrap().count()
    });

    west.commit("billing", "east.orders", 4);
    await_round(&east, &west, "orders", "later");
    assert_eq!(east.committed("billing", "orders"), None);
    drop(member);
    becomes(Some(4), || east.committed("billing", "orders"));
}

#[test]
fn a_group_that_was_deleted_at_both_sites_can_reach_the_same_offsets_again() {
    let ((_east, east), (_west, west)) = (one(), one());
    pair(&east, &west);
    let run_job = || {
        west.commit("job", "orders", 5);
        west.commit("job", "east.orders", 4);
        becomes([Some(5), Some(4)], || ["west.orders", "orders"].map(|topic| east.committed("job", topic)));
    };
    run_job();

    for site in [&west, &east] {
        site.run("group delete job");
    }
    await_round(&east, &west, "orders", "later");
    assert_eq!(east.committed("job", "orders"), None);
    run_job();
}

#[test]
fn a_mirror_that_is_copied_again_gets_all_positions() {
    let ((_east, east), (_west, west)) = (one(), one());
    pair(&east, &west);
    east.commit("copied", "orders", 3);
    west.commit("brought", "east.orders", 4);
    becomes([Some(3), Some(4)], || [west.committed("copied", "east.orders"), east.committed("brought", "orders")]);
    west.await_cut();

    west.run("topic delete east.orders");
    becomes([Some(3), Some(4)], || ["copied", "brought"].map(|group| west.committed(group, "east.orders")));
}

#[test]
fn a_rewound_mirror_gets_no_position_from_its_earlier_cut() {
    let ((mut east_node, east), (mut west_node, west)) = (one(), one());
    pair(&east, &west);
    let snapshot = Snapshot::take(&mut east_node);
    east.write("orders", &numbers(5..10));
    east.commit("billing", "orders", 10);
    becomes(Some(10), || west.committed("billing", "east.orders"));

    // The rewound mirror needs several rounds to reach its next cut.
    west.run("link alter east --bandwidth 200kB");
    west_node.stop();
    snapshot.restore(&mut east_node);
    let producer = east.producer(&[]);
    (0..30).for_each(|_| _ = send(&producer, "orders", 0, &"x".repeat(25_000)).unwrap());
    west_node.restart();
    west.says("link status", "east.orders-0: stopped");

    west.run("link follow east --topics east.orders");
    becomes(Some((0, 35)), || west.bounds("east.orders", 0));
    west.await_cut();
    assert_eq!(west.committed("billing", "east.orders"), Some(5));
}
