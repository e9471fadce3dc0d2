//! One of a node's drives is dead at its start: the node goes on, replicas that lay there are made again, and what had no other replica is there
//! again with the drive.

use std::os::unix::fs::MetadataExt as _;
use std::time::{Duration, Instant};

use thalweg_testkit::SmallDisk;
use thalweg_testkit::{Broker, Cluster, Options, eventually, operate, try_operate};

use crate::cluster::client::{PATIENCE, create_topic, leader, producer, read, send};
use crate::cluster::losses::wiped::votes_owed;
use crate::cluster::moves::reassign::{await_replicas_of, reassign_topic, replicas};

const SHARED: [&str; 4] = ["shared-a", "shared-b", "shared-c", "shared-d"];
/// Of these node 1 has the only replica.
const ALONE: [&str; 4] = ["alone-a", "alone-b", "alone-c", "alone-d"];
const SIZE: &str = "size=200m";

#[test]
fn a_node_goes_on_without_a_drive_and_takes_it_back() {
    if !thalweg_testkit::have("dead-drive", SmallDisk::NEEDS) {
        return;
    }
    let dir = thalweg_testkit::scratch_dir();
    let drive = SmallDisk::mount(dir.path(), SIZE);
    // The first directory has the core's write-ahead log.
    let options = Options::default().cores(1).property("log.segment.bytes", 1 << 20);
    let mut cluster = Cluster::prepare::<3>(options.property("thalweg.balance.enable", false));
    let (first, second) = (cluster.node(1).data_dir(), dir.path().join("data"));
    let both = ("log.dirs".to_owned(), format!("{},{}", first.display(), second.display()));
    cluster.node(1).options_mut().properties.push(both);
    cluster.nodes.iter_mut().for_each(Broker::spawn);
    cluster.await_ready();
    let bootstrap = cluster.bootstrap();
    let writer = producer(&bootstrap);
    let mut values: Vec<String> = (0..12).map(|number| number.to_string().repeat(90_000)).collect();
    for topic in SHARED.iter().chain(&ALONE) {
        let is_shared = SHARED.contains(topic);
        create_topic(&bootstrap, topic, 1, if is_shared { 3 } else { 1 });
        if !is_shared {
            assert_eq!(reassign_topic(cluster.node(1), topic, Some(&[1])), 0);
            await_replicas_of(cluster.node(1), topic, &[1]);
        }
        for value in &values {
            send(&writer, topic, 0, value);
        }
    }
    let lost: Vec<&str> = ALONE.into_iter().filter(|topic| second.join(format!("{topic}-0")).exists()).collect();
    assert!(!lost.is_empty(), "nothing lies on the second drive");
    assert!(SHARED.iter().any(|topic| second.join(format!("{topic}-0")).exists()));

    cluster.node(1).stop();
    drive.remount("remount,ro");
    cluster.node(1).restart();
    assert!(cluster.node(1).log().contains("this drive is dead"));
    await_dead_drives(cluster.node(1), 1);
    let unknown = try_operate(&bootstrap, "quarantine list").unwrap_err();
    assert!(unknown.contains(&format!("node 1 cannot read {}", second.display())), "{unknown}");
    for topic in SHARED {
        await_made_again(cluster.node(1), &first, topic);
        let all = replicas(cluster.node(2), topic).0;
        await_replicas_of(cluster.node(1), topic, &all);
    }
    for topic in ALONE.iter().filter(|topic| !lost.contains(topic)) {
        assert!(read(&bootstrap, topic, 0) == values, "{topic} lies on the other drive");
    }
    for topic in SHARED {
        send(&writer, topic, 0, "behind");
    }

    cluster.node(1).stop();
    drive.remount("remount,rw");
    cluster.node(1).restart();
    for topic in lost {
        assert!(read(&bootstrap, topic, 0) == values, "{topic} was only away");
    }
    values.push("behind".to_owned());
    for topic in SHARED {
        let all = replicas(cluster.node(2), topic).0;
        await_replicas_of(cluster.node(1), topic, &all);
        assert!(read(&bootstrap, topic, 0) == values, "{topic}");
        assert!(!second.join(format!("{topic}-0")).exists(), "{topic} is in two places");
    }
    await_dead_drives(cluster.node(1), 0);
    cluster.nodes.iter_mut().for_each(Broker::stop);
}

