//! A node with missing or older files votes for no stale peer, and a sole copy starts only after its loss is accepted.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use thalweg_testkit::{Broker, Cluster, Options, SmallDisk, eventually, scratch_dir, soon, try_operate};

use crate::cluster::client::{create_topic, leader, producer, read, send};
use crate::cluster::metadata::{create_many, is_cut};
use crate::cluster::moves::reassign::{await_replicas_of, reassign_topic};

/// One on each core.
const TOPICS: [&str; 2] = ["a", "b"];

fn options() -> Options {
    Options::default().cores(2).property("thalweg.balance.enable", false).property("thalweg.wal.file.bytes", 4 << 20)
}

fn write(bootstrap: &str, value: &str) {
    let producer = producer(bootstrap);
    for topic in TOPICS {
        send(&producer, topic, 0, value);
    }
}

/// In 80 records.
fn write_72_megabytes(bootstrap: &str, topic: &str) {
    let (writer, value) = (producer(bootstrap), "x".repeat(900_000));
    (0..80).for_each(|_| _ = send(&writer, topic, 0, &value));
}

fn fill(bootstrap: &str, replicas: i32) {
    TOPICS.iter().for_each(|topic| create_topic(bootstrap, topic, 1, replicas));
    write(bootstrap, "early");
}

#[track_caller]
fn assert_values(bootstrap: &str, values: &[&str]) {
    for topic in TOPICS {
        leader(bootstrap, topic, 0, -1);
        assert_eq!(read(bootstrap, topic, 0), values, "{topic}");
    }
}

#[track_caller]
fn await_health(node: &Broker) {
    eventually(|| try_operate(node.bootstrap(), "cluster health").map_err(|error| error + &node.log_tail()));
}

/// Waits until the node has stored what it has seen of this peer.
fn await_memory_of(node: &Broker, peer: i32) {
    let file = node.data_dir().join("thalweg/peers");
    soon(|| fs::read_to_string(&file).ok().filter(|text| text.contains(&format!("\"{peer}\":"))));
}

fn wal(node: &Broker, core: usize) -> PathBuf {
    node.data_dir().join(format!("thalweg/core-{core}/wal"))
}

fn remove_wals(node: &Broker) {
    (0..2).for_each(|core| fs::remove_dir_all(wal(node, core)).unwrap());
}

fn copy(from: &Path, to: &Path) {
    _ = fs::remove_dir_all(to);
    assert!(Command::new("cp").arg("-a").args([from, to]).status().unwrap().success());
}

#[track_caller]
pub(crate) fn assert_refuses(node: &mut Broker, reason: &str) {
    node.try_restart().unwrap_err();
    let log = node.log();
    let last = log.lines().last().unwrap();
    assert!(last.contains(reason) && last.contains("--accept-data-loss"), "{last}");
}