#[test]
fn a_topic_that_was_deleted_while_its_drive_was_dead_appears_in_the_quarantine() {
    if !thalweg_testkit::have("dead-drive-deletion", SmallDisk::NEEDS) {
        return;
    }
    let dir = thalweg_testkit::scratch_dir();
    let drive = SmallDisk::mount(dir.path(), SIZE);
    let mut node = Broker::prepare(Options::default().cores(1));
    let second = dir.path().join("data");
    let both = format!("{},{}", node.data_dir().display(), second.display());
    node.options_mut().properties.push(("log.dirs".to_owned(), both));
    node.restart();
    for topic in ALONE {
        operate(node.bootstrap(), &format!("topic create {topic}"));
        operate(node.bootstrap(), &format!("produce {topic} secret"));
    }
    node.stop();
    let is_on_drive = |topic: &&str| second.join(format!("{topic}-0")).exists();
    let on_drive: Vec<&str> = ALONE.into_iter().filter(is_on_drive).collect();
    let [deleted, kept] = on_drive[..] else { panic!("{on_drive:?}") };

    drive.remount("remount,ro");
    node.restart();
    operate(node.bootstrap(), &format!("topic delete {deleted}"));
    node.stop();
    drive.remount("remount,rw");
    node.restart();

    let list = || try_operate(node.bootstrap(), "quarantine list");
    let listed = eventually(|| list().and_then(|text| if text.contains(deleted) { Ok(text) } else { Err(text) }));
    assert!(!listed.contains(kept) && !is_on_drive(&deleted), "{listed}");
    assert_eq!(operate(node.bootstrap(), &format!("consume {kept} -e")).trim(), "secret");
}

#[test]
fn a_replica_that_was_moved_while_its_drive_was_dead_appears_in_the_quarantine() {
    if !thalweg_testkit::have("dead-drive-move", SmallDisk::NEEDS) {
        return;
    }
    let dir = thalweg_testkit::scratch_dir();
    let drive = SmallDisk::mount(dir.path(), SIZE);
    let mut cluster = Cluster::prepare::<3>(Options::default().cores(1).property("thalweg.balance.enable", false));
    let second = dir.path().join("data");
    let both = format!("{},{}", cluster.node(1).data_dir().display(), second.display());
    cluster.node(1).options_mut().properties.push(("log.dirs".to_owned(), both));
    cluster.nodes.iter_mut().for_each(Broker::spawn);
    cluster.await_ready();
    let bootstrap = cluster.bootstrap();
    for topic in SHARED {
        create_topic(&bootstrap, topic, 1, 3);
        send(&producer(&bootstrap), topic, 0, "secret");
    }
    cluster.node(1).stop();
    let is_on_drive = |topic: &&str| second.join(format!("{topic}-0")).exists();
    let moved = SHARED.into_iter().find(is_on_drive).unwrap();

    drive.remount("remount,ro");
    cluster.node(1).restart();
    assert_eq!(reassign_topic(cluster.node(2), moved, Some(&[2, 3])), 0);
    await_replicas_of(cluster.node(2), moved, &[2, 3]);
    cluster.node(1).stop();
    drive.remount("remount,rw");
    cluster.node(1).restart();

    thalweg_testkit::await_mention(&bootstrap, "quarantine list", &format!("{moved}-0"));
    assert!(!is_on_drive(&moved));
    assert_eq!(read(&bootstrap, moved, 0), ["secret"]);
}

#[test]
fn a_drive_that_returns_twice_still_has_its_sole_copies() {
    if !thalweg_testkit::have("dead-drive-twice", SmallDisk::NEEDS) {
        return;
    }
    let dir = thalweg_testkit::scratch_dir();
    let drive = SmallDisk::mount(dir.path(), SIZE);
    let mut node = Broker::prepare(Options::default().cores(2));
    let both = format!("{},{}", node.data_dir().display(), dir.path().join("data").display());
    node.options_mut().properties.push(("log.dirs".to_owned(), both));
    node.restart();
    for topic in ALONE {
        operate(node.bootstrap(), &format!("topic create {topic}"));
        operate(node.bootstrap(), &format!("produce {topic} last"));
    }

    // The second core's write-ahead log is on the drive, and has the only copy of some records.
    for mode in ["ro", "rw", "ro", "rw"] {
        node.kill9();
        drive.remount(&format!("remount,{mode}"));
        node.restart();
    }
    for topic in ALONE {
        assert_eq!(eventually(|| try_operate(node.bootstrap(), &format!("consume {topic} -e"))).trim(), "last");
    }
}