pub(crate) fn accept_loss(node: &Broker) -> String {
    let output = node.command().arg("--accept-data-loss").output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Node 2 suffers `accident` after it has acknowledged records that node 3 lacks, and the two start without node 1.
fn forget_beside_a_stale_peer(cluster: &mut Cluster, accident: impl FnOnce(&Broker), sign: &str) {
    write(&cluster.bootstrap(), "late");
    cluster.node(2).kill9();
    cluster.node(1).kill9();
    accident(cluster.get(2));

    cluster.node(2).spawn();
    cluster.node(3).spawn();
    cluster.get(2).await_log(sign);
    cluster.get(3).await_log("the controller has no leader");

    cluster.node(1).spawn();
    cluster.await_ready();
    await_health(cluster.get(2));
    cluster.get(2).await_metric("thalweg_forgotten_replicas", 0);
    assert_values(&cluster.bootstrap(), &["early", "late"]);
}

#[test]
fn a_node_without_its_write_ahead_logs_elects_no_stale_peer() {
    let mut cluster = Cluster::start::<3>(options());
    fill(&cluster.bootstrap(), 3);
    cluster.node(2).stop();
    cluster.node(2).restart();
    cluster.node(3).stop();

    // The loss must be found before the groups move to other cores.
    cluster.node(2).options_mut().cores = Some(1);
    forget_beside_a_stale_peer(&mut cluster, remove_wals, "the write-ahead log is missing or empty");
}

#[test]
fn a_node_without_its_cores_and_their_number_elects_no_stale_peer() {
    let mut cluster = Cluster::start::<3>(options());
    fill(&cluster.bootstrap(), 3);
    cluster.node(3).stop();

    let remove_cores = |node: &Broker| {
        let home = node.data_dir().join("thalweg");
        (0..2).for_each(|core| fs::remove_dir_all(home.join(format!("core-{core}"))).unwrap());
        fs::remove_file(home.join("cores")).unwrap();
    };
    forget_beside_a_stale_peer(&mut cluster, remove_cores, "the directory is missing");
}

#[test]
fn a_node_from_an_older_copy_elects_no_stale_peer() {
    let mut cluster = Cluster::start::<3>(options());
    let older = scratch_dir();
    fill(&cluster.bootstrap(), 3);
    await_memory_of(cluster.get(2), 1);
    await_memory_of(cluster.get(2), 3);

    cluster.node(3).stop();
    cluster.node(2).stop();
    copy(&cluster.get(2).data_dir(), older.path());
    cluster.node(2).restart();
    let seen = || fs::read_to_string(cluster.get(1).data_dir().join("thalweg/peers")).unwrap();
    soon(|| seen().contains("\"2\":{\"last\":{\"number\":2").then_some(()));

    forget_beside_a_stale_peer(&mut cluster, |node| copy(older.path(), &node.data_dir()), "only after nodes [1]");
    assert!(cluster.get(2).log().contains("node 1 proves that these files are an older copy"));
}

#[test]
fn a_cluster_that_loses_all_write_ahead_logs_is_recovered_from_what_is_left() {
    let mut cluster = Cluster::start::<3>(options());
    fill(&cluster.bootstrap(), 3);
    await_health(cluster.get(1));
    cluster.nodes.iter_mut().rev().for_each(Broker::stop);
    cluster.nodes.iter().for_each(remove_wals);
    cluster.nodes.iter_mut().for_each(Broker::spawn);

    let first = cluster.get(1).bootstrap().to_owned();
    cluster.get(1).await_log("3 replicas may have forgotten records");
    // Another node may have an entry from the stops, which has no records.
    let keep = "--keep 1 --execute --accept removed-records";
    eventually(|| try_operate(&first, &format!("cluster recover --metadata {keep}")));
    cluster.await_ready();
    for topic in TOPICS {
        eventually(|| try_operate(&first, &format!("cluster recover {topic}:0 {keep}")));
    }
    await_health(cluster.get(1));
    write(&first, "late");

    // The node that was kept must not continue alone when it forgets again.
    cluster.node(1).kill9();
    fs::remove_dir_all(cluster.get(1).data_dir().join("thalweg")).unwrap();
    cluster.node(1).restart();
    await_health(cluster.get(1));
    assert_values(&first, &["early", "late"]);
}

#[test]
fn a_single_node_starts_only_with_its_log_or_after_the_loss_is_accepted() {
    let mut node = Broker::start(options());
    let away = scratch_dir();
    fill(node.bootstrap(), 1);
    node.stop();
    assert!(accept_loss(&node).contains("Nothing is missing"));
    node.restart();
    write(node.bootstrap(), "late");
    node.kill9();

    copy(&wal(&node, 1), away.path());
    fs::remove_dir_all(wal(&node, 1)).unwrap();
    assert_refuses(&mut node, "core-1: the write-ahead log is missing or empty");
    copy(away.path(), &wal(&node, 1));
    node.restart();
    assert_values(node.bootstrap(), &["early", "late"]);

    node.stop();
    remove_wals(&node);
    assert!(accept_loss(&node).contains("The loss is accepted"));
    node.restart();
    write(node.bootstrap(), "last");
    assert_values(node.bootstrap(), &["early", "late", "last"]);
    await_health(&node);

    // An acceptance counts once. Without any state, the partitions continue from copies of their segments.
    node.stop();
    assert!(!node.data_dir().join("thalweg/loss-accepted").exists());
    fs::remove_dir_all(node.data_dir().join("thalweg")).unwrap();
    assert_refuses(&mut node, "core-0: the directory is missing");
    accept_loss(&node);
    node.restart();
    write(node.bootstrap(), "anew");
    assert_values(node.bootstrap(), &["early", "late", "last", "anew"]);
}

#[test]
fn a_copy_that_waits_for_room_keeps_no_acceptance_for_a_later_loss() {
    if !thalweg_testkit::have("full-disk", SmallDisk::NEEDS) {
        return;
    }
    let dir = scratch_dir();
    let (drive, home) = (SmallDisk::mount(dir.path(), "size=300m"), dir.path().join("data/thalweg"));
    let mut node = Broker::start(options().cores(1).property("log.dirs", dir.path().join("data").display()));
    fill(node.bootstrap(), 1);
    create_topic(node.bootstrap(), "large", 1, 1);
    write_72_megabytes(node.bootstrap(), "large");
    node.stop();

    fs::remove_dir_all(&home).unwrap();
    drive.remount("remount,size=140m");
    accept_loss(&node);
    node.restart();
    write(node.bootstrap(), "late");
    soon(|| (!home.join("loss-accepted").exists()).then_some(()));
    assert!(!dir.path().join("data/large-0").exists());
    node.kill9();

    let (wal, away) = (home.join("core-0/wal"), dir.path().join("away"));
    fs::rename(&wal, &away).unwrap();
    assert_refuses(&mut node, "core-0: the write-ahead log is missing or empty");
    fs::rename(&away, &wal).unwrap();
    drive.remount("remount,size=300m");
    node.restart();
    assert_values(node.bootstrap(), &["early", "late"]);
    leader(node.bootstrap(), "large", 0, -1);
    assert_eq!(read(node.bootstrap(), "large", 0).len(), 80);
}

#[test]
fn a_copy_that_waits_for_room_also_waits_for_a_dead_drive_until_the_next_recovery() {
    if !thalweg_testkit::have("dead-drive", SmallDisk::NEEDS) {
        return;
    }
    let dirs = [scratch_dir(), scratch_dir()];
    let [first, second] = dirs.each_ref().map(|dir| SmallDisk::mount(dir.path(), "size=300m"));
    let [first_dir, second_dir] = dirs.each_ref().map(|dir| dir.path().join("data"));
    let log_dirs = format!("{},{}", first_dir.display(), second_dir.display());
    let mut node = Broker::start(options().cores(1).property("log.dirs", log_dirs));

    let mut topics = vec!["a", "b", "c", "d"];
    topics.iter().for_each(|topic| create_topic(node.bootstrap(), topic, 1, 1));
    topics.retain(|topic| second_dir.join(format!("{topic}-0")).exists());
    let [awaited, given_up] = topics[..] else { panic!("the second drive has {topics:?}") };
    topics.iter().for_each(|topic| write_72_megabytes(node.bootstrap(), topic));
    node.stop();

    fs::remove_dir_all(first_dir.join("thalweg/core-0")).unwrap();
    first.remount("remount,size=68m");
    second.remount("remount,size=200m");
    accept_loss(&node);
    node.restart();
    soon(|| (!first_dir.join("thalweg/loss-accepted").exists()).then_some(()));
    node.stop();

    second.remount("remount,ro");
    node.restart();
    eventually(|| try_operate(node.bootstrap(), &format!("cluster recover {given_up}:0 --keep 1 --execute")));
    send(&producer(node.bootstrap()), given_up, 0, "anew");
    node.stop();

    // Only the first drive has room for the copy.
    first.remount("remount,size=300m");
    second.remount("remount,rw");
    node.restart();
    leader(node.bootstrap(), awaited, 0, -1);
    assert_eq!(read(node.bootstrap(), awaited, 0).len(), 80);
    assert_eq!(read(node.bootstrap(), given_up, 0), ["anew"]);
}

#[test]
fn a_single_node_waits_for_a_drive_without_a_core() {
    let mut node = Broker::start(Options { log_dirs: 2, ..options().cores(1) });
    let second = node.log_dirs().remove(1);
    let away = node.dir().join("away");
    fill(node.bootstrap(), 1);
    node.stop();

    fs::rename(&second, &away).unwrap();
    fs::create_dir(&second).unwrap();
    // A refused start must leave the evidence.
    (0..2).for_each(|_| assert_refuses(&mut node, "has lost its files"));

    fs::remove_dir_all(&second).unwrap();
    fs::rename(&away, &second).unwrap();
    node.restart();
    assert_values(node.bootstrap(), &["early"]);
}

#[test]
fn a_single_node_founds_no_cluster_beside_its_write_ahead_logs() {
    let mut node = Broker::start(options().property("thalweg.wal.dir", "fast"));
    let away = node.dir().join("away");
    fill(node.bootstrap(), 1);
    node.kill9();

    fs::rename(node.data_dir(), &away).unwrap();
    (0..2).for_each(|_| assert_refuses(&mut node, "has lost its files"));
    fs::remove_dir_all(node.data_dir()).unwrap();
    fs::rename(&away, node.data_dir()).unwrap();
    node.restart();
    assert_values(node.bootstrap(), &["early"]);

    node.stop();
    fs::remove_dir_all(node.data_dir()).unwrap();
    assert!(accept_loss(&node).contains("is accepted"));
    node.restart();
    fill(node.bootstrap(), 1);

    // The old logs stay, and stop no later start.
    soon(|| (!node.data_dir().join("thalweg/loss-accepted").exists()).then_some(()));
    node.restart();
    assert_eq!(fs::read_dir(node.dir().join("fast")).unwrap().count(), 4);
}

#[test]
fn a_single_node_misses_a_core_without_their_number() {
    let mut node = Broker::start(options());
    fill(node.bootstrap(), 1);
    node.stop();

    fs::remove_dir_all(node.data_dir().join("thalweg/core-1")).unwrap();
    fs::remove_file(node.data_dir().join("thalweg/cores")).unwrap();
    assert_refuses(&mut node, "core-1: the directory is missing");
}

/// Waits until each record of the core's reach knows of a sole copy. The node must have at most two drives.
pub(crate) fn await_sole_copy_on(node: &Broker, core: usize) {
    for dir in node.log_dirs() {
        let file = dir.join(format!("thalweg/reach-{core}"));
        // The slot's head and the log's identity take 30 bytes, and this is the second flag after them.
        soon(|| (fs::read(&file).unwrap().get(31) == Some(&1)).then_some(()));
    }
}

/// Three nodes, of which the first has a sole copy on each core.
fn cluster_with_sole_copies(options: Options) -> Cluster {
    let mut cluster = Cluster::start::<3>(options);
    fill(&cluster.bootstrap(), 1);
    for topic in TOPICS {
        assert_eq!(reassign_topic(cluster.node(1), topic, Some(&[1])), 0);
        await_replicas_of(cluster.node(1), topic, &[1]);
    }
    (0..2).for_each(|core| await_sole_copy_on(cluster.get(1), core));
    cluster
}

#[test]
fn a_member_with_sole_copies_waits_for_a_missing_core_or_drive() {
    let mut cluster = cluster_with_sole_copies(Options { log_dirs: 2, ..options() });
    let node = cluster.node(1);
    let away = node.dir().join("away");
    node.stop();

    for (core, drive) in node.log_dirs().into_iter().enumerate() {
        for missing in [drive.join(format!("thalweg/core-{core}")), drive] {
            fs::rename(&missing, &away).unwrap();
            assert_refuses(node, &format!("core-{core}: the directory is missing"));
            _ = fs::remove_dir_all(&missing);
            fs::rename(&away, &missing).unwrap();
        }
    }

    node.restart();
    assert_values(node.bootstrap(), &["early"]);
    await_health(node);
}

#[test]
fn a_partition_with_one_replica_stops_its_node_until_the_loss_is_accepted() {
    let mut cluster = cluster_with_sole_copies(options());
    let node = cluster.node(1);

    node.stop();
    fs::remove_dir_all(wal(node, 1)).unwrap();
    assert_refuses(node, "core-1: the write-ahead log is missing or empty");
    accept_loss(node);
    node.restart();
    write(node.bootstrap(), "late");
    assert_values(node.bootstrap(), &["early", "late"]);
    await_health(node);
}

#[test]
fn a_sole_copy_stays_one_until_its_added_replica_has_caught_up() {
    let mut cluster = cluster_with_sole_copies(options());
    cluster.node(2).stop();
    let node = cluster.node(1);
    for topic in TOPICS {
        soon(|| (reassign_topic(node, topic, Some(&[1, 2])) == 0).then_some(()));
    }

    // A later record of the reach has seen the reassignments.
    for value in ["late", "last"] {
        let reach = || fs::read(node.data_dir().join("thalweg/reach-1")).unwrap();
        let before = reach();
        write(node.bootstrap(), value);
        soon(|| (reach() != before).then_some(()));
    }

    node.kill9();
    fs::remove_dir_all(wal(node, 1)).unwrap();
    assert_refuses(node, "core-1: the write-ahead log is missing or empty");
}

#[test]
fn a_sole_copy_that_is_being_reassigned_is_recovered_from_its_segments() {
    let mut cluster = cluster_with_sole_copies(options());
    cluster.node(2).stop();
    let node = cluster.node(1);
    soon(|| (reassign_topic(node, "a", Some(&[1, 2])) == 0).then_some(()));
    node.stop();
    for core in 0..2 {
        fs::remove_dir_all(node.data_dir().join(format!("thalweg/core-{core}"))).unwrap();
    }
    accept_loss(node);
    cluster.node(2).restart();
    cluster.node(1).restart();

    let node = cluster.get(1);
    eventually(|| try_operate(node.bootstrap(), "cluster recover a:0 --keep 1 --execute"));
    write(node.bootstrap(), "late");
    assert_values(node.bootstrap(), &["early", "late"]);
    await_health(node);
}

#[test]
fn a_recovery_continues_from_the_segments_without_an_accepted_loss() {
    let mut cluster = cluster_with_sole_copies(options());
    cluster.node(2).stop();
    let node = cluster.node(1);
    soon(|| (reassign_topic(node, "a", Some(&[1, 2])) == 0).then_some(()));
    node.stop();
    // No file is left that knows of the sole copies.
    fs::remove_dir_all(node.data_dir().join("thalweg")).unwrap();
    cluster.node(2).restart();
    cluster.node(1).restart();

    let node = cluster.get(1);
    for topic in TOPICS {
        eventually(|| try_operate(node.bootstrap(), &format!("cluster recover {topic}:0 --keep 1 --execute")));
    }
    write(node.bootstrap(), "late");
    assert_values(node.bootstrap(), &["early", "late"]);
    await_health(node);
}

#[test]
fn a_recovery_from_an_added_replica_leaves_the_segments_of_the_lost_sole_copy_in_the_quarantine() {
    let mut cluster = cluster_with_sole_copies(options());
    cluster.node(2).stop();
    let node = cluster.node(1);
    soon(|| (reassign_topic(node, "a", Some(&[1, 2])) == 0).then_some(()));
    node.stop();
    fs::remove_dir_all(node.data_dir().join("thalweg")).unwrap();
    cluster.node(2).restart();
    eventually(|| try_operate(cluster.get(2).bootstrap(), "cluster recover a:0 --keep 2 --execute"));

    cluster.node(1).restart();
    await_replicas_of(cluster.node(1), "a", &[1, 2]);
    let bootstrap = cluster.get(1).bootstrap();
    let entry = cluster.get(1).data_dir().join("quarantine/1/a-0").display().to_string();
    let run = |command: &str| try_operate(bootstrap, command);
    soon(|| (cluster.get(1).metric("thalweg_quarantine_bytes") > 0).then_some(()));
    assert!(run("quarantine list --topic a").unwrap().contains(&entry));
    assert!(run(&format!("quarantine read {entry} --node 1")).unwrap().contains("early"));
    assert!(run(&format!("quarantine read {entry}/../../../thalweg --node 1")).is_err());
    assert!(run(&format!("quarantine offer {entry} --node 1")).is_err(), "the partition has a leader");

    let refusal = run("node decommission 1 --no-wait").unwrap_err();
    assert!(refusal.contains("node 1 has records in its quarantine"), "{refusal}");

    run("quarantine empty --topic a").unwrap();
    assert!(run("quarantine empty --topic a --execute").is_err());
    assert!(Path::new(&entry).exists());
    run("quarantine empty --topic a --execute --accept removed-records").unwrap();
    assert!(!Path::new(&entry).exists());
}

#[test]
fn a_reassigned_sole_copy_is_listed_with_its_segments_and_waits_for_room() {
    if !thalweg_testkit::have("full-disk", SmallDisk::NEEDS) {
        return;
    }
    let dir = scratch_dir();
    let (drive, data) = (SmallDisk::mount(dir.path(), "size=300m"), dir.path().join("data"));
    let mut cluster = Cluster::prepare::<3>(options().cores(1));
    cluster.node(1).options_mut().properties.push(("log.dirs".to_owned(), data.display().to_string()));
    cluster.nodes.iter_mut().for_each(Broker::spawn);
    cluster.await_ready();
    create_topic(&cluster.bootstrap(), "large", 1, 1);
    assert_eq!(reassign_topic(cluster.node(1), "large", Some(&[1])), 0);
    await_replicas_of(cluster.node(1), "large", &[1]);
    write_72_megabytes(&cluster.bootstrap(), "large");

    cluster.node(2).stop();
    let node = cluster.node(1);
    soon(|| (reassign_topic(node, "large", Some(&[1, 2])) == 0).then_some(()));
    node.stop();
    fs::remove_dir_all(data.join("thalweg/core-0")).unwrap();
    drive.remount("remount,size=140m");
    accept_loss(node);
    cluster.node(2).restart();
    cluster.node(1).restart();

    let node = cluster.get(1);
    soon(|| try_operate(node.bootstrap(), "cluster recover").ok().filter(|text| text.contains("segments only")));
    // The command gives up waiting for a leader.
    _ = try_operate(node.bootstrap(), "cluster recover large:0 --keep 1 --execute");
    node.await_log("no disk space for this replica");

    drive.remount("remount,size=300m");
    await_health(node);
    assert_eq!(read(node.bootstrap(), "large", 0).len(), 80);
}

#[test]
fn sole_copies_that_no_checkpoint_names_continue_with_their_segments() {
    let mut cluster = cluster_with_sole_copies(options());
    let node = cluster.node(1);
    node.stop();
    for core in 0..2 {
        fs::remove_dir_all(node.data_dir().join(format!("thalweg/core-{core}"))).unwrap();
    }

    assert!(accept_loss(node).contains("The loss is accepted"));
    node.restart();
    write(node.bootstrap(), "late");
    node.restart();
    assert_values(node.bootstrap(), &["early", "late"]);
    await_health(node);
}

#[test]
fn a_sole_voter_that_has_forgotten_does_not_outlive_the_metadata_of_its_peers() {
    let mut cluster = Cluster::start::<1>(options());
    cluster.prepare_another().spawn();
    cluster.await_ready();
    fill(&cluster.bootstrap(), 2);
    await_memory_of(cluster.get(1), 2);

    cluster.node(1).kill9();
    remove_wals(cluster.get(1));
    accept_loss(cluster.get(1));
    cluster.node(1).spawn();
    cluster.get(1).await_log("peers may have more of the metadata");

    let second = cluster.get(2).bootstrap();
    eventually(|| try_operate(second, "cluster recover --metadata --keep 2 --execute"));
    for topic in TOPICS {
        eventually(|| try_operate(second, &format!("cluster recover {topic}:0 --keep 2 --execute")));
    }
    await_health(cluster.get(2));
    assert_values(second, &["early"]);
}

#[test]
fn a_copy_that_is_kept_in_a_recovery_of_the_metadata_elects_no_stale_peer() {
    let mut cluster = Cluster::start::<3>(options());
    let older = scratch_dir();
    let first = cluster.get(1).bootstrap().to_owned();
    fill(&first, 3);
    await_health(cluster.get(1));
    await_memory_of(cluster.get(1), 2);
    await_memory_of(cluster.get(1), 3);

    cluster.node(3).stop();
    cluster.node(1).stop();
    copy(&cluster.get(1).data_dir(), older.path());
    cluster.node(1).restart();
    write(&first, "late");
    cluster.node(1).kill9();
    cluster.node(2).kill9();

    copy(older.path(), &cluster.get(1).data_dir());
    cluster.node(1).spawn();
    eventually(|| try_operate(&first, "cluster recover --metadata --keep 1 --execute"));
    assert!(cluster.get(1).log().contains("no majority has checked their age"));

    cluster.node(3).spawn();
    cluster.get(3).await_log("this node rejoined the cluster");
    soon(|| try_operate(&first, "cluster recover").ok().filter(|text| text.contains("outdated")));

    cluster.node(2).spawn();
    cluster.await_ready();
    await_health(cluster.get(1));
    assert_values(&first, &["early", "late"]);
}

#[test]
fn returning_nodes_do_not_undo_a_recovery_from_an_accepted_copy() {
    recover_from_older_files(|node| drop(accept_loss(node)));
}

#[test]
fn returning_nodes_do_not_undo_a_recovery_from_a_snapshot() {
    // Without this file a node cannot tell a copy from a crash, as on a volume's snapshot.
    recover_from_older_files(|node| fs::remove_file(node.data_dir().join("thalweg/peers")).unwrap());
}

fn recover_from_older_files(prepare: impl FnOnce(&Broker)) {
    let mut cluster = Cluster::start::<3>(options());
    let older = scratch_dir();
    let first = cluster.get(1).bootstrap().to_owned();
    fill(&first, 3);
    await_health(cluster.get(1));
    await_memory_of(cluster.get(1), 2);
    cluster.node(1).stop();
    copy(&cluster.get(1).data_dir(), older.path());
    cluster.node(1).restart();
    let seen = || fs::read_to_string(cluster.get(2).data_dir().join("thalweg/peers")).unwrap();
    soon(|| seen().contains("\"1\":{\"last\":{\"number\":2").then_some(()));

    cluster.nodes.iter_mut().for_each(Broker::kill9);
    copy(older.path(), &cluster.get(1).data_dir());
    prepare(cluster.get(1));
    cluster.node(1).spawn();
    eventually(|| try_operate(&first, "cluster recover --metadata --keep 1 --execute"));
    for topic in TOPICS {
        eventually(|| try_operate(&first, &format!("cluster recover {topic}:0 --keep 1 --execute")));
        eventually(|| try_operate(&first, &format!("topic alter {topic} --set min.insync.replicas=1")));
    }
    write(&first, "late");

    cluster.node(2).spawn();
    cluster.node(3).spawn();
    cluster.await_ready();
    await_health(cluster.get(1));
    assert_values(&first, &["early", "late"]);
}

#[test]
fn metadata_whose_log_was_cut_outlasts_the_write_ahead_log() {
    let options = options().property("metadata.log.max.record.bytes.between.snapshots", 4096);
    let mut node = Broker::start(options.property("log.segment.delete.delay.ms", 0));
    fill(node.bootstrap(), 1);
    node.stop();
    node.restart();
    let mut numbers = 0..;
    soon(|| {
        create_many(node.bootstrap(), numbers.by_ref().take(10).map(|number| format!("filler-{number}")));
        is_cut(&node).then_some(())
    });

    node.kill9();
    remove_wals(&node);
    accept_loss(&node);
    node.restart();
    assert_values(node.bootstrap(), &["early"]);
    try_operate(node.bootstrap(), "topic describe filler-0").unwrap();
}

#[test]
fn unreadable_files_of_a_write_ahead_log_outlast_a_change_of_the_cores() {
    let mut node = Broker::start(options().cores(1));
    fill(node.bootstrap(), 1);
    node.stop();
    node.restart();
    ["rotten", "stranded", "last"].iter().for_each(|value| write(node.bootstrap(), value));
    node.kill9();
    for file in fs::read_dir(wal(&node, 0)).unwrap().map(|entry| entry.unwrap().path()) {
        let mut bytes = fs::read(&file).unwrap();
        if let Some(at) = bytes.windows(6).position(|window| window == b"rotten") {
            bytes[at] ^= 1;
            fs::write(file, bytes).unwrap();
        }
    }

    node.options_mut().cores = Some(2);
    accept_loss(&node);
    node.restart();
    let search = Command::new("grep").args(["-rq", "--include=*.lost", "stranded"]).arg(node.data_dir()).status();
    assert!(search.unwrap().success(), "{}", node.log_tail());
}