/// Each core has its write-ahead log on a drive of its own: first the drive of core 1 dies, then, with the directories the other way round, that
/// of core 0, which has the cluster's metadata.
#[test]
fn a_dead_write_ahead_log_costs_only_the_replicas_that_were_in_it() {
    if !thalweg_testkit::have("dead-log", SmallDisk::NEEDS) {
        return;
    }
    for dies_first in [false, true] {
        lose_a_write_ahead_log(dies_first);
    }
}

fn lose_a_write_ahead_log(dies_first: bool) {
    let dir = thalweg_testkit::scratch_dir();
    let drive = SmallDisk::mount(dir.path(), SIZE);
    let options = Options::default().cores(2).property("log.segment.bytes", 1 << 20);
    let mut cluster = Cluster::prepare::<3>(options.property("thalweg.balance.enable", false));
    let (kept, dying) = (cluster.node(1).data_dir(), dir.path().join("data"));
    let dirs = if dies_first { [&dying, &kept] } else { [&kept, &dying] };
    let both = ("log.dirs".to_owned(), format!("{},{}", dirs[0].display(), dirs[1].display()));
    cluster.node(1).options_mut().properties.push(both);
    cluster.nodes.iter_mut().for_each(Broker::spawn);
    cluster.await_ready();
    let bootstrap = cluster.bootstrap();
    let writer = producer(&bootstrap);
    let mut values: Vec<String> = (0..12).map(|number| number.to_string().repeat(90_000)).collect();
    for topic in SHARED.iter().chain(&ALONE) {
        create_topic(&bootstrap, topic, 1, if SHARED.contains(topic) { 3 } else { 1 });
        if ALONE.contains(topic) {
            assert_eq!(reassign_topic(cluster.node(1), topic, Some(&[1])), 0);
            await_replicas_of(cluster.node(1), topic, &[1]);
        }
        for value in &values {
            send(&writer, topic, 0, value);
        }
    }
    let inode = |topic: &str| std::fs::metadata(kept.join(format!("{topic}-0"))).ok().map(|found| found.ino());
    let before: Vec<Option<u64>> = SHARED.into_iter().map(inode).collect();

    cluster.node(1).stop();
    drive.remount("remount,ro");
    cluster.node(1).restart();
    assert!(cluster.node(1).log().contains("the write-ahead logs of these cores are lost"));
    await_dead_drives(cluster.node(1), 1);
    for topic in SHARED {
        await_made_again(cluster.node(1), &kept, topic);
        let all = replicas(cluster.node(2), topic).0;
        await_replicas_of(cluster.node(1), topic, &all);
        send(&writer, topic, 0, "behind");
    }
    values.push("behind".to_owned());
    let whole = SHARED.into_iter().zip(&before).filter(|(topic, before)| before.is_some() && inode(topic) == **before);
    assert!(whole.count() > 0, "all replicas were made again, also those of the other core");
    // What was made again votes, also on the metadata.
    let until = Instant::now() + PATIENCE;
    while votes_owed(cluster.node(1)) > 0 {
        assert!(Instant::now() < until, "{}", cluster.node(1).log_tail());
        std::thread::sleep(Duration::from_millis(50));
    }
    cluster.node(2).kill9();
    leader(&bootstrap, SHARED[0], 0, 2);
    create_topic(&bootstrap, "behind", 1, 1);
    for topic in SHARED {
        assert!(read(&bootstrap, topic, 0) == values, "{topic}");
    }
    cluster.node(2).restart();

    // What only the dead drive had is there again with it, and nothing else changes.
    cluster.node(1).stop();
    drive.remount("remount,rw");
    cluster.node(1).restart();
    for topic in SHARED {
        assert!(read(&bootstrap, topic, 0) == values, "{topic}");
    }
    values.pop();
    for topic in ALONE {
        leader(&bootstrap, topic, 0, -1);
        assert!(read(&bootstrap, topic, 0) == values, "{topic} was only away");
    }
    await_dead_drives(cluster.node(1), 0);
    cluster.nodes.iter_mut().for_each(Broker::stop);
}

fn await_dead_drives(node: &Broker, wanted: u64) {
    let until = Instant::now() + PATIENCE;
    while node.metric("thalweg_dead_drives") != wanted {
        assert!(Instant::now() < until, "{wanted} dead drives do not come:\n{}", node.log_tail());
        std::thread::sleep(Duration::from_millis(50));
    }
}

fn await_made_again(node: &Broker, log_dir: &std::path::Path, topic: &str) {
    let until = Instant::now() + PATIENCE;
    while !log_dir.join(format!("{topic}-0")).exists() {
        assert!(Instant::now() < until, "{topic} is not made again:\n{}", node.log_tail());
        std::thread::sleep(Duration::from_millis(50));
    }
}
